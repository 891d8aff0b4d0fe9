"""Find the config changes that can cut a node off, and whether try mode can protect them. Covers Talos 1.10 to 1.14."""

from collections.abc import Iterable, Mapping

from talos_stacks.core.trees import is_within
from talos_stacks.findings import join_names
from talos_stacks.machineconfig.contracts.meaning import in_same_format
from talos_stacks.machineconfig.diff import Change, compare
from talos_stacks.machineconfig.immutable_fields import parse_pair
from talos_stacks.machineconfig.impact import Effect, Impact, effects_of_texts
from talos_stacks.machineconfig.kept_link_values import kept_link_values, unfollowed_mtus
from talos_stacks.machineconfig.link_settings import INTERFACES
from talos_stacks.machineconfig.paths import MAIN, ConfigPath, Documents
from talos_stacks.machinery.values import get
from talos_stacks.topology.settings import Rollout

NETWORK_KINDS = frozenset(
    (
        *("BGPInstanceConfig", "BlackholeRouteConfig", "BondConfig", "BridgeConfig", "DHCPv4Config", "DHCPv6Config"),
        *("DummyLinkConfig", "EthernetConfig", "HCloudVIPConfig", "KubeSpanConfig", "KubeSpanEndpointsConfig"),
        *("Layer2VIPConfig", "LinkAliasConfig", "LinkConfig", "NetworkDefaultActionConfig", "NetworkRuleConfig"),
        *("RoutingRuleConfig", "SideroLinkConfig", "VethConfig", "VLANConfig", "VRFConfig", "WireguardConfig"),
    )
)
"""The documents for links, addresses, routes and the firewall. Host names, DNS and time do not affect the Talos API."""
NETWORK_FIELDS: Mapping[str, object] = {"interfaces": [], "kubespan": {}}
"""The keys of ``machine.network`` for the same settings, each with its empty value."""
_FIREWALL_KINDS = ("NetworkDefaultActionConfig", "NetworkRuleConfig")
_PATH_DEPTH = 3


def network_changes(old: Documents, new: Documents) -> tuple[Change, ...]:
    """Return the changes to links, addresses, routes and the firewall."""
    return compare(_network_of(old), _network_of(new))


def can_break_connections(old: Documents, new: Documents) -> bool:
    """Return whether a change can cut open connections, such as etcd's. They survive a change of the firewall."""
    return not all(map(is_firewall_change, network_changes(old, new)))


def is_firewall_change(change: Change) -> bool:
    """Return whether a network change is one of the ingress firewall."""
    return change.document.partition("/")[0] in _FIREWALL_KINDS


def subject_of(change: Change) -> str:
    """Return the document or the v1alpha1 field that a network change belongs to."""
    return str(ConfigPath(change.document, change.path[:_PATH_DEPTH] if change.document == MAIN else ()))


def reason_not_to_try(rollout: Rollout, effects: Iterable[Effect]) -> str:
    """Return why a config with these effects cannot be applied in try mode, with the fix. Empty if it can."""
    if not rollout.try_timeout:
        return "rollout.tryTimeout is 0"
    if rollout.apply_mode in ("reboot", "staged"):
        return f"with rollout.applyMode {rollout.apply_mode}, it needs a reboot; use auto for this update"
    rebooting = [effect for effect in effects if effect.impact is Impact.REBOOT]
    if not rebooting or rollout.apply_mode != "auto":
        return ""
    paths = join_names([effect.subject for effect in rebooting], limit=3)
    if all(map(_is_of_link, rebooting)):
        return (
            f"a link keeps its old value until a reboot ({paths}); to try a default, set it instead of removing the"
            " key, and to try a larger MTU, also set it on the link's VLANs"
        )
    return f"the same config needs a reboot ({paths}); make that change in a separate update"


def reason_not_reverted(old: Documents, new: Documents) -> str:
    """Return why a failed trial of ``new`` would not restore the network, with the fix. Empty if it would."""
    if paths := _first_link_values(old, new):
        return (
            f"only a reboot undoes the first value of {join_names(paths, limit=3)}; unless the link has that value"
            " already, set its present value in a separate update first"
        )
    if paths := _lowered_parent_mtus(old, new):
        return (
            f"a VLAN without its own `mtu` keeps the smaller {join_names(paths, limit=3)} until a reboot; set the"
            " VLAN's present MTU in a separate update first"
        )
    return ""


def left_after_revert(old_text: str, new_text: str, minor: int) -> list[str]:
    """Return the settings of a tried config that stay in effect after its revert, until the node reboots."""
    sides = parse_pair(old_text, new_text)
    if sides is None:
        return []
    applied = {
        effect.location for effect in effects_of_texts(old_text, new_text, minor) if effect.impact is Impact.LIVE
    }
    others = [
        str(effect.location)
        for effect in effects_of_texts(new_text, old_text, minor)
        if effect.impact is Impact.REBOOT and effect.location in applied and not _is_of_link(effect)
    ]
    vlans = [f"the effect of {path} on VLANs" for path in _lowered_parent_mtus(*sides)]
    return [*_first_link_values(*sides), *vlans, *others]


def _first_link_values(old: Documents, new: Documents) -> list[str]:
    return [str(location) for location in kept_link_values(*in_same_format(new, old))]


def _lowered_parent_mtus(old: Documents, new: Documents) -> list[str]:
    return [str(location) for location in unfollowed_mtus(*in_same_format(new, old))]


def _is_of_link(effect: Effect) -> bool:
    return is_within(effect.setting, INTERFACES, *((kind,) for kind in NETWORK_KINDS))


def trial_seconds(rollout: Rollout, effects: Iterable[Effect], *, is_control_plane: bool) -> int:
    """Return the length of a trial. Static pods that may restart get as long as they do without one.

    The length is fixed in advance, because a second apply in try mode would revert to the first one's config.
    """
    if is_control_plane and any(effect.impact.may_restart for effect in effects):
        return max(rollout.try_timeout, rollout.timeout)
    return rollout.try_timeout


def _network_of(side: Documents) -> Documents:
    network = get(side.get(MAIN), "machine", "network")
    fields = {name: get(network, name) or empty for name, empty in NETWORK_FIELDS.items()}
    documents = {title: values for title, values in side.items() if title.partition("/")[0] in NETWORK_KINDS}
    return {MAIN: {"machine": {"network": fields}}, **documents}
