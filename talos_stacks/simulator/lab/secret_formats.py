"""Choose lab values for the secrets whose fields take only a certain format.

An update checks the patches again with the values of their secrets. The lab tries its guesses against the same checks.
"""

import base64
import json
import re
import secrets
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cache
from ipaddress import ip_interface
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.asymmetric import ec

from talos_stacks.machineconfig import Patch, Plan
from talos_stacks.machineconfig.checks import check_secret_values
from talos_stacks.machineconfig.final_config import with_samples
from talos_stacks.machineconfig.kubernetes_secrets import encoded_values
from talos_stacks.machineconfig.model import parse
from talos_stacks.machineconfig.paths import leaves
from talos_stacks.machineconfig.placeholder import has_placeholder, resolve_patch_secrets, secrets_in, with_markers
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.machineconfig.redaction import is_manifest_entry
from talos_stacks.machineconfig.sources import NO_PATCHES, ProgramPatches
from talos_stacks.machinery import ConfigError, KeyPair
from talos_stacks.machinery.checks.problems import is_address, is_prefix
from talos_stacks.machinery.pem import write_key
from talos_stacks.machinery.pki import create_ca
from talos_stacks.machinery.yaml.load import load as load_yaml
from talos_stacks.topology import Topology, TopologyError, load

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


def _likely_values(topology: Topology, field: SecretField, index: int) -> Iterator[str]:
    """Yield values with which a node works, which the checks alone do not ensure. ``index`` numbers the secret."""
    network = topology.network
    address = _unused_address(index)
    by_path: dict[str, Sequence[object]] = {
        r"issuer\.privateKey": [write_key(ec.generate_private_key(ec.SECP256R1()))],
        _KEYS_OF_32_BYTES: [_random_key()],
        r"RegistryTLSConfig\.ca|cert|certificates?|acceptedCAs": [_key_pair().crt],
        r"(RegistryTLSConfig\.clientIdentity|issuingCA)\.key": [_key_pair().key],
        r"crt|tls\.ca": [base64.b64encode(_key_pair().crt.encode()).decode()],
        r"tls\.clientIdentity\.key": [base64.b64encode(_key_pair().key.encode()).decode()],
        "validSubnets|advertisedSubnets|listenSubnets|subnet": network.nodes,
        "podSubnets": network.pod_subnets,
        "serviceSubnets": network.service_subnets,
        "dnsDomain": [network.dns_domain],
        r"vip\.ip|(Layer2|HCloud)VIPConfig\.name": [*network.vips, address],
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
        r"\w+Config\.kubeconfig": [_kubeconfig(address)],
        r"cloudInit\.metaData": [f"instance-id: lab{index}"],
        "oidc-issuer-url": [f"https://{address}"],
    }
    for pattern, values in by_path.items():
        if re.search(rf"(^|\.)({pattern})$", field.path):
            yield from map(str, values)
    if field.sample:
        yield field.sample


def _other_values(topology: Topology, fields: Sequence[SecretField], index: int) -> Iterator[str]:
    """Yield a value of each format, and of the parts from which a patch can build one."""
    address = _unused_address(index)
    port = 10000 + index
    yield from (address, f"{address}/32", f"{address}:{port}")
    yield from (f"https://{address}", f"https://{address}:{port}", f"https://{address}/v2", f"tcp://{address}:{port}")
    yield from (_random_key(), _key_pair().crt, _key_pair().key)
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


def _kubeconfig(address: str) -> str:
    clusters = [{"name": "lab", "cluster": {"server": f"https://{address}"}}]
    contexts = [{"name": "lab", "context": {"cluster": "lab"}}]
    return json.dumps({"clusters": clusters, "contexts": contexts, "current-context": "lab"})


def _random_key() -> str:
    return base64.b64encode(secrets.token_bytes(32)).decode()


@cache
def _key_pair() -> KeyPair:
    """Return one pair for all secrets, so that a certificate matches the key in another secret."""
    return create_ca(ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC), "lab")


def formatted_secrets(
    cluster: Any, patches: Path, *, given: ProgramPatches = NO_PATCHES, stack: str = ""
) -> dict[str, str]:
    """Return a value for each such secret, by name. An invalid stack has none, and its update reports the errors."""
    try:
        plan, _ = unchecked_plan(load(cluster, stack=stack), patches, given)
        return _secret_data(plan) | _Search(plan).run()
    except TopologyError, ConfigError:
        return {}


def _secret_data(plan: Plan) -> dict[str, str]:
    """Return values for the secrets in the ``data`` of Kubernetes Secrets, which the API server decodes as base64."""
    patches = {*plan.secret_manifests, *(patch for own in plan.patches.values() for patch in own if patch.is_secret)}
    entries = (entry for patch in patches for document in parse(patch.text) for entry in document.entries)
    manifests = (entry.text for entry in entries if is_manifest_entry(entry))
    values = (value for manifest in manifests for value in encoded_values(manifest))
    return {name: _random_key() for value in values for name in secrets_in(value)}


class _Search:
    """Fills in one secret after the other. The checks ignore those that are still placeholders."""

    def __init__(self, plan: Plan) -> None:
        self._plan = plan
        self._patches = _distinct_nodes(plan)
        self._fields = [field for node, patches in self._patches.items() for field in _fields_of(node, patches)]
        names = sorted({name for patches in self._patches.values() for patch in patches for name in patch.secrets})
        self._texts = {name: f"lab-{secrets.token_hex(16)}" for name in names}

    def run(self) -> dict[str, str]:
        values: dict[str, str] = {}
        for name in self._texts:
            values = next(self._guesses(name)) | values
        if values and not self._passes(values) and self._passes({}):
            values |= self._fit_each()
        return {name: value for name, value in values.items() if value != self._texts.get(name)}

    def _fit_each(self) -> dict[str, str]:
        fitted: dict[str, str] = {}
        for name in self._texts:
            if name not in fitted:
                attempts = (guess | fitted for guess in self._guesses(name))
                fitted = next(filter(self._passes, attempts), fitted)
        return fitted

    def _guesses(self, name: str) -> Iterator[dict[str, str]]:
        """Yield values for a secret and for those that share a field with it, the most likely first."""
        topology = self._plan.topology
        index = list(self._texts).index(name)
        fields = [field for field in self._fields if name in secrets_in(field.written)]
        for field in fields:
            yield from filter(None, map(field.split, _likely_values(topology, field, index)))
        yield {name: self._texts[name]}
        for value in _other_values(topology, fields, index):
            yield next(filter(None, (field.split(value) for field in fields)), {name: value})

    def _passes(self, values: Mapping[str, str]) -> bool:
        filled = {node: [resolve_patch_secrets(patch, values) for patch in own] for node, own in self._patches.items()}
        return not any(check_secret_values(self._plan.topology, {node: own}, "") for node, own in filled.items())


def _distinct_nodes(plan: Plan) -> dict[str, tuple[Patch, ...]]:
    """Return the patches of one node for each machine type and set of patches with secrets."""
    first: dict[object, str] = {}
    for node, patches in plan.patches.items():
        if uses := tuple((patch.source, patch.secrets) for patch in patches if patch.is_secret):
            first.setdefault((plan.topology.node(node).machine_type, uses), node)
    return {node: plan.patches[node] for node in first.values()}


def _fields_of(node: str, patches: Sequence[Patch]) -> Iterator[SecretField]:
    for patch, sampled in zip(patches, with_samples(patches), strict=True):
        if not has_placeholder(patch.text):
            continue
        for document, sampled_document in zip(load_yaml(patch.text), load_yaml(sampled.text), strict=True):
            values = {path: _text_of(value) for path, value in leaves(document)}
            samples = {path: _text_of(value) for path, value in leaves(sampled_document)}
            for path, written in values.items():
                if has_placeholder(written):
                    keys = [values.get(("kind",), ""), *(key for key in path if isinstance(key, str))]
                    sample = samples.get(path, written)
                    yield SecretField(
                        node=node,
                        path=".".join(keys),
                        written=written,
                        sample="" if has_placeholder(sample) else sample,
                        neighbors=tuple(values.values()),
                    )


def _text_of(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)
