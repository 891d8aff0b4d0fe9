import asyncio

import pulumi
import pytest
from pulumi.runtime import resource

from components.sdk_patches import make_urns_at_once

PARENT = "urn:pulumi:lab::talos-stacks::talos-stacks:index:Cluster::lab"


@pytest.mark.parametrize("parent", [PARENT, "", None])
@pytest.mark.parametrize("is_output", [False, True])
def test_a_urn_is_the_one_that_the_sdk_makes(
    monkeypatch: pytest.MonkeyPatch, parent: str | None, is_output: bool
) -> None:
    theirs = resource.create_urn
    monkeypatch.setattr(resource, "create_urn", theirs)  # puts it back

    async def both() -> tuple[str | None, str | None]:
        given = pulumi.Output.from_input(parent) if is_output and parent else parent
        make_urns_at_once()
        made = (create("node", "talos:a:B", given, "talos-stacks", "lab") for create in (theirs, resource.create_urn))
        return tuple([await urn.future() for urn in made])  # type: ignore[return-value]

    expected, urn = asyncio.run(both())
    assert urn == expected and urn and urn.endswith("talos:a:B::node")
