"""Choose lab values for the secrets of an imported stack whose fields take only a certain format."""

import base64
import secrets
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.asymmetric import ec

from talos_stacks.findings import Path as KeyPath
from talos_stacks.machineconfig import Patch
from talos_stacks.machineconfig.paths import leaves
from talos_stacks.machineconfig.placeholder import has_placeholder, read_placeholder
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.machineconfig.samples import with_samples
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.pem import write_key
from talos_stacks.machinery.yaml.load import load as load_yaml
from talos_stacks.topology import TopologyError, load

_KEYS_OF_32_BYTES = frozenset(
    (
        *("clusterID", "clusterSecret", "secret", "secretboxEncryptionSecret", "aescbcEncryptionSecret"),
        *("privateKey", "publicKey", "presharedKey"),  # WireGuard
    )
)


def formatted_secrets(cluster: Any, patches: Path) -> dict[str, str]:
    """Return a value for each such secret, by name. An invalid stack has none, and its update reports the errors."""
    try:
        plan, _ = unchecked_plan(load(cluster), patches)
        return {name: value for own in plan.patches.values() for name, value in _values_for(own)}
    except (TopologyError, ConfigError):
        return {}


def _values_for(patches: tuple[Patch, ...]) -> Iterator[tuple[str, str]]:
    for patch, sampled in zip(patches, with_samples(patches), strict=True):
        if not has_placeholder(patch.text):
            continue
        samples = dict(leaves(load_yaml(sampled.text)))
        for path, written in leaves(load_yaml(patch.text)):
            if (found := read_placeholder(str(written))) and (value := _value_at(path, samples.get(path, written))):
                yield found[0], value


def _value_at(path: KeyPath, sample: object) -> str:
    """Return a key, or the sample that the checks use for an address or a number. It is empty if any text will do."""
    if path[-2:] == ("issuer", "privateKey"):
        return write_key(ec.generate_private_key(ec.SECP256R1()))
    if path[-1] in _KEYS_OF_32_BYTES:
        return base64.b64encode(secrets.token_bytes(32)).decode()
    text = str(sample).lower() if isinstance(sample, bool) else str(sample)
    return "" if has_placeholder(text) else text
