"""Controller manager, scheduler and etcd, and the cloud provider that some of them are told of."""

from collections.abc import Mapping

from talos_stacks.migration.kubeadm.components import Carrier, Special, carry_argument, contradicts
from talos_stacks.migration.kubeadm.configuration import Argument
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, NODES, Transcript
from talos_stacks.migration.kubeadm.source_cluster import Existing

_CLOUD_PATH = ("cluster", "externalCloudProvider", "enabled")
_DATA = "/var/lib/etcd"
_SCHEDULER_OWN = frozenset({"apiVersion", "kind", "clientConnection"})


def control_plane(existing: Existing, out: Transcript) -> None:
    """Carry them over."""
    _controller_manager(existing, out)
    scheduler = existing.running("scheduler", out)
    special: Special = {"config": lambda given: _scheduler_config(existing, given[0], out)}
    replaced = frozenset(each.value for each in scheduler.arguments.get("config", ()))
    Carrier(scheduler, out, special, replaced).carry()
    _etcd(existing, out)
    for pod in existing.other_pods:
        why = "goes with its machine; one that has the endpoint's address must last until network.vip has it"
        out.change(pod.place("metadata", "name"), (pod.value.get("metadata") or {}).get("name"), why)


def external_cloud(argument: Argument, out: Transcript) -> None:
    """Tell Talos of an external cloud provider; those inside Kubernetes are gone."""
    if not argument.value:
        return
    if argument.value != "external":
        message = "is a cloud provider inside Kubernetes, which has none any more"
        out.refuse(argument.place, argument.value, message, "move to the external one of your cloud first")
        return
    note = "Nodes wait for the cloud controller manager, which runs in the cluster already."
    out.patch(NODES, _CLOUD_PATH, True, note)
    out.carry(argument.place, argument.value, ".".join(_CLOUD_PATH))


def _controller_manager(existing: Existing, out: Transcript) -> None:
    given = existing.configuration
    running = existing.running("controllerManager", out)
    special: Special = {
        "cloud-provider": lambda arguments: external_cloud(arguments[0], out),
        "cluster-cidr": lambda arguments: contradicts(arguments[0], "networking.podSubnet", out),
        "service-cluster-ip-range": lambda arguments: contradicts(arguments[0], "networking.serviceSubnet", out),
    }
    Carrier(running, out, special).carry()
    if "cluster-name" not in running.arguments and given.cluster_name != "kubernetes":
        name = Argument("cluster-name", given.cluster_name, given.place("clusterName"))
        carry_argument("controllerManager", (name,), out, "What the cloud controller names load balancers after.")
    if "controllers" not in running.arguments:
        why = "Talos runs no bootstrapsigner: when its controller manager leads, `kubeadm join` finds no cluster-info"
        out.change(given.place("controllerManager", "extraArgs", "controllers"), "", why)


def _scheduler_config(existing: Existing, argument: Argument, out: Transcript) -> None:
    found = existing.document("KubeSchedulerConfiguration", argument, "scheduler.config", out)
    if found is not None:
        config = {key: value for key, value in found.items() if key not in _SCHEDULER_OWN}
        out.patch(CONTROL_PLANES, ("cluster", "scheduler", "config"), config)
        out.carry(argument.place, argument.value, "cluster.scheduler.config")


def external_etcd(existing: Existing, out: Transcript) -> None:
    """Refuse an etcd that the configuration names elsewhere."""
    given = existing.configuration
    if given.external_etcd:
        message = "is an etcd that does not run on the control planes, and Talos can join no other"
        cure = "move it onto the control planes first, or restore a snapshot of it in a new cluster"
        out.refuse(given.place("etcd", "external"), ", ".join(given.external_endpoints), message, cure)


def _etcd(existing: Existing, out: Transcript) -> None:
    given = existing.configuration
    if given.external_etcd:
        external_etcd(existing, out)
        return
    special: Special = {"data-dir": lambda arguments: _own(arguments[0], out)}
    Carrier(existing.running("etcd", out), out, special).carry()
    notes: Mapping[str, str] = {
        "dataDir": f"Talos has it at {_DATA}",
        "serverCertSANs": "Talos's members have certificates for their own names and addresses",
        "peerCertSANs": "Talos's members have certificates for their own names and addresses",
        "imageRepository": "Talos brings its own etcd",
        "imageTag": "Talos brings its own etcd: see that its minor version is this one or the next",
    }
    for field, why in notes.items():
        value = given.value("etcd", "local", field)
        if value and value != _DATA:
            out.change(given.place("etcd", "local", field), value, why)


def _own(argument: Argument, out: Transcript) -> None:
    out.change(argument.place, argument.value, f"Talos has it at {_DATA}")
