"""Compatible versions, upgrade paths and community support of Talos, Kubernetes and etcd."""

from dataclasses import dataclass
from datetime import date, timedelta
from enum import StrEnum

from talos_stacks.machinery.releases.versions import Contract, Version, parse_tag

RELEASE_INTERVAL = timedelta(days=150)
"""Longer than the time between any two minor versions in ``RELEASE_DATES``."""


@dataclass(frozen=True)
class Defect:
    """A published serious fault of one patch release."""

    patch: int
    problem: str
    issue: int
    """The source: the number of an issue in github.com/siderolabs/talos."""
    trigger: tuple[str, str] | None = None
    """The document kind and the field that must be set for the fault to occur. None if that cannot be told."""
    scheduler_only: bool = False
    """Whether the defect needs a scheduler config."""


@dataclass(frozen=True)
class KubernetesRange:
    """The Kubernetes minor versions that one Talos minor version runs."""

    kubernetes_from: Contract
    kubernetes_to: Contract

    @property
    def kubernetes_range(self) -> str:
        """The supported Kubernetes versions for a message: ``v1.31 to v1.36``."""
        return f"{self.kubernetes_from} to {self.kubernetes_to}"

    def can_run(self, kubernetes: Version) -> bool:
        return self.kubernetes_from <= kubernetes.contract <= self.kubernetes_to


@dataclass(frozen=True)
class Support(KubernetesRange):
    """The facts about one Talos minor version. Its behavior is in ``talos_features``."""

    upgrade_from: Contract
    """The oldest Talos minor version that can be upgraded directly to this one."""
    etcd: Contract
    flannel: Contract
    library: Version | None = None
    """The release of Talos's Go library that ``machinery`` is compared with."""
    defects: tuple[Defect, ...] = ()


def _v1(minor: int) -> Contract:
    return Contract(1, minor)


_DEFECTS_1_10 = (Defect(0, "has a containerd that crashes", 10855),)
_DEFECTS_1_13 = (
    Defect(1, "was withdrawn as broken", 13312),
    Defect(
        2,
        "crashes kube-scheduler before Kubernetes v1.36 if the scheduler config has plugins",
        13350,
        scheduler_only=True,
    ),
    Defect(3, "starts no control plane pod if the scheduler config has an integer", 13445, scheduler_only=True),
)
_DEFECTS_1_14 = tuple(
    Defect(
        patch,
        "restarts CRI for minutes at each boot with workload isolation",
        14374,
        ("SecurityProfileConfig", "workloadIsolation"),
    )
    for patch in (0, 1)
)
# Source: Talos's pkg/machinery/compatibility, and pkg/machinery/constants for etcd and Flannel.
SUPPORT: dict[Contract, Support] = {
    _v1(10): Support(_v1(28), _v1(33), _v1(8), Contract(3, 5), Contract(0, 26), defects=_DEFECTS_1_10),
    _v1(11): Support(_v1(29), _v1(34), _v1(9), Contract(3, 6), Contract(0, 27)),
    _v1(12): Support(_v1(30), _v1(35), _v1(10), Contract(3, 6), Contract(0, 27), Version(1, 12, 7)),
    _v1(13): Support(_v1(31), _v1(36), _v1(11), Contract(3, 6), Contract(0, 28), Version(1, 13, 9), _DEFECTS_1_13),
    _v1(14): Support(_v1(32), _v1(37), _v1(12), Contract(3, 7), Contract(0, 28), Version(1, 14, 1), _DEFECTS_1_14),
    _v1(15): Support(_v1(33), _v1(38), _v1(13), Contract(3, 7), Contract(0, 29), Version(1, 15, 0)),
}
"""One record for each supported Talos minor version, oldest first."""
RELEASE_DATES = {
    Contract(1, 10): date(2025, 4, 30),
    Contract(1, 11): date(2025, 9, 1),
    Contract(1, 12): date(2025, 12, 22),
    Contract(1, 13): date(2026, 4, 27),
    Contract(1, 14): date(2026, 9, 3),
    # Evidence: the announcement of its system extensions, in github.com/siderolabs/extensions/discussions/1407.
    Contract(1, 15): date(2026, 12, 23),
}
"""The day of the first release of each minor version in ``SUPPORT``, and of the next one if that is released."""
OLDEST_TALOS, NEWEST_TALOS = min(SUPPORT), max(SUPPORT)
NEWEST_KUBERNETES = SUPPORT[NEWEST_TALOS].kubernetes_to
NEXT_TALOS, NEXT_KUBERNETES = _v1(NEWEST_TALOS.minor + 1), _v1(NEWEST_KUBERNETES.minor + 1)
"""The versions that ``versions.allowUntested`` permits."""
# Source for the next version: pkg/machinery/compatibility/talos116 in v1.16.0-alpha.0.
KUBERNETES_RANGES: dict[Contract, KubernetesRange] = {**SUPPORT, _v1(16): KubernetesRange(_v1(34), _v1(39))}
"""The Kubernetes versions of each supported Talos version, and of the next one."""
ETCD = {talos: support.etcd for talos, support in SUPPORT.items()}
FLANNEL = {talos: support.flannel for talos, support in SUPPORT.items()}
LIBRARIES = {talos: support.library for talos, support in SUPPORT.items() if support.library}
# Evidence: the tag v1.15.0 of github.com/siderolabs/talos, and that of github.com/siderolabs/extensions.
DEFAULT_TALOS = Version(1, 15, 0)
"""The release that `new` writes into a stack file. A stack's versions have no default."""
# Evidence: the tag v1.36.8 of k8s.io/kubernetes, from which component_arguments/kubernetes.json is generated.
# github.com/siderolabs/kubelet tags an image for each patch release; its tags were seen up to v1.36.4.
DEFAULT_KUBERNETES = Version(1, 36, 8)
"""The release that `new` writes. Its minor version is that of the cloud controller manager in patches/manifests."""
DEFAULT_VERSIONS = {
    "talos": str(DEFAULT_TALOS),
    "kubernetes": str(DEFAULT_KUBERNETES),
    "contract": str(DEFAULT_TALOS.contract),
}
"""The ``versions`` of a new cluster, as its stack file has them."""
# Evidence: github.com/siderolabs/talos/releases/tag/v1.13.9.
MIGRATION_TALOS = Version(1, 13, 9)
"""The default target of a kubeadm migration. Its etcd can join kubeadm's in each Kubernetes version that it runs."""
OLDEST_GENERATOR = _v1(13)
"""The Talos version whose library generates the configs of all older contracts."""
OLDEST_CONTRACT = _v1(0)

# Source: etcd's upgrade guides, and the etcd of each Talos patch release.
ETCD_UPGRADE_FROM: dict[Contract, tuple[Version, Version]] = {
    Contract(3, 5): (Version(3, 5, 26), Version(1, 10, 9)),
    Contract(3, 6): (Version(3, 6, 11), Version(1, 13, 1)),
}
"""The oldest etcd release to upgrade to the next minor version from, and the Talos release that is safe to leave."""
# Source: kubeadm's default etcd for each Kubernetes version (its constants package).
KUBEADM_ETCD: dict[Contract, Contract] = {
    **dict.fromkeys(map(_v1, range(28, 34)), Contract(3, 5)),
    **dict.fromkeys(map(_v1, range(34, 37)), Contract(3, 6)),
    **dict.fromkeys(map(_v1, range(37, 39)), Contract(3, 7)),
}


def defects_of(talos: Version) -> list[Defect]:
    """Return the published serious faults of a Talos release, as far as they are known."""
    support = SUPPORT.get(talos.contract)
    return [defect for defect in support.defects if defect.patch == talos.patch] if support else []


def is_kubernetes_step(running: Version, target: Version) -> bool:
    """Return whether one update can take Kubernetes to a version: the same minor version, or the next."""
    return running.major == target.major and target.minor - running.minor in (0, 1)


def upgrade_path_error(running: str, target: str) -> str:
    """Return why a node cannot go from one Talos version to another, or "" if it can.

    The Talos installer accepts slightly more, but only adjacent minor versions are tested upstream, and it rejects
    larger downgrades. A version that cannot be parsed, such as that of a development build, is accepted.
    """
    old, new = parse_tag(running), parse_tag(target)
    if old is None or new is None:
        return ""
    if old.major == new.major and abs(new.minor - old.minor) <= 1:
        return ""
    if new < old:
        return f"cannot downgrade by more than one minor version: the node runs {running}"
    following = Contract(old.major, old.minor + 1)
    return _skipped_minor("the node", running, following)


def kubernetes_upgrade_path_error(running: str, target: str) -> str:
    """Return why a cluster cannot go from one Kubernetes version to another, or "" if it can.

    A version that cannot be parsed is accepted.
    """
    old, new = parse_tag(running), parse_tag(target)
    if old is None or new is None or old.contract == new.contract:
        return ""
    if new < old:
        return f"cannot downgrade Kubernetes: the cluster runs {running}. Stay on {old.contract} or newer"
    following = Contract(old.major, old.minor + 1)
    if new.contract == following:
        return ""
    return _skipped_minor("the cluster", running, following)


def _skipped_minor(subject: str, running: str, following: Contract) -> str:
    return f"cannot skip a minor version: {subject} runs {running}. Upgrade to the latest {following} release first"


_SAFE_PROMOTION = Version(3, 5, 26)
"""The first etcd 3.5 release that never loses a learner's promotion. Talos members join as learners."""


def etcd_join_error(running: Version | Contract, joining: Contract) -> str:
    """Return why a member cannot join a running etcd cluster, or "" if it can.

    If only the minor version of the cluster is known, its patch version is assumed to be recent enough.
    """
    minor = running.contract if isinstance(running, Version) else running
    if joining < minor:
        return f"is older than the running etcd {running} and cannot join it"
    if joining > Contract(minor.major, minor.minor + 1):
        return f"skips a minor version after the running etcd {running}"
    if isinstance(running, Version) and running < _SAFE_PROMOTION:
        return f"joins as a learner, whose promotion etcd {running} can lose (fixed in {_SAFE_PROMOTION})"
    return ""


def kubeadm_etcd_error(talos: Version, kubernetes: Version) -> tuple[str, str] | None:
    """Return why Talos's etcd cannot join kubeadm's, with a hint. Return None if it can or a version is unknown."""
    running, joining = KUBEADM_ETCD.get(kubernetes.contract), ETCD.get(talos.contract)
    reason = etcd_join_error(running, joining) if running and joining else ""
    if running is None or not reason:
        return None
    compatible = [contract for contract, etcd in ETCD.items() if not etcd_join_error(running, etcd)]
    message = f"has etcd {joining}, which {reason} (kubeadm's default for Kubernetes {kubernetes})"
    return message, f"use Talos {compatible[-1]} for the migration, or waive this check if another etcd version runs"


class CommunitySupport(StrEnum):
    """The state of a minor version's support. Only an end that this release of talos-stacks knows of is certain."""

    ACTIVE = "active"
    PROBABLY_ENDED = "probably-ended"
    ENDED = "ended"


def community_support(talos: Contract, today: date) -> CommunitySupport:
    """Return the state on a day. Minor versions after the newest known one are assumed to follow regularly."""
    latest = max(RELEASE_DATES)
    if talos < latest:
        return CommunitySupport.ENDED
    intervals = talos.minor - latest.minor + 1
    if today > RELEASE_DATES[latest] + intervals * RELEASE_INTERVAL:
        return CommunitySupport.PROBABLY_ENDED
    return CommunitySupport.ACTIVE
