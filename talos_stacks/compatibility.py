"""Compatible versions and upgrade paths of Talos, Kubernetes and etcd."""

from dataclasses import dataclass

from talos_stacks.versions import Contract, Version, read_version


@dataclass(frozen=True)
class Support:
    """What one Talos minor version takes."""

    kubernetes_from: Contract
    kubernetes_to: Contract
    upgrade_from: Contract
    """The oldest Talos minor version that can be upgraded to this one in a step."""


def _v1(minor: int) -> Contract:
    return Contract(1, minor)


# Source: the package compatibility of Talos's machinery.
SUPPORT: dict[Contract, Support] = {
    _v1(10): Support(_v1(28), _v1(33), _v1(8)),
    _v1(11): Support(_v1(29), _v1(34), _v1(9)),
    _v1(12): Support(_v1(30), _v1(35), _v1(10)),
    _v1(13): Support(_v1(31), _v1(36), _v1(11)),
    _v1(14): Support(_v1(32), _v1(37), _v1(12)),
}
# Source: the etcd that each release of Talos pins (pkg/machinery/constants).
ETCD: dict[Contract, Contract] = {
    _v1(10): Contract(3, 5),
    _v1(11): Contract(3, 6),
    _v1(12): Contract(3, 6),
    _v1(13): Contract(3, 6),
    _v1(14): Contract(3, 7),
}
# Source: the etcd that kubeadm gives each Kubernetes where nobody names another (its constants).
ETCD_OF_KUBEADM: dict[Contract, Contract] = {
    **dict.fromkeys(map(_v1, range(28, 34)), Contract(3, 5)),
    **dict.fromkeys(map(_v1, range(34, 37)), Contract(3, 6)),
}
ENCRYPTION_IN_STEPS = _v1(14)
"""The first Talos whose API servers can read Secrets with a key before they write with it."""
OLDEST_TALOS = min(SUPPORT)
NEWEST_TALOS = max(SUPPORT)

OLDEST_CONTRACT = _v1(0)


def refusal(running: str, wanted: str) -> str:
    """Return why a machine that runs one release cannot be given the other, empty where it can.

    Talos's installers let pass a little more; its documentation tests neighbouring minor versions only, and one down is
    the furthest that an installer lets pass. What is no version, such as a build of somebody's own, is not judged.
    """
    old, new = read_version(running), read_version(wanted)
    if old is None or new is None:
        return ""
    if old.major == new.major and abs(new.minor - old.minor) <= 1:
        return ""
    if new < old:
        return f"it runs {running}, and goes back one minor version at most"
    following = Contract(old.major, old.minor + 1)
    return f"it runs {running}, and goes up one minor version at a time: to the newest {following} first"


def kubernetes_refusal(running: str, wanted: str) -> str:
    """Return why what runs one version of Kubernetes cannot be given the other, empty where it can.

    What is no version is not judged.
    """
    old, new = read_version(running), read_version(wanted)
    if old is None or new is None or old.contract == new.contract:
        return ""
    if new < old:
        return f"it runs {running}, and what etcd holds cannot be taken back: stay at {old.contract} or newer"
    following = Contract(old.major, old.minor + 1)
    if new.contract == following:
        return ""
    return f"it runs {running}, and goes up one minor version at a time: to the newest {following} first"


_SOUND = Version(3, 5, 26)
"""The first etcd 3.5 that keeps every promotion of a learner: as such each of Talos's members joins."""


def etcd_refusal(running: Version | Contract, joining: Contract) -> str:
    """Return why a member of a minor version cannot join those of etcd that run, empty where it can.

    Where only the minor version of those is known, the rest is taken to be right.
    """
    minor = running.contract if isinstance(running, Version) else running
    if joining < minor:
        return f"is older than the {running} that runs, which lets no older one join"
    if joining > Contract(minor.major, minor.minor + 1):
        return f"skips a minor version after the {running} that runs"
    if isinstance(running, Version) and running < _SOUND:
        return f"joins as a learner, and {running} can lose its promotion, as all before {_SOUND}"
    return ""


def etcd_fault(talos: Version, kubernetes: Version) -> tuple[str, str] | None:
    """Return why Talos's etcd cannot join kubeadm's, and the cure; None where it can, or a version is not known."""
    running, joining = ETCD_OF_KUBEADM.get(kubernetes.contract), ETCD.get(talos.contract)
    why = etcd_refusal(running, joining) if running and joining else ""
    if running is None or not why:
        return None
    fitting = [contract for contract, etcd in ETCD.items() if not etcd_refusal(running, etcd)]
    message = f"has etcd {joining}, which {why}: kubeadm's with Kubernetes {kubernetes}"
    return message, f"take Talos {fitting[-1]} for the move, or waive this where another etcd runs"
