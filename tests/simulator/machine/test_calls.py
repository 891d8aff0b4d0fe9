"""Authorization, proxying and the effect of faults on Talos API calls."""

from functools import partial

import pytest
from grpclib import GRPCError, Status
from grpclib.exceptions import StreamTerminatedError

from talos_stacks.clients.talos.gen.cosi_pb2 import GetRequest, ListRequest
from talos_stacks.clients.talos.gen.machine_pb2 import ReadRequest, ResetRequest
from talos_stacks.clients.talos.gen.resources_pb2 import TimeStatusSpec
from talos_stacks.simulator.machine.apid import can_call
from tests.simulator.machine.lab import Lab, until
from tests.simulator.machine.support import start_machine

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("role", "method", "allowed"),
    [
        ("os:reader", "Version", True),
        ("os:reader", "EtcdMemberList", True),
        ("os:reader", "Reboot", False),
        ("os:operator", "Reboot", True),
        ("os:operator", "EtcdSnapshot", True),
        ("os:operator", "ApplyConfiguration", False),
        ("os:operator", "Reset", False),
        ("os:etcd:backup", "EtcdSnapshot", True),
        ("os:etcd:backup", "Version", False),
        ("os:admin", "Bootstrap", True),
        ("os:nobody", "Version", False),
    ],
)
def test_role_rules_match_talos(role: str, method: str, allowed: bool) -> None:
    assert can_call(f"/machine.MachineService/{method}", [role]) is allowed


async def test_reader_can_read_but_not_modify(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    assert (await lab.call(machine, "Version", role="os:reader")).messages
    for method in ("Kubeconfig", "Reboot", "Bootstrap"):
        with pytest.raises(GRPCError, match="not authorized"):
            await lab.call(machine, method, role="os:reader")
    with pytest.raises(GRPCError, match="not authorized"):
        await lab.apply(machine, lab.configuration("a"), role="os:reader")


async def test_control_plane_proxies_to_one_or_many_nodes(lab: Lab) -> None:
    first, second = await start_machine(lab, "a", 11), await start_machine(lab, "b", 12)
    address = second.hardware.address
    one = await lab.call(first, "Hostname", metadata=[("node", address)])
    assert one.messages[0].hostname == "b" and not one.messages[0].HasField("metadata")
    unused_address = f"{lab.network}.99"
    many = await lab.call(first, "Hostname", metadata=[("nodes", address), ("nodes", unused_address)])
    assert [(m.metadata.hostname, m.hostname, bool(m.metadata.error)) for m in many.messages] == [
        (address, "b", False),
        (unused_address, "", True),
    ]
    assert many.messages[1].metadata.status.code == Status.UNAVAILABLE.value


async def test_proxied_call_keeps_the_callers_role(lab: Lab) -> None:
    first, second = await start_machine(lab, "a", 11), await start_machine(lab, "b", 12)
    with pytest.raises(GRPCError, match="not authorized"):
        await lab.call(first, "Reboot", role="os:reader", metadata=[("node", second.hardware.address)])


async def test_role_metadata_does_not_grant_admin(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    with pytest.raises(GRPCError, match="not authorized"):
        await lab.call(machine, "Reboot", role="os:reader", metadata=[("talos-role", "os:admin")])


async def test_resource_get_checks_target_role_and_id(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    request = GetRequest(namespace="config", type="MachineConfigs.config.talos.dev", id="v1alpha1")
    with pytest.raises(GRPCError, match="one-2-many proxying is not supported"):
        await lab.call(machine, "Get", request, metadata=[("nodes", machine.hardware.address)])
    resource = (await lab.call(machine, "Get", request)).resource
    assert resource.metadata.version == "1"
    assert b"machine:" in resource.spec.proto_spec
    with pytest.raises(GRPCError, match="not authorized"):
        await lab.call(machine, "Get", request, role="os:reader")
    request.id = "other"
    with pytest.raises(GRPCError, match="doesn't exist"):
        await lab.call(machine, "Get", request)


async def test_member_is_listed_for_30_minutes_unless_reset(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    machine = await start_machine(lab, "a", 11)
    others = [await start_machine(lab, name, octet) for name, octet in (("b", 12), ("c", 13))]

    async def members() -> list[str]:
        request = ListRequest(namespace="cluster", type="Members.cluster.talos.dev")
        return sorted(response.resource.metadata.id for response in await lab.stream(machine, "State/List", request))

    assert await members() == ["a", "b", "c"]
    await lab.call(others[1], "Reset", ResetRequest(reboot=True))
    await until(lambda: others[1].session and others[1].session.stage == "maintenance", "maintenance")
    now = powered_off_at = int(lab.clock.now())
    monkeypatch.setattr(lab.clock, "now", lambda: now)
    await others[0].power_off()
    assert await members() == ["a", "b"]
    now = powered_off_at + 1799
    assert await members() == ["a", "b"]
    now = powered_off_at + 1800
    assert await members() == ["a"]


async def test_drop_fault_loses_every_nth_request(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    lab.faults.set("a", "drop", every=2)
    await lab.call(machine, "Version")
    with pytest.raises((StreamTerminatedError, OSError)):
        await lab.call(machine, "Reboot")
    assert lab.events("call")[-1]["lost"]
    await lab.call(machine, "Version")
    assert machine.session and not machine.session.ended_with.done()


async def test_drop_fault_can_lose_only_the_response(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    lab.faults.set("a", "drop", every=1, answer=True)
    boots = len(lab.events("boot"))
    with pytest.raises((StreamTerminatedError, OSError, GRPCError)):
        await lab.call(machine, "Reboot")
    await until(lambda: len(lab.events("boot")) > boots, "the reboot")


async def test_refuse_fault_closes_the_port_until_cleared(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    lab.faults.set("a", "refuse")
    with pytest.raises(OSError):
        await lab.call(machine, "Version")
    lab.faults.clear("a")
    await until(lambda: lab.is_reachable(machine), "the port to reopen")


async def test_delay_fault_slows_calls(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    lab.faults.set("a", "delay", seconds=100.0)
    start = lab.clock.now()
    await lab.call(machine, "Version")
    assert lab.clock.now() - start >= 100


async def test_never_back_fault_hangs_reboot_until_cleared(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    lab.faults.set("a", "never-back")
    await lab.call(machine, "Reboot")
    await until(lambda: machine.describe()["stage"] == "hangs", "the machine to hang")
    lab.faults.clear("a", "never-back")
    await until(lambda: machine.session and machine.session.cri, "the next boot")


async def test_clock_skew_invalidates_the_server_certificate(lab: Lab) -> None:
    lab.faults.set("a", "clock-skew", seconds=7200)
    machine = await lab.in_maintenance("a", 11)
    await lab.apply(machine, lab.configuration("a"))

    async def not_trusted() -> bool:
        with pytest.raises(OSError) as error:
            await lab.call(machine, "Version")
        return "not yet valid" in str(error.value)  # the port may not be open yet

    await until(lambda: machine.session and machine.session.cri, "the boot")
    await until(not_trusted, "the certificate to be rejected")
    await until(
        lambda: machine.session and machine.session.etcd and machine.session.etcd.not_ready,
        "etcd to wait for time sync",
    )
    assert (machine.session.etcd.state, machine.session.etcd.pki_status) == ("", None)
    lab.faults.clear("a", "clock-skew")
    await until(partial(lab.is_reachable, machine), "a valid certificate")
    await until(lambda: not machine.session.etcd.not_ready, "etcd to stop waiting")


async def test_clock_skew_shows_in_time_status_and_boot_time(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    request = GetRequest(namespace="runtime", type="TimeStatuses.v1alpha1.talos.dev", id="node")

    async def is_synced() -> bool:
        return TimeStatusSpec.FromString((await lab.call(machine, "Get", request)).resource.spec.proto_spec).synced

    async def boot_time() -> int:
        (response,) = await lab.stream(machine, "Read", ReadRequest(path="/proc/stat"))
        return int(response.bytes.split(b"btime ")[1])

    assert await is_synced()
    before = await boot_time()
    lab.faults.set("a", "clock-skew", seconds=1_000_000)
    assert not await is_synced()
    assert await boot_time() - before > 900_000


async def test_journal_redacts_machine_secrets(lab: Lab) -> None:
    await start_machine(lab, "a", 11)
    text = lab.journal.path.read_text()
    assert lab.secrets.trustd_token not in text and lab.secrets.bootstrap_token not in text
    lab.journal.record("call", "a", error=f"token {lab.secrets.trustd_token}")
    assert lab.secrets.trustd_token not in lab.journal.path.read_text()
    assert lab.journal.violations()[-1]["invariant"] == "secret in a log"
