"""The objects of the Kubernetes API, and what kubelets and operators do to them."""

import time
from datetime import UTC, datetime

from talos_stacks.lifecycle.workload import store
from tests.clients.kubernetes.server import merge_patch, node, pod
from tests.memory_cluster.resources import API_SERVER, CONTAINER_ID, pod_versions

_BUILT_IN = (
    "clusterrolebindings",
    "clusterroles",
    "configmaps",
    "controllerrevisions",
    "csinodes",
    "daemonsets",
    "deployments",
    "events",
    "leases",
    "namespaces",
    "nodes",
    "persistentvolumeclaims",
    "persistentvolumes",
    "poddisruptionbudgets",
    "pods",
    "replicasets",
    "rolebindings",
    "roles",
    "secrets",
    "services",
    "statefulsets",
    "volumeattachments",
)


class Kubernetes:
    """``objects`` has the objects by resource and name. A custom resource has its group, as in replicas.longhorn.io.

    ``protected`` names the pods whose disruption budget allows no eviction.
    """

    def __init__(self):
        self.objects = {resource: {} for resource in _BUILT_IN}
        self.nodes = self.objects["nodes"]
        self.pods = self.objects["pods"]
        self.protected = set()

    @property
    def cordoned(self):
        return [name for name, item in self.nodes.items() if item["spec"].get("unschedulable")]

    @property
    def workload_records(self):
        """The text of each record of the workload check, by the name of its node."""
        empty = {"metadata": {"name": store.NAME, "namespace": "kube-system"}}
        return self.objects["configmaps"].setdefault(store.NAME, empty).setdefault("data", {})

    def add(self, resource, *items):
        self.objects.setdefault(resource, {}).update({item["metadata"]["name"]: item for item in items})

    def add_pod(self, name, on, owner="ReplicaSet", **metadata):
        self.add("pods", pod(name, on, owner, **metadata))
        return self.pods[name]

    def annotations(self, name):
        return self.nodes[name]["metadata"].setdefault("annotations", {})

    def cordon(self, name, *annotations):
        """Cordon a Node as kubectl does, or as a tool that sets these annotations in the same request."""
        metadata = {"annotations": dict.fromkeys(annotations, "true")}
        self.patch_node(name, {"metadata": metadata, "spec": {"unschedulable": True}})

    def uncordon(self, name):
        self.patch_node(name, {"spec": {"unschedulable": None}})

    def patch_node(self, name, patch, manager="kubectl"):
        """The managed fields are those of the request that has cordoned the Node, and the labels of each manager."""
        was_cordoned = name in self.cordoned
        before = dict(self.nodes[name]["metadata"])
        self.nodes[name].update(merge_patch(self.nodes[name], patch))
        metadata = self.nodes[name]["metadata"]
        entries = before.get("managedFields", ())
        cordon = [entry for entry in entries if "f:spec" in entry["fieldsV1"] and name in self.cordoned]
        if name in self.cordoned and not was_cordoned:
            annotations = {f"f:{key}": {} for key in patch.get("metadata", {}).get("annotations", ())}
            fields = {"f:spec": {"f:unschedulable": {}}, "f:metadata": {"f:annotations": annotations}}
            cordon = [{"fieldsV1": fields}]
        metadata["managedFields"] = [*cordon, *_label_entries(before, metadata.get("labels", {}), manager)]

    def set_ready(self, name, status):
        """Set the Ready condition to True, False or "Unknown"."""
        self.nodes[name]["status"]["conditions"] = [{"type": "Ready", "status": str(status)}]

    def register(self, machine):
        """Do what a kubelet does when it starts."""
        item = self.nodes.setdefault(machine.name, node(machine.name, machine.address))
        item["status"]["nodeInfo"]["osImage"] = f"Talos ({machine.version})" if machine.has_talos else "Ubuntu 24.04"
        self.set_ready(machine.name, True)
        self.renew_lease(machine.name)
        if machine.is_control_plane:
            metadata = {"namespace": "kube-system", "labels": {"tier": "control-plane"}}
            metadata["annotations"] = pod_versions(machine)
            mirror = self.add_pod(f"{API_SERVER}-{machine.name}", machine.name, "Node", **metadata)
            mirror["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
            mirror["status"]["containerStatuses"] = [{"containerID": f"containerd://{CONTAINER_ID}"}]

    def renew_lease(self, name):
        spec = {"renewTime": datetime.fromtimestamp(time.time(), UTC).isoformat()}
        self.add("leases", {"metadata": {"name": name, "namespace": "kube-node-lease"}, "spec": spec})


def _label_entries(before, labels, manager):
    """Return the managed fields of a Node's labels. A label belongs to the manager that has last changed it."""
    owners = {}
    for entry in before.get("managedFields", ()):
        for key in entry["fieldsV1"].get("f:metadata", {}).get("f:labels", ()):
            owners[key.removeprefix("f:")] = entry["manager"]
    owners |= {key: manager for key, value in labels.items() if before.get("labels", {}).get(key) != value}
    return [
        {"manager": owner, "operation": "Update", "fieldsV1": {"f:metadata": {"f:labels": {f"f:{key}": {}}}}}
        for key, owner in owners.items()
        if key in labels
    ]
