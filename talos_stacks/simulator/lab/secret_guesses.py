"""The values that the lab tries for a secret: first those that suit its field, and then one of every format."""

import base64
import re
import secrets
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cache
from ipaddress import ip_interface

from cryptography.hazmat.primitives.asymmetric import ec

from talos_stacks.machineconfig.placeholder import secrets_in, with_markers
from talos_stacks.machinery import KeyPair
from talos_stacks.machinery.checks.problems import is_address, is_prefix
from talos_stacks.machinery.pem import write_key
from talos_stacks.machinery.pki import create_ca
from talos_stacks.topology import Topology

_KEYS_OF_32_BYTES = (
    "clusterID|clusterSecret|secret|secretboxEncryptionSecret|aescbcEncryptionSecret|privateKey|publicKey|presharedKey"
)
_MAX_SHARING = 4
"""The most secrets in one field that get their values together."""


@dataclass(frozen=True)
class SecretField:
    """A scalar of a node's patch that holds one or more secrets."""

    node: str
    path: str
    """The document's kind and the keys, joined with dots."""
    written: str
    """The value, with placeholders."""
    sample: str
    """What the checks use in place of the value. It is empty if the field's type is a string."""
    neighbors: tuple[str, ...]
    """All values of the document."""

    def split(self, value: str) -> dict[str, str]:
        """Return the secrets that give the field this value, by name, or nothing if there are none."""
        names = secrets_in(self.written)
        literals = re.split(r"<secret [\w-]+>", with_markers(self.written))
        if len(names) > _MAX_SHARING:
            return {}
        match = re.fullmatch("(.+)".join(map(re.escape, literals)), value, re.DOTALL)
        return dict(zip(names, match.groups(), strict=False)) if match else {}


def likely_values(topology: Topology, field: SecretField, index: int) -> Iterator[str]:
    """Yield values with which a node works, which the checks alone do not ensure. ``index`` numbers the secret."""
    network = topology.network
    address = _unused_address(index)
    by_path: dict[str, Sequence[object]] = {
        r"issuer\.privateKey": [write_key(ec.generate_private_key(ec.SECP256R1()))],
        _KEYS_OF_32_BYTES: [random_key()],
        r"RegistryTLSConfig\.ca|cert|certificates?|acceptedCAs": [_key_pair().crt],
        r"(RegistryTLSConfig\.clientIdentity|issuingCA)\.key": [_key_pair().key],
        r"crt|tls\.ca": [base64.b64encode(_key_pair().crt.encode()).decode()],
        r"tls\.clientIdentity\.key": [base64.b64encode(_key_pair().key.encode()).decode()],
        "validSubnets|advertisedSubnets|listenSubnets|subnet": network.nodes,
        "podSubnets": network.pod_subnets,
        "serviceSubnets": network.service_subnets,
        "dnsDomain": [network.dns_domain],
        r"vip\.ip|Layer2VIPConfig\.name": [*network.vips, address],
        r"addresses(\.address)?|cidr": [f"{address}/24"],
        r"routes\.(network|destination)": [f"{address}/32"],
        r"gateway|routes\.source|nameservers|clusterDNS|ip": [address],
        "hardwareAddr|permanentAddr": [f"02:00:00:00:01:{index % 256:02x}"],
        r"install\.disk": ["/dev/sda"],
        r"\w+VolumeConfig\.name": [f"lab{index}"],
        r"diskSelector\.match": ["!system_disk", "true"],
        r"(selector|volumeSelector)\.match": ["true"],
        r"(nodeTaints|taints)\..*": ["lab:PreferNoSchedule"],
        r"(proxy|KubeProxyConfig)\.mode": ["nftables"],
        r"bond\.mode": ["802.3ad", "active-backup"],
        r"extraManifests|manifests|urls|mirrors\..*\.endpoints": [f"https://{address}"],
        "mtu": [1500],
        "quota-backend-bytes": [2**31],
        "oidc-issuer-url": [f"https://{address}"],
    }
    for pattern, values in by_path.items():
        if re.search(rf"(^|\.)({pattern})$", field.path):
            yield from map(str, values)
    if field.sample:
        yield field.sample


def other_values(topology: Topology, fields: Sequence[SecretField], index: int) -> Iterator[str]:
    """Yield a value of each format, and of the parts from which a patch can build one."""
    address = _unused_address(index)
    port = 10000 + index
    yield from (address, f"{address}/32", f"{address}:{port}")
    yield from (f"https://{address}", f"https://{address}:{port}", f"https://{address}/v2", f"tcp://{address}:{port}")
    yield from (random_key(), _key_pair().crt, _key_pair().key)
    yield from (str(port), "24", "true", "false", "5m", "1GiB", f"lab{index}", f"LAB{index}=1", f"/var/lab{index}")
    yield from ("{}", "# empty", f"2001:db8::{index + 1:x}", f"2001:db8::{index + 1:x}/64")
    yield from (topology.name, str(topology.endpoint), *map(str, topology.network.vips))
    yield from (f"!{vip}/{vip.max_prefixlen}" for vip in topology.network.vips)
    for field in fields[:1]:
        own = topology.node(field.node).address
        yield from (field.node, str(own), *(f"{own}/{network.prefixlen}" for network in topology.network.nodes))
        yield from _addresses_near([*map(str, topology.network.nodes), *field.neighbors], index)
    yield address.rpartition(".")[0]


def _addresses_near(texts: Sequence[str], index: int) -> Iterator[str]:
    """Yield a gateway for each address with a prefix length, and an address for each gateway."""
    for text in texts:
        if is_prefix(text):
            subnet = ip_interface(text).network
            yield str(next(iter(subnet.hosts())))
        elif is_address(text) and ":" not in text:
            yield f"{text.rpartition('.')[0]}.{_host_number(index)}/24"


def _unused_address(index: int) -> str:
    """Return an address that is reserved for documentation, and that none of the lab's services has."""
    return f"203.0.113.{_host_number(index)}"


def _host_number(index: int) -> int:
    return 250 - index % 240


def random_key() -> str:
    """Return 32 random bytes in base64."""
    return base64.b64encode(secrets.token_bytes(32)).decode()


@cache
def _key_pair() -> KeyPair:
    """Return one pair for all secrets, so that a certificate matches the key in another secret."""
    return create_ca(ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC), "lab")
