"""A Scaleway Instance boots with the partial config in its user data, and its port forwards honor it."""

from types import SimpleNamespace

import pytest

from talos_stacks.machineconfig.firewall import maintenance_config
from talos_stacks.simulator.cloud.scaleway import is_admitted
from talos_stacks.topology import load
from tests.simulator.machine.lab import until
from tests.simulator.machine.support import start_machine
from tests.topology.stacks import valid

pytestmark = pytest.mark.slow

OFFICE, HOME = "198.51.100.7", "198.51.100.9"


def rule_for(operator):
    topology = load(valid("scaleway") | {"firewall": {"talosApi": f"{operator}/32"}})
    return maintenance_config(topology, topology.nodes[0])


def admitted(lab, machine):
    address = machine.hardware.address
    return [it for it in (OFFICE, HOME) if is_admitted(SimpleNamespace(), lab.simulation, address, it, 50000)]


@pytest.mark.parametrize("platform", ["scaleway", "nocloud"])
async def test_blank_machine_keeps_the_rule_that_it_booted_with(platform, lab):
    machine = await lab.in_maintenance("a", 11, platform=platform, user_data=rule_for(OFFICE))
    machine.set_user_data(rule_for(HOME))
    assert admitted(lab, machine) == [OFFICE]
    await machine.power_off()
    await machine.power_on()
    await until(lambda: machine.session and machine.session.stage == "maintenance", "the next boot")
    assert admitted(lab, machine) == [HOME]


async def test_first_config_replaces_the_rule(lab):
    machine = await start_machine(lab, "a", 11, platform="scaleway", user_data=rule_for(OFFICE))
    assert list(machine.session.settings.kind("NetworkRuleConfig")) == []


@pytest.mark.parametrize(
    ("platform", "text", "event"),
    [
        ("scaleway", "", "maintenance"),
        ("scaleway", "#cloud-config", "fatal"),
        ("nocloud", "", "fatal"),
        ("nocloud", "#cloud-config", "maintenance"),
    ],
)
async def test_each_image_has_its_own_way_to_say_no_config(platform, text, event, lab):
    machine = await lab.machine("a", 11, platform=platform, user_data=text)

    def outcomes():
        return [entry["event"] for entry in lab.journal.entries if entry["event"] in ("fatal", "maintenance")]

    await until(outcomes, "the end of the boot")
    assert outcomes() == [event] and (machine.session.stage == "maintenance") is (event == "maintenance")
