"""An upgrade installs once, on a drained node, and leaves no cordon or marker when it fails."""

import asyncio
from functools import partial
from unittest.mock import AsyncMock, patch

import pytest

from talos_stacks.clients import kubernetes
from talos_stacks.clients.talos import Client, Code
from talos_stacks.clients.talos.models import Stage
from talos_stacks.core.errors import OperationError
from talos_stacks.core.progress import EventKind
from talos_stacks.lifecycle.health.polling import NODE_PROBE
from talos_stacks.lifecycle.node.annotations import CORDON, Phase
from talos_stacks.lifecycle.node.spec import PriorState
from talos_stacks.lifecycle.talos_upgrade.run import upgrade_node
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation
from tests.lifecycle.node.outages import IMAGE, NEW_VERSION, TARGET, mark_upgrade, refusal, run, steps
from tests.memory_cluster.calls import ALWAYS
from tests.memory_cluster.errors import LostConnectionError, NotSentError, RpcError
from tests.memory_cluster.machine import VERSION

both_calls = pytest.mark.parametrize("operation", ["upgrade", "staged upgrade"])
DRAIN = ["cordon w1", "evict app-w1"]
UPGRADE = [*DRAIN, "Install w1", "Reboot w1", "uncordon w1"]


def assert_ends_on(memory, version):
    assert memory["w1"].version == version
    assert memory.kubernetes.cordoned == []
    assert memory.kubernetes.annotations("w1") == {}


async def upgrade(memory, **options):
    task = memory.task(TalosInstallation, "w1", **TARGET)
    return await upgrade_node(task, memory.credentials, memory.report, **options)


async def test_node_is_upgraded_once(memory):
    for _ in range(2):
        assert await run(memory, "upgrade", "w1") == {}
    assert steps(memory) == UPGRADE
    assert_ends_on(memory, NEW_VERSION)
    assert len(memory.reported(EventKind.STEP)) == 4
    assert memory.reported(EventKind.NOTICE) == []


@pytest.mark.parametrize(
    ("operation", "call"),
    [
        *(("upgrade", call) for call in ("cordon", "evict", "Install", "Reboot")),
        *(("staged upgrade", call) for call in ("annotate", "Upgrade")),
    ],
)
async def test_interrupted_upgrade_resumes_without_repeating_a_step(memory, operation, call):
    first = asyncio.create_task(run(memory, operation, "w1"))
    memory.after(call, first.cancel)
    await asyncio.wait([first])
    memory["w1"].unmet = ("nodeReady",)
    memory.clock.later(0.5, partial(setattr, memory["w1"], "unmet", ()))
    await run(memory, operation, "w1")
    assert steps(memory) == (UPGRADE if operation == "upgrade" else [*DRAIN, "Upgrade w1", "uncordon w1"])
    assert_ends_on(memory, NEW_VERSION)


async def test_node_does_not_reboot_while_an_installer_runs(memory):
    mark_upgrade(memory, "w1", Phase.INSTALLING)
    memory.fail("Install", RpcError(Code.FAILED_PRECONDITION))
    await refusal(memory, "upgrade", "w1")
    assert memory.changes == []


async def test_node_that_is_unready_after_its_upgrade_stays_cordoned(memory):
    memory.after("Reboot", partial(setattr, memory["w1"], "unmet", ("services",)))
    await refusal(memory, "upgrade", "w1")
    assert steps(memory) == UPGRADE[:-1]


@both_calls
async def test_minor_version_is_not_skipped(memory, operation):
    assert "v1.15.0" in await refusal(memory, operation, "w1", version="v1.15.0")
    assert memory.changes == []


@both_calls
@pytest.mark.parametrize("code", [Code.NOT_FOUND, Code.INTERNAL])
async def test_failed_pull_stops_the_upgrade_before_the_drain(memory, operation, code):
    memory.fail("Pull", RpcError(code, "bad gateway"))
    message = await refusal(memory, operation, "w1")
    assert IMAGE in message
    assert ("bad gateway" in message) is (code is Code.INTERNAL)
    assert memory.changes == []


async def test_node_that_goes_down_during_the_pull_is_not_drained(memory):
    memory.before("Pull", memory["w1"].go_down)
    memory.fail("Pull", LostConnectionError())
    assert "UNAVAILABLE" in await refusal(memory, "upgrade", "w1")
    assert memory.changes == []


async def test_resumed_legacy_upgrade_does_not_pull_again(memory):
    mark_upgrade(memory, "w1", Phase.UPGRADING)
    await run(memory, "staged upgrade", "w1")
    assert not memory.requests("Pull")


@pytest.mark.parametrize(("call", "attempts"), [("evict", 1), ("Install", 2)])
async def test_image_that_talos_has_deleted_is_pulled_again(memory, call, attempts):
    memory.before(call, memory["w1"].images.clear)
    await run(memory, "upgrade", "w1")
    assert len(memory.requests("Install")) == attempts
    assert_ends_on(memory, NEW_VERSION)


async def test_image_that_is_deleted_twice_fails_the_upgrade(memory):
    memory.before("Install", memory["w1"].images.clear, times=3)
    await refusal(memory, "upgrade", "w1")
    assert_ends_on(memory, VERSION)


@pytest.mark.parametrize(("operation", "call"), [("upgrade", "Install"), ("staged upgrade", "Upgrade")])
async def test_rejected_installation_leaves_the_node_as_it_was(memory, operation, call):
    memory.fail(call, RpcError(Code.INTERNAL, "no space left"), times=1)
    assert "no space left" in await refusal(memory, operation, "w1")
    assert steps(memory) == [*DRAIN, "uncordon w1"]
    assert_ends_on(memory, VERSION)


@pytest.mark.parametrize(("progress", "fact"), [({"exit_code": 77}, "77"), ({"message": "no space"}, "no space")])
async def test_node_does_not_reboot_after_its_installer_has_failed(memory, progress, fact):
    memory.handlers["Install"] = lambda *_: [{"progress": progress}]
    message = await refusal(memory, "upgrade", "w1")
    assert fact in message
    assert "None" not in message
    assert steps(memory) == [*DRAIN, "Install w1", "uncordon w1"]
    assert_ends_on(memory, VERSION)


@pytest.mark.parametrize(("output", "is_full"), [("write /boot/B: no space left on device", True), ("bad", False)])
async def test_installer_without_space_names_the_small_boot_partition(memory, output, is_full):
    memory.handlers["Install"] = lambda *_: [{"progress": {"message": output}}, {"progress": {"exit_code": 1}}]
    assert ("use fewer extensions" in await refusal(memory, "upgrade", "w1")) is is_full


async def test_installer_whose_response_is_lost_is_not_started_again(memory):
    memory.fail("Install", LostConnectionError(), takes_effect=True)
    await run(memory, "upgrade", "w1")
    assert steps(memory) == UPGRADE


async def test_installer_that_is_always_cut_off_costs_one_reboot(memory):
    def cut_off():
        if memory.requests("Install")[-1].source.image_name and memory["w1"].boots < 4:
            raise LostConnectionError

    memory.before("Install", cut_off, times=ALWAYS)
    await refusal(memory, "upgrade", "w1")
    assert steps(memory) == [*DRAIN, "Reboot w1", "uncordon w1"]


@both_calls
async def test_rollback_fails_the_upgrade(memory, operation):
    memory["w1"].rolls_back = True
    memory.clock.limit = 10
    assert VERSION in await refusal(memory, operation, "w1")
    assert memory["w1"].boots == 2
    assert_ends_on(memory, VERSION)


async def test_rollback_to_the_same_version_names_the_image(memory):
    memory["w1"].rolls_back = True
    image = f"registry.example.net/installer/{'a' * 64}:{VERSION}"
    task = memory.task(TalosInstallation, "w1", **TARGET | {"version": VERSION, "schematic": "a" * 64, "image": image})
    with pytest.raises(OperationError, match=f"rebooted into its old image of {VERSION} instead of {image}"):
        await upgrade_node(task, memory.credentials, memory.report, adopt=False)


async def test_rollback_of_an_earlier_update_is_retried(memory):
    mark_upgrade(memory, "w1", boot="earlier")
    await run(memory, "upgrade", "w1")
    assert_ends_on(memory, NEW_VERSION)
    assert any(f"rebooted into {VERSION} instead of" in line for line in memory.lines)


@pytest.mark.parametrize(("count", "accepts", "is_forced"), [(1, False, False), (2, True, True), (3, True, False)])
async def test_etcd_check_of_talos_is_skipped_only_for_an_accepted_outage(empty_memory, count, accepts, is_forced):
    memory = empty_memory.populate(control_planes=count)
    await run(memory, "staged upgrade", "cp1", accept_quorum_loss=accepts, power_cycle=True)
    (request,) = memory.requests("Upgrade")
    assert (request.force, request.stage, request.reboot_mode) == (is_forced, True, request.POWERCYCLE)


@pytest.mark.parametrize(
    ("field", "value", "blames_registry"),
    [("is_on", True, True), ("is_on", False, False), ("boots", 2, False), ("stage", Stage.UPGRADING, False)],
)
async def test_hanging_legacy_call_names_the_registry_if_the_node_just_runs(memory, field, value, blames_registry):
    memory.before("Upgrade", partial(setattr, memory["w1"], field, value))
    memory.hang("Upgrade")
    assert ("registry.example.net" in await refusal(memory, "staged upgrade", "w1")) is blames_registry
    assert steps(memory) == [*DRAIN, "uncordon w1"]


async def test_legacy_call_gets_the_time_in_which_talos_evicts_the_remaining_pods(memory):
    for name in ("w1", "w2"):
        memory[name].version = "v1.12.4"
        memory[name].stop_seconds = 1.5
    memory.kubernetes.protected.add("app-w1")
    await run(memory, "upgrade", "w1", go_on_undrained=True)
    await refusal(memory, "upgrade", "w2", go_on_undrained=True)
    assert [request.stage for request in memory.requests("Upgrade")] == [False, False]


async def test_node_that_cannot_stage_installs_before_its_reboot(memory):
    memory["w1"].config = memory["w1"].active_config + "\n---\nkind: UnattendedInstallConfig"
    await run(memory, "staged upgrade", "w1")
    assert steps(memory) == UPGRADE
    assert "rollout.staged" in memory.reported(EventKind.NOTICE)[0]


@pytest.mark.parametrize(
    ("version", "is_on_disk", "is_outdated"),
    [(VERSION, True, True), (VERSION, False, False), (NEW_VERSION, True, False)],
)
async def test_new_node_reports_another_version_on_its_disk(memory, version, is_on_disk, is_outdated):
    memory["w1"].enter_maintenance()
    memory["w1"].version = version
    memory["w1"].disks[0].is_system = is_on_disk
    assert await upgrade(memory, adopt=True) == ({"version": VERSION, "schematic": ""} if is_outdated else {})
    assert bool(memory.reported(EventKind.NOTICE)) is is_outdated
    assert memory.changes == []


async def test_shared_drain_gets_the_state_before_the_installation_and_keeps_the_cordon(memory):
    seen = []

    async def before_reboot(_, prior):
        seen.append((prior, steps(memory)[-1]))

    memory.after("Install", partial(memory.kubernetes.set_ready, "w1", False))
    memory.after("Install", partial(setattr, memory["w1"], "unmet", ("nodeReady",)))
    memory.after("Reboot", partial(memory.clock.later, 1, partial(setattr, memory["w1"], "unmet", ())))
    await upgrade(memory, adopt=False, in_shared_drain=before_reboot)
    assert seen == [(PriorState(was_ready=True, was_serving=True), "Install w1")]
    assert memory["w1"].unmet == ()
    assert list(memory.kubernetes.annotations("w1")) == [CORDON]


@both_calls
async def test_nothing_is_installed_without_a_node_to_record_it_on(memory, operation):
    del memory.kubernetes.nodes["w1"]
    assert "kubectl get nodes" in await refusal(memory, operation, "w1")
    assert memory.changes == []


async def test_staged_upgrade_gets_no_time_for_a_drain_by_talos(memory):
    memory["w1"].stop_seconds = 1.5
    await refusal(memory, "staged upgrade", "w1", drain_timeout=0)
    assert steps(memory) == ["cordon w1", "Upgrade w1"]


async def test_installation_that_was_never_sent_is_repeated_without_a_reboot(memory):
    memory.fail("Install w1", NotSentError(), times=2)
    await run(memory, "upgrade", "w1")
    assert steps(memory) == UPGRADE


async def test_node_is_not_rebooted_if_no_installation_can_be_sent(memory):
    memory.fail("Install w1", NotSentError())
    assert "no connection" in await refusal(memory, "upgrade", "w1")
    assert steps(memory) == [*DRAIN, "uncordon w1"]
    assert_ends_on(memory, VERSION)


async def test_version_on_the_disk_of_a_new_node_is_found_after_a_brief_outage(memory):
    memory["w1"].stage = Stage.MAINTENANCE
    memory.fail("Disks", NotSentError(), times=4)
    assert (await upgrade(memory, adopt=True))["version"] == VERSION
    assert memory.warnings == []


async def test_new_node_whose_disk_cannot_be_read_joins_with_a_warning(memory):
    memory["w1"].stage = Stage.MAINTENANCE
    memory.fail("Disks", NotSentError())
    assert await upgrade(memory, adopt=True) == {}
    (warning,) = memory.warnings
    assert "may join with another Talos version" in warning


async def test_upgrade_power_cycles_on_request_and_keeps_an_operators_cordon(memory):
    memory.kubernetes.cordon("w1")
    await run(memory, "upgrade", "w1", power_cycle=True)
    (request,) = memory.requests("Reboot")
    assert (request.mode, memory["w1"].version, memory.kubernetes.cordoned) == (request.POWERCYCLE, NEW_VERSION, ["w1"])


async def test_upgrade_reuses_one_kubernetes_client(empty_memory):
    memory = empty_memory.populate(control_planes=1, workers=1)
    with patch("talos_stacks.lifecycle.node.kubernetes_node.Client", wraps=kubernetes.Client) as client_class:
        await run(memory, "upgrade", "w1")
    assert client_class.call_count == 1


@both_calls
async def test_control_plane_is_not_installed_while_another_is_down(memory, operation):
    """A power failure would boot the installation."""
    memory["cp3"].power_off()
    assert "quorum to allow the node to go down" in await refusal(memory, operation, "cp1")
    assert memory.changes == []


async def test_installed_control_plane_stays_uncordoned_until_quorum_allows_its_reboot(memory):
    mark_upgrade(memory, "cp1")
    memory["cp3"].power_off()
    assert "quorum to allow the node to go down" in await refusal(memory, "upgrade", "cp1")
    assert steps(memory) == []


async def test_one_of_two_control_planes_gets_no_legacy_call_without_the_accepted_outage(empty_memory):
    memory = empty_memory.populate(control_planes=2)
    assert "acceptQuorumLoss" in await refusal(memory, "staged upgrade", "cp2")
    assert memory.changes == []


async def test_extra_kernel_arguments_select_the_legacy_call(memory, monkeypatch):
    monkeypatch.setattr(Client, "passes_kernel_arguments", AsyncMock(return_value=True))
    await run(memory, "upgrade", "w1")
    assert steps(memory) == [*DRAIN, "Upgrade w1", "uncordon w1"]


async def test_legacy_call_without_a_drain_gets_the_time_in_which_talos_evicts_the_pods(memory):
    memory["w1"].version, memory["w1"].stop_seconds = "v1.12.4", 1.5
    await run(memory, "upgrade", "w1", drain_timeout=0)
    assert_ends_on(memory, NEW_VERSION)


async def test_pull_is_repeated_after_a_lost_connection(memory):
    memory.fail("Pull", LostConnectionError(), times=1)
    await run(memory, "upgrade", "w1")
    assert steps(memory) == UPGRADE


@both_calls
async def test_pull_that_hangs_names_the_registry_before_the_drain(memory, operation):
    memory.hang("Pull")
    assert "can reach registry.example.net" in await refusal(memory, operation, "w1")
    assert memory.changes == []


async def test_known_node_in_maintenance_mode_is_not_upgraded(memory):
    memory["w1"].enter_maintenance()
    with pytest.raises(OperationError, match="is in maintenance mode, because it was reset or reinstalled"):
        await upgrade(memory, adopt=False)
    assert memory.changes == []


async def test_hanging_pull_quotes_the_kernel_log(memory):
    memory.hang("Pull")
    memory["w1"].kernel_log.append(f'[talos] retrying error: failed to pull image "{IMAGE}": 401 Unauthorized')
    message = await refusal(memory, "upgrade", "w1")
    assert "401 Unauthorized" in message and "RegistryAuthConfig" in message


@pytest.mark.parametrize("adopt", [True, False])
async def test_silent_node_is_not_taken_for_one_in_maintenance_mode(memory, adopt):
    memory["w1"].is_reachable = False
    with pytest.raises(OperationError, match="for the Talos API to respond"):
        await upgrade(memory, adopt=adopt)


@pytest.mark.parametrize(("adopt", "version"), [(True, NEW_VERSION), (True, VERSION), (False, NEW_VERSION)])
async def test_only_the_adoption_of_a_node_on_its_target_needs_no_kubernetes(memory, adopt, version):
    memory["w1"].version = version
    memory.fail("readyz", LostConnectionError())
    task = memory.task(TalosInstallation, "w1", **TARGET, timeout=6)
    upgrading = upgrade_node(task, memory.credentials, memory.report, adopt=adopt)
    if adopt and version == NEW_VERSION:
        assert await upgrading == {}
        assert memory.clock.now <= NODE_PROBE.timeout
    else:
        with pytest.raises(OperationError, match="a ready Kubernetes API server"):
            await upgrading
        assert memory.clock.now > NODE_PROBE.timeout
    assert (memory.changes, memory.requests("Pull")) == ([], [])


@pytest.mark.parametrize(
    ("operation", "call"), [("upgrade", "Pull"), ("upgrade", "Install"), ("staged upgrade", "Upgrade")]
)
async def test_slow_call_gets_the_whole_timeout_of_the_stack(memory, operation, call):
    """The client's own timeout is ten minutes."""
    memory.before(call, partial(asyncio.sleep, 700), times=ALWAYS)
    await run(memory, operation, "w1", timeout=900)
    assert_ends_on(memory, NEW_VERSION)
