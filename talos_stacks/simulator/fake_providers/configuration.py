"""Decode a provider's configuration, in which the SDKs send all values but strings as JSON text."""

import contextlib
import json
from collections.abc import Mapping

from talos_stacks.simulator.fake_providers.schema import Property, Scalar
from talos_stacks.simulator.fake_providers.values import Properties

#: The keys that Pulumi adds to the provider's own.
_PULUMI_KEYS = frozenset({"version", "pluginDownloadURL", "pluginChecksums", "__internal"})


def plain_configuration(declared: Mapping[str, Property], config: Properties) -> Properties:
    """Return ``config`` without Pulumi's own keys and with JSON text parsed. Invalid JSON is left unchanged."""
    plain: Properties = {}
    for name, value in config.items():
        if name in _PULUMI_KEYS:
            continue
        expected = declared.get(name)
        if expected is not None and expected.type != Scalar("string") and isinstance(value, str):
            with contextlib.suppress(ValueError):
                value = json.loads(value)
        plain[name] = value
    return plain
