"""The parts of each kind of object that the migration reads. ``ClusterConfiguration`` checks itself."""

from types import GenericAlias

from talos_stacks.migration.shapes import Required, Shape, list_of, record

_METADATA = record(labels=dict, annotations=dict)
_PROBE = record(httpGet=dict, exec=record(command=list))
_CONTAINER = record(
    name=str,
    command=list,
    args=list,
    env=list_of(record(valueFrom=record(configMapKeyRef=dict))),
    envFrom=list_of(record(configMapRef=dict)),
    volumeMounts=list_of(dict),
    ports=list_of(record(containerPort=int, hostPort=int)),
    livenessProbe=_PROBE,
    readinessProbe=_PROBE,
    startupProbe=_PROBE,
    resources=record(requests=dict, limits=dict),
    securityContext=record(capabilities=record(add=list_of(str))),
)
_VOLUME = record(hostPath=dict, configMap=dict, projected=record(sources=list_of(record(configMap=dict))))
_POD_SPEC = record(
    containers=list_of(_CONTAINER), initContainers=list_of(_CONTAINER), volumes=list_of(_VOLUME), nodeSelector=dict
)
_POD = record(metadata=_METADATA, spec=_POD_SPEC)
_WORKLOAD = record(spec=record(template=_POD, replicas=int, updateStrategy=dict))
_REQUIREMENTS = list_of(record(key=Required(str), operator=Required(str), values=list))
_NODE_SELECTOR = record(nodeSelectorTerms=list_of(record(matchExpressions=_REQUIREMENTS, matchFields=_REQUIREMENTS)))
_PROVIDER = GenericAlias(dict, (object, record(keys=list_of(dict)) | None))
_ENCRYPTED = record(providers=Required(list_of(_PROVIDER)), resources=list_of(str))
_ADDRESSES = list_of(record(address=Required(str)))
_NAMED = record(name=Required(str))

ANY_OBJECT = record(metadata=_METADATA)
SHAPES: dict[str, Shape] = {
    "AdmissionConfiguration": record(plugins=list_of(_NAMED)),
    "ConfigMap": record(data=record(Corefile=str)),
    "CronJob": record(spec=record(jobTemplate=_WORKLOAD)),
    "EncryptionConfiguration": record(resources=Required(list_of(_ENCRYPTED))),
    "IPPool": record(spec=dict),
    "KubeletConfiguration": record(clusterDNS=list_of(str)),
    "Node": record(
        metadata=Required(_NAMED),
        spec=record(taints=list_of(record(key=Required(str)))),
        status=record(nodeInfo=dict, capacity=dict, addresses=_ADDRESSES, conditions=list_of(dict)),
    ),
    "NodeEvidence": record(reaches=dict),
    "PersistentVolume": record(spec=record(claimRef=dict, nodeAffinity=record(required=_NODE_SELECTOR))),
    "Pod": _POD,
    "PodDisruptionBudget": record(
        spec=record(selector=record(matchLabels=dict)),
        status=record(expectedPods=int, desiredHealthy=int, currentHealthy=int),
    ),
    "Service": record(spec=record(ports=list_of(record(nodePort=int)), healthCheckNodePort=int)),
    "Secret": record(data=dict, stringData=dict),
    **dict.fromkeys(("DaemonSet", "Deployment", "Job", "StatefulSet"), _WORKLOAD),
    **dict.fromkeys(("InitConfiguration", "JoinConfiguration"), record(nodeRegistration=dict)),
}
WITH_KUBELET_ARGUMENTS = record(nodeRegistration=record(kubeletExtraArgs=list_of(_NAMED)))
WITH_TAINT_EFFECTS = record(spec=record(taints=list_of(record(effect=Required(str)))))
