"""The program registers a VM during its node's move, and stops moving once Pulumi is gone."""

from functools import partial
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.rollout.machine_change import PowerBehavior
from talos_stacks.components.update.machines import MovingNodes

from talos_stacks.lifecycle.address_move.spec import pending_moves
from tests.components.rollout.paths import is_running
from tests.components.rollout.site import SMALL, address

REJECTED = AsyncMock(side_effect=pulumi.RunError("the platform says no"))


async def move_worker(site, *, is_updated=True, **behavior):
    """The provider's step runs while the program waits for the VM's ID, which a failed step does not give."""
    memory = site.deploy(SMALL)
    site.octets["w1"] = 41
    topology, configs = site.render()

    def provision(node, hooks):
        async def update():
            await hooks.before_update[0](SimpleNamespace(name=node.name))
            if not is_updated:
                return None
            if not memory[node.name].is_on:
                memory[node.name].boot(at_once=False)
            return "121"

        return SimpleNamespace(resources=[Mock(pulumi.CustomResource, id=SimpleNamespace(future=update))])

    power = PowerBehavior(**{"powers_off": lambda _: True, "is_running": partial(is_running, site)} | behavior)
    outputs = {name: pulumi.Output.from_input(config) for name, config in configs.items()}
    moves, admin = pending_moves(topology, site.state), pulumi.Output.from_input(memory.credentials)
    return await MovingNodes(topology, site.state, provision, power).run(moves, outputs, admin)


@pytest.mark.parametrize(("powers_off", "step"), [(True, "Shutdown"), (False, "Reboot")])
async def test_vm_changes_in_the_outage_of_its_move(site, powers_off, step):
    assert list(await move_worker(site, powers_off=lambda _: powers_off)) == ["w1"]
    assert site.steps("w1") == ["cordon", "TRY", "STAGED", step, "uncordon"]
    assert (site.memory["w1"].address, site.memory["w1"].boots) == (address(41), 2)


async def test_node_is_not_drained_for_an_update_that_the_platform_would_reject(site):
    with pytest.raises(pulumi.RunError, match="the platform says no"):
        await move_worker(site, check_update=REJECTED)
    assert site.steps("w1") == []


@pytest.mark.parametrize(
    ("failure", "error"),
    [({"is_updated": False}, "its machine was not updated"), ({"confirm_update": REJECTED}, "the platform says no")],
)
async def test_move_fails_with_the_update_of_its_vm(site, failure, error):
    with pytest.raises(pulumi.RunError, match=error):
        await move_worker(site, **failure)


async def test_move_stops_when_pulumi_is_killed(site, monkeypatch):
    running = ["up"]
    monkeypatch.setattr("talos_stacks.components.update.machines.invocations", lambda _: running)
    site.memory.after("cordon w1", running.clear)
    with pytest.raises(pulumi.RunError, match="Pulumi has exited"):
        await move_worker(site)
    assert "STAGED" not in site.steps("w1") and site.memory["w1"].boots == 1
