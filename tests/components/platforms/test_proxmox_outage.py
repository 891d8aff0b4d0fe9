"""Updates while a host of the fake Proxmox VE is down."""

import asyncio
import contextlib
import re
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pulumi
import pytest

from talos_stacks.clients.proxmox import Client, ProxmoxError
from talos_stacks.components import machines as program
from talos_stacks.core.internal_variables import CHECK_DELETION, CONFIRMED_INPUTS, UNREACHABLE_VMS
from talos_stacks.simulator.fake_providers.proxmoxve import power
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.state import StateIndex
from talos_stacks.state.proxmox import HostOutage, mark, marked_vms, unmark
from tests.components.platforms import proxmox as support
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.engine import Step
from tests.components.platforms.plugin import StepError
from tests.components.platforms.proxmox_shell import follow
from tests.components.platforms.sites import Site
from tests.e2e.support.small import small_cluster
from tests.reports import reported, request_report
from tests.simulator.proxmox_api import OTHER_UUID
from tests.versions import NEXT_TALOS_PATCH, TALOS

pytestmark = pytest.mark.slow

WORKER = "small-worker"
REBUILT = {"host": "pve", "vmId": 1121}
describe_site = support.describe_site


def cluster(platform: dict[str, Any] | None = None, **worker: Any) -> Any:
    topology = small_cluster("proxmox") | {"manifests": {}}
    topology["platform"] |= platform or {}
    topology["nodes"][1] |= {"host": "pve2", **worker}
    return topology


@pytest.fixture(scope="module")
def deployed(tmp_path_factory: pytest.TempPathFactory) -> Deployment:
    stack = Deployment(Site("proxmox", tmp_path_factory.mktemp("proxmox")))
    stack.up(cluster())
    return stack


@pytest.fixture
def stack(deployed: Deployment, tmp_path: Path) -> Deployment:
    """A stack whose worker is on a host that is down."""
    stack = deployed.copy(tmp_path)
    asyncio.run(power.take_down(Store(stack.site.path), stack.site.machines, "pve2"))
    return stack


@pytest.fixture
def log(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    lines: list[str] = []
    for level in ("info", "warn"):
        monkeypatch.setattr(pulumi.log, level, lambda line, *_, **__: lines.append(line))
    request_report(tmp_path, monkeypatch)
    return lines


def bring_back(stack: Deployment) -> None:
    asyncio.run(power.bring_up(Store(stack.site.path), stack.site.machines, "pve2"))


def confirm(stack: Deployment, topology: Any, log: list[str]) -> HostOutage:
    """Do what `talos-stacks up` does before its update."""
    log.clear()
    stack.preview(topology)
    outage = reported().outage
    mark({"resources": list(stack.state.values())}, outage)
    return outage


def vms(stack: Deployment) -> dict[str, Any]:
    return Store(stack.site.path).read()["vms"]


def test_provider_cannot_reach_a_vm_on_a_host_that_is_down(stack: Deployment) -> None:
    assert not vms(stack)["121"]["running"]
    for operation in (stack.refresh, stack.destroy):
        with pytest.raises(StepError, match="HTTP 595"):
            operation()


def test_vm_is_given_up_only_after_a_confirmation(stack: Deployment, log: list[str]) -> None:
    with pytest.raises(
        pulumi.RunError, match=r"nothing was changed: .* can only give up; run the command `talos-stacks up"
    ):
        stack.up(cluster(**REBUILT))
    outage = confirm(stack, cluster(**REBUILT), log)
    assert outage.given_up == {WORKER: "pve2"} and "/etc/pve/nodes/pve2/qemu-server/121.conf" in outage.fences["121"]
    assert "gives up VM 121" in outage.cautions[0] and "sed" not in outage.cautions[0]
    assert Step("replace", "VmLegacy", WORKER) in stack.up(cluster(**REBUILT))
    assert {number: vm["node"] for number, vm in vms(stack).items()} == {"111": "pve", "121": "pve2", "1121": "pve"}
    assert all(resource["inputs"].get("nodeName") != "pve2" for resource in stack.state.values())


@pytest.mark.parametrize(
    ("worker", "error"),
    [
        ({"vmId": 1121}, r"nodes\[1\].host: pve2 is offline, so small-worker cannot be created there; use pve"),
        ({"host": "pve", "bios": "seabios"}, r"vmId: 121 stays taken while pve2 is offline; .* `vmId: 1121`"),
    ],
)
def test_vm_stays_if_its_successor_cannot_be_created(stack: Deployment, worker: dict[str, Any], error: str) -> None:
    with pytest.raises(pulumi.RunError, match=error):
        stack.preview(cluster(**worker))


def test_vm_stays_if_proxmox_has_lost_quorum(stack: Deployment) -> None:
    with Store(stack.site.path).transaction() as proxmox:
        proxmox["hosts"]["pve2"]["decidesQuorum"] = True
    with pytest.raises(pulumi.RunError, match="cannot create the VM of small-worker, because the Proxmox cluster has"):
        stack.preview(cluster(**REBUILT))


def test_token_that_cannot_see_the_quorum_needs_a_majority_of_the_hosts(stack: Deployment, describe_site: Any) -> None:
    describe_site(missingPrivileges=["Sys.Audit"])
    with pytest.raises(pulumi.RunError, match=r"only 1 of 2 hosts are online.*grant it Sys\.Audit on /"):
        stack.preview(cluster(**REBUILT))
    describe_site(missingPrivileges=["Sys.Audit"], hosts=["pve", "pve2", "pve3"])
    assert stack.preview(cluster(**REBUILT))


def test_vm_that_ha_would_start_again_is_not_given_up(stack: Deployment) -> None:
    with Store(stack.site.path).transaction() as proxmox:
        proxmox["vms"]["121"]["ha"] = True
    with pytest.raises(pulumi.RunError, match=r"cannot be given up, .* `ha-manager remove vm:121`"):
        stack.preview(cluster(**REBUILT))


@pytest.mark.parametrize("by_command", [False, True])
def test_vm_stays_if_the_boot_image_of_its_successor_is_gone(
    deployed: Deployment, tmp_path: Path, by_command: bool
) -> None:
    stack = deployed.copy(tmp_path)
    with Store(stack.site.path).transaction() as proxmox:
        proxmox["files"].clear()
    targets = [stack.resource("VmLegacy", WORKER)["urn"]] if by_command else []
    with pytest.raises(pulumi.RunError, match=r"boot image .* run `talos-stacks up --refresh`"):
        stack.up(cluster() if by_command else cluster(vmId=1121), targets)
    assert set(vms(stack)) == {"111", "121"}


def test_vm_stays_if_the_boot_image_of_its_successor_cannot_be_checked(
    deployed: Deployment, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stack = deployed.copy(tmp_path)
    monkeypatch.setattr(Client, "files", AsyncMock(side_effect=ProxmoxError(500, "storage is not online")))
    with pytest.raises(pulumi.RunError, match=r"cannot check that pve2 has the boot image .* storage is not online"):
        stack.up(cluster(vmId=1121))
    assert set(vms(stack)) == {"111", "121"}


def test_consent_ends_when_the_host_returns(stack: Deployment, log: list[str]) -> None:
    confirm(stack, cluster(**REBUILT), log)
    bring_back(stack)
    with pytest.raises(pulumi.RunError, match="no longer known to be offline"):
        stack.up(cluster(**REBUILT))
    unmark({"resources": list(stack.state.values())})
    assert marked_vms(StateIndex(stack.state.values())) == []


def test_stale_vm_is_stopped_once_and_reported_until_it_is_gone(stack: Deployment, log: list[str]) -> None:
    topology = cluster(**REBUILT)
    outage = confirm(stack, topology, log)
    stack.up(topology)

    def run(operation: Any) -> str:
        mark({"resources": list(stack.state.values())}, HostOutage(stale_vms=outage.stale_vms))  # as Pulumi keeps it
        log.clear()
        operation(topology)
        return "\n".join(log)

    assert "sed -i" in run(stack.preview)
    bring_back(stack)
    assert "The update stops it first" in run(stack.preview) and vms(stack)["121"]["running"]
    assert reported().outage.stopping == {"121": WORKER}
    output = run(stack.up)
    assert "`qm stop 121; qm destroy 121 --purge`" in output and "1121" not in output
    assert {number for number, vm in vms(stack).items() if vm["running"]} == {"111", "1121"}
    assert "Do not start it" in run(stack.preview)
    assert not reported().outage.stopping
    with Store(stack.site.path).transaction() as proxmox:
        proxmox["vms"]["121"] |= {"name": "another-guest", "pool": None}
    assert "qm destroy" not in run(stack.preview)


def rebuild(stack: Deployment, log: list[str]) -> HostOutage:
    outage = confirm(stack, cluster(**REBUILT), log)
    stack.up(cluster(**REBUILT))
    return outage


def test_guest_with_the_id_and_the_name_of_a_stale_vm_is_not_stopped(stack: Deployment, log: list[str]) -> None:
    rebuild(stack, log)
    bring_back(stack)
    with Store(stack.site.path).transaction() as proxmox:
        proxmox["vms"]["121"]["uuid"] = OTHER_UUID
    log.clear()
    stack.up(cluster(**REBUILT))
    assert vms(stack)["121"]["running"]
    assert "so it is left alone" in str(log) and "qm destroy" not in str(log)


@pytest.mark.parametrize("change", [{"name": "renamed"}, {"pool": "attic"}, {"ha": True}])
def test_stale_vm_is_stopped_after_an_administrator_has_changed_it(stack: Deployment, log, monkeypatch, change) -> None:
    monkeypatch.setattr("talos_stacks.components.nodes.proxmox.stale.POLL_INTERVAL", 0)
    rebuild(stack, log)
    bring_back(stack)
    with Store(stack.site.path).transaction() as proxmox:
        proxmox["vms"]["121"] |= change
    stack.up(cluster(**REBUILT))
    assert not vms(stack)["121"]["running"] and "It is now stopped" in str(log)


def test_stale_vm_that_keeps_running_fails_every_update(stack: Deployment, log: list[str]) -> None:
    rebuild(stack, log)
    bring_back(stack)
    with Store(stack.site.path).transaction() as proxmox:
        proxmox["vms"]["121"]["ha"] = "error"
    for _ in range(2):
        with pytest.raises(pulumi.RunError, match=r"cannot be stopped: .* state error"):
            stack.up(cluster(**REBUILT))


def running(stack: Deployment) -> dict[str, bool]:
    return {number: vm["running"] for number, vm in vms(stack).items()}


def after_the_outage_is_found(monkeypatch: pytest.MonkeyPatch, event: Any) -> None:
    """Let something happen in an update once it has passed its checks."""
    register_shared = program.register_shared

    async def delayed(*arguments: Any, **named: Any) -> Any:
        shared = await register_shared(*arguments, **named)
        await event()
        return shared

    monkeypatch.setattr(program, "register_shared", delayed)


@pytest.mark.parametrize("is_fenced", [False, True])
def test_old_vm_is_stopped_if_its_host_returns_during_the_rebuild(stack: Deployment, log, monkeypatch, is_fenced):
    store = Store(stack.site.path)

    async def host_returns() -> None:
        await power.bring_up(store, stack.site.machines, "pve2")
        with store.transaction() as proxmox:
            proxmox["vms"]["121"]["has"]["onBoot"] = not is_fenced

    stop, vms_at_stop = Client.stop_permanently, []

    async def recording_stop(*arguments: Any) -> None:
        vms_at_stop.append(set(vms(stack)))
        await stop(*arguments)

    confirm(stack, cluster(**REBUILT), log)
    monkeypatch.setattr(Client, "stop_permanently", recording_stop)
    after_the_outage_is_found(monkeypatch, host_returns)
    stack.up(cluster(**REBUILT))
    assert vms_at_stop[0] == {"111", "121"} and running(stack) == {"111": True, "121": False, "1121": True}


async def no_answer(*_: Any) -> None:
    raise ProxmoxError(None, "no answer")


def test_new_vm_is_not_created_if_the_old_host_cannot_be_checked_again(stack: Deployment, log, monkeypatch) -> None:
    async def api_fails() -> None:
        monkeypatch.setattr(Client, "hosts", no_answer)

    confirm(stack, cluster(**REBUILT), log)
    after_the_outage_is_found(monkeypatch, api_fails)
    with pytest.raises(pulumi.RunError, match="its old VM may run again with the same address: Proxmox VE: no answer"):
        stack.up(cluster(**REBUILT))
    assert set(vms(stack)) == {"111", "121"}


def test_only_a_replacement_stops_if_the_hosts_cannot_be_listed(deployed: Deployment, tmp_path, monkeypatch) -> None:
    stack = deployed.copy(tmp_path)
    monkeypatch.setattr(Client, "hosts", no_answer)
    assert stack.preview(cluster()) == []
    with pytest.raises(
        pulumi.RunError, match="small-worker cannot be replaced, because its hosts could not be checked"
    ):
        stack.up(cluster(**REBUILT))
    assert set(vms(stack)) == {"111", "121"}


@pytest.mark.parametrize("returns", [False, True])
def test_update_stops_if_a_host_fails_or_returns_after_its_preview(deployed, tmp_path, monkeypatch, returns) -> None:
    stack = deployed.copy(tmp_path)
    events = [power.take_down, power.bring_up] if returns else [power.bring_up, power.take_down]
    before, meanwhile = (partial(event, Store(stack.site.path), stack.site.machines, "pve2") for event in events)
    asyncio.run(before())
    request_report(tmp_path, monkeypatch)
    stack.preview(cluster(**REBUILT))
    monkeypatch.setenv(CONFIRMED_INPUTS, "\n".join(reported().inputs))
    asyncio.run(meanwhile())
    with pytest.raises(pulumi.RunError, match="since this preview: the list of offline hosts and their nodes differs"):
        stack.up(cluster(**REBUILT))
    assert set(vms(stack)) == {"111", "121"}


def test_first_update_names_an_offline_host_and_its_advice_is_accepted(stack: Deployment, log: list[str]) -> None:
    with pytest.raises(
        pulumi.RunError, match="has its VM on pve2, which is offline, and the cluster's first"
    ) as caught:
        stack.preview(cluster())
    keys = re.search(r"set `host: (\w+)` and `vmId: (\d+)`", str(caught.value))
    assert keys and confirm(stack, cluster(host=keys[1], vmId=int(keys[2])), log).given_up == {WORKER: "pve2"}


def test_advice_keeps_a_stale_vm_off_and_then_deletes_it(stack: Deployment, log: list[str]) -> None:
    outage = rebuild(stack, log)
    follow(stack, f"`{outage.fences['121']}`")
    bring_back(stack)
    assert running(stack) == {"111": True, "121": False, "1121": True}
    assert not confirm(stack, cluster(**REBUILT), log).fences
    follow(stack, "\n".join(log))
    assert running(stack) == {"111": True, "1121": True}
    log.clear()
    assert stack.preview(cluster(**REBUILT)) == log == []


def test_advice_deletes_what_a_destroy_has_given_up(stack: Deployment, log: list[str], monkeypatch) -> None:
    monkeypatch.setenv(CHECK_DELETION, "yes")
    with contextlib.suppress(pulumi.RunError):  # The check ends the program.
        stack.preview(cluster())
    outage = reported().outage
    mark({"resources": list(stack.state.values())}, outage)
    stack.destroy()
    bring_back(stack)
    with Store(stack.site.path).transaction() as proxmox:
        proxmox["vms"]["500"] = proxmox["vms"]["121"] | {"name": "database", "pool": None}
    assert "stop them" in outage.cautions[-1]
    follow(stack, f"`qm stop 121` {outage.cautions[-1]}")
    assert running(stack) == {"500": True} and Store(stack.site.path).read()["pools"] == {}


def test_interrupted_rebuild_resumes_and_remembers_the_stale_vm(stack: Deployment, log, describe_site) -> None:
    topology = cluster(**REBUILT)
    confirm(stack, topology, log)
    unmark({"resources": list(stack.state.values())})  # The update never began, so the next command asks again.
    assert confirm(stack, topology, log).given_up == {WORKER: "pve2"}
    describe_site(memory={"pve": 1})
    with pytest.raises(StepError, match="pve cannot allocate the memory"):
        stack.up(topology)
    describe_site()
    outage = confirm(stack, topology, log)
    assert (outage.given_up, list(outage.fences)) == ({}, ["121"])
    stack.up(topology)
    assert running(stack) == {"111": True, "121": False, "1121": True}
    assert confirm(stack, topology, log).stale_vms == {"121": WORKER}


@pytest.mark.parametrize("is_back", [False, True])
def test_advice_for_a_stack_file_from_before_the_rebuild_keeps_the_new_vm(stack: Deployment, log, is_back) -> None:
    rebuild(stack, log)
    if is_back:
        bring_back(stack)
    with pytest.raises(pulumi.RunError) as caught:
        stack.preview(cluster(vmId=121))
    keys = re.search(r"; to keep the VM that small-worker has, set `host: (\w+)` and `vmId: (\d+)`", str(caught.value))
    assert keys and stack.preview(cluster(host=keys[1], vmId=int(keys[2]))) == []


def test_vm_that_ha_has_recovered_is_not_given_up(stack: Deployment, log: list[str], monkeypatch) -> None:
    with Store(stack.site.path).transaction() as proxmox:
        proxmox["vms"]["121"] |= {"node": "pve", "running": True}
    stack.site.machines.off.clear()
    with monkeypatch.context() as patch:
        patch.setenv(UNREACHABLE_VMS, WORKER)  # from a refresh before the recovery
        outage = confirm(stack, cluster(), log)
        assert (outage.offline, outage.migrated) == (["pve2"], {WORKER: "pve"})
    log.clear()
    stack.refresh()
    assert stack.up(cluster()) == []
    assert reported().outage == HostOutage(offline=["pve2"], urns=[], cautions=[])


def test_host_that_a_refresh_could_not_reach_counts_as_offline(
    deployed: Deployment, tmp_path: Path, log: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(UNREACHABLE_VMS, WORKER)
    assert confirm(deployed.copy(tmp_path), cluster(**REBUILT), log).given_up == {WORKER: "pve2"}


def test_another_host_downloads_shared_images_while_the_default_host_is_down(tmp_path: Path) -> None:
    def shared(talos: str) -> Any:
        topology = cluster({"host": "pve3", "imageDatastore": "nfs", "sharedDatastores": ["nfs"]})
        topology["nodes"][0]["host"] = "pve"
        topology["versions"]["talos"] = talos
        return topology

    stack = Deployment(Site("proxmox", tmp_path))
    stack.up(shared(TALOS))
    asyncio.run(power.take_down(Store(stack.site.path), stack.site.machines, "pve3"))
    assert stack.preview(shared(TALOS)) == []
    assert [step[:2] for step in stack.up(shared(NEXT_TALOS_PATCH))] == [("create", "File")]
