"""The firewall rules that existing nodes get before others join, on simulated machines."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.rollout.context import NodeRegistry, RolloutContext
from talos_stacks.components.rollout.early_config import FirewallAccess

from talos_stacks.clients.talos import TalosError
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.simulator.machine.settings import Settings
from talos_stacks.simulator.machine.wiring import can_connect
from talos_stacks.state.deployed import AppliedConfig, DeployedState
from tests.components.rollout.support import CONTROL_PLANES, lab_topology
from tests.simulator.machine.lab import Mode, etcd, running, until

pytestmark = pytest.mark.slow

CP1 = CONTROL_PLANES[0]
OLD, NEW, OTHER_NEW = "192.0.2.1", "127.0.10.12", "127.0.10.13"
BLOCK = "{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block}"
NEEDS_REBOOT = "{apiVersion: v1alpha1, kind: EnvironmentConfig, variables: {WHO: me}}"


@pytest.fixture
async def lab(tmp_path):
    async for lab in running(tmp_path, etcd()):
        yield lab


def rule(*addresses, ports="2379-2380"):
    ingress = [{"subnet": f"{address}/32"} for address in addresses]
    selector = {"ports": [ports], "protocol": "tcp"}
    return f"{{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: a, portSelector: {selector}, ingress: {ingress}}}"


def config(lab, *patches):
    return lab.configuration(CP1, "controlplane", *patches)


async def member(lab, *patches, name=CP1):
    machine = await lab.in_maintenance(name, 11)
    await lab.apply(machine, config(lab, *patches))
    await until(lambda: machine.session and machine.session.running and lab.is_reachable(machine), "the node to boot")
    return machine


def access(lab, machine, *desired):
    applied = AppliedConfig(f"urn:pulumi:a::b::c::{machine.name}", machine.hardware.address, machine.session.text)
    configs = {CP1: pulumi.Output.from_input(config(lab, *desired))}
    credentials = AsyncMock(return_value=lab.credentials())
    state, registry = DeployedState(nodes={machine.name: applied}), NodeRegistry(configs=configs)
    return FirewallAccess(RolloutContext(lab_topology(), (), credentials, WaitOptions(), state, registry))


def etcd_clients(machine):
    sources = (SimpleNamespace(address=address, settings=Settings(())) for address in (OLD, NEW, OTHER_NEW))
    return [source.address for source in sources if can_connect(source, machine.session, 2379)]


@pytest.mark.parametrize(
    ("before", "desired", "clients"),
    [
        pytest.param([BLOCK, rule(OLD)], [BLOCK, rule(NEW), NEEDS_REBOOT], [OLD, NEW], id="only adds"),
        pytest.param([rule(OLD)], [rule(OLD, NEW, OTHER_NEW)], [OLD, NEW, OTHER_NEW], id="default action accept"),
        pytest.param([BLOCK, rule(OLD)], [], [OLD, NEW, OTHER_NEW], id="firewall is removed"),
        pytest.param([BLOCK, rule(OLD)], [BLOCK, rule(NEW, ports=2379)], [OLD], id="one port stays closed"),
    ],
)
async def test_joining_nodes_get_no_more_access_than_the_desired_config_gives(lab, before, desired, clients):
    machine = await member(lab, *before)
    assert etcd_clients(machine) == [OLD]
    await access(lab, machine, *desired).open_all()
    assert etcd_clients(machine) == clients and "WHO: me" not in machine.disk.configuration
    applies = len(lab.events("configuration"))
    await access(lab, machine, *desired).open_all()
    assert len(lab.events("configuration")) == applies


async def test_retiring_member_accepts_its_successor(lab):
    machine = await member(lab, BLOCK, rule(OLD), name="retiring")
    await access(lab, machine, BLOCK, rule(OLD, NEW)).open_all()
    assert etcd_clients(machine) == [OLD, NEW]


async def test_staged_config_stays_staged(lab):
    machine = await member(lab, BLOCK, rule(OLD))
    await lab.apply(machine, config(lab, BLOCK, rule(OLD), NEEDS_REBOOT), Mode.STAGED)
    await access(lab, machine, BLOCK, rule(OLD, NEW)).open_all()
    assert machine.session.text == config(lab, BLOCK, rule(OLD, NEW))
    assert machine.disk.configuration == config(lab, BLOCK, rule(OLD, NEW), NEEDS_REBOOT)


async def test_member_that_is_down_blocks_nothing_and_gets_the_rule_before_the_join(lab):
    machine = await member(lab, BLOCK, rule(OLD))
    firewalls = access(lab, machine, BLOCK, rule(OLD, NEW))
    await machine.power_off()
    await firewalls.open_all()
    await machine.power_on()
    await until(lambda: lab.is_reachable(machine), "the node to boot")
    await firewalls.open_control_planes()
    assert etcd_clients(machine) == [OLD, NEW]


async def test_rejected_rule_stops_only_the_join(lab):
    machine = await member(lab, BLOCK, rule(OLD))
    firewalls = access(lab, machine, BLOCK, rule(OLD, NEW))
    lab.faults.set(CP1, "full-disk")
    await firewalls.open_all()
    with pytest.raises(TalosError, match="no space left"):
        await firewalls.open_control_planes()
