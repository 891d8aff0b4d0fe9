"""JSON patches, including the cases where Talos's library differs from RFC 6902."""

from typing import Any

import pytest

from talos_stacks.machinery import ConfigError, parse_configuration
from tests.machinery.texts import generate_text

VALID = [
    ('{"op": "replace", "path": "/machine/sysctls", "value": {"a": "b"}}', ("machine", "sysctls"), {"a": "b"}),
    ('{"op": "test", "path": "/machine/env", "value": null}', ("machine", "env"), None),
    ('{"op": "copy", "from": "/machine/env", "path": "/machine/sysctls"}', ("machine", "sysctls"), None),
    ('{"op": "add", "path": "machine/type", "value": "worker"}', None, None),
    ('{"op": "add", "path": "x/machine/token", "value": "t"}', ("machine", "token"), "t"),
    ('{"op": "add", "path": "/machine/certSANs/-1", "value": "a"}', ("machine", "certSANs"), ["a"]),
    ('{"op": "replace", "path": "/cluster/network/podSubnets/-1", "value": "10.0.0.0/8"}', None, None),
]
INVALID = [
    ('{"op": "add", "path": "/machine/certSANs/5", "value": "a"}', "the list has no entry 5"),
    ('{"op": "test", "path": "/machine/features/kubePrism/port", "value": 7445.0}', "the value differs"),
    ('{"op": "test", "path": "/machine/install/wipe", "value": 0}', "the value differs"),
    ('{"op": "remove", "path": "/machine/nothing"}', "cannot be applied"),
    ('{"op": "add", "path": 5, "value": 1}', "path must be a string"),
    ('{"op": "add", "path": "machine", "value": {}}', "path must start with /"),
    ('{"op": "add", "path": "/machine/type/deep", "value": 1}', "goes through a value that is not a map or a list"),
    ('{"op": "replace", "path": "", "value": "a"}', "only by a map or a list"),
    ('{"op": "add", "path": "/machine/token", "value": "a\\/b"}', "an escape that Talos cannot parse"),
    ('{"op": "Add", "path": "/machine/token"}', "unknown operation"),
]


@pytest.mark.parametrize(("operation", "path", "value"), VALID)
def test_operations_beyond_rfc_6902_behave_as_in_talos(
    operation: str, path: tuple[str, ...] | None, value: Any
) -> None:
    if "machine/type" in operation:
        with pytest.raises(
            ConfigError, match="type is an unknown key"
        ):  # the first segment is ignored, so the path is /type
            generate_text(f"[{operation}]", machine_type="worker", talos_version="v1.11")
        return
    text = generate_text(f"[{operation}]", machine_type="worker", talos_version="v1.11")
    assert path is None or parse_configuration(text).find(*path) == value


@pytest.mark.parametrize(("operation", "message"), INVALID)
def test_invalid_operation_is_rejected_with_reason(operation: str, message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        generate_text(f"[{operation}]", machine_type="worker", talos_version="v1.11")


def test_consecutive_json_patches_are_applied_together() -> None:
    add, remove = ('[{"op": "add", "path": "/x", "value": 1}]', '[{"op": "remove", "path": "/x"}]')
    generate_text(add, remove, machine_type="worker", talos_version="v1.11")
    with pytest.raises(ConfigError, match="x is an unknown key"):
        generate_text(add, machine_type="worker", talos_version="v1.11")
