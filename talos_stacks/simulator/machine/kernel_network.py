"""The links, addresses and routes that a machine's kernel has for its ports and its configuration."""

from collections.abc import Iterable, Iterator, Sequence
from ipaddress import IPv4Interface, IPv6Interface, ip_interface

from talos_stacks.clients.talos.gen.resources_pb2 import LinkStatusSpec
from talos_stacks.simulator.machine import links
from talos_stacks.simulator.machine.devices import ETHERNET, Port
from talos_stacks.simulator.machine.documents import Document, bare_address
from talos_stacks.simulator.machine.links import Link, Reference, Selector

_MAX_LINK_NAME = 15  # the kernel's limit
_LOOPBACK, _TUNNEL = 772, 65534  # ARPHRD_LOOPBACK and ARPHRD_NONE
_MTU = 1500
NamedLink = tuple[str, LinkStatusSpec]


class KernelNetwork:
    """The result of Talos's network controllers. Settings for a port that does not exist have no effect."""

    def __init__(self, documents: Sequence[Document], ports: Sequence[Port], earlier: Iterable[NamedLink] = ()) -> None:
        """``earlier`` has the links before this configuration. Talos leaves their MTUs alone unless it has new ones."""
        self._ports = ports
        self._declared = [*links.declared(documents)]
        self.links = {"lo": LinkStatusSpec(index=1, type=_LOOPBACK, mtu=65536, link_state=True)}
        for port in ports:
            self.links[port.name] = LinkStatusSpec(index=len(self.links) + 1, mtu=_MTU, **port.spec)
        for alias, selector in sorted(links.aliases(documents).items()):
            self._assign_alias(alias, selector)
        for link in sorted(self._declared, key=lambda link: link.kind == "vlan"):
            self._create(link)
        self._existing: set[int] = set()
        for name, before in earlier:
            self._keep_mtu(name, before)
        self._applied = [(name, link) for link in self._declared for name in self._names(link) if name in self.links]
        for name, link in sorted(self._applied, key=lambda entry: (entry[1].kind != "", entry[1].kind == "vlan")):
            self._configure(self.links[name], link)

    def resolve(self, reference: Reference) -> list[str]:
        """Return the names of the links that a reference stands for."""
        if isinstance(reference, Selector):
            return [port.name for port in self._ports if port.matches(reference.match)]
        return [name for name, link in self.links.items() if reference in (name, link.alias or name, *link.alt_names)]

    def addresses(self, own: str) -> Iterator[tuple[str, IPv4Interface | IPv6Interface]]:
        """Yield each address with its link. ``own`` comes from DHCP or the platform, unless it is static."""
        static = [(name, ip_interface(address)) for name, link in self._applied for address in link.addresses]
        yield from (("lo", ip_interface("127.0.0.1/8")), *static)
        if all(str(address.ip) != own for _, address in static):
            name = next((name for name, link in self._applied if link.dhcp), self._ports[0].name)
            yield name, ip_interface(f"{own}/{64 if ':' in own else 24}")

    def routes(self) -> Iterator[tuple[str, str]]:
        """Yield the destination and the gateway of each static route."""
        return (route for _, link in self._applied for route in link.routes)

    def unreachable_reason(self, address: str) -> str:
        """Return why the machine cannot be reached at its address, or an empty string."""
        for link in self._declared:
            if link.vip and not link.addresses and not link.dhcp:
                return "an interface with a shared address and no address of its own"
            if address not in map(bare_address, link.addresses):
                continue
            if link.kind and len(str(link.name)) > _MAX_LINK_NAME:
                return f"the kernel takes no link with the name {link.name}"
            for name in self.resolve(link.parent or link.name):
                if not self.links[name].link_state:
                    return f"{name} has none of its ports"
        return ""

    def _assign_alias(self, alias: str, selector: Selector) -> None:
        """Source: link_alias_config.go in Talos v1.13.9. A plain name needs exactly one match."""
        matches = sorted((self.links[name] for name in self.resolve(selector)), key=lambda link: link.permanent_addr)
        if len(matches) == 1 or "%d" in alias:
            for number, link in enumerate(link for link in matches if not link.alias):
                link.alias = alias.replace("%d", str(number))

    def _names(self, link: Link) -> list[str]:
        if not link.name:
            return [links.vlan_name(parent, link.vlan) for parent in self.resolve(link.parent)]
        return [link.name] if link.kind and isinstance(link.name, str) else self.resolve(link.name)

    def _create(self, link: Link) -> None:
        parents = [self.links[name].index for name in self.resolve(link.parent)] if link.parent else [0]
        for name, parent in zip(self._names(link), parents, strict=False):
            if name not in self.links and len(name) <= _MAX_LINK_NAME:
                self.links[name] = LinkStatusSpec(
                    index=len(self.links) + 1,
                    type=_TUNNEL if link.kind == "wireguard" else ETHERNET,
                    kind=link.kind,
                    mtu=_MTU,
                    link_index=parent,
                    link_state=link.kind not in ("bond", "bridge"),
                    vlan=LinkStatusSpec.Vlan(vid=link.vlan) if link.vlan else None,
                )

    def _keep_mtu(self, name: str, before: LinkStatusSpec) -> None:
        """A recreated link starts over, and so does a port that a bond has released."""
        link = self.links.get(name)
        if link and (link.kind, link.vlan) == (before.kind, before.vlan) and not before.master_index:
            link.mtu = before.mtu
            self._existing.add(link.index)

    def _configure(self, status: LinkStatusSpec, link: Link) -> None:
        """A VLAN starts with the MTU of its parent, and a bond passes its own to its members."""
        inherited = next((parent.mtu for parent in self.links.values() if parent.index == status.link_index), 0)
        if status.index in self._existing:  # the kernel only ever lowers it with the parent's
            inherited = min(inherited, status.mtu)
        status.mtu = link.mtu or inherited or status.mtu
        for member in (self.links[name] for reference in link.members for name in self.resolve(reference)):
            member.master_index, status.link_state = status.index, True
            if link.kind == "bond":
                member.mtu = status.mtu
