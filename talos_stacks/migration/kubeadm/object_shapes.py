"""The parts of each kind of object that the migration reads. ``ClusterConfiguration`` checks itself."""

from talos_stacks.migration.shapes import Shape

_METADATA: Shape = {"labels": {}, "annotations": {}}
_PROBE: Shape = {"httpGet": {}, "exec": {"command": [object]}}
_CONTAINER: Shape = {
    "name": str,
    "command": [object],
    "args": [object],
    "env": [{"valueFrom": {"configMapKeyRef": {}}}],
    "envFrom": [{"configMapRef": {}}],
    "volumeMounts": [{}],
    "ports": [{"containerPort": int, "hostPort": int}],
    **dict.fromkeys(("livenessProbe", "readinessProbe", "startupProbe"), _PROBE),
    "resources": {"requests": {}, "limits": {}},
    "securityContext": {"capabilities": {"add": [str]}},
}
_VOLUME: Shape = {"hostPath": {}, "configMap": {}, "projected": {"sources": [{"configMap": {}}]}}
_POD: Shape = {
    "metadata": _METADATA,
    "spec": {"containers": [_CONTAINER], "initContainers": [_CONTAINER], "volumes": [_VOLUME], "nodeSelector": {}},
}
_WORKLOAD: Shape = {"spec": {"template": _POD, "replicas": int, "updateStrategy": {}}}
_REQUIREMENTS: Shape = [{"key!": str, "operator!": str, "values": [object]}]
_SELECTOR_TERMS: Shape = [{"matchExpressions": _REQUIREMENTS, "matchFields": _REQUIREMENTS}]

ANY_OBJECT: Shape = {"metadata": _METADATA}
SHAPES: Shape = {
    "AdmissionConfiguration": {"plugins": [{"name!": str}]},
    "ConfigMap": {"data": {"Corefile": str}},
    "CronJob": {"spec": {"jobTemplate": _WORKLOAD}},
    "EncryptionConfiguration": {"resources!": [{"resources": [str], "providers!": [{"*": {"keys": [{}]}}]}]},
    "IPPool": {"spec": {}},
    "KubeletConfiguration": {"clusterDNS": [str]},
    "Node": {
        "metadata!": {"name!": str},
        "spec": {"taints": [{"key!": str}]},
        "status": {"nodeInfo": {}, "capacity": {}, "addresses": [{"address!": str}], "conditions": [{}]},
    },
    "NodeEvidence": {"reaches": {}},
    "PersistentVolume": {
        "spec": {"claimRef": {}, "nodeAffinity": {"required": {"nodeSelectorTerms": _SELECTOR_TERMS}}}
    },
    "Pod": _POD,
    "PodDisruptionBudget": {
        "spec": {"selector": {"matchLabels": {}}},
        "status": {"expectedPods": int, "desiredHealthy": int, "currentHealthy": int},
    },
    "Service": {"spec": {"ports": [{"nodePort": int}], "healthCheckNodePort": int}},
    "Secret": {"data": {}, "stringData": {}},
    **dict.fromkeys(("DaemonSet", "Deployment", "Job", "StatefulSet"), _WORKLOAD),
    **{kind: {"nodeRegistration": {}} for kind in ("InitConfiguration", "JoinConfiguration")},
}
