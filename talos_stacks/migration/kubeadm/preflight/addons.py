"""What runs in the cluster and will not on Talos: paths of the machine, probes without an identity, full budgets."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.findings import show
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight.cluster import Cluster, Workload, name_of, place_of
from talos_stacks.migration.kubeadm.preflight.report import INPUT, Problem, stops, unknown

_HERE = (
    *("/dev", "/proc", "/run", "/sys", "/tmp", "/var", "/opt", "/etc/cni", "/etc/kubernetes"),  # noqa: S108 - only named
    *("/lib/modules", "/usr/lib/modules", "/etc/ssl", "/etc/pki", "/etc/ca-certificates", "/usr/share/ca-certificates"),
    *("/usr/local/share/ca-certificates", "/etc/os-release", "/etc/hosts", "/etc/resolv.conf", "/etc/machine-id"),
)
"""What a Talos machine has, or lets a pod make (its Dockerfile, and the overlays in its constants)."""
_PLUGINS = "/usr/libexec/kubernetes"
"""What it has up to 1.13."""
_MISSING = (
    *("/etc/kubernetes/pki", "/etc/kubernetes/admin.conf", "/etc/kubernetes/kubelet.conf"),
    *("/etc/kubernetes/controller-manager.conf", "/etc/kubernetes/scheduler.conf"),
    *("/var/lib/docker", "/run/docker.sock", "/run/docker", "/run/dockershim.sock", "/run/crio"),
    *("/run/systemd", "/run/dbus", "/run/log/journal", "/var/log/journal", "/var/log/syslog"),
)
"""What a machine of kubeadm's has there, and none of Talos."""
_WORKLOADS = "DaemonSet"
_ASKS_HEALTH = re.compile(r"https://\S*(:6443|(?i:kubernetes))\S*/(healthz|livez|readyz|version)\b")
_IDENTITY = re.compile(r"(?i)authorization|bearer|--cert\b|--token\b|--kubeconfig\b")
_PROBES = ("livenessProbe", "readinessProbe", "startupProbe")
_PORT = 6443


def host_paths(cluster: Cluster) -> Iterator[Problem]:
    """Find add-ons that mount what Talos has not."""
    if not cluster.knows(_WORKLOADS):
        cure = "hand in what `kubectl get daemonset,deployment,statefulset,cronjob -A -o yaml` prints, or --kubeconfig"
        yield unknown(INPUT, "no add-ons were handed in", cure)
    here = _HERE if cluster.plan.talos.contract.after(13) else (*_HERE, _PLUGINS)
    for each in cluster.workloads:
        for volume in each.pod.get("volumes") or ():
            path = str((volume.get("hostPath") or {}).get("path", ""))
            if path and not _is_there(path, here):
                message = f"mounts {show(path)} of the machine, which Talos has not"
                cure = "give it what it needs as a Secret, a ConfigMap or a volume, or keep it away from Talos's nodes"
                yield stops(place_of(each.read, "volumes", str(volume.get("name"))), message, cure, name_of(each.read))


def _is_there(path: str, here: tuple[str, ...]) -> bool:
    path = re.sub(r"^/var/run(?=/|$)", "/run", path.rstrip("/"))
    return not path or (_is_below(path, here) and not _is_below(path, _MISSING))


def _is_below(path: str, places: tuple[str, ...]) -> bool:
    return any(f"{path}/".startswith(f"{place}/") for place in places)


def probes(cluster: Cluster) -> Iterator[Problem]:
    """Find pods that ask an API server how it is without saying who they are."""
    if _is_decided(cluster):
        return
    for each in cluster.workloads:
        for container in each.containers:
            if _asks_as_nobody(container):
                place = place_of(each.read, "containers", str(container.get("name")))
                message = "asks an API server for its health without an identity, which Talos's refuse"
                cure = "let it ask with the token of kube-system/health-probe, which --write makes"
                yield stops(place, message, cure, name_of(each.read))


def endpoint_health(cluster: Cluster) -> Iterator[Problem]:
    """Say that nobody can see from here how a load balancer finds out which API servers live."""
    given = cluster.configuration
    if given.endpoint and not _is_decided(cluster) and not cluster.other_pods:
        message = f"how {show(given.endpoint)} checks the API servers is not in the cluster"
        cure = "see that it only opens a TCP connection (an HTTPS check is refused by Talos), and waive this"
        yield unknown(given.place("controlPlaneEndpoint"), message, cure)


def _is_decided(cluster: Cluster) -> bool:
    """Whether somebody has said if API servers answer strangers: Talos's get the same argument, and do the same."""
    return "anonymous-auth" in cluster.arguments("apiServer")


def _asks_as_nobody(container: Mapping[str, Any]) -> bool:
    for name in _PROBES:
        asked = (container.get(name) or {}).get("httpGet") or {}
        if str(asked.get("port")) == str(_PORT) and not asked.get("httpHeaders"):
            return True
    words = [str(word) for key in ("command", "args") for word in container.get(key) or ()]
    words += [str(each.get("value", "")) for each in container.get("env") or ()]
    for name in _PROBES:
        words += map(str, ((container.get(name) or {}).get("exec") or {}).get("command") or ())
    text = " ".join(words)
    return bool(_ASKS_HEALTH.search(text)) and not _IDENTITY.search(text)


def budgets(cluster: Cluster) -> Iterator[Problem]:
    """Find disruption budgets that let no pod go, so that no drain ends."""
    if not cluster.knows("PodDisruptionBudget"):
        cure = "hand in what `kubectl get pdb -A -o yaml` prints, or --kubeconfig; waive it where there is none"
        yield unknown(INPUT, "no disruption budgets were handed in", cure)
    for each in cluster.all("PodDisruptionBudget"):
        why = _allows_nothing(cluster, each)
        if why:
            cure = "let it allow one, or give the application one replica more"
            if _would_allow(each):
                cure = "wait until all its pods are healthy, or see why they are not"
            yield stops(place_of(each), f"lets no pod go: {why}", cure, name_of(each))


def _would_allow(budget: Object) -> bool:
    """Whether a living budget lets a pod go once all are healthy."""
    status = budget.value.get("status") or {}
    return int(status.get("expectedPods", 0)) > int(status.get("desiredHealthy", 0))


def _allows_nothing(cluster: Cluster, budget: Object) -> str:
    """Return why; what a living budget counts is better than what it asks for."""
    spec, status = budget.value.get("spec") or {}, budget.value.get("status") or {}
    if "expectedPods" in status:
        if status.get("disruptionsAllowed") or not status["expectedPods"]:
            return ""
        return (
            f"{status.get('currentHealthy', 0)} of its pods are healthy and {status.get('desiredHealthy', 0)} must be"
        )
    most, least = spec.get("maxUnavailable"), spec.get("minAvailable")
    if str(most) in ("0", "0%"):
        return f"maxUnavailable is {most}"
    if str(least) == "100%":
        return f"minAvailable is {least}"
    replicas = sum(_replicas(each) for each in cluster.workloads if _selects(budget, each))
    if str(least).isdecimal() and 0 < replicas <= int(str(least)):
        return f"minAvailable is {least}, and there are no more replicas"
    return ""


def _replicas(workload: Workload) -> int:
    return int((workload.read.value.get("spec") or {}).get("replicas", 1))


def _selects(budget: Object, workload: Workload) -> bool:
    selector = ((budget.value.get("spec") or {}).get("selector") or {}).get("matchLabels") or {}
    spaces = [(each.value.get("metadata") or {}).get("namespace") for each in (budget, workload.read)]
    return bool(selector) and spaces[0] == spaces[1] and selector.items() <= workload.labels.items()
