"""Rules for a change of the CNI or of kube-proxy.

A pod gets its network once, when it starts, and a deleted kube-proxy leaves its rules in the kernel. No node goes down
for such a change, so the update itself recreates neither the pods nor the rules.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from talos_stacks.clients.talos.machine_config import declared, digest, settings_digest
from talos_stacks.findings import Finding, Location, join_names, merge_by_node
from talos_stacks.lifecycle.manifests.spec import HELD
from talos_stacks.machineconfig.cilium import Port
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.firewall import RuleSet, address_span
from talos_stacks.machineconfig.ingress import CNI_CHANGE, SWITCH_PORTS, Ingress
from talos_stacks.machineconfig.pod_network import (
    FLANNEL,
    KUBE_PROXY,
    NetworkPart,
    cilium_part,
    network_parts,
    oldest_broken_cilium,
    part_of_objects,
)
from talos_stacks.machinery.releases.talos_features import has_manifest_inventory
from talos_stacks.machinery.releases.versions import Version, parse_tag
from talos_stacks.state.deployed import AppliedConfig

from .change import StackChange

_MANUAL = "docs/reference/changes.md#changes-of-the-pod-network"
_GUIDE = "docs/how-to/homelab.md#switch-from-flannel"
_REBOOT = "run `talos-stacks reboot --all`"


@dataclass(frozen=True)
class _Difference:
    """The CNIs, or the service proxies, that an update removes, installs, and leaves in the cluster."""

    removed: Sequence[str]
    added: Sequence[str]
    has_any: bool

    @classmethod
    def of(cls, old: set[str], new: set[str], untouched: set[str]) -> _Difference:
        old, new, untouched = old - {""}, new - {""}, untouched - {""}
        return cls(sorted(old - new - untouched), sorted(new - old), bool(new or old & untouched))


@dataclass(frozen=True)
class _Switch:
    """A change of the pod network, as one control plane's config has it."""

    final: FinalConfig
    cnis: _Difference
    proxies: _Difference
    prunes: bool

    @property
    def removed(self) -> str:
        return join_names((*self.cnis.removed, *self.proxies.removed))

    @property
    def action(self) -> str:
        actions = []
        if self.removed and self.prunes:
            actions.append(f"deletes {self.removed}")
        elif self.removed:
            actions.append(f"abandons {self.removed}, because Talos before 1.13 keeps no inventory to delete from")
        if added := join_names((*self.cnis.added, *self.proxies.added)):
            actions.append(f"installs {added}")
        return ", and ".join(actions)

    @property
    def consequence(self) -> str:
        if not self.cnis.has_any and self.cnis.removed:
            return "the update installs no other CNI, so no new pod starts, and running pods lose their network"
        if self.cnis.removed or self.cnis.added:
            return "running pods do not move to another CNI, so they lose their network until they are recreated"
        if not self.proxies.has_any:
            return "the update installs no replacement, so Services stop following their pods"
        return "open connections to Services can break, and the old forwarding rules stay until a node reboots"

    @property
    def next_steps(self) -> str:
        """What the user must do after the update, and the page that explains it."""
        steps = []
        if self.removed and not self.prunes:
            steps.append(f"delete {self.removed} with kubectl")
        if self.cnis.removed and not self.cnis.has_any:
            steps.append("install a CNI")
        elif self.proxies.removed and not self.proxies.has_any:
            steps.append("make sure that the CNI replaces kube-proxy")
        page = _GUIDE if FLANNEL in self.cnis.removed else _MANUAL
        return f"{', '.join(steps)}, and {_REBOOT} ({page})" if steps else f"{_REBOOT} ({page})"


def check_cni_change(change: StackChange) -> Iterator[Finding]:
    """Reject a change that removes or replaces the CNI or kube-proxy of a running cluster, or adds a second CNI."""
    return iter(merge_by_node(map(_finding, _switches(change))))


def check_ports_in_use(change: StackChange) -> Iterator[Finding]:
    """Reject a change of Cilium's settings that closes the port of its tunnel or its encryption.

    The rules change before the agents restart, so the pods would lose their network in between.
    """
    topology = change.topology
    if len(topology.nodes) == 1 or not (topology.firewall or topology.platform.has_security_groups):
        return
    for old, final in _changed_control_planes(change):
        closed = _closed_ports(change, old, final)
        if not closed or _restores_synced_cilium(change, final):
            continue
        message = f"a change of Cilium's settings closes {join_names(closed)} while its agents still use it"
        afterward = f"and afterward {_REBOOT} ({_MANUAL})"
        if all(port.number in SWITCH_PORTS for port in closed):
            hint = f"waive this for one update, which keeps the port open, {afterward}"
            yield Finding(Location(), message, hint, check=CNI_CHANGE)
        else:
            yield Finding(Location(), message, f"list the old and the new ports in network.cniPorts, {afterward}")
        return


def _restores_synced_cilium(change: StackChange, final: FinalConfig) -> bool:
    """Return whether the files go back to the manifest that Kubernetes still has, after an update that stopped."""
    synced, part = change.state.manifests_resource, cilium_part(final.configuration)
    if synced is None or part is None:
        return False
    text = declared(final.text).manifests[part.manifest]
    return (synced.output("manifests") or {}).get(part.manifest) in (text, digest((part.manifest, text)))


def _closed_ports(change: StackChange, old: AppliedConfig, final: FinalConfig) -> list[Port]:
    """Return the UDP ports that only the old settings need, and that are open now but not after the update."""
    before, after = cilium_part(old.configuration), change.plan.cilium
    if before is None or before.cilium is None or after is None:
        return []
    firewall, peer = RuleSet.of(old.configuration), address_span(final.node.address)
    closed = Ingress(change.topology, final.node, after).closed_ports(before.cilium)
    dropped = [port for port in closed if port.protocol == "udp" and port not in after.node_ports]
    return [port for port in dropped if firewall.accepts(peer, port.number, port.protocol)]


def find_broken_cilium(change: StackChange) -> Version | None:
    """Return the version of the Cilium that runs while the nodes change, if it cannot start on Talos 1.15.

    For a chart that another tool has taken over, the stack knows only the version in its files.
    """
    deployed = (part for old, _ in _changed_control_planes(change) for part in network_parts(old.configuration))
    released = (part_of_objects((), name, objects) for name, objects in change.plan.bootstrap_objects.items())
    return oldest_broken_cilium((*deployed, *released))


def describe_cni_change(change: StackChange) -> Iterator[str]:
    """Note what must follow a waived change of the pod network."""
    notes = (f"this update {switch.action}; afterward, {switch.next_steps}" for switch in _switches(change))
    return iter(dict.fromkeys(notes))


def _finding(switch: _Switch) -> Finding:
    network = switch.final.topology.network
    message = f"{switch.action}; {switch.consequence}"
    hint = f"undo the change, or waive it for one update, and afterward {switch.next_steps}"
    if FLANNEL in (switch.cnis.added if network.cni == "flannel" else switch.cnis.removed):
        finding = Finding.at(("network", "cni"), network.cni, message, hint)
    elif KUBE_PROXY in (switch.proxies.added if network.kube_proxy else switch.proxies.removed):
        finding = Finding.at(("network", "kubeProxy"), network.kube_proxy, message, hint)
    else:
        finding = Finding(Location(), f"a change of the charts, manifests or patches {message}", hint)
    return replace(finding, location=replace(finding.location, nodes=(switch.final.node.name,)), check=CNI_CHANGE)


def _switches(change: StackChange) -> Iterator[_Switch]:
    for old, final in _changed_control_planes(change):
        switch = _compare(change, old, final)
        if switch and not _restores_last_sync(change, old, final):
            yield switch


def _changed_control_planes(change: StackChange) -> Iterator[tuple[AppliedConfig, FinalConfig]]:
    """Yield the old and the new configs. Until the first update has finished, another CNI may be its repair."""
    state = change.state
    if state.kubeconfig is None:
        return
    was_held = (state.manifests_resource.output(HELD) if state.manifests_resource else None) or ()
    for old, node in change.control_planes:
        if node.hold or node.name in was_held:
            continue
        if final := change.render(node):
            yield old, final


def _compare(change: StackChange, old: AppliedConfig, final: FinalConfig) -> _Switch | None:
    before, after = network_parts(old.configuration), network_parts(final.configuration)
    released = change.plan.bootstrap_objects.items()
    untouched = [part_of_objects(("manifests", "bootstrapOnly"), name, objects) for name, objects in released]
    untouched += [part for part in before if _may_stay(part, after)]
    cnis = _Difference.of(*({part.cni for part in parts} for parts in (before, after, untouched)))
    proxies = _Difference.of(*({part.service_proxy for part in parts} for parts in (before, after, untouched)))
    # Where the stack had no CNI, a chart either gives the cluster its first one, or takes over the one that runs.
    adds_cni = FLANNEL in cnis.added or (cnis.added and any(part.cni for part in before))
    # A migration leaves kubeadm's kube-proxy in place, and its user hands it over to Talos with this key.
    is_handover = change.state.is_migrated or change.topology.migration is not None
    adds_proxy = KUBE_PROXY in proxies.added and not is_handover
    if not (cnis.removed or proxies.removed or adds_cni or adds_proxy):
        return None
    release = change.state.releases.get(old.name)
    versions = (parse_tag(release.version) if release else None, change.topology.talos_of(final.node))
    return _Switch(final, cnis, proxies, all(has_manifest_inventory(version) for version in versions if version))


def _may_stay(part: NetworkPart, after: Sequence[NetworkPart]) -> bool:
    """Return whether the new config still has a manifest whose content it does not show: a URL, or a secret."""
    for other in after:
        is_same = bool(part.manifest) and other.manifest == part.manifest
        if "://" in part.manifest and (is_same or (other.has_secret and other.path[:-1] == part.path[:-1])):
            return True
        if is_same and other.has_secret and not other.cni:
            return True
    return False


def _restores_last_sync(change: StackChange, old: AppliedConfig, final: FinalConfig) -> bool:
    """Return whether a node got a change that no sync has brought to Kubernetes, and the files now take it back."""
    synced = change.state.manifests_resource
    if synced is None:
        return False

    def is_synced(text: str) -> bool:
        has_names = declared(text).manifests.keys() == (synced.output("manifests") or {}).keys()
        return has_names and settings_digest([text]) == synced.output("settings")

    # The bootstrap token is among the settings, and the new config has only its placeholder.
    placeholder, token = (str(config.find("cluster", "token")) for config in (final.configuration, old.configuration))
    return not is_synced(old.text) and is_synced(final.text.replace(placeholder, token))
