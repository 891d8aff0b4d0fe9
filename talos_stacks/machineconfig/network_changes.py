"""Find the config changes that can cut a node off, and build the configs that move a node to another address."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from ipaddress import ip_address, ip_network
from typing import Any

from talos_stacks.core.trees import is_within
from talos_stacks.findings import join_names
from talos_stacks.machineconfig.addresses import matches_subnets
from talos_stacks.machineconfig.contracts.meaning import in_same_format
from talos_stacks.machineconfig.diff import Change, compare
from talos_stacks.machineconfig.firewall import RULE_KIND
from talos_stacks.machineconfig.immutable_fields import parse_pair
from talos_stacks.machineconfig.impact import Effect, effects_of_texts
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.machineconfig.kept_link_values import kept_link_values, unfollowed_mtus
from talos_stacks.machineconfig.link_settings import INTERFACES, link_settings
from talos_stacks.machineconfig.paths import MAIN, ConfigPath, Documents
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.documents import V1ALPHA1_KIND, Document
from talos_stacks.machinery.values import get
from talos_stacks.topology.settings import Rollout

NETWORK_KINDS = frozenset(
    (
        *("BGPInstanceConfig", "BlackholeRouteConfig", "BondConfig", "BridgeConfig", "DHCPv4Config", "DHCPv6Config"),
        *("DummyLinkConfig", "EthernetConfig", "HCloudVIPConfig", "KubeSpanConfig", "KubeSpanEndpointsConfig"),
        *("Layer2VIPConfig", "LinkAliasConfig", "LinkConfig", "NetworkDefaultActionConfig", "NetworkRuleConfig"),
        *("RoutingRuleConfig", "SideroLinkConfig", "VethConfig", "VLANConfig", "VRFConfig", "WireguardConfig"),
        *("MacVLANConfig", "NetworkLinkIngressConfig", "VXLANConfig"),
    )
)
"""The documents for links, addresses, routes and the firewall. Host names, DNS and time do not affect the Talos API."""
NETWORK_FIELDS: Mapping[str, object] = {"interfaces": [], "kubespan": {}}
"""The keys of ``machine.network`` for the same settings, each with its empty value."""
_FIREWALL_KINDS = ("NetworkDefaultActionConfig", "NetworkRuleConfig")
_PATH_DEPTH = 3
_LOOPBACK = "lo"


def network_changes(old: Documents, new: Documents) -> tuple[Change, ...]:
    return compare(_network_of(old), _network_of(new))


def can_break_connections(old: Documents, new: Documents) -> bool:
    """Return whether a change can cut open connections, such as etcd's. They survive a change of the firewall."""
    return not all(map(is_firewall_change, network_changes(old, new)))


def is_firewall_change(change: Change) -> bool:
    return change.document.partition("/")[0] in _FIREWALL_KINDS


def subject_of(change: Change) -> str:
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


def has_static_address(config: Configuration, address: str) -> bool:
    links = (link for link in link_settings(config) if not link.is_ignored)
    return any(str(own.ip) == address for link in links for own in link.addresses)


def with_network_of(running: Configuration, desired: Configuration) -> Configuration:
    """Return the running config with the desired links, routes and firewall. Talos applies these without a reboot."""
    documents = [document.copy() for document in running.documents if document.kind not in NETWORK_KINDS]
    main = next(document for document in documents if document.kind == V1ALPHA1_KIND)
    for name in NETWORK_FIELDS:
        if value := get(desired.v1alpha1, "machine", "network", name):
            main.values["machine"].setdefault("network", {})[name] = value
        else:
            main.values["machine"].get("network", {}).pop(name, None)
    documents += (document for document in desired.documents if document.kind in NETWORK_KINDS)
    return replace(running, documents=tuple(documents))


def with_etcd_at(config: Configuration, addresses: Sequence[str]) -> Configuration:
    """Return a config with which etcd also advertises these addresses. Talos applies this without a reboot.

    Talos advertises only what the node has, so an address that no link has goes on the loopback link. That adds no
    route, and keeps the connections of a running etcd, which listens on the address that it started with.
    """
    extended = _with_etcd_subnets(config, addresses)
    main = next(document for document in extended.documents if document.kind == V1ALPHA1_KIND).values
    for address in addresses:
        if not has_static_address(config, address):
            _add_to_loopback(extended.documents, main["machine"], str(ip_network(address)))
    return extended


def with_etcd_allowed_at(config: Configuration, address: str) -> Configuration:
    """Return a config with which etcd also starts at an address, once the node has it. That restarts nothing."""
    filters = (config.find("cluster", "etcd", key) or () for key in ("advertisedSubnets", "listenSubnets"))
    if all(matches_subnets(ip_address(address), subnets) for subnets in filters):
        return config
    return _with_etcd_subnets(config, [address])


def _with_etcd_subnets(config: Configuration, addresses: Sequence[str]) -> Configuration:
    documents = [document.copy() for document in config.documents]
    main = next(document for document in documents if document.kind == V1ALPHA1_KIND).values
    prefixes = [str(ip_network(address)) for address in addresses]
    members = [document.values for document in documents if document.kind == "EtcdMemberConfig"]
    etcd = members[0] if members else main["cluster"]["etcd"]
    if subnet := etcd.pop("subnet", None):
        etcd["advertisedSubnets"] = [subnet]
    etcd["advertisedSubnets"] = [*(etcd.get("advertisedSubnets") or ()), *prefixes]
    if etcd.get("listenSubnets"):
        etcd["listenSubnets"] += prefixes
    return replace(config, documents=tuple(documents))


def _add_to_loopback(documents: Sequence[Document], machine: dict[str, Any], prefix: str) -> None:
    """Add no LinkConfig document, because the first one would stop Talos's default DHCP client."""
    for document in documents:
        if document.id == ("LinkConfig", _LOOPBACK):
            document.values["addresses"] = [*(document.values.get("addresses") or ()), {"address": prefix}]
            return
    network = machine.setdefault("network", {})
    for interface in network.get("interfaces") or ():
        if interface and interface.get("interface") == _LOOPBACK:
            interface["addresses"] = [*(interface.get("addresses") or ()), prefix]
            return
    network["interfaces"] = [*(network.get("interfaces") or ()), {"interface": _LOOPBACK, "addresses": [prefix]}]


def with_endpoint(config: Configuration, endpoint: str) -> Configuration:
    documents = tuple(document.copy() for document in config.documents)
    for document in documents:
        if document.kind == "KubeClusterConfig":
            document.values["endpoint"] = endpoint
        elif get(document.values, "cluster", "controlPlane", "endpoint"):
            document.values["cluster"]["controlPlane"]["endpoint"] = endpoint
    return replace(config, documents=documents)


def is_same_except_for_rules(first: Configuration, second: Configuration) -> bool:
    """Return whether two configs differ at most in their firewall rules, which also admit the nodes yet to move."""

    def without_rules(config: Configuration) -> list[Document]:
        return [document for document in config.documents if document.kind != RULE_KIND]

    return without_rules(first) == without_rules(second)
