"""The one reader of the ConfigMap cilium-config, whether it comes from a chart, a patch or a running cluster.

The keys are those of cilium-configmap.yaml in Cilium's chart, from 1.13 to 1.20. The ports are those of "Firewall
Rules" in Cilium's system requirements. A value that is missing or unreadable, such as a secret, counts as the default.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Network, IPv6Network
from typing import Any, Literal, override

from talos_stacks.machineconfig.addresses import parse_network
from talos_stacks.machinery.values import get

CONFIG_MAP = "cilium-config"
VXLAN_PORT, GENEVE_PORT, WIREGUARD_PORT = 8472, 6081, 51871
HEALTH_PORT, HUBBLE_PORT = 4240, 4244
_AUTHENTICATION_PORT = 4250
_TRUE = ("true", "t", "1")
_LAST_PORT = 65535

Network = IPv4Network | IPv6Network


@dataclass(frozen=True)
class Port:
    """A port on which Cilium listens on each node. ``purpose`` is for messages."""

    number: int
    protocol: Literal["tcp", "udp"]
    purpose: str

    @override
    def __str__(self) -> str:
        return f"{self.number}/{self.protocol} ({self.purpose})"


@dataclass(frozen=True)
class CiliumSettings:
    """The data of cilium-config. The properties return no text of it but ports and networks."""

    data: Mapping[str, Any] = field(repr=False)

    @classmethod
    def of(cls, item: Mapping[str, Any]) -> CiliumSettings | None:
        if item.get("kind") != "ConfigMap" or get(item, "metadata", "name") != CONFIG_MAP:
            return None
        data = item.get("data")
        return cls(data if isinstance(data, Mapping) else {})

    @classmethod
    def first_in(cls, objects: Iterable[Mapping[str, Any]]) -> CiliumSettings | None:
        return next(filter(None, map(cls.of, objects)), None)

    @property
    def is_chained(self) -> bool:
        """Whether another CNI gives the pods their addresses and routes."""
        return self._text("cni-chaining-mode") not in ("", "none", "portmap")

    @property
    def replaces_kube_proxy(self) -> bool:
        return self._text("kube-proxy-replacement") in ("true", "strict")

    @property
    def has_native_routing(self) -> bool:
        """Whether packets between the pods of two nodes have the pods' own addresses."""
        return self._text("routing-mode") == "native" or self._text("tunnel") == "disabled"

    @property
    def distributes_routes(self) -> bool:
        """Whether Cilium tells the nodes or their routers where the pods of each node are."""
        return self._is_on("auto-direct-node-routes") or self._is_on("enable-bgp-control-plane")

    @property
    def has_ipsec(self) -> bool:
        return self._is_on("enable-ipsec")

    @property
    def has_wireguard(self) -> bool:
        return self._is_on("enable-wireguard")

    @property
    def has_bpf_host_routing(self) -> bool:
        """Whether the packets of pods skip the node's own network stack.

        Cilium falls back to that stack if iptables masquerades, or if it does not replace kube-proxy
        (kube_proxy_replacement.go).
        """
        uses_iptables = any(map(self._masquerades, (4, 6))) and not self._is_on("enable-bpf-masquerade")
        return self.replaces_kube_proxy and not uses_iptables and not self._is_on("enable-host-legacy-routing")

    @property
    def node_ports(self) -> tuple[Port, ...]:
        """The ports that other nodes connect to. Those with UDP carry the traffic of pods."""
        return tuple(self._node_ports())

    @property
    def hubble_port(self) -> int | None:
        """The port at which Hubble Relay, a pod, connects to the agents. None if Hubble does not listen."""
        return self._port("hubble-listen-address") if self._is_on("enable-hubble") else None

    @property
    def metrics_ports(self) -> tuple[int, ...]:
        """The ports of the metrics that were turned on. The chart turns on the operator's without being asked."""
        ports = [self._port("prometheus-serve-addr"), self._port("hubble-metrics-server")]
        if any(ports):
            ports.append(self._port("operator-prometheus-serve-addr"))
        return tuple(sorted({port for port in ports if port}))

    @property
    def proxy_ports(self) -> tuple[int, ...]:
        """The usual ports of Cilium's Ingress and Gateway. Empty if both are off."""
        if not (self._is_on("enable-ingress-controller") or self._is_on("enable-gateway-api")):
            return ()
        if self._is_on("ingress-hostnetwork-enabled") and (
            port := self._port("ingress-hostnetwork-shared-listener-port")
        ):
            return (port,)
        return (80, 443)

    def pools_outside(self, pod_subnets: Iterable[Network]) -> list[Network]:
        """Return the networks from which Cilium gives pods their addresses, and that no pod subnet contains."""
        if self.is_chained or self._text("ipam") not in ("", "cluster-pool"):
            return []
        pools = [*self._networks("cluster-pool-ipv4-cidr"), *self._networks("cluster-pool-ipv6-cidr")]
        return [pool for pool in pools if not is_within(pool, pod_subnets)]

    def masqueraded_between_nodes(self, pod_subnets: Iterable[Network]) -> list[Network]:
        """Return the pod networks that native routing takes for external ones."""
        if not self.has_native_routing:
            return []
        pod_networks = self.pools_outside(()) or pod_subnets
        masqueraded = []
        for network in pod_networks:
            native = self._networks(f"ipv{network.version}-native-routing-cidr")
            if native and self._masquerades(network.version) and not is_within(network, native):
                masqueraded.append(network)
        return masqueraded

    def _node_ports(self) -> Iterator[Port]:
        if self._has_tunnel:
            is_geneve = "geneve" in (self._text("tunnel-protocol"), self._text("tunnel"))
            default, purpose = (GENEVE_PORT, "Geneve") if is_geneve else (VXLAN_PORT, "VXLAN")
            yield Port(self._port("tunnel-port") or default, "udp", purpose)
        if self.has_wireguard:
            yield Port(WIREGUARD_PORT, "udp", "WireGuard")
        if self._is_on("enable-health-checking", default=True):
            yield Port(self._port("cluster-health-port") or HEALTH_PORT, "tcp", "health checks")
        if self.hubble_port:
            yield Port(self.hubble_port, "tcp", "Hubble")
        if self._is_on("mesh-auth-mutual-enabled"):
            port = self._port("mesh-auth-mutual-listener-port") or _AUTHENTICATION_PORT
            yield Port(port, "tcp", "mutual authentication")

    @property
    def _has_tunnel(self) -> bool:
        """The egress gateway, and direct server return over Geneve, use the tunnel even with native routing."""
        has_egress_gateway = self._is_on("enable-egress-gateway") or self._is_on("enable-ipv4-egress-gateway")
        return not self.has_native_routing or has_egress_gateway or self._text("bpf-lb-dsr-dispatch") == "geneve"

    def _masquerades(self, version: int) -> bool:
        has_family = self._is_on(f"enable-ipv{version}", default=version == 4)
        return has_family and self._is_on(f"enable-ipv{version}-masquerade", default=True)

    def _text(self, key: str) -> str:
        value = self.data.get(key)
        return "" if value is None else str(value).strip().lower()

    def _is_on(self, key: str, *, default: bool = False) -> bool:
        text = self._text(key)
        return text in _TRUE if text else default

    def _port(self, key: str) -> int | None:
        """Return a port, or the port of an address such as ``:4244``."""
        digits = self._text(key).rpartition(":")[2]
        is_number = digits.isdecimal() and len(digits) <= len(str(_LAST_PORT))
        return int(digits) if is_number and 0 < int(digits) <= _LAST_PORT else None

    def _networks(self, key: str) -> list[Network]:
        return [network for text in self._text(key).replace(",", " ").split() if (network := parse_network(text))]


def is_within(network: Network, others: Iterable[Network]) -> bool:
    return any(network.network_address in other and network.broadcast_address in other for other in others)
