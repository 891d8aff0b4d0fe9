"""The schema, from which the stack file reference is generated, has the limits that validation applies."""

import pytest

from talos_stacks.topology.node_ranges import RANGE_KEYS, expand_nodes
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.schema import stack_schema

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("key", RANGE_KEYS)
def test_range_keys_are_accepted_exactly_within_their_limits(key: str) -> None:
    schema = stack_schema()["$defs"][PLATFORMS["bare-metal"].node.__name__]["properties"][key]
    values = (schema["minimum"] - 1, schema["minimum"], schema["maximum"], schema["maximum"] + 1)
    errors = [bool(expand_nodes({"nodes": [{"name": "w", "count": 1, key: value}]}).errors) for value in values]
    assert errors == [True, False, False, True]
