"""Network changes in try mode, on a simulated machine. The tests supply the result of its health gate."""

from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.rollout.context import RolloutContext
from talos_stacks.components.rollout.early_config import Amendment
from talos_stacks.components.rollout.effect_gate import NetworkGate

from talos_stacks.clients.talos import Client, NotReady
from talos_stacks.lifecycle.health.polling import Backoff, WaitOptions
from talos_stacks.lifecycle.rollout.health import HealthProbe
from tests.components.rollout.support import CONTROL_PLANES, lab_topology
from tests.docs.outputs import assert_documented
from tests.documents import document
from tests.simulator.machine.lab import cancel_when, running, until
from tests.simulator.machine.patches import route
from tests.simulator.machine.support import SYSCTL
from tests.versions import CONTRACT_1_13, DEFAULT

pytestmark = pytest.mark.slow

NAME = CONTROL_PLANES[0]
ROUTE = route("10.9.0.0/16")
VLAN_FIELD = "machine: {network: {interfaces: [{interface: eth0, vlans: [{vlanId: 7, dhcp: true}]}]}}"
VLAN_DOCUMENTS = (
    "{apiVersion: v1alpha1, kind: VLANConfig, name: eth0.7, parent: eth0, vlanID: 7}",
    "{apiVersion: v1alpha1, kind: DHCPv4Config, name: eth0.7}",
)
BLOCK = "{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block}"
UNHEALTHY = NotReady(NAME, "etcd to be healthy", "etcd is Failed", "check its logs")
REVERTED = "Talos has reverted the change, and the node runs its previous config"


class Site:
    """One configured machine, and the gate of an update with a short trial."""

    def __init__(self, lab, machine):
        self.lab, self.machine, self.before = lab, machine, machine.session.text
        self.health, self.messages = AsyncMock(), []

    def config(self, *patches):
        return self.lab.configuration(NAME, "controlplane", *patches)

    async def update(self, *patches, seconds=1, **rollout):
        topology = lab_topology(rollout=rollout)
        topology = topology.model_copy(update={"rollout": topology.rollout.model_copy(update={"try_timeout": seconds})})
        node = topology.node(NAME).model_copy(update={"addresses": (self.machine.hardware.address,)})
        credentials = AsyncMock(return_value=self.lab.credentials())
        options = WaitOptions(timeout=60, backoff=Backoff(longest=0.1), report=self.messages.append)
        probe = HealthProbe(topology, (), credentials, options)
        probe.wait_until_healthy = self.health
        gate = NetworkGate(RolloutContext(topology, (), credentials, options), probe, AsyncMock())
        await gate.record(node)
        await gate.try_change(node, self.config(*patches))

    @property
    def modes(self):
        return [event["mode"] for event in self.lab.events("configuration")[1:]]

    def runs(self, config):
        return self.machine.session.text == self.machine.disk.configuration == config


@pytest.fixture
async def site(request, virtual_clock, tmp_path, monkeypatch):
    monkeypatch.setattr("talos_stacks.lifecycle.node.config_trial.SETTLE", 0.3)
    async for lab in running(tmp_path):
        lab.use(getattr(request, "param", DEFAULT))
        machine = await lab.in_maintenance(NAME, 11)
        await lab.apply(machine, lab.configuration(NAME))
        await until(lambda: machine.session and machine.session.running and lab.is_reachable(machine), "the boot")  # noqa: B023
        yield Site(lab, machine)


@pytest.mark.parametrize("lost", [None, {"every": 3}, {"every": 3, "answer": 1}])
async def test_working_change_is_tried_once_and_kept(site, lost):
    if lost:
        site.lab.faults.set(NAME, "drop", **lost)
    await site.update(ROUTE, seconds=60)
    assert site.runs(site.config(ROUTE)) and site.modes == ["TRY", "NO_REBOOT"]


@pytest.mark.parametrize("patches", [[VLAN_FIELD], VLAN_DOCUMENTS, [BLOCK]], ids=["field", "documents", "firewall"])
async def test_change_that_cuts_the_node_off_is_reverted(site, patches):
    with pytest.raises(
        pulumi.RunError, match=f"was not kept: no new connection reached the node: .*{REVERTED}"
    ) as error:
        await site.update(*patches, seconds=2)
    assert_documented("network-change-reverted", str(error.value))
    assert site.runs(site.before) and site.modes == ["TRY"] and await site.lab.is_reachable(site.machine)


async def test_open_connection_outlives_the_firewall_and_proves_nothing(site):
    async with Client(site.machine.hardware.address, site.lab.credentials()) as client:
        await client.version()
        await cancel_when(site.update(BLOCK, seconds=60), lambda: site.lab.events("address-lost"), "the lockout")
        assert "in try mode" in await client.machine_configuration()
        assert not await site.lab.is_reachable(site.machine)


async def test_change_that_moves_the_address_is_reverted(site):
    moved = document("LinkConfig", name="eth0", addresses=[{"address": f"{site.lab.network}.99/24"}])
    with pytest.raises(pulumi.RunError, match=REVERTED):
        await site.update(moved)
    assert site.runs(site.before)


async def test_change_that_fails_the_health_gate_is_reverted(site):
    site.health.side_effect = [None, UNHEALTHY]
    with pytest.raises(pulumi.RunError, match=f"failed its health gate: etcd is Failed. {REVERTED}"):
        await site.update(ROUTE, seconds=2)
    assert site.runs(site.before)


async def test_revert_names_the_first_mtu_which_stays_until_a_reboot(site):
    site.health.side_effect = [None, UNHEALTHY]
    with pytest.raises(
        pulumi.RunError, match=f"does not undo LinkConfig/eth0:mtu.*talos-stacks reboot {NAME}"
    ) as error:
        await site.update(ROUTE, document("LinkConfig", name="eth0", mtu=9000), seconds=2)
    assert REVERTED not in str(error.value) and "except for LinkConfig/eth0:mtu" in site.messages[0]
    assert site.runs(site.before) and site.machine.session.links["eth0"].mtu == 9000
    await site.machine.power_off()
    await site.machine.power_on()
    await until(lambda: site.machine.session and site.machine.session.running, "the boot")
    assert site.machine.session.links["eth0"].mtu == 1500


async def test_health_after_the_revert_does_not_keep_the_change(site):
    async def recover_late(*_, **__):
        await until(lambda: not site.modes or site.lab.events("configuration-taken-back"), "the revert")

    site.health.side_effect = recover_late
    with pytest.raises(pulumi.RunError, match="the trial ended before the node had passed it"):
        await site.update(ROUTE)
    assert site.runs(site.before)


async def test_node_that_was_unhealthy_before_only_has_to_stay_reachable(site):
    site.health.side_effect = UNHEALTHY
    await site.update(ROUTE, seconds=60)
    assert site.runs(site.config(ROUTE))


async def test_stopped_timer_is_reported_and_the_next_update_tries_again(site, monkeypatch):
    monkeypatch.setattr("talos_stacks.lifecycle.node.config_trial.GRACE", 0)

    async def stop_timer(*_, **__):
        if site.modes:
            await site.lab.apply(site.machine, site.before, dry_run=True)
            raise UNHEALTHY

    site.health.side_effect = stop_timer
    with pytest.raises(pulumi.RunError, match=r"Talos has not reverted the change.*a reboot removes it"):
        await site.update(ROUTE, seconds=2)
    site.health.side_effect = None
    await site.update(ROUTE, seconds=60)
    assert site.runs(site.config(ROUTE)) and site.modes == ["TRY", "TRY", "NO_REBOOT"]


@pytest.mark.parametrize("patch", [ROUTE, VLAN_FIELD], ids=["reachable", "lost"])
async def test_update_after_a_kill_starts_from_the_reverted_config(site, patch):
    await cancel_when(site.update(patch), lambda: site.modes, "the trial")
    await site.update(ROUTE, seconds=60)
    assert len(site.lab.events("configuration-taken-back")) == 1 and site.modes == ["TRY", "TRY", "NO_REBOOT"]
    assert site.runs(site.config(ROUTE))


async def test_amendment_after_a_kill_does_not_keep_the_tried_config(site):
    await cancel_when(site.update(ROUTE), lambda: site.modes, "the trial")
    node = lab_topology().node(NAME).model_copy(update={"addresses": (site.machine.hardware.address,)})
    unchanged = Amendment("nothing", lambda config: config, lambda config: config)
    await unchanged.apply(node, site.lab.credentials(), WaitOptions())
    assert site.runs(site.before)


async def test_reboot_during_the_trial_ends_it(site):
    async def reboot(*_, **__):
        if site.modes:
            await site.machine.power_off()
            await site.machine.power_on()

    site.health.side_effect = reboot
    with pytest.raises(pulumi.RunError, match=REVERTED):
        await site.update(ROUTE, seconds=60)
    assert site.runs(site.before)


async def test_only_live_network_changes_are_tried(site):
    needs_reboot = document("EnvironmentConfig", variables={"WHO": "me"})
    await site.update(SYSCTL, document("ResolverConfig", nameservers=[{"address": "192.0.2.1"}]))
    await site.update(ROUTE, needs_reboot)
    await site.update(ROUTE, applyMode="staged")
    await site.update(ROUTE, seconds=0)
    assert not site.health.called and site.modes == []
    await site.update(ROUTE, needs_reboot, seconds=60, applyMode="no_reboot")  # Talos applies it all without a reboot.
    assert site.runs(site.config(ROUTE, needs_reboot)) and site.modes == ["TRY", "NO_REBOOT"]


@pytest.mark.parametrize("site", [CONTRACT_1_13], ids=["v1.13"], indirect=True)
async def test_trial_that_talos_rejects_is_left_for_the_providers_apply_to_report(site):
    await site.update(ROUTE, "machine: {env: {WHO: me}}", applyMode="no_reboot")
    assert site.runs(site.before) and site.modes == []


async def test_trial_that_restarts_static_pods_lasts_for_the_rollout_timeout(site):
    patches = ROUTE, document("KubeAPIServerConfig", extraArgs={"v": "2"})
    await site.update(*patches, timeout=300)
    assert "Talos reverts it after 300 s" in site.messages[0] and site.runs(site.config(*patches))
