"""Static pods: kubelet reads them as one list, and runs one of each name."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.configuration import Final
from talos_stacks.machineconfig.paths import MAIN, Path, written
from talos_stacks.machinery.values import get

_OWN = tuple(("kube-system", f"kube-{name}") for name in ("apiserver", "controller-manager", "scheduler"))
_WANTED: tuple[Path, ...] = (("metadata", "name"), ("spec", "containers"))


def has_what_kubelet_asks_of_static_pods(final: Final) -> Iterator[Finding]:
    """A static pod has a name, and containers with names and images: for one without, kubelet refuses all of them."""
    for title, path, pod in (
        *final.all_at("machine", "pods", "*"),
        *final.all_at("pod", kinds=("KubeStaticPodConfig",)),
    ):
        containers = get(pod, "spec", "containers")
        lacking = [place for place in _WANTED if not get(pod, *place)]
        for at, each in enumerate(containers if isinstance(containers, list) else ()):
            lacking += [("spec", "containers", at, key) for key in ("name", "image") if not get(each, key)]
        for place in lacking:
            message = f"a static pod has no {written(MAIN, place)}, and for that kubelet refuses all static pods"
            yield final.finding(message, "add it, or take the pod out", title=title, path=path)


def names_each_static_pod_once(final: Final) -> Iterator[Finding]:
    """No two static pods have one name, and none has that of a part of the control plane: kubelet runs one of them."""
    known: dict[tuple[str, str], tuple[str, Path]] = dict.fromkeys(_OWN if final.node.is_controlplane else (), ("", ()))
    for title, path, metadata in (
        *final.all_at("machine", "pods", "*", "metadata"),
        *final.all_at("pod", "metadata", kinds=("KubeStaticPodConfig",)),
    ):
        given, place = metadata if isinstance(metadata, dict) else {}, (*path, "name")
        name = str(given.get("namespace", "default")), str(given.get("name", ""))
        other, at = known.setdefault(name, (title, place))
        if name[1] and (other, at) != (title, place):  # without a name, kubelet says it
            first = final.place_of(at, other) if other else "Talos's own"
            message = f"the static pod {'/'.join(name)} is there twice, and kubelet runs one of them: {first}"
            yield final.finding(message, "give it another name", title=title, path=place)
