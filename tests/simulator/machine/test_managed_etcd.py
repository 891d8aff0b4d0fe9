"""The etcd of Talos 1.15: its membership before the service exists, and its restarts."""

import pytest
from grpclib import GRPCError, Status

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.gen.machine_pb2 import BootstrapRequest
from talos_stacks.clients.talos.models import MembershipPhase, Stage
from talos_stacks.lifecycle.health import etcd_settings
from talos_stacks.lifecycle.health.local_etcd import read_local_etcd
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.health.pulling import pull_etcd
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.simulator.machine.etcd_client import EtcdClient, EtcdUnreachableError
from talos_stacks.simulator.machine.pki import new_ca
from tests.documents import document
from tests.simulator.machine.lab import etcd, running, until
from tests.simulator.machine.support import members, start_machine
from tests.versions import CONTRACT_1_15

pytestmark = pytest.mark.slow

QUOTA = document("EtcdMemberConfig", extraArgs={"quota-backend-bytes": "4294967296"})
UNKNOWN_FLAG = document("EtcdMemberConfig", extraArgs={"no-such-flag": "1"})


@pytest.fixture
async def lab(tmp_path):
    async for lab in running(tmp_path, etcd()):
        lab.use(CONTRACT_1_15)
        yield lab


async def read(lab, machine):
    async with Client(machine.session.address, lab.credentials()) as client:
        return await read_local_etcd(client)


async def wait_for(lab, machine, condition, description):
    async def holds():
        return condition(await read(lab, machine))

    await until(holds, description)


async def start_member(lab):
    machine = await start_machine(lab, "cp1", 11)
    await lab.bootstrap(machine)
    await until(lambda: machine.session.etcd.healthy, "a healthy member")
    return machine


async def wait_for_restart(lab, machine, starts):
    await until(lambda: len(lab.events("etcd-up", machine.name)) == starts and machine.session.etcd.healthy, "etcd")


async def test_node_boots_without_an_etcd_service_and_reports_a_failed_recovery_in_its_membership(lab):
    machine = await start_machine(lab, "cp1", 11)
    await until(lambda: machine.session.stage == "running", "the end of the boot")
    await wait_for(lab, machine, lambda local: local.awaits_bootstrap, "the wait for a bootstrap")
    async with Client(machine.session.address, lab.credentials()) as client:
        status = await client.machine_status()
        assert (status.stage, dict(status.unmet)["services"]) == (Stage.RUNNING, "etcd not running")
        assert not [image for image in await client.system_images() if "etcd" in image]
        assert await pull_etcd(client) is None
        assert [image for image in await client.system_images() if "etcd" in image]
    await lab.call(machine, "Bootstrap", BootstrapRequest(recover_etcd=True))
    await wait_for(lab, machine, lambda local: "error verifying snapshot" in local.failure, "the failure")
    assert (await read(lab, machine)).service is None
    await lab.bootstrap(machine)
    await wait_for(lab, machine, lambda local: local.running, "the member")
    with pytest.raises(GRPCError) as error:
        await lab.call(machine, "Bootstrap")
    assert error.value.status is Status.ALREADY_EXISTS


async def test_etcd_restarts_for_other_arguments_and_cas_without_a_reboot(lab):
    machine = await start_member(lab)
    session = machine.session
    accepted = document("EtcdCAConfig", acceptedCAs=[new_ca("etcd").crt.decode()])
    async with WaitOptions().client_pool(lab.credentials()) as client_pool:
        node = NodeRef("cp1", session.address)
        for starts, patches in enumerate(([QUOTA], [], [accepted]), 2):
            assert await etcd_settings.unmet(client_pool, node) is None
            await lab.apply(machine, lab.configuration("cp1", "controlplane", *patches))
            await wait_for_restart(lab, machine, starts)
    await lab.apply(machine, lab.configuration("cp1", "controlplane", accepted, UNKNOWN_FLAG))
    await wait_for(lab, machine, lambda local: "going to restart" in str(local), "the exit")
    await lab.apply(machine, lab.configuration("cp1", "controlplane", accepted))
    await wait_for_restart(lab, machine, 5)
    assert machine.session is session


async def test_learner_is_not_restarted_and_joins_again_after_an_interruption(lab, monkeypatch):
    """The response to its promotion is lost."""
    call = EtcdClient.call

    async def lose_promotion(client, path, *arguments, **options):
        response = await call(client, path, *arguments, **options)
        if path.endswith("/promote"):
            raise EtcdUnreachableError
        return response

    monkeypatch.setattr(EtcdClient, "call", lose_promotion)
    await start_member(lab)
    lab.faults.set("cp2", "etcd-behind")
    machine = await start_machine(lab, "cp2", 12)
    await until(lambda: lab.events("etcd-up", "cp2"), "the learner")
    first, spec = machine.member, machine.session.etcd.service_spec
    await lab.apply(machine, lab.configuration("cp2", "controlplane", QUOTA))
    await lab.clock.sleep(10, at_least=0.5)
    assert machine.session.etcd.service_spec == spec
    async with machine.session.etcd._leaving:  # Holds the service between the exit of its process and its own end.
        await machine.session.etcd.process.kill()
        assert not machine.session.etcd._needs_restart()
    await until(lambda: machine.member not in (0, first), "another member ID")
    lab.faults.clear("cp2", "etcd-behind")
    await until(lambda: lab.events("etcd-voting", "cp2"), "the promotion")
    assert sorted(await members(lab)) == ["cp1", "cp2"]

    await lab.call(machine, "EtcdLeaveCluster")
    assert (await read(lab, machine)).membership.phase is MembershipPhase.LEFT
    with pytest.raises(GRPCError, match="should be rebooted"):
        await lab.call(machine, "Bootstrap")
