"""Decide which settings go into the patches for all nodes, for a machine type, and for one node.

Equal values do not show whether a setting suits the next node if the cluster has no worker, or only one node of a type.
The setting itself decides then, and the level at which the project had it.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from talos_stacks.machineconfig.checks.machine import CONTROL_PLANE_FIELDS
from talos_stacks.machineconfig.paths import MAIN, Documents, leaves
from talos_stacks.machineconfig.redaction import is_machine_secret, kind_of
from talos_stacks.machinery.values import get
from talos_stacks.migration.talos.derive_patches import Difference, shared
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.settings import PatchSetting, patch_of, settings_in
from talos_stacks.migration.talos.source_patches import source_of
from talos_stacks.topology.labels import worker_may_set

ALL = "all"
_LABELS = ("machine", "nodeLabels")
_CONTROL_PLANE_FIELDS = (
    *CONTROL_PLANE_FIELDS,
    *(("cluster", name) for name in ("etcd", "allowSchedulingOnMasters", "controlPlane")),
    ("machine", "nodeTaints"),
)
_CONTROL_PLANE_KIND = re.compile(r"Kube(?!letConfig|Network|Cluster|Prism|CredentialProvider|[Ss]pan|StaticPod)")
"""The Kubernetes documents that a worker does not have, or has with other contents."""
_CONTROL_PLANE_LABEL = "node.kubernetes.io/exclude-from-external-load-balancers"
_HARDWARE = re.compile(r"disk\.(serial|wwid|uuid|bus_path|dev_path)|/dev/(disk/|sd|vd|nvme)")


def levels_of(machines: Sequence[Machine]) -> Iterator[dict[str, list[Machine]]]:
    """Yield the nodes of each patch level, widest level first. Each level covers what the previous ones left."""
    yield {ALL: list(machines)}
    types = dict.fromkeys(machine.configuration.machine_type for machine in machines)
    yield {name: [machine for machine in machines if machine.configuration.machine_type == name] for name in types}
    yield {f"node/{machine.name}": [machine] for machine in machines}


def patches_at(level: str, members: Sequence[Machine], remaining: Mapping[str, Difference]) -> Difference:
    """Return the part of what its nodes still need that belongs to a level."""
    if level.startswith("node/"):
        return remaining[members[0].name]
    common = shared([remaining[machine.name] for machine in members])
    sides = settings_in(common.removed), settings_in(common.added)
    lacks_workers = level == ALL and all(machine.is_control_plane for machine in members)
    narrower = [
        setting
        for side in sides
        for setting in side
        if (lacks_workers and _is_for_control_planes(setting, members[0], is_removal=side is sides[0]))
        or (len(members) == 1 and _is_for_one_node(setting, members[0]))
    ]
    return Difference(*(patch_of(one for one in side if not any(map(one.overlaps, narrower))) for side in sides))


def with_ignored_settings(change: Difference, actual: Documents, workers: Sequence[Difference]) -> Difference:
    """Let a control plane node repeat the settings of its own that the workers have too, although they ignore them.

    talhelper gives the CNI to every node, for example. Such a setting then becomes one for all nodes.
    """
    own = settings_in(change.added)
    repeated = [
        setting
        for setting in (settings_in(shared(workers).added) if workers else ())
        if setting.is_within(*CONTROL_PLANE_FIELDS)
        and not isinstance(setting.value, list | dict)
        and get(actual, MAIN, *map(str, setting.path)) == setting.value
        and not any(map(setting.overlaps, own))
    ]
    return replace(change, added=patch_of([*own, *repeated]))


def _level_in_project(setting: PatchSetting, machine: Machine) -> str:
    source = source_of(setting, machine.patches)
    return source.patch.level if source else ""


def _is_for_control_planes(setting: PatchSetting, machine: Machine, *, is_removal: bool) -> bool:
    if setting.is_within(_LABELS):
        label = str(setting.path[-1])
        if is_removal or label == _CONTROL_PLANE_LABEL or not worker_may_set(label):
            return True
    if setting.is_within(_LABELS, ("machine", "nodeAnnotations"), ("machine", "kubelet")):
        return _level_in_project(setting, machine) in ("role", "node")
    return (
        any(setting.overlaps(PatchSetting(MAIN, path, None)) for path in _CONTROL_PLANE_FIELDS)
        or (setting.title == MAIN and is_machine_secret(setting.path))
        or bool(_CONTROL_PLANE_KIND.match(kind_of(setting.title)))
        or _level_in_project(setting, machine) in ("role", "node")
    )


def _is_for_one_node(setting: PatchSetting, machine: Machine) -> bool:
    """Return whether a setting names the node, one of its addresses or a disk, or was in the node's own patch."""
    names = "|".join(re.escape(str(name)) for name in (machine.name, *machine.addresses))
    own = re.compile(rf"(?<![\w./-])({names})(?![\w-])", re.IGNORECASE)
    texts = [value for _, value in leaves({"": setting.value}) if isinstance(value, str) and value != machine.cluster]
    is_named = any(own.search(text) or _HARDWARE.search(text) for text in texts)
    return is_named or _level_in_project(setting, machine) == "node"
