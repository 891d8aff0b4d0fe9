"""Decide which nodes share each setting. Each step places a part of what the nodes still need, widest scope first.

Equal values do not show whether a setting suits the next node if the cluster has no worker, or only one node of a type.
The setting itself decides then, and the level at which the project had it.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from talos_stacks.machineconfig.checks.machine import CONTROL_PLANE_FIELDS, KERNEL_ARGUMENTS
from talos_stacks.machineconfig.contracts.conversion import HOSTNAME
from talos_stacks.machineconfig.paths import MAIN, Documents, kind_of, leaves
from talos_stacks.machineconfig.redaction import is_machine_secret
from talos_stacks.machinery.values import get
from talos_stacks.migration.talos.derive_patches import DELETE, Difference, PatchSetting, patch_of, settings_in
from talos_stacks.migration.talos.known_secrets import KnownSecrets
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.node_templates import NAME, NodeData, NodeTemplate
from talos_stacks.migration.talos.source_patches import source_of
from talos_stacks.migration.talos.topics import ALL, CLEARED, NODE_ENTRIES, ROLE_ENTRIES, Scope
from talos_stacks.migration.talos.units import (
    Key,
    Share,
    Unit,
    can_override,
    clears_collection,
    leading_entries,
    starts_with,
)
from talos_stacks.migration.yaml_writer import Expression
from talos_stacks.topology import Topology
from talos_stacks.topology.role import worker_may_set
from talos_stacks.topology.talos_platforms import VIP_DOCUMENTS

_INSTALL_FIELDS = tuple(("machine", "install", name) for name in ("disk", "diskSelector", "image"))
_INSTALL_KEYS = ("match", "image")
"""The keys of an UnattendedInstallConfig that name the node's disk and installer."""
_LABELS = ("machine", "nodeLabels")
_CONTROL_PLANE_FIELDS = (
    *CONTROL_PLANE_FIELDS,
    *(("cluster", name) for name in ("etcd", "allowSchedulingOnMasters", "controlPlane")),
    ("machine", "nodeTaints"),
)
_CONTROL_PLANE_KIND = re.compile(r"Etcd|Kube(?!letConfig|Network|Cluster|Prism|CredentialProvider|[Ss]pan|StaticPod)")
"""The etcd and Kubernetes documents that a worker does not have, or has with other contents."""
_CONTROL_PLANE_LABEL = "node.kubernetes.io/exclude-from-external-load-balancers"
_HARDWARE = re.compile(r"disk\.(serial|wwid|uuid|bus_path|dev_path)|/dev/(disk/|sd|vd|nvme)")


def is_identity(unit: Unit) -> bool:
    """Return whether a unit overrides the name, disk or image that a node gets from the stack file.

    A node that is added later must not get such a unit.
    """
    first = unit.settings[0]
    values = [leaf for setting in unit.added for leaf in leaves({"": setting.value})]
    if first.title == "HostnameConfig" or (first.title, first.path) == (MAIN, HOSTNAME):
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
        or kind_of(setting.title) in VIP_DOCUMENTS
        or bool(_CONTROL_PLANE_KIND.match(kind_of(setting.title)))
        or _level_in_project(setting, machine) in ("role", "node")
    )


def _is_for_one_node(setting: PatchSetting, machine: Machine) -> bool:
    names = "|".join(re.escape(str(name)) for name in (machine.name, *machine.addresses))
    own = re.compile(rf"(?<![\w./-])({names})(?![\w-])", re.IGNORECASE)
    texts = [value for _, value in leaves({"": setting.value}) if isinstance(value, str) and value != machine.cluster]
    is_named = any(own.search(text) or _HARDWARE.search(text) for text in texts)
    return is_named or _level_in_project(setting, machine) == "node"


Needs = Mapping[str, Mapping[Key, Unit]]
"""The units that each node still needs, by its name."""
Placements = Iterator[tuple[Scope, Share]]
_MIN_MAJORITY = 3
"""How many nodes must agree before the value of a single other one counts as an exception."""


@dataclass
class Sharing:
    """One step's view of the nodes. ``may_add_data`` allows it to move values that differ into ``data``."""

    machines: Sequence[Machine]
    topology: Topology
    needs: Needs
    known: KnownSecrets
    may_add_data: bool
    data: NodeData = field(init=False)
    """The data of each node, with what the placements so far have added."""

    def __post_init__(self) -> None:
        """Start with the stack file's data."""
        self.data = {node.name: dict(node.data) for node in self.topology.nodes}

    def for_deletions(self, key: Key) -> Placements:
        """Place the deletion of a list or a section in all/, where it precedes the patches that the user adds."""
        units = {one.name: self.needs[one.name][key] for one in self._holders(self.machines, key)}
        left = {name for name, unit in units.items() if clears_collection(unit) and not is_identity(unit)}
        if not left:
            return
        deletion = Unit(removed=units[min(left)].removed)
        # A node that is added later must get the deletion only if it also gets the value that follows it.
        for folder, members in {ALL: self.machines, **_by_type(self.machines)}.items():
            for scope, share in self._trial(folder, members, key):
                if folder != ALL and scope.data_keys:  # the nodes get that data only in a later step
                    continue
                if left.issuperset(_names(share.holders)):
                    excluded = tuple(name for name in scope.excluded if name not in left)
                    left -= {name for name in _names(members) if name not in excluded}
                    # A separate deletion lets an excluded node put its own entries before the shared ones.
                    if folder != ALL or excluded != scope.excluded:
                        yield _early(replace(scope, excluded=excluded), CLEARED), replace(share, unit=deletion)
        if holders := [machine for machine in self.machines if machine.name in left]:
            yield Scope(ALL, names=tuple(_names(holders)), stage=CLEARED), Share(key, deletion, holders)

    def for_leading_entries_of_nodes(self, key: Key) -> Placements:
        """Place the list entries that some nodes have before those of their type, which is talhelper's order."""
        for name, members in _by_type(self.machines).items():
            for share in self._leading_entries(name, members, key):
                yield Scope(ALL, names=tuple(_names(share.holders)), stage=NODE_ENTRIES), share

    def for_leading_entries_of_types(self, key: Key) -> Placements:
        """Place the list entries that the nodes of a type have before those of all nodes."""
        shares = list(self._leading_entries(ALL, self.machines, key))
        types = _by_type(self.machines)
        if any(_names(share.holders) not in map(_names, types.values()) for share in shares):
            return  # the entries differ within a type, whose folder gets a template for the whole list
        for share in shares:
            (name,) = _by_type(share.holders)
            if self._is_narrower(name, share.holders, share.unit):
                yield Scope(ALL, names=tuple(_names(share.holders)), stage=ROLE_ENTRIES), share
            else:
                yield _early(Scope(name), ROLE_ENTRIES), share

    def for_all(self, key: Key) -> Placements:
        """Place what every node has."""
        return self._for_folder(ALL, self.machines, key)

    def for_groups_across_types(self, key: Key) -> Placements:
        """Place what some control planes and some workers have."""
        for share in self._groups(self.machines, key):
            types = _by_type(share.holders)
            if len(types) == 1:
                continue
            whole = [name for name, own in types.items() if len(own) == len(_by_type(self.machines)[name])]
            is_personal = is_identity(share.unit) or share.unit.is_link
            whole_type = whole[0] if len(whole) == 1 and len(types[whole[0]]) > 1 and not is_personal else ""
            names = tuple(one.name for one in share.holders if one.configuration.machine_type != whole_type)
            yield self._group_scope(ALL, share, names, whole_type), share

    def for_types(self, key: Key) -> Placements:
        """Place what every node of a type has."""
        for name, members in _by_type(self.machines).items():
            yield from self._for_folder(name, members, key)

    def for_groups(self, key: Key) -> Placements:
        """Place what some nodes of a type have."""
        for name, members in _by_type(self.machines).items():
            for share in self._groups(members, key):
                names = tuple(machine.name for machine in share.holders)
                yield self._group_scope(name, share, names), share

    def for_nodes(self, key: Key) -> Placements:
        """Place the rest."""
        for machine in self._holders(self.machines, key):
            yield Scope(f"node/{machine.name}"), Share(key, self.needs[machine.name][key], [machine])

    def _trial(self, folder: str, members: Sequence[Machine], key: Key) -> Placements:
        """Yield what a later step would place in a folder, without adding data."""
        return replace(self)._for_folder(folder, members, key)

    def _leading_entries(self, folder: str, members: Sequence[Machine], key: Key) -> Iterator[Share]:
        """Yield the entries that keep the nodes of a folder from sharing the rest of a list."""
        if len(self._holders(members, key)) < len(members):
            return
        leading = leading_entries(self._units(members, key))
        if not leading or any(not scope.excluded for scope, _ in self._trial(folder, members, key)):
            return
        for unit in _distinct(list(leading.values())):
            yield Share(key, unit, [members[index] for index, own in leading.items() if own == unit])

    def _holders(self, members: Sequence[Machine], key: Key) -> list[Machine]:
        return [machine for machine in members if key in self.needs[machine.name]]

    def _units(self, holders: Sequence[Machine], key: Key) -> list[Unit]:
        return [self.needs[machine.name][key] for machine in holders]

    def _group_scope(self, folder: str, share: Share, names: tuple[str, ...], whole_type: str = "") -> Scope:
        if overrides_install(share.unit):
            folder = f"platform/{self.topology.platform.kind}"
        has_custom_links = all(self.topology.node(machine.name).custom_links for machine in share.holders)
        return Scope(folder, share.unit.is_link and has_custom_links, (), names, whole_type)

    def _for_folder(self, folder: str, members: Sequence[Machine], key: Key) -> Placements:
        holders = self._holders(members, key)
        if not holders or (folder == ALL and len(_by_type(holders)) < len(_by_type(members))):
            return
        first = self._units(holders, key)[0]
        if self._is_narrower(folder, members, first):
            return
        found = self._templated(folder, members, key)
        if not found and len(holders) == len(members) and not first.is_link:
            found = self._with_exceptions(folder, members, key)
        if not found and self._differs_by_parameters(holders, key):
            found = self._templated(folder, members, key, may_add=True)
        if found and not is_identity(found[1].unit):
            yield found

    @staticmethod
    def _is_narrower(folder: str, members: Sequence[Machine], unit: Unit) -> bool:
        """Return whether a unit may not suit the next node of a folder, although no node of it differs."""
        lacks_workers = folder == ALL and all(machine.is_control_plane for machine in members)
        if lacks_workers and is_for_control_planes(unit, members[0]):
            return True
        return len(members) == 1 and is_for_one_node(unit, members[0])

    def _template(self, holders: Sequence[Machine], *, may_add: bool = False) -> NodeTemplate:
        nodes = [self.topology.node(machine.name) for machine in holders]
        return NodeTemplate(nodes, self.data, self.known, may_add=may_add)

    def _templated(
        self, folder: str, members: Sequence[Machine], key: Key, *, may_add: bool = False
    ) -> tuple[Scope, Share] | None:
        """Return one template for the nodes that have a key, if its condition selects exactly those."""
        holders = self._holders(members, key)
        template = self._template(holders, may_add=may_add)
        unit = template.of(self._units(holders, key))
        if unit is None or (len(holders) == 1 and unit.is_link):
            return None
        data = self.data | template.data
        selected = [one for one in members if not unit.is_link or self.topology.node(one.name).custom_links]
        having = [one for one in selected if all(name in data[one.name] for name in template.data_keys)]
        if _names(having) != _names(holders):
            return None
        if not is_identity(unit):
            self.data = data
        # A node with customLinks has no network without the patch, so its missing data must be an error.
        keys = () if unit.is_link and len(having) == len(selected) else tuple(template.data_keys)
        return Scope(folder, unit.is_link, keys), Share(key, unit, holders)

    def _differs_by_parameters(self, holders: Sequence[Machine], key: Key) -> bool:
        """Return whether the values differ within a type, and do not come from different patches."""
        origins = {self._origin(machine, key) for machine in holders}
        groups = _by_type(holders).values()
        is_by_type = all(self._template(group).of(self._units(group, key)) for group in groups)
        return self.may_add_data and len(origins) == 1 and not is_by_type

    def _origin(self, machine: Machine, key: Key) -> str:
        """Return what identifies the project's patch with a node's unit, or an empty string."""
        source = source_of(self.needs[machine.name][key].settings[0], machine.patches)
        if source is None:
            return ""
        return source.patch.name if source.patch.level == "group" else source.patch.text

    def _with_exceptions(self, folder: str, members: Sequence[Machine], key: Key) -> tuple[Scope, Share] | None:
        """Return the value that the nodes of a folder start with, and that narrower patches extend or replace."""
        units = self._units(members, key)
        if not all(len(unit.added) == 1 and unit.added[0].value for unit in units):
            return None
        if len({type(unit.added[0].value) for unit in units}) > 1:  # Talos cannot change the type of a value
            return None
        for unit in sorted(units, key=lambda unit: (-units.count(unit), len(str(unit.added[0].value)))):
            holders = [machine for machine, own in zip(members, units, strict=True) if own == unit]
            is_start = all(starts_with(other, unit) for other in units)
            share = Share(key, unit, holders)
            if is_start or self._is_rule(folder, members, share):
                included = [one for one, own in zip(members, units, strict=True) if can_override(share, own, one)]
                if len(_by_type(included)) == len(_by_type(members)):
                    excluded = tuple(name for name in _names(members) if name not in _names(included))
                    return Scope(folder, excluded=excluded), share
        return None

    @staticmethod
    def _is_rule(folder: str, members: Sequence[Machine], share: Share) -> bool:
        """Return whether the project gives a value to the whole folder, or else all nodes but one have it."""
        setting, holder = share.unit.added[0], share.holders[0]
        source = source_of(setting, holder.patches)
        if source and source.patch.level:
            return source.patch.level in ("all", "all" if folder == ALL else "role") and source.is_literal(setting)
        is_majority = len(share.holders) == len(members) - 1 >= _MIN_MAJORITY
        is_label = setting.is_within(("machine", "nodeLabels"), ("machine", "nodeAnnotations"))
        has_every_type = len(_by_type(share.holders)) == len(_by_type(members))
        return is_majority and has_every_type and not is_label and not is_for_one_node(share.unit, holder)

    def _groups(self, members: Sequence[Machine], key: Key) -> Iterator[Share]:
        """Yield each template that several nodes have from the same patch, or from none."""
        by_origin: dict[str, list[Machine]] = {}
        for machine in self._holders(members, key):
            by_origin.setdefault(self._origin(machine, key), []).append(machine)
        for holders in by_origin.values():
            units = self._units(holders, key)
            if template := self._template(holders).of(units):
                shares = [Share(key, template, holders)]
            else:
                shares = [Share(key, unit, self._having(holders, key, unit)) for unit in _distinct(units)]
            yield from (share for share in shares if len(share.holders) > 1)

    def _having(self, members: Sequence[Machine], key: Key, unit: Unit) -> list[Machine]:
        return [machine for machine in members if self.needs[machine.name][key] == unit]


STEPS: tuple[Callable[[Sharing, Key], Placements], ...] = (
    Sharing.for_deletions,
    Sharing.for_leading_entries_of_nodes,
    Sharing.for_leading_entries_of_types,
    Sharing.for_all,
    Sharing.for_groups_across_types,
    Sharing.for_types,
    Sharing.for_groups,
    Sharing.for_nodes,
)
"""In the order in which Talos merges their patches."""


def _early(scope: Scope, stage: str) -> Scope:
    """Return the scope in all/ that has the same nodes as one in all/ or in the folder of a type."""
    return replace(scope, folder=ALL, whole_type="" if scope.folder == ALL else scope.folder, stage=stage)


def _distinct(units: Sequence[Unit]) -> list[Unit]:
    return [unit for index, unit in enumerate(units) if unit not in units[:index]]


def _by_type(machines: Sequence[Machine]) -> dict[str, list[Machine]]:
    groups: dict[str, list[Machine]] = {}
    for machine in machines:
        groups.setdefault(machine.configuration.machine_type, []).append(machine)
    return groups


def _names(machines: Sequence[Machine]) -> list[str]:
    return [machine.name for machine in machines]
