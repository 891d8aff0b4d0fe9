"""Check that something gives a node its address: a static setting, DHCP, a kernel argument or the platform.

Talos runs DHCPv4 on each physical link that the config does not mention. One link or DHCP document turns that off on
all links. Source: RunDefaultDHCPOperators and controllers/network/operator_config.go of Talos 1.10 to 1.14.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from talos_stacks.findings import Finding, Path
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.link_settings import INTERFACES, LinkSettings, link_settings
from talos_stacks.machineconfig.paths import MAIN
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machineconfig.samples import is_sample
from talos_stacks.machinery.values import get

_WITHOUT_UPLINK = ("DummyLinkConfig", "WireguardConfig", "VethConfig")
_UPLINKS = ("LinkConfig", "BondConfig", "BridgeConfig", "VLANConfig", "VRFConfig", "DHCPv4Config", "DHCPv6Config")
_PLATFORM_INSTALLER = re.compile(r"/(?!metal-)[\w-]+-installer\b")
"""The Image Factory's installer for a platform that can configure the network through its metadata."""


@dataclass(frozen=True)
class _Loss:
    """What keeps default DHCP from the node's link."""

    cause: str
    title: str
    path: Path
    is_certain: bool


def check_address_source(final: FinalConfig) -> Iterator[Finding]:
    """Reject a config that turns Talos's default DHCP off and gives the node its address in no other way."""
    loss = _loss(final)
    if loss and loss.is_certain and not _has_platform_network(final):
        yield _finding(final, loss, f"and nothing else gives the node {final.node.address}")


def check_doubtful_address_source(final: FinalConfig) -> Iterator[Finding]:
    """Warn when a config turns default DHCP off on a link that may hold the node's address, and does not replace it."""
    loss = _loss(final)
    if loss and (not loss.is_certain or _has_platform_network(final)):
        yield _finding(final, loss, f"so the node may lose {final.node.address}")


def _finding(final: FinalConfig, loss: _Loss, consequence: str) -> Finding:
    dhcp = "dhcp: true" if loss.title == MAIN else "a DHCPv4Config"
    hint = f"give the node's link its address or {dhcp}"
    if not (final.node.custom_links or final.facts.link):
        effect = "keeps DHCP on for that link" if final.facts.leases else "makes the address static"
        hint = f"set the node's interface or network.interface in the stack file, which {effect}"
    return final.finding(f"{loss.cause}, {consequence}", hint, title=loss.title, path=loss.path)


def _has_platform_network(final: FinalConfig) -> bool:
    is_metal = final.topology.platform.talos_platform == "metal"
    return not is_metal or bool(_PLATFORM_INSTALLER.search(final.facts.installer))


def _loss(final: FinalConfig) -> _Loss | None:
    """Return why a node has no address, or None if it has a source for it."""
    config, address = final.configuration, final.node.address
    documents = [document for document in config.documents if document.kind in (*_UPLINKS, *_WITHOUT_UPLINK)]
    if final.lenient or not (documents or config.find(*INTERFACES)) or _is_configured_elsewhere(final):
        return None
    links = [link for link in link_settings(config) if not link.is_ignored]
    if any(own.ip == address for link in links for own in link.addresses) or _has_secret_address(final, links):
        return None
    if address.version == 6:  # any link that is up can get the address from router advertisements
        if not documents or any(link.name != "lo" and not link.created_name for link in links):
            return None
        cause = f"{documents[0].title} turns off Talos's default DHCP and leaves all other links down"
        return _Loss(cause, documents[0].title, (), is_certain=False)
    leased = [link for link in links if link.dhcp and _may_be_primary(final, link, links)]
    if any(not _is_secondary(final, link, links) for link in leased):
        return None
    if documents:
        cause = f"{documents[0].title} turns off Talos's default DHCP on all links"
        return _Loss(cause, documents[0].title, (), is_certain=not leased)
    return _loss_by_entry(final, is_leased=bool(leased))


def _has_secret_address(final: FinalConfig, links: Sequence[LinkSettings]) -> bool:
    """Return whether a link has an address that is known only with the stack's secrets."""
    if not any(has_placeholder(patch.text) for patch in final.patches):
        return False
    entries = (
        *final.all_at(*INTERFACES, "*", "addresses", "*"),
        *final.all_at(*INTERFACES, "*", "vlans", "*", "addresses", "*"),
    )
    has_sample = any(is_sample(str(address)) for link in links for address in link.addresses)
    return has_sample or any(has_placeholder(text) for _, _, text in entries)


def _is_configured_elsewhere(final: FinalConfig) -> bool:
    """Return whether a kernel argument or a VRF sets the address."""
    arguments = (
        *final.topology.image_of(final.node).extra_kernel_args,
        *(final.find("machine", "install", "extraKernelArgs") or ()),
    )
    addresses = final.all_at("addresses", "*", "address", kinds=("VRFConfig",))
    return any(argument.startswith("ip=") for argument in arguments) or any(
        text.startswith(f"{final.node.address}/") for _, _, text in addresses
    )


def _may_be_primary(final: FinalConfig, link: LinkSettings, links: Sequence[LinkSettings]) -> bool:
    """Return whether a link with DHCP may be the one that is on the node network."""
    config, name = final.configuration, final.facts.link_name
    if link.name == "lo" or any(doc.name == link.name and doc.kind in _WITHOUT_UPLINK for doc in config.documents):
        return False
    is_alias = bool(link.selector) or any(config.of_kind("LinkAliasConfig"))
    is_created = any(other.created_name and other.name == link.name for other in links)
    return name in (None, link.name) or is_alias or is_created


def _is_secondary(final: FinalConfig, link: LinkSettings, links: Sequence[LinkSettings]) -> bool:
    """Return whether a link is a port of a bond or bridge, or without customLinks a VLAN or one of otherLinks."""
    if any(link.reference in other.members for other in links):
        return True
    if final.node.custom_links:
        return False
    is_vlan = link.vlan or any(other.vlan and other.created_name == link.name for other in links)
    is_selected = link.selector and any(other.port and other.dhcp for other in final.node.other_links.values())
    return bool(is_vlan or is_selected or link.name in final.node.other_links)


def _loss_by_entry(final: FinalConfig, *, is_leased: bool) -> _Loss | None:
    """Return the entry of machine.network.interfaces that most likely takes default DHCP from the node's link."""
    losses, name = [], final.facts.link_name
    for _, path, entry in final.all_at(*INTERFACES, "*"):
        members = [*(get(entry, "bond", "interfaces") or ()), *(get(entry, "bridge", "interfaces") or ())]
        is_primary = (
            (name is not None and name in (entry.get("interface"), *members))
            or entry.get("deviceSelector") == {"physical": True}
            or get(entry, "vip", "ip") in map(str, final.topology.network.vips)
        )
        has_purpose = any(map(entry.get, ("addresses", "cidr", "dhcp", "dummy", "wireguard", "ignore")))
        is_other = entry.get("interface") == "lo" or (name is not None and not entry.get("deviceSelector"))
        if is_primary or not (has_purpose or is_other):
            cause = "this entry turns off Talos's default DHCP on its link"
            losses.append(_Loss(cause, MAIN, path, is_certain=is_primary and not is_leased))
    return max(losses, key=lambda loss: loss.is_certain, default=None)
