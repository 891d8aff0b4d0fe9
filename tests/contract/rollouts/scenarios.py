"""The rollouts to record, in a cluster with the workers w1 and w2."""

from dataclasses import dataclass, field

OLD, NEW, BROKEN = (f"registry.example.internal/web:{tag}" for tag in ("1", "2", "broken"))
"""The pods of ``BROKEN`` never become ready."""


@dataclass(frozen=True)
class Scenario:
    """A workload that is created with the image ``OLD``, and then gets each of ``images``."""

    kind: str
    images: tuple[str, ...]
    spec: dict = field(default_factory=dict)
    pod: dict = field(default_factory=dict)
    scaled_to: int | None = None

    def manifest(self, name, image):
        labels = {"app": name}
        pod = {"containers": [{"name": "web", "image": image}], **self.pod}
        spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
        spec |= self.spec
        if image != OLD and self.scaled_to is not None:
            spec["replicas"] = self.scaled_to
        return {"apiVersion": "apps/v1", "kind": self.kind, "metadata": {"name": name}, "spec": spec}


def _on(node):
    return {"nodeSelector": {"kubernetes.io/hostname": node}}


def _alone_on_its_node(name):
    term = {"labelSelector": {"matchLabels": {"app": name}}, "topologyKey": "kubernetes.io/hostname"}
    return {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


_ONE, _THREE = {"replicas": 1}, {"replicas": 3}
_HALF_AT_ONCE = {"replicas": 2, "strategy": {"rollingUpdate": {"maxUnavailable": "50%"}}}
_PARTITION = {"replicas": 3, "updateStrategy": {"rollingUpdate": {"partition": 2}}}
_SURGE = {"updateStrategy": {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}}
_EVERYWHERE = {"tolerations": [{"operator": "Exists"}]}

HEALTHY = {
    "deployment": Scenario("Deployment", (NEW,), _THREE),
    "deployment-broken": Scenario("Deployment", (BROKEN,), _THREE),
    "deployment-of-one-broken": Scenario("Deployment", (BROKEN,), _ONE),
    "deployment-recreated-broken": Scenario("Deployment", (BROKEN,), _ONE | {"strategy": {"type": "Recreate"}}),
    "deployment-past-deadline": Scenario("Deployment", (BROKEN,), _ONE | {"progressDeadlineSeconds": 5}),
    "deployment-reverted": Scenario("Deployment", (BROKEN, OLD), _ONE | {"progressDeadlineSeconds": 5}),
    "deployment-scaled-down-broken": Scenario("Deployment", (BROKEN,), _THREE, scaled_to=1),
    "deployment-scaled-to-zero": Scenario("Deployment", (NEW,), _THREE, scaled_to=0),
    "deployment-without-room": Scenario(
        "Deployment", (NEW,), _HALF_AT_ONCE, _on("w1") | _alone_on_its_node("deployment-without-room")
    ),
    "daemonset": Scenario("DaemonSet", (NEW,)),
    "daemonset-broken": Scenario("DaemonSet", (BROKEN,)),
    "daemonset-of-one-broken": Scenario("DaemonSet", (BROKEN,), pod=_on("w1")),
    "daemonset-surge": Scenario("DaemonSet", (NEW,), _SURGE),
    "daemonset-surge-broken": Scenario("DaemonSet", (BROKEN,), _SURGE, _on("w1")),
    "daemonset-reverted": Scenario("DaemonSet", (BROKEN, OLD)),
    "daemonset-without-nodes": Scenario("DaemonSet", (NEW,), pod=_on("none")),
    "statefulset": Scenario("StatefulSet", (NEW,), _THREE),
    "statefulset-broken": Scenario("StatefulSet", (BROKEN,), _THREE),
    "statefulset-of-one-broken": Scenario("StatefulSet", (BROKEN,), _ONE),
    "statefulset-partition": Scenario("StatefulSet", (NEW,), _PARTITION),
    "statefulset-partition-broken": Scenario("StatefulSet", (BROKEN,), _PARTITION),
    "statefulset-reverted": Scenario("StatefulSet", (BROKEN, OLD), _THREE),
    "statefulset-scaled-down-broken": Scenario(
        "StatefulSet", (BROKEN,), _THREE | {"podManagementPolicy": "Parallel"}, scaled_to=1
    ),
    "statefulset-scaled-to-zero": Scenario("StatefulSet", (NEW,), _THREE, scaled_to=0),
}

WITH_DEAD_NODE = {
    "dead-deployment": Scenario("Deployment", (NEW,), _HALF_AT_ONCE, _alone_on_its_node("dead-deployment")),
    "dead-deployment-broken": Scenario("Deployment", (BROKEN,), _ONE, _on("w1")),
    "dead-daemonset": Scenario("DaemonSet", (NEW,), pod=_EVERYWHERE),
    "dead-daemonset-of-one": Scenario("DaemonSet", (NEW,), pod=_on("w2") | _EVERYWHERE),
    "dead-daemonset-broken": Scenario("DaemonSet", (BROKEN,), pod=_on("w1")),
    "dead-statefulset": Scenario("StatefulSet", (NEW,), _ONE, _on("w2")),
    "dead-statefulset-broken": Scenario("StatefulSet", (BROKEN,), _ONE, _on("w1")),
}
"""These get their images after w2 has lost its power."""
