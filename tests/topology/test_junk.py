"""Any stack file content yields a topology or a TopologyError, never another exception."""

from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from talos_stacks.findings import format_path
from talos_stacks.topology import Topology, TopologyError, load
from tests.topology.stacks import valid

pytestmark = pytest.mark.slow

SCALARS = (
    st.none()
    | st.booleans()
    | st.integers()
    | st.floats()
    | st.text(max_size=30)
    | st.sampled_from(["192.168.1.121", "10.0.0.0/8", "fd00::/8", "v1.13.9", "worker", "controlplane", "/dev/sda"])
)
JUNK = st.recursive(
    SCALARS, lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=12), inner, max_size=4)
)
BASES = st.sampled_from(["bare-metal", "proxmox-every-key", "three-sites", "routed-sites", "dual-stack", "single-node"])
EXAMPLES = settings(max_examples=250, deadline=None)


def all_paths(value: Any, prefix: tuple[Any, ...] = ()) -> list[tuple[Any, ...]]:
    """Return every path in a value."""
    inner = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    return [prefix, *(path for key, child in inner for path in all_paths(child, (*prefix, key)))]


def put(value: Any, path: tuple[Any, ...], junk: Any) -> Any:
    """Put junk at a path, if that path still exists."""
    if not path:
        return junk
    if isinstance(value, dict) or (isinstance(value, list) and isinstance(path[0], int) and path[0] < len(value)):
        value[path[0]] = put(value[path[0]] if path[0] in value or isinstance(value, list) else {}, path[1:], junk)
    return value


def check_load(raw: Any) -> None:
    """Load a raw cluster, and check that the result or the error is well formed."""
    try:
        assert isinstance(load(raw), Topology)
    except TopologyError as error:
        assert error.findings
        assert len(set(error.findings)) == len(error.findings)
        for finding in error.findings:
            line = str(finding)
            assert line.isprintable() and line.encode() and finding.location.path and finding.message and finding.hint
            assert not any(word in line for word in ("pydantic", "Input should", "Value error", "validation error"))


@EXAMPLES
@given(JUNK)
def test_junk_input_never_crashes(raw: Any) -> None:
    check_load(raw)


@EXAMPLES
@given(st.data(), BASES)
def test_junk_values_in_valid_stack_never_crash(data: st.DataObject, base: str) -> None:
    raw = valid(base)
    for path in data.draw(st.lists(st.sampled_from(all_paths(raw)), min_size=1, max_size=6)):
        raw = put(raw, path, data.draw(JUNK))
    check_load(raw)


@EXAMPLES
@given(st.data(), BASES, st.text(max_size=10), JUNK)
def test_junk_under_unknown_keys_never_crashes(data: st.DataObject, base: str, key: str, junk: Any) -> None:
    raw = valid(base)
    check_load(put(raw, (*data.draw(st.sampled_from(all_paths(raw))), key), junk))


def test_non_string_keys_never_crash() -> None:
    for key in (1, 1.5, None, True, ("a", 1)):
        for path in ((), ("network",), ("images",), ("nodes", 0), ("platform",)):
            check_load(put(valid("proxmox-every-key"), (*path, key), {"x": 1}))


def test_unprintable_text_yields_printable_errors() -> None:
    for text in ("\ud800", "a\nb", "\u2028", "\x1b[31m", "x" * 5000, "-----BEGIN PRIVATE KEY-----"):
        check_load({**valid(), "name": text})
        check_load({**valid(), text: 1})


def test_huge_integers_yield_printable_errors() -> None:
    for path in (("name",), ("rollout", "timeout"), ("network", "vip"), ("nodes", 0, "vmId")):
        check_load(put(valid("proxmox-every-key"), path, 10**5000))


def test_key_named_like_pydantic_key_marker_is_reported() -> None:
    for raw in ({"[key]": 1}, {"network": {"[key]": 1}}):
        with pytest.raises(TopologyError) as caught:
            load(raw)
        assert any(format_path(finding.location.path).endswith('"[key]"') for finding in caught.value.findings)
