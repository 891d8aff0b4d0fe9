"""The rolling update of a Deployment, StatefulSet or DaemonSet, which `Workloads.roll` begins. It never surges."""

from talos_stacks.clients.kubernetes.pods import is_ready


class RollingUpdate:
    """Replaces the ready pods that ``maxUnavailable`` allows. Only a StatefulSet waits for an old pod that is down."""

    def __init__(self, kubernetes, controller, pods, limits):
        self._kubernetes = kubernetes
        self._controller = controller
        self._kind = controller["kind"]
        self._pods = pods
        self._limits = {"maxUnavailable": 1} | limits
        self._hashes = []
        field = "strategy" if self._kind == "Deployment" else "updateStrategy"
        controller["spec"][field] = {"type": "RollingUpdate", "rollingUpdate": self._limits}

    def add_revision(self, digest):
        """Store the controller's template as its newest revision. The existing pods belong to the first one."""
        self._hashes.append(digest)
        name, number = self._controller["metadata"]["name"], len(self._hashes)
        owner = {"apiVersion": "apps/v1", "kind": self._kind, "name": name, "controller": True}
        metadata = {"name": f"{name}-{digest}", "labels": {"app": name}, "ownerReferences": [owner]}
        metadata["namespace"] = self._controller["metadata"]["namespace"]
        content = {"spec": {"template": self._controller["spec"]["template"]}}
        if self._kind == "Deployment":
            metadata["annotations"] = {"deployment.kubernetes.io/revision": str(number)}
            self._kubernetes.add("replicasets", {"metadata": metadata, **content})
        else:
            self._kubernetes.add("controllerrevisions", {"metadata": metadata, "data": content, "revision": number})
        for pod in self._pods() if number == 1 else ():
            self.label(pod)

    def label(self, pod):
        """Give a pod the label of the newest revision."""
        pod["metadata"]["labels"].update([self._label])

    def outdated(self):
        """Return the pods to delete now."""
        pods, old = self._pods(), self._old()[self._limits.get("partition", 0) :]
        if self._controller["spec"].get("paused"):
            return []
        room = self._limits["maxUnavailable"] - sum(not is_ready(pod) for pod in pods)
        down = [pod for pod in old if not is_ready(pod) and self._kind != "StatefulSet"]
        return down + [pod for pod in reversed(old) if is_ready(pod)][: max(room, 0)]

    def report(self):
        """Add the number of updated pods to the status."""
        total = len(self._pods())
        updated = total - len(self._old())
        if self._kind == "DaemonSet":
            self._controller["status"] = {"desiredNumberScheduled": total, "updatedNumberScheduled": updated}
        else:
            self._controller["status"]["updatedReplicas"] = updated

    @property
    def _label(self):
        prefix = f"{self._controller['metadata']['name']}-" if self._kind == "StatefulSet" else ""
        key = "pod-template-hash" if self._kind == "Deployment" else "controller-revision-hash"
        return key, prefix + self._hashes[-1]

    def _old(self):
        return [pod for pod in self._pods() if self._label not in pod["metadata"]["labels"].items()]
