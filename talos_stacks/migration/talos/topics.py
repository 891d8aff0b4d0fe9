"""The nodes that an imported patch applies to, and the files of each such scope: the project's, or one per topic."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise

from talos_stacks.machineconfig.link_settings import LINK_KINDS
from talos_stacks.machineconfig.paths import MAIN, kind_of, leaves
from talos_stacks.machinery.fields import v1alpha1_field_of
from talos_stacks.machinery.releases.talos_features import uses_documents
from talos_stacks.migration.talos.derive_patches import APPENDED_LISTS, PatchSetting
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.source_patches import SourceDocument, source_of
from talos_stacks.migration.talos.units import Share
from talos_stacks.topology import Topology

ALL = "all"
CLEARED, NODE_ENTRIES, ROLE_ENTRIES = "cleared", "node", "role"
"""The stages that precede the shared patches of all/. As parts of file names, they apply alphabetically."""
_TERM = (
    r"""(?:not )?node\.is_controlplane|node\.custom_links|"\w+" in node\.data|node\.name (?:not )?in \[[\w", -]+\]"""
)
_NODE_TERMS = rf"(?: and (?:{_TERM}|\((?:{_TERM}) or (?:{_TERM})\)))*"
_FIRST, _LAST = 71, 79
_FIRST_FOR_GROUP = 75
"""A patch for some nodes of a folder follows those for all of them."""
WITHOUT, GENERAL = "without", "general"
_LEVEL_NAMES = frozenset(("all", "controlplane", "control-plane", "worker", "workers"))


@dataclass(frozen=True)
class Scope:
    """A folder of patches/, and what limits a patch to some of its nodes."""

    folder: str
    needs_custom_links: bool = False
    data_keys: tuple[str, ...] = ()
    """The keys that a node must have in its ``data``."""
    names: tuple[str, ...] = ()
    """The only nodes that get the patch, apart from those of ``whole_type``."""
    whole_type: str = ""
    excluded: tuple[str, ...] = ()
    """The nodes that do not get the patch, because they have a value of their own."""
    stage: str = ""

    @property
    def is_whole_folder(self) -> bool:
        return self == Scope(self.folder)

    @property
    def label(self) -> str:
        """What distinguishes a file's name from that of another scope with the same topic."""
        if self.names:
            return self.names[0]
        return f"except-{self.excluded[0]}" if self.excluded else self.whole_type or "more"

    def condition(self, cluster: str) -> str:
        """Return the first line of a patch, which also keeps other stacks from using it."""
        terms = [f'cluster.name == "{cluster}"']
        if self.needs_custom_links:
            terms.append("node.custom_links")
        terms += [f'"{key}" in node.data' for key in self.data_keys]
        named = f"node.name in {json.dumps(self.names)}"
        if self.whole_type:
            negation = "not " if self.whole_type == "worker" else ""
            of_type = f"{negation}node.is_controlplane"
            terms.append(f"({of_type} or {named})" if self.names else of_type)
        elif self.names:
            terms.append(named)
        if self.excluded:
            terms.append(f"node.name not in {json.dumps(self.excluded)}")
        return f"{{% if {' and '.join(terms)} %}}"


def is_scope_condition(cluster: str, line: str) -> bool:
    """Return whether a line of a template is a condition as ``Scope`` writes it."""
    return bool(re.fullmatch(rf'\{{% if cluster\.name == "{cluster}"{_NODE_TERMS} %\}}', line))


_TOPICS = {
    "hostname": r"machine\.network\.hostname|HostnameConfig",
    "dns": r"machine\.network\.(nameservers|\w*[sS]earchDomain|extraHost)|.*\.hostDNS|Resolver|StaticHost",
    "firewall": r"Network(Rule|DefaultAction)",
    "network": rf"machine\.network|{'|'.join(LINK_KINDS)}|Ethernet|Kube[Ss]pan|.*Probe|Rout|Blackhole",
    "certificates": r".*\.certSANs|TrustedRoots|.*CAConfig|.*\.acceptedCAs",
    "install": r"machine\.install|UnattendedInstall",
    "disks": r"machine\.(disks|systemDiskEncryption)|.*VolumeConfig|Zswap|LVM|RAID",
    "kernel": r"machine\.(kernel|sysctls|sysfs|udev)|Sysctl|Sysfs|KernelModule|Udev|Watchdog",
    "kubelet": r"machine\.kubelet|Kubelet|KubeCredentialProvider",
    "labels": r"machine\.node(Labels|Annotations|Taints)|KubeNode|cluster\.allowScheduling",
    "registries": r"machine\.registries|Registry",
    "time": r"machine\.time|TimeSync",
    "extensions": r"ExtensionService",
    "api-server": r"cluster\.apiServer|Kube(APIServer|Admission|Audit|Auth)",
    "cluster-network": r"cluster\.(network|proxy|coreDNS)|Kube(Network|Proxy|CoreDNS|Flannel)",
    "manifests": r"cluster\.(inline|extra)Manifest|Kube\w+Manifest",
}
"""The topic for the paths and kinds that start with a pattern. Any other section or kind is a topic of its own."""


@dataclass(frozen=True)
class Placed:
    """A setting with the topic of its file."""

    setting: PatchSetting
    topic: str
    sources: Sequence[SourceDocument | None] = ()
    """The document of the project that each of its nodes has it from."""
    makes_way: bool = False
    """Whether it is a deletion that must precede another setting."""

    @property
    def source(self) -> SourceDocument | None:
        return next(filter(None, self.sources), None)


def split_by_topic(
    scope: Scope, shares: Sequence[Share], topology: Topology, machines: Sequence[Machine]
) -> dict[str, list[Placed]]:
    """Return the settings of each file, by its name without the suffix."""
    parts = [list(_place(share, machines)) for share in shares]
    has_patches = any(patch.name for machine in machines for patch in machine.patches)
    topics = _Topics([placed for entries in parts for placed in entries], scope.is_whole_folder, has_patches)
    parts = [[replace(placed, topic=topics.of(placed)) for placed in entries] for entries in parts]
    files: dict[str, list[Placed]] = {}
    if scope.stage:
        for entries in parts:
            suffix = "" if scope.stage == CLEARED else f"-{entries[0].topic.removeprefix(f'{scope.stage}-')}"
            files.setdefault(f"{_FIRST - 1}-{topology.name}-{scope.stage}{suffix}", []).extend(entries)
        return files
    first = _FIRST_FOR_GROUP if scope.names else _FIRST
    numbers = _numbers([(a.topic, b.topic) for entries in parts for a, b in pairwise(entries)], first)
    if numbers is None:
        parts = [[replace(entry, topic=entries[0].topic) for entry in entries] for entries in parts]
        numbers = {}
    for placed in (entry for entries in parts for entry in entries):
        topic = WITHOUT if _needs_own_file(placed, topology) else placed.topic
        number = first - 1 if topic == WITHOUT else numbers.get(topic, first)
        files.setdefault(f"{number}-{topology.name}-{topic}", []).append(placed)
    return files


def _needs_own_file(placed: Placed, topology: Topology) -> bool:
    """Return whether a deletion would repeat a document in its patch, which Talos accepts only from 1.14."""
    setting = placed.setting
    is_in_document = setting.title != MAIN and (bool(setting.path) or "$patch" not in setting.value)
    return placed.makes_way and is_in_document and not uses_documents(topology.versions.contract)


def _place(share: Share, machines: Sequence[Machine]) -> Iterator[Placed]:
    """Yield the settings of a unit, with the topic of the project's file that has them, or else without one."""
    unit = share.unit
    unnamed = {*_LEVEL_NAMES, *(machine.name for machine in machines)}
    entries = []
    for setting in [part for added in unit.added for part in _entries(added)] or unit.removed:
        sources = [source_of(setting, machine.patches) for machine in share.holders]
        topics = {topic_of_file(source.patch.stem) for source in sources if source}
        entries.append(Placed(setting, topics.pop() if len(topics) == 1 and not topics & unnamed else "", sources))
    topic = next((entry.topic for entry in entries if entry.topic), "")
    if unit.settings[0].path not in APPENDED_LISTS:
        entries = [replace(entry, topic=topic) for entry in entries]
    for setting in unit.removed if unit.added else ():
        yield Placed(setting, entries[0].topic, makes_way=True)
    yield from entries


class _Topics:
    """Finds a file for each setting of a scope that has none in the project."""

    def __init__(self, settings: Sequence[Placed], is_whole_folder: bool, has_patches: bool) -> None:
        self._is_whole_folder, self._has_patches = is_whole_folder, has_patches
        self._subjects: dict[str, set[str]] = {}
        for placed in settings:
            if placed.topic:
                self._subjects.setdefault(placed.topic, set()).add(_topic(placed.setting))
        self._homeless = [placed for placed in settings if not placed.topic and not self._related_file(placed)]

    def of(self, placed: Placed) -> str:
        """Return a setting's topic. A project that has patch files gets at most one more in each folder."""
        if placed.topic or not self._is_whole_folder:
            return placed.topic or _topic(placed.setting)
        if not self._has_patches:
            return WITHOUT if _is_deletion(placed) else _topic(placed.setting)
        return self._related_file(placed) or self._broadest_file() or self._new_file()

    def _related_file(self, placed: Placed) -> str:
        files = (name for name, own in self._subjects.items() if _topic(placed.setting) in own)
        return "" if _is_deletion(placed) else next(files, "")

    def _broadest_file(self) -> str:
        """Return the project's file with the most subjects, if it has several."""
        files = (name for name, own in self._subjects.items() if len(own) > 1)
        return max(files, key=lambda name: len(self._subjects[name]), default="")

    def _new_file(self) -> str:
        topics = {WITHOUT if _is_deletion(placed) else _topic(placed.setting) for placed in self._homeless}
        return topics.pop() if len(topics) == 1 else GENERAL


def _is_deletion(placed: Placed) -> bool:
    return not placed.makes_way and any(path[-1] == "$patch" for path, _ in leaves({"": placed.setting.value}))


def _file(topic: str) -> str:
    return f"{topic}.yaml.j2"


def _entries(setting: PatchSetting) -> Iterator[PatchSetting]:
    if setting.path in APPENDED_LISTS and setting.value:
        yield from (replace(setting, value=[entry]) for entry in setting.value)
    else:
        yield setting


def _numbers(orders: Sequence[tuple[str, str]], start: int) -> Mapping[str, int] | None:
    """Number the topics so that the first of each pair is merged first. Return None if that is impossible."""
    numbers = {topic: start for pair in orders for topic in pair}
    while wrong := [(a, b) for a, b in orders if (numbers[a], _file(a)) > (numbers[b], _file(b))]:
        first, second = wrong[0]
        numbers[second] = numbers[first] + (_file(second) < _file(first))
        if numbers[second] > _LAST:
            return None
    return numbers


def _topic(setting: PatchSetting) -> str:
    field = setting.path if setting.title == MAIN else v1alpha1_field_of(setting.title, setting.path)
    subject = ".".join(map(str, field)) if field else kind_of(setting.title)
    if topic := next((topic for topic, pattern in _TOPICS.items() if re.match(pattern, subject)), None):
        return topic
    own = str(field[:2][-1]) if field else subject.removeprefix("Kube").removesuffix("Config")
    return _slug(own)


def topic_of_file(stem: str) -> str:
    """Return the topic for a file's name. A name without letters, such as a node's address, has none."""
    topic = _slug(re.sub(r"^[0-9]+[-_]", "", stem))
    return topic if re.search("[a-z]", topic) else ""


def _slug(name: str) -> str:
    return "-".join(re.findall(r"[a-z0-9]+", re.sub(r"(?<=[a-z])(?=[A-Z])", "-", name).lower()))
