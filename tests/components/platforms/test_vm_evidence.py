"""Which evidence makes an update record a guest as a node's VM, change it, or import it."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.nodes import machine_reports
from talos_stacks.components.nodes.machine_reports import MachineReport, MachineReports
from talos_stacks.components.nodes.proxmox.deployed import deployed_vms
from talos_stacks.components.nodes.proxmox.identity import Identities
from talos_stacks.components.nodes.proxmox.observations import Observation
from talos_stacks.components.nodes.proxmox.obstacles import unusable_observation

from talos_stacks.clients.proxmox_vm import ObservedVm
from talos_stacks.core import tokens
from talos_stacks.platforms.proxmox.guests import VmIdentity
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.proxmox import VM_IDENTITY, identity_output
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster

WORKER, PEER, POOL = "small-worker", "small-controlplane", "small"
OWN, OTHER, OF_PEER = "uuid-own", "uuid-other", "uuid-peer"
CREATED = "2020-01-01T00:00:00+00:00"
SILENT = MachineReport(error="no response")
RENAME, ACCEPT, FORGET = f"qm set 121 --name {WORKER}", f"--accept-vm {WORKER}", f"--forget-vm {WORKER}"
POOL_TYPE = "proxmoxve:index/poolLegacy:PoolLegacy"


def guest(name=WORKER, pool=POOL, uuid=OWN):
    return Observation({"name": name, "pool": pool}, ObservedVm(121, "pve", {"name": name, "smbios1": f"uuid={uuid}"}))


CONTAINER = Observation(guest().guest)
UNREADABLE = Observation(guest().guest, error="permission denied")


def resource(token, name, parent=tokens.PROXMOX_PLATFORM, **fields):
    return {"urn": f"urn:pulumi:small::talos-stacks::{parent}${token}::{name}", "type": token, "id": name, **fields}


def stored(uuid="", *, name=WORKER, vm_id=121, image="talos.raw", **fields):
    """Return a node's resources in the state. An imported VM has no image."""
    node = resource(tokens.PROXMOX_NODE, name, outputs={VM_IDENTITY: identity_output(uuid, CREATED)} if uuid else {})
    fields |= {"inputs": {"disks": [{"importFrom": image}]}, "outputs": {"vmId": vm_id}, "created": CREATED}
    return [node, resource(tokens.PROXMOX_VM, name, tokens.PROXMOX_NODE, **fields)]


@pytest.fixture
def warnings(monkeypatch):
    lines = []
    monkeypatch.setattr(pulumi.log, "warn", lines.append)
    return lines


@pytest.fixture
def update(monkeypatch, warnings):
    """Return the obstacle to a change of the worker's VM, and what the update records about it."""

    async def run(state, observed, report=SILENT, *, peer=OF_PEER, replaced=(), preview=False, **worker):
        cluster = small_cluster("proxmox")
        cluster["nodes"][1] |= {"vmId": 121, **worker}
        pools = [resource(POOL_TYPE, POOL), resource(POOL_TYPE, "theirs", "own:index:Part")]
        state = [*pools, *stored(name=PEER, vm_id=111), *state]
        reports = {WORKER: report, PEER: MachineReport(peer)}
        query = AsyncMock(side_effect=lambda node, *_, **__: reports[node.name])
        monkeypatch.setattr(machine_reports, "query_machine", query)
        monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: preview)
        observe = AsyncMock(side_effect={111: guest(PEER, uuid=OF_PEER), 121: observed}.__getitem__)
        vms, args = deployed_vms(state), SimpleNamespace(state=state, replaced=replaced)
        identities = Identities(args, vms, SimpleNamespace(first=observe, now=observe))
        await identities.learn(MachineReports(load(cluster), vms, DeployedState(), pulumi.Output.from_input("admin")))
        record = identities.outputs(WORKER, pulumi.Output.from_input(121), POOL).get(VM_IDENTITY)
        follows_vm = isinstance(record, pulumi.Output)
        if follows_vm:
            record = await record.future()
        return SimpleNamespace(
            obstacle=lambda now=observed: unusable_observation(WORKER, vms[WORKER], now),
            recorded=record["uuid"] if isinstance(record, dict) else record,
            follows_vm=follows_vm,
            kept=identities.stored_outputs(WORKER),
        )

    return run


def fixes(obstacle):
    return [command for command in (FORGET, RENAME, ACCEPT) if command in obstacle]


@pytest.mark.parametrize("observed", [guest(), guest("renamed"), guest(pool=None)])
async def test_recorded_vm_needs_its_uuid_and_either_its_name_or_its_pool(update, observed):
    result = await update(stored(OWN), observed)
    assert (result.obstacle(), result.recorded) == ("", None)
    assert result.kept[VM_IDENTITY]["uuid"] == OWN


@pytest.mark.parametrize(
    ("uuid", "observed", "expected"),
    [
        (OWN, guest(uuid=OTHER), [FORGET, ACCEPT]),
        (OWN, guest(uuid=""), [FORGET, ACCEPT]),
        (OWN, guest("restored-copy", None), [FORGET, RENAME]),
        (OWN, CONTAINER, [FORGET]),
        ("", CONTAINER, [FORGET]),
        ("", guest("database"), [FORGET, RENAME]),
        ("", guest("database", None), [FORGET, RENAME, ACCEPT]),
        ("", guest(pool="theirs"), [FORGET, ACCEPT]),
        ("", guest(pool=WORKER), [FORGET, ACCEPT]),
        ("", guest("database", None, ""), [FORGET, RENAME, ACCEPT]),
    ],
)
async def test_other_guest_is_neither_changed_nor_recorded(update, uuid, observed, expected):
    result = await update(stored(uuid), observed)
    assert (fixes(result.obstacle()), result.recorded) == (expected, None)


@pytest.mark.parametrize("observed", [UNREADABLE, Observation()])
async def test_vm_that_cannot_be_read_blocks_a_change_without_the_advice_to_forget_it(update, observed):
    result = await update(stored(), observed, MachineReport(OWN))
    assert result.obstacle() and (fixes(result.obstacle()), result.recorded) == ([], None)


@pytest.mark.parametrize(("image", "recorded"), [("talos.raw", OWN), ("", None)])
async def test_name_and_pool_are_recorded_as_proof_only_for_a_vm_that_the_stack_has_created(update, image, recorded):
    result = await update(stored(image=image), guest())
    assert (result.obstacle(), result.recorded) == ("", recorded)


async def test_report_of_the_node_proves_a_vm_but_not_a_guest_that_gets_its_id_later(update):
    result = await update(stored(), guest("renamed", None), MachineReport(OWN))
    assert (result.obstacle(), result.recorded, result.follows_vm) == ("", OWN, False)
    assert FORGET in result.obstacle(guest(uuid=OTHER))


@pytest.mark.parametrize(("report", "peer", "fact"), [(MachineReport(OTHER), OF_PEER, OTHER), (SILENT, OWN, PEER)])
async def test_report_of_any_node_disproves_a_guest_with_the_right_name_and_pool(update, warnings, report, peer, fact):
    result = await update(stored(), guest(), report, peer=peer)
    assert fact in result.obstacle() and result.recorded is None
    assert any(FORGET in line for line in warnings)


@pytest.mark.parametrize(
    ("state", "replaced"),
    [
        pytest.param([], (), id="new"),
        pytest.param(stored(OTHER), [WORKER], id="replaced"),
        pytest.param(stored(OTHER, initErrors=["creating urn:pulumi:a: timeout"]), (), id="failed"),
    ],
)
async def test_new_vm_is_recorded_after_its_creation_unless_another_guest_has_its_id(update, state, replaced):
    result = await update(state, guest(), replaced=replaced)
    assert (result.recorded, result.follows_vm) == (OWN, True)
    assert (await update(state, guest(), replaced=replaced, preview=True)).recorded is pulumi.UNKNOWN
    for observed in (guest("database"), guest(pool=None), UNREADABLE):
        assert (await update(state, observed, replaced=replaced)).recorded is None


@pytest.mark.parametrize("observed", [guest(), guest("talos-2", None)])
async def test_import_records_the_vm_that_its_node_reports(update, observed, warnings):
    assert (await update([], observed, adopt=True, preview=True)).recorded is pulumi.UNKNOWN
    result = await update([], observed, MachineReport(OWN), adopt=True)
    assert (result.recorded, result.follows_vm, warnings) == (OWN, True, [])


@pytest.mark.parametrize(
    ("observed", "report", "fact"),
    [
        (guest(), MachineReport(OTHER), OTHER),
        (guest(uuid=""), MachineReport(""), "vmId"),
        (guest(), SILENT, SILENT.error),
        (guest(PEER), MachineReport(OWN), PEER),
        (UNREADABLE, MachineReport(OWN), UNREADABLE.error),
    ],
)
async def test_import_rejects_a_vm_that_may_not_be_its_nodes(update, observed, report, fact):
    with pytest.raises(pulumi.RunError, match=fact):
        await update([], observed, report, adopt=True)


@pytest.mark.parametrize("has_token", [True, False])
async def test_import_leaves_a_missing_vm_to_the_provider_and_warns_without_a_token(update, has_token, warnings):
    assert (await update([], Observation(has_token=has_token), adopt=True)).recorded is None
    assert bool(warnings) is not has_token


@pytest.mark.parametrize(
    ("uuid", "adopt", "protect", "is_accepted"),
    [("", True, True, True), ("", False, True, False), ("", True, False, False), (OWN, True, True, False)],
)
async def test_preview_accepts_the_old_name_only_during_an_import(update, uuid, adopt, protect, is_accepted):
    result = await update(stored(uuid, protect=protect), guest("talos-2", None), adopt=adopt, preview=True)
    assert bool(result.obstacle()) is not is_accepted


async def test_resumed_import_needs_the_report_of_its_node(update):
    assert FORGET in (await update(stored(protect=True), guest("talos-2", None), adopt=True)).obstacle()


@pytest.mark.parametrize(("observed", "follows_vm"), [(guest("talos-2", None), True), (guest(), False)])
async def test_resumed_import_is_recorded_only_once_the_vm_has_its_name(update, observed, follows_vm):
    result = await update(stored(protect=True), observed, MachineReport(OWN), adopt=True)
    assert (result.recorded, result.follows_vm) == (OWN, follows_vm)


async def test_successor_of_a_partly_imported_vm_does_not_inherit_its_uuid(update):
    result = await update(stored(protect=True), guest("talos-2", None), MachineReport(OWN), replaced=[WORKER])
    assert result.recorded is None


@pytest.mark.parametrize(
    ("uuid", "entry", "is_possible"),
    [
        ("", {}, True),
        ("", {"pool": POOL}, True),
        ("", {"name": WORKER, "pool": "theirs"}, False),
        ("", {"name": "renamed", "pool": POOL}, False),
        (OWN, {"name": "renamed", "pool": POOL}, True),
        (OWN, {"name": "database"}, False),
        (OWN, {"name": WORKER, "pool": POOL, "type": "lxc"}, False),
    ],
)
def test_list_of_guests_rules_a_vm_out_only_by_what_it_shows(uuid, entry, is_possible):
    assert VmIdentity(WORKER, 121, uuid, [POOL]).can_be({"type": "qemu", **entry}) is is_possible
