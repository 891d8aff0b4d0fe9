"""The raw state is captured during another state migration."""

import pulumi
import pytest
from talos_stacks.components.state.migrations import StateReader

from talos_stacks.core import tokens


@pytest.mark.parametrize(("outputs", "has_secrets"), [({"machineSecrets": {}}, True), ({}, False)])
def test_wrapped_migration_stores_the_state_and_keeps_its_result(outputs, has_secrets):
    previous, resources = StateReader(), [{"type": tokens.SECRETS, "outputs": outputs}]
    result = pulumi.StateMigrationResult([])
    assert previous.read_during(lambda _: result)(pulumi.StateMigrationArgs("urn", resources)) is result
    assert previous.resources == resources and previous.has_secrets is has_secrets


def test_each_migration_gets_the_result_of_the_one_before():
    def append(name):
        return lambda args: pulumi.StateMigrationResult([*args.old_state, {"urn": name}])

    previous, old = StateReader(), pulumi.StateMigrationArgs("urn", [{"urn": "old"}])
    result = previous.read_during(append("first"), lambda _: None, append("second"), lambda _: None)(old)
    assert [resource["urn"] for resource in result.new_state] == ["old", "first", "second"]
    assert previous.resources == [{"urn": "old"}]
    assert previous.read_during(lambda _: None, lambda _: None)(old) is None
