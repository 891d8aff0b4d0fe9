"""The hint for a missing key has a real example, or none."""

import pytest

from talos_stacks.topology import TopologyError, load
from tests.topology.stacks import cluster, stack_files


@pytest.mark.parametrize("changes", [{"platform": None}, {"platform": {}}, {"manifests": {"gitops": {}}}])
def test_missing_key_without_an_example_does_not_suggest_null(changes: dict[str, object]) -> None:
    values = cluster(stack_files("valid")[0]) | changes
    with pytest.raises(TopologyError, match="is missing") as caught:
        load({key: value for key, value in values.items() if value is not None})
    assert "null" not in str(caught.value)
