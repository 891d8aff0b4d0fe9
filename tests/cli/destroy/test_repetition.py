"""On bare metal, the secrets stay until a control plane node's reset is seen, however often a destroy is repeated."""

import asyncio

import pytest

from talos_stacks.core import tokens
from tests.cli.destroy.bare_metal import BareMetalStack
from tests.cli.destroy.support import write_stack
from tests.e2e.support.small import small_cluster
from tests.memory_cluster.errors import LostConnectionError

WAY_OUT = "stack rm lab --force"


@pytest.fixture
def connect():
    """The cluster in memory answers the probes."""


@pytest.fixture
def memory(empty_memory):
    return empty_memory.populate(2, 1)


@pytest.fixture(params=["talos-stacks", "pulumi"])
def stack(request, memory, pulumi, run, monkeypatch):
    stack = BareMetalStack(memory, pulumi, run, monkeypatch, is_plain=request.param == "pulumi")
    stack.deploy()
    return stack


def cut_off(memory, *names):
    """Make exactly these machines silent."""
    for name, machine in memory.machines.items():
        machine.is_reachable = name not in names


def assert_kept(stack, times=2):
    """Require that each repetition fails, loses nothing, and names the way out."""
    members = stack.members
    for _ in range(times):
        assert not stack.destroy()
        assert stack.has_secrets and stack.members == members and WAY_OUT in stack.output, stack.output


def assert_destroyed(stack):
    assert stack.destroy() and not stack.has_secrets, stack.output


@pytest.mark.parametrize("is_bootstrapped", [True, False])
def test_nodes_that_fall_silent_keep_their_secrets_until_they_return(stack, memory, is_bootstrapped):
    stack.deploy(is_bootstrapped=is_bootstrapped)
    stack.before_resets = lambda: cut_off(memory, "cp1", "cp2", "w1")
    assert not stack.destroy() and "secrets were kept" in stack.output
    assert_kept(stack)
    cut_off(memory)
    assert_destroyed(stack)
    assert sorted(memory.changes) == ["Reset cp1", "Reset cp2", "Reset w1"]


def test_nothing_is_deleted_while_only_workers_answer(stack, memory, pulumi):
    cut_off(memory, "cp1", "cp2")
    resources = list(pulumi.resources)
    assert_kept(stack)
    assert "cp1 (192.0.2.1)" in stack.output
    assert (pulumi.resources, pulumi.changes, memory.changes) == (resources, [], [])


def test_pending_change_of_the_platform_does_not_lift_the_check(stack, memory, pulumi):
    write_stack(small_cluster("proxmox"))
    pulumi.config["talos-stacks:cluster"] = {"objectValue": small_cluster("proxmox")}
    cut_off(memory, "cp1", "cp2")
    assert_kept(stack, times=1)


def test_reset_of_a_worker_does_not_release_the_secrets(stack, memory):
    stack.before_resets = lambda: cut_off(memory, "cp1", "cp2")
    assert not stack.destroy() and memory.changes == ["Reset w1"]
    assert_kept(stack)


@pytest.mark.parametrize("order", [[], ["w1", "cp2", "cp1"], ["cp1", "cp2", "w1"]], ids=str)
def test_one_reset_control_plane_lets_the_silent_machines_go_with_a_warning(stack, memory, order):
    stack.one_by_one = order
    cut_off(memory, "cp2", "w1")
    assert_destroyed(stack)
    assert memory.changes == ["Reset cp1"] and "no answer from cp2 (192.0.2.2)" in stack.output


def test_silent_machines_stay_in_the_state_if_the_control_plane_is_not_reset(stack, memory):
    cut_off(memory, "cp2", "w1")
    stack.before_resets = lambda: cut_off(memory, "cp1", "cp2", "w1")
    assert not stack.destroy() and stack.members == ["cp1", "cp2", "w1"]
    cut_off(memory)
    assert_destroyed(stack)
    assert len(memory.changes) == 3


def test_recorded_reset_lets_the_next_run_finish_although_all_machines_are_silent(stack, memory):
    stack.deploy(reboot=False)
    stack.before_resets = lambda: cut_off(memory, "cp2", "w1")
    assert not stack.destroy() and stack.members == ["cp2", "w1"]
    assert_destroyed(stack)
    assert "no answer from cp2 (192.0.2.2)" in stack.output


def test_destroy_that_is_interrupted_just_after_its_resets_resumes(stack, memory, pulumi):
    def interrupt():
        loop = asyncio.get_running_loop()
        pulumi.before["tag"] = [lambda: asyncio.run_coroutine_threadsafe(stack.plugin.cancel(), loop).result()]

    stack.deploy(reboot=False)
    stack.before_resets = interrupt
    assert not stack.destroy() and "cp1" in stack.members
    memory.clock.advance(30)
    assert not memory["cp1"].is_on
    assert_destroyed(stack)


def test_reset_that_the_control_planes_have_aborted_is_no_record(stack, memory):
    memory["cp1"].aborted_resets = memory["cp2"].aborted_resets = 3
    assert not stack.destroy() and "the reset failed" in stack.output
    cut_off(memory, "cp1", "cp2")
    assert_kept(stack)


def test_record_of_an_earlier_cluster_does_not_count(stack, memory, pulumi):
    pulumi.tags["talos-stacks:destroy"] = "reset:cp1"
    stack.before_resets = lambda: cut_off(memory, "cp1", "cp2", "w1")
    assert not stack.destroy()
    assert_kept(stack)


@pytest.mark.parametrize("order", [[], ["cp1", "cp2", "w1"]], ids=str)
def test_other_machines_at_the_addresses_of_all_control_planes_are_no_reset(stack, memory, order):
    stack.one_by_one = order
    memory["cp1"].hostname = memory["cp2"].hostname = "db7"
    for _ in range(2):
        assert not stack.destroy() and stack.has_secrets and "secrets were kept" in stack.output


def test_other_machine_is_left_alone_once_a_control_plane_is_reset(stack, memory):
    memory["cp1"].hostname = "db7"
    stack.before_resets = lambda: memory.fail("MachineStatuses cp2", LostConnectionError(), times=3)
    assert_destroyed(stack)
    assert sorted(memory.changes) == ["Reset cp2", "Reset w1"]


def test_control_plane_that_never_got_a_config_does_not_stand_in_for_the_others(stack, memory):
    stack.deploy(configured=["cp1", "w1"])
    memory["cp2"].enter_maintenance()
    cut_off(memory, "cp1")
    assert_kept(stack)


def test_control_planes_that_were_reset_by_hand_count(stack, memory):
    memory["cp1"].enter_maintenance()
    cut_off(memory, "cp2", "w1")
    assert_destroyed(stack)


@pytest.mark.parametrize(("configured", "silent"), [([], ["cp1", "cp2", "w1"]), (["w1"], ["cp1", "cp2"])])
def test_first_update_that_has_configured_no_control_plane_needs_no_reset(stack, memory, configured, silent):
    stack.deploy(configured=configured, is_bootstrapped=False)
    cut_off(memory, *silent)
    assert_destroyed(stack)


def test_destroy_works_if_the_backend_stores_no_tag(stack, pulumi):
    pulumi.errors["tag"] = "error: access denied"
    assert_destroyed(stack)
    assert "talos-stacks:destroy cannot be set" in stack.output


@pytest.mark.parametrize("dropped", [["cp1"], ["cp1", "cp2"]])
def test_control_plane_that_an_earlier_release_has_dropped_counts_only_in_maintenance_mode(stack, memory, dropped):
    stack.drop(tokens.CONFIGURATION_APPLY)
    stack.drop(tokens.MEMBERSHIP, *dropped)
    for silent in (["cp1", "cp2", "w1"], ["cp2"]):
        cut_off(memory, *silent)
        assert_kept(stack, times=1)
        assert "--nodes 192.0.2.1" in stack.output
    memory["cp1"].enter_maintenance()
    assert_destroyed(stack)
