"""Changes of what a node offers to pods: its taints, labels, volumes and files, and its access to registries.

Source: controllers/k8s/node_apply.go, block/volume_config.go and cri/seccomp_profile_file.go in Talos v1.14.0-rc.1.
"""

from collections.abc import Iterator

from talos_stacks.findings import Path
from talos_stacks.machineconfig.paths import ConfigPath, kind_of, values_by_title
from talos_stacks.machineconfig.pod_impact.model import ConfigPair, PodImpact, as_list
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.values import get
from talos_stacks.topology.labels import ROLE_ANNOTATION

_TAINTS, _LABELS = ("machine", "nodeTaints"), ("machine", "nodeLabels")
_ANNOTATIONS = ("machine", "nodeAnnotations")
_REGISTERED_TAINTS = ("machine", "kubelet", "extraConfig", "registerWithTaints")
_OF_CONTROL_PLANES = (
    "node-role.kubernetes.io/control-plane",
    "node.kubernetes.io/exclude-from-external-load-balancers",
)
"""These follow ``allowSchedulingOnControlPlanes``, which has its own rule, and only some forms spell them out."""
_MOUNTED_KINDS = ("UserVolumeConfig", "ExistingVolumeConfig", "ExternalVolumeConfig")
_KUBELET_MOUNTS = ("machine", "kubelet", "extraMounts")
_VOLUMES = "/var/mnt/"
"""Talos itself shows the kubelet what is mounted here (system/services/kubelet.go)."""
_REGISTRIES = ("machine", "registries", "config")
_NO_PULL = "so a pod whose image needs it cannot start, unless the node may use a copy that it has"
_NEEDED_ENTRIES: dict[tuple[str, ...], tuple[tuple[str, ...], str]] = {
    ("machine", "pods"): (("metadata", "name"), "loses a static pod, which stops"),
    ("machine", "seccompProfiles"): (("name",), "loses a profile, so a container that uses it cannot start again"),
    ("machine", "kubelet", "credentialProviderConfig", "providers"): (("name",), f"loses a provider, {_NO_PULL}"),
}
"""The lists whose entries pods can depend on, each with the key that names an entry, and the effect of a removal."""


def find_taints(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a new taint that evicts pods, or that keeps them from returning to the node."""
    old, new = _taints(pair.old), _taints(pair.new)
    hint = "first give a toleration to the pods that must stay"
    for key, (taint, field) in new.items():
        if key in _OF_CONTROL_PLANES or (key in old and old[key][0] == taint):
            continue
        if taint.endswith(":NoExecute"):
            consequence = "has a new NoExecute taint, so pods without a toleration are evicted immediately"
            yield pair.impact(field, f"{consequence}, whatever their disruption budgets", hint)
        elif taint.endswith(":NoSchedule") and (not pair.is_controlplane or runs_ordinary_pods(pair.new)):
            consequence = "has a new NoSchedule taint, so a pod that does not tolerate it cannot return after a drain"
            yield pair.impact(field, consequence, hint)


def find_lost_labels(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a label that is removed or gets another value."""
    for field, prefix in ((_LABELS, ""), (_ANNOTATIONS, ROLE_ANNOTATION)):
        old, new = pair.maps(*field)
        for key, value in old.items():
            if key.startswith(prefix) and key not in _OF_CONTROL_PLANES and new.get(key) != value:
                consequence = (
                    f"{'changes' if key in new else 'is removed'}, so DaemonSets that select it leave the node, other"
                    " pods that select it stop when the kubelet restarts, and volumes that are bound to it strand"
                    " their pods"
                )
                yield pair.impact((*field, key), consequence, "first make sure that nothing selects the old label")


def find_lost_storage(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a volume that Talos unmounts, or mounts read-only, and a folder that the kubelet no longer sees."""
    old, new = values_by_title(pair.old), values_by_title(pair.new)
    hint = "first move the pods and the data that use it"
    for title in old:
        if kind_of(title) not in _MOUNTED_KINDS:
            continue
        if title not in new:
            consequence = "is removed, so Talos unmounts the volume, and pods that start afterward do not find its data"
            yield PodImpact(ConfigPath(title), consequence, hint)
        elif get(new, title, "mount", "readOnly") and not get(old, title, "mount", "readOnly"):
            yield PodImpact(ConfigPath(title, ("mount", "readOnly")), "is set, so pods can no longer write there", hint)
    before, after = (
        {str(get(mount, "destination")) for mount in mounts or ()} for mounts in pair.values(*_KUBELET_MOUNTS)
    )
    if any(not path.startswith(_VOLUMES) for path in before - after):
        consequence = "loses a mount, so a pod with a local volume or a subPath there may not start again"
        yield pair.impact(_KUBELET_MOUNTS, consequence, hint)


def find_lost_pod_support(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a removed static pod, and a removed file or registry setting that pods need in order to start."""
    hint = "first make sure that no pod needs it"
    for field, (name, consequence) in _NEEDED_ENTRIES.items():
        old, new = ({str(get(entry, *name)) for entry in as_list(entries)} for entries in pair.values(*field))
        if old - new:
            yield pair.impact(field, consequence, hint)
    old_registries, new_registries = pair.maps(*_REGISTRIES)
    for registry in old_registries:
        for key in ("auth", "tls"):
            if get(old_registries, registry, key) and not get(new_registries, registry, key):
                yield pair.impact((*_REGISTRIES, registry, key), f"is removed, {_NO_PULL}", hint)


def _taints(config: Configuration) -> dict[str, tuple[str, Path]]:
    """Return each taint as ``value:effect``, with its field. A contract raise moves taints between the two fields."""
    taints: dict[str, tuple[str, Path]] = {}
    for entry in as_list(config.find(*_REGISTERED_TAINTS)):
        taints[str(get(entry, "key"))] = f"{get(entry, 'value') or ''}:{get(entry, 'effect')}", _REGISTERED_TAINTS
    for key, text in (config.find(*_TAINTS) or {}).items():
        value, _, effect = str(text).rpartition(":")
        taints[key] = f"{value}:{effect}", (*_TAINTS, key)
    return taints


def runs_ordinary_pods(config: Configuration) -> bool:
    """Return whether a control plane node lacks the taint of its role."""
    allowed = config.find("cluster", "allowSchedulingOnControlPlanes")
    return bool(config.find("cluster", "allowSchedulingOnMasters") if allowed is None else allowed)
