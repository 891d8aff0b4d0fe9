"""What only the machines can say: clocks, and who reaches whom; and what they keep that goes with them."""

from collections.abc import Iterator

from talos_stacks.findings import Place
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight.cluster import Cluster, Machine, name_of, place_of
from talos_stacks.migration.kubeadm.preflight.report import INPUT, Problem, stops, unknown

_HOW = "hand in evidence from there (--help says how)"
_PORTS = {True: ("2379", "2380", "6443", "10250"), False: ("10250",)}
"""What Talos machines need of a control plane of kubeadm's, and of a worker."""
_BACK = ("2379", "2380", "10250")
"""What kubeadm's control planes need of Talos's."""
_ANSWERED = ("open", "refused")
"""Where nothing listens yet, a refusal shows that the way is free."""
_HOSTNAME = "kubernetes.io/hostname"


def nodes(cluster: Cluster) -> Iterator[Problem]:
    """Say that there may be more machines than those that were handed in, and which of these may be dead."""
    if not cluster.knows("Node"):
        cure = "hand in what `kubectl get node -o yaml` prints, or --kubeconfig"
        yield unknown(INPUT, "no Nodes were handed in, so that there may be more control planes", cure)
    for each in cluster.machines:
        if each.is_silent:
            cure = f"bring it back, or waive this where it is off for good (object: {each.name})"
            yield unknown(each.place, "is silent, so nothing is known of its machine", cure, each.name)


def clocks(cluster: Cluster) -> Iterator[Problem]:
    """Find control planes that follow no time server: certificates and tokens of the others seem too old or too new."""
    silent = []
    for machine in cluster.control_planes:
        evidence = cluster.evidence(machine)
        said = str(evidence.value.get("synchronized", "")).lower() if evidence else ""
        if evidence and said in ("no", "false"):
            cure = "let it follow the time servers that Talos's machines will have"
            yield stops(evidence.place("synchronized"), "the clock follows no time server", cure, machine.name)
        elif said not in ("yes", "true"):
            silent.append(str(machine))
    if silent or not cluster.control_planes:
        message = f"whether the clock follows a time server is not known of {', '.join(silent) or 'any control plane'}"
        yield unknown(INPUT, message, _HOW)


def ports(cluster: Cluster) -> Iterator[Problem]:
    """Find ways between both kinds of machines that are shut, and those that nobody has tried."""
    untried = []
    for machine in cluster.heard:
        tried = list(_towards(cluster, machine))
        for port in _PORTS[machine.is_control_plane]:
            said = [(place, answers[port]) for place, answers in tried if port in answers]
            if not said:
                untried.append(f"{machine}:{port}")
            for place, answer in said:
                if answer != "open":
                    yield _shut(place, f"{machine}:{port}", answer, machine)
    if untried or not cluster.machines:
        yield _untried(cluster, untried, "from where Talos's machines will be to")
    yield from _back(cluster)


def _back(cluster: Cluster) -> Iterator[Problem]:
    """Judge the ways from kubeadm's control planes to Talos's."""
    untried, own = [], {each.address for each in cluster.machines}
    for machine in cluster.control_planes:
        evidence = cluster.evidence(machine)
        found = _reached(evidence) if evidence else {}
        for port in _BACK:
            said = {
                address: answers[port] for address, answers in found.items() if address not in own and port in answers
            }
            if not said:
                untried.append(f"{machine}:{port}")
            for address, answer in said.items():
                if evidence and answer not in _ANSWERED:
                    yield _shut(evidence.place("reaches"), f"{address}:{port}", answer, machine)
    if untried:
        names = dict.fromkeys(each.rpartition(":")[0] for each in untried)
        yield _untried(cluster, list(names), "to where Talos's machines will be from")


def _shut(place: Place, where: str, answer: str, machine: Machine) -> Problem:
    what = "nothing listens at" if answer == "refused" else "there is no way to"
    cure = "open it in security groups and firewalls, and let the service listen on that address"
    return stops(place, f"{what} {where}", cure, machine.name)


def _untried(cluster: Cluster, what: list[str], way: str) -> Problem:
    few = [*what[:3], f"{len(what) - 3} more"] if len(what) > 4 else what
    message = f"nobody has tried the way {way} {', '.join(few) or 'the control planes'}"
    return unknown(INPUT, message, _HOW)


def _towards(cluster: Cluster, machine: Machine) -> Iterator[tuple[Place, dict[str, str]]]:
    """Yield what machines elsewhere say of the ports of this one."""
    for each in cluster.evidence_from_elsewhere:
        yield each.place("reaches"), _reached(each).get(machine.address, {})


def _reached(evidence: Object) -> dict[str, dict[str, str]]:
    """Return the answers of ports by their addresses."""
    found: dict[str, dict[str, str]] = {}
    for where, answer in (evidence.value.get("reaches") or {}).items():
        address, _, port = str(where).rpartition(":")
        found.setdefault(address, {})[port] = str(answer)
    return found


def local_volumes(cluster: Cluster) -> Iterator[Problem]:
    """Find volumes whose data is on a disk of a machine that goes."""
    if not cluster.knows("PersistentVolume"):
        cure = "hand in what `kubectl get pv -o yaml` prints, or --kubeconfig; waive it where there is none"
        yield unknown(INPUT, "no PersistentVolumes were handed in", cure)
    going = {each.name for each in cluster.machines}
    for each in cluster.all("PersistentVolume"):
        spec = each.value.get("spec") or {}
        hosts = set(_hosts(each))
        if not ("local" in spec or "hostPath" in spec) or (hosts and going and not hosts & going):
            continue
        claim = spec.get("claimRef") or {}
        of_whom = f" of {claim.get('namespace')}/{claim.get('name')}" if claim else ""
        where = f"the disk of {', '.join(sorted(hosts))}" if hosts else "a disk of one machine"
        cure = "move it to a volume that nodes share, or waive it where the application makes it again"
        yield stops(place_of(each), f"the data{of_whom} is on {where}, and goes with it", cure, name_of(each))


def _hosts(volume: Object) -> Iterator[str]:
    required = ((volume.value.get("spec") or {}).get("nodeAffinity") or {}).get("required") or {}
    for term in required.get("nodeSelectorTerms") or ():
        for each in term.get("matchExpressions") or ():
            if each.get("key") == _HOSTNAME:
                yield from map(str, each.get("values") or ())
