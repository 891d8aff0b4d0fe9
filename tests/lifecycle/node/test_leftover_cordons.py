"""Finding and removing the cordons and markers of an earlier run."""

import asyncio
import contextlib
import time

import pytest

from talos_stacks.clients.talos.models import Stage
from talos_stacks.core.errors import OperationError
from talos_stacks.core.progress import EventKind
from talos_stacks.lifecycle.node.annotations import (
    ANNOTATION,
    CORDON,
    CommandMarker,
    command_annotation,
    command_marker_in,
    recorded_disks_in,
)
from talos_stacks.lifecycle.node.leftover_cordons import Occasion, forgetting_command, remove_leftover_cordons
from tests.lifecycle.node.outages import mark_upgrade
from tests.memory_cluster.errors import HttpError


async def clean_up(memory, occasion=Occasion.AFTER_UPDATE):
    return await remove_leftover_cordons(
        [memory["w1"].address], memory.control_planes, memory.credentials, report=memory.report, occasion=occasion
    )


def mark_command(memory, name, command):
    marker = CommandMarker(command, "earlier", time.time(), was_ready=True, was_serving=True)
    memory.kubernetes.annotations(name).update(command_annotation(marker, ["disk"]))


def has_command_marker(memory, name):
    return command_marker_in(memory.kubernetes.annotations(name)) is not None


@pytest.mark.parametrize(
    ("occasion", "state", "is_upgrading", "is_lifted", "warnings"),
    [
        (Occasion.BEFORE_UPDATE, "healthy", False, True, 0),
        (Occasion.BEFORE_UPDATE, "healthy", True, False, 0),
        (Occasion.BEFORE_UPDATE, "not ready", False, False, 0),
        (Occasion.BEFORE_UPDATE, "rebooting", False, False, 0),
        (Occasion.AFTER_UPDATE, "not ready", False, True, 0),
        (Occasion.AFTER_UPDATE, "healthy", True, True, 0),
        (Occasion.AFTER_UPDATE, "rebooting", True, False, 1),
        (Occasion.RECOVERY, "healthy", False, True, 0),
        (Occasion.RECOVERY, "healthy", True, True, 1),
        (Occasion.RECOVERY, "rebooting", False, False, 1),
    ],
)
async def test_our_cordon_is_lifted_unless_the_node_needs_it(
    memory, occasion, state, is_upgrading, is_lifted, warnings
):
    memory.kubernetes.cordon("w1", CORDON)
    memory.kubernetes.set_ready("w1", state != "not ready")
    memory["w1"].stage = Stage.REBOOTING if state == "rebooting" else Stage.RUNNING
    if is_upgrading:
        mark_upgrade(memory, "w1")
    assert await clean_up(memory, occasion)
    assert memory.changes == (["uncordon w1"] if is_lifted else [])
    assert bool(memory.reported(EventKind.NOTICE)) is is_lifted
    assert len(memory.warnings) == warnings
    assert (ANNOTATION in memory.kubernetes.annotations("w1")) is is_upgrading


async def test_cordon_of_an_operator_or_outside_the_stack_stays(memory):
    memory.kubernetes.cordon("w1")
    memory.kubernetes.cordon("w2", CORDON)
    assert await clean_up(memory)
    assert memory.changes == []


@pytest.mark.parametrize("is_cordoned_again", [True, False])
async def test_annotation_that_kubectl_uncordon_has_left_lifts_no_later_cordon(memory, is_cordoned_again):
    memory.kubernetes.annotations("w1")[CORDON] = "true"
    if is_cordoned_again:
        memory.kubernetes.cordon("w1")
    assert await clean_up(memory)
    assert memory.changes == ["annotate w1"]
    assert memory.kubernetes.annotations("w1") == {}
    assert memory.lines == []


@pytest.mark.parametrize("occasion", Occasion)
async def test_command_can_resume_until_an_update_has_ended(memory, occasion):
    mark_command(memory, "w1", "wipe")
    assert await clean_up(memory, occasion)
    assert has_command_marker(memory, "w1") is (occasion is not Occasion.AFTER_UPDATE)
    assert recorded_disks_in(memory.kubernetes.annotations("w1")) == ["disk"]


@pytest.mark.parametrize(("error", "is_kept"), [(None, False), (OperationError, False), (asyncio.CancelledError, True)])
async def test_only_an_interrupted_command_keeps_its_marker(memory, error, is_kept):
    mark_command(memory, "w1", "reboot")
    mark_command(memory, "w2", "wipe")
    with pytest.raises(error) if error else contextlib.nullcontext():
        async with forgetting_command("reboot", memory.control_planes, memory.credentials):
            if error:
                raise error
    assert has_command_marker(memory, "w1") is is_kept
    assert has_command_marker(memory, "w2")


async def test_nothing_is_removed_without_kubernetes(memory):
    memory.kubernetes.cordon("w1", CORDON)
    memory.fail("list nodes", HttpError(403))
    assert not await clean_up(memory)


async def test_kubeadm_machine_at_the_address_of_its_successor_stays_cordoned(memory):
    memory["w1"].has_talos = False
    memory.kubernetes.register(memory["w1"])
    memory.kubernetes.cordon("w1", CORDON)
    assert await clean_up(memory)
    assert memory.changes == []
