"""The raw state is captured during another state migration."""

import pulumi
import pytest

from components.state.previous import MACHINE_SECRETS, PreviousState


@pytest.mark.parametrize(("outputs", "has_secrets"), [({"machineSecrets": {}}, True), ({}, False)])
def test_wrapped_migration_stores_the_state_and_keeps_its_result(outputs, has_secrets):
    previous, resources = PreviousState(), [{"type": MACHINE_SECRETS, "outputs": outputs}]
    result = pulumi.StateMigrationResult([])
    assert previous.read_during(lambda _: result)(pulumi.StateMigrationArgs("urn", resources)) is result
    assert previous.resources == resources and previous.has_secrets is has_secrets
