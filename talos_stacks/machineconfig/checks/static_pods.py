"""Check static pods. The kubelet reads them as one list and runs one pod per name."""

from collections.abc import Iterator

from talos_stacks.findings import Finding, Path
from talos_stacks.machineconfig.checks.arguments import is_enabled
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.paths import MAIN, format_config_path
from talos_stacks.machinery.values import get

_CONTROL_PLANE_PODS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
_REQUIRED_KEYS: tuple[Path, ...] = (("metadata", "name"), ("spec", "containers"))


def check_static_pod_fields(final: FinalConfig) -> Iterator[Finding]:
    """Reject a static pod that lacks a name, containers or images, because the kubelet then rejects all static pods."""
    for title, path, pod in final.all_at("machine", "pods", "*"):
        containers = get(pod, "spec", "containers")
        missing = [keys for keys in _REQUIRED_KEYS if not get(pod, *keys)]
        for index, container in enumerate(containers if isinstance(containers, list) else ()):
            missing += [("spec", "containers", index, key) for key in ("name", "image") if not get(container, key)]
        for keys in missing:
            message = f"a static pod has no {format_config_path(MAIN, keys)}, so the kubelet rejects all static pods"
            yield final.finding(message, "add it, or remove the pod", title=title, path=path)


def check_static_pod_names(final: FinalConfig) -> Iterator[Finding]:
    """Reject a static pod named like another one or like a control plane pod, because only one of them runs."""
    first_by_name: dict[tuple[str, str], tuple[str, Path]] = {
        ("kube-system", pod): ("", ()) for pod in _CONTROL_PLANE_PODS if is_enabled(final, pod)
    }
    for title, path, metadata in final.all_at("machine", "pods", "*", "metadata"):
        fields, name_path = metadata if isinstance(metadata, dict) else {}, (*path, "name")
        name = str(fields.get("namespace", "default")), str(fields.get("name", ""))
        other, other_path = first_by_name.setdefault(name, (title, name_path))
        if name[1] and (other, other_path) != (title, name_path):  # the static-pod check reports a missing name
            first = f"at {final.source_of(other_path, other)}" if other else "by Talos"
            message = f"static pod {'/'.join(name)} is already defined {first}, and the kubelet runs only one"
            yield final.finding(message, "use another name", title=title, path=name_path)
