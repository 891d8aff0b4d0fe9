"""Two failed runs can be compared only if neither is cut short."""

import pulumi
import pytest

from tests.canaries.stack import run_to_the_end
from tests.components.mocked import run_program


def test_failed_program_registers_every_unaffected_resource_and_yields_every_error():
    created, errors = [], set()

    def reject(value):
        raise pulumi.RunError(f"{value} is invalid")

    async def program():
        value = pulumi.Output.from_input("the first value")
        rejected = value.apply(reject)
        for name in "abc":
            value = pulumi.CustomResource("test:index:Link", name, {"after": value}).id
        pulumi.CustomResource("test:index:Link", "late", {"after": value.apply(reject)})
        pulumi.CustomResource("test:index:Link", "early", {"after": rejected})

    with pytest.raises(pulumi.RunError):
        run_program(lambda: run_to_the_end(program, errors), outputs=lambda _, name: created.append(name) or {})
    assert created == ["a", "b", "c"]
    assert errors == {"the first value is invalid", "c-id is invalid"}
