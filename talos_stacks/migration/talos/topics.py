"""Split the patches of one level into files: those that the project had, and otherwise one for each topic."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise

from talos_stacks.machineconfig.link_settings import LINK_KINDS
from talos_stacks.machineconfig.paths import MAIN
from talos_stacks.machineconfig.redaction import kind_of
from talos_stacks.machinery.fields import v1alpha1_field_of
from talos_stacks.migration.talos.derive_patches import ORDERED_KINDS, Difference
from talos_stacks.migration.talos.settings import PatchSetting, settings_in
from talos_stacks.migration.talos.source_patches import SourceDocument, SourcePatch, source_of

_FIRST, _LAST = 71, 79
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
_APPENDED_LISTS = (
    *(("machine", *path.split(".")) for path in ("files", "pods", "kernel.modules", "kubelet.extraMounts")),
    ("machine", "udev", "rules"),
    ("cluster", "inlineManifests"),
    ("cluster", "extraManifests"),
)
"""The lists to which Talos appends the entries of each patch, so that several files can contribute to them."""
_LEVEL_NAMES = frozenset(("all", "controlplane", "control-plane", "worker", "workers"))


@dataclass(frozen=True)
class Placed:
    """A setting with the topic of its file, and the document of the project that it came from."""

    setting: PatchSetting
    topic: str
    source: SourceDocument | None = None


def split_by_topic(
    change: Difference, sources: Sequence[SourcePatch], cluster: str, nodes: Collection[str]
) -> dict[str, list[Placed]]:
    """Return the settings of each file, by its name. The deletions that make way for other values come first."""

    def place(setting: PatchSetting) -> Placed:
        source = source_of(setting, ranked)
        name = _topic_of_file(source.patch.name) if source and kind_of(setting.title) not in ORDERED_KINDS else ""
        return Placed(setting, _topic(setting) if not name or name in (*_LEVEL_NAMES, *nodes) else name, source)

    def likelihood(patch: SourcePatch) -> int:
        """Rank the patches that may be for other nodes by how much of this level they have."""
        return 0 if patch.level else sum(document.score(setting) for document in patch.documents for setting in added)

    added, early, late = settings_in(change.added), [], []
    ranked = sorted(sources, key=likelihood)
    for setting in settings_in(change.removed):
        placed = place(setting)
        is_kept = (
            placed.source and kind_of(setting.title) not in ORDERED_KINDS and not any(map(setting.overlaps, added))
        )
        late += [placed] if is_kept else []
        early += [] if is_kept else [Placed(setting, "")]
    parts = [[place(part) for part in _entries(setting)] for setting in added]
    numbers = _numbers([(a.topic, b.topic) for entries in parts for a, b in pairwise(entries)])
    if numbers is None:
        parts, numbers = [[replace(entry, topic=entries[0].topic) for entry in entries] for entries in parts], {}
    files = {f"70-{cluster}-without.yaml.j2": early} if early else {}
    for placed in (*late, *(entry for entries in parts for entry in entries)):
        files.setdefault(f"{numbers.get(placed.topic, _FIRST)}-{cluster}-{_file(placed.topic)}", []).append(placed)
    return files


def _file(topic: str) -> str:
    return f"{topic}.yaml.j2"


def _entries(setting: PatchSetting) -> Iterator[PatchSetting]:
    if setting.path in _APPENDED_LISTS and setting.value:
        yield from (replace(setting, value=[entry]) for entry in setting.value)
    else:
        yield setting


def _numbers(orders: Sequence[tuple[str, str]]) -> Mapping[str, int] | None:
    """Number the topics so that the first of each pair is merged first. Return None if that is impossible."""
    numbers = {topic: _FIRST for pair in orders for topic in pair}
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


def _topic_of_file(name: str) -> str:
    return _slug(re.sub(r"^[0-9]+[-_]", "", name.partition(".")[0]))


def _slug(name: str) -> str:
    return "-".join(re.findall(r"[a-z0-9]+", re.sub(r"(?<=[a-z])(?=[A-Z])", "-", name).lower()))
