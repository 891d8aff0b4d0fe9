"""Recognize the settings that belong to the control planes, or to the nodes that have them today.

Equal values do not show whether a setting suits the next node if the cluster has no worker, or only one node of a type.
The setting itself decides then, and the level at which the project had it.
"""

import re
from collections.abc import Sequence
from dataclasses import replace

from talos_stacks.machineconfig.checks.machine import CONTROL_PLANE_FIELDS, KERNEL_ARGUMENTS
from talos_stacks.machineconfig.paths import MAIN, Documents, kind_of, leaves
from talos_stacks.machineconfig.redaction import is_machine_secret
from talos_stacks.machinery.values import get
from talos_stacks.migration.talos.derive_patches import DELETE, Difference, PatchSetting, patch_of, settings_in
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.node_templates import NAME
from talos_stacks.migration.talos.source_patches import source_of
from talos_stacks.migration.talos.units import Unit
from talos_stacks.migration.yaml_writer import Expression
from talos_stacks.topology.role import worker_may_set

_HOSTNAME = ("machine", "network", "hostname")
_INSTALL_FIELDS = tuple(("machine", "install", name) for name in ("disk", "diskSelector", "image"))
_INSTALL_KEYS = ("match", "image")
"""The keys of an UnattendedInstallConfig that name the node's disk and installer."""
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


def is_identity(unit: Unit) -> bool:
    """Return whether a unit overrides the name, disk or image that a node gets from the stack file.

    A node that is added later must not get such a unit.
    """
    first = unit.settings[0]
    values = [leaf for setting in unit.added for leaf in leaves({"": setting.value})]
    if first.title == "HostnameConfig" or (first.title, first.path) == (MAIN, _HOSTNAME):
        return not any(isinstance(value, Expression) and NAME in value.text for _, value in values)
    if first.title == "UnattendedInstallConfig":
        own = [value for path, value in values if path[-1] in _INSTALL_KEYS]
        is_bound = all(isinstance(value, Expression) and value.text.startswith("facts.") for value in own)
        return not is_bound or (bool(unit.removed) and len(own) < len(_INSTALL_KEYS))
    if first.title != MAIN or (first.path, first.value) == (_INSTALL_FIELDS[0], DELETE):  # Talos's default disk
        return False
    if first.path == KERNEL_ARGUMENTS:
        return bool(unit.removed)
    return overrides_install(unit)


def overrides_install(unit: Unit) -> bool:
    """Return whether a unit changes the install fields, which the built-in patch of the platform may set."""
    return any(unit.settings[0].overlaps(PatchSetting(MAIN, path, None)) for path in _INSTALL_FIELDS)


def is_for_control_planes(unit: Unit, machine: Machine) -> bool:
    """Return whether a unit of a control plane node would not suit a worker."""
    if unit.is_link and unit.settings[0].title == MAIN:  # it may have the VIP
        return True
    is_set = any(_is_for_control_planes(setting, machine, is_removal=False) for setting in unit.added)
    return is_set or any(_is_for_control_planes(setting, machine, is_removal=True) for setting in unit.removed)


def is_for_one_node(unit: Unit, machine: Machine) -> bool:
    """Return whether a unit names the node, one of its addresses or a disk, or was in the node's own patch."""
    return any(_is_for_one_node(setting, machine) for setting in unit.settings)


def with_ignored_settings(change: Difference, actual: Documents, workers: Sequence[Difference]) -> Difference:
    """Let a control plane node repeat the settings of its own that the workers have too, although they ignore them.

    talhelper gives the CNI to every node, for example. Such a setting then becomes one for all nodes.
    """
    own = settings_in(change.added)
    of_workers = [settings_in(worker.added) for worker in workers]
    repeated = [
        setting
        for setting in next(iter(of_workers), ())
        if setting.is_within(*CONTROL_PLANE_FIELDS)
        and all(setting in others for others in of_workers)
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
        or setting.title.startswith("Layer2VIPConfig/")
        or bool(_CONTROL_PLANE_KIND.match(kind_of(setting.title)))
        or _level_in_project(setting, machine) in ("role", "node")
    )


def _is_for_one_node(setting: PatchSetting, machine: Machine) -> bool:
    names = "|".join(re.escape(str(name)) for name in (machine.name, *machine.addresses))
    own = re.compile(rf"(?<![\w./-])({names})(?![\w-])", re.IGNORECASE)
    texts = [value for _, value in leaves({"": setting.value}) if isinstance(value, str) and value != machine.cluster]
    is_named = any(own.search(text) or _HARDWARE.search(text) for text in texts)
    return is_named or _level_in_project(setting, machine) == "node"
