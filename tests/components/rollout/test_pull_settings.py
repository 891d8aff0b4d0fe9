"""The registry settings that a node gets before it pulls the images of an upgrade."""

import pytest
from talos_stacks.components.rollout.early_config import with_pull_settings
from talos_stacks.components.rollout.upgrade_preflight import InstallerPullError

from talos_stacks.clients.talos import Code
from talos_stacks.machinery import parse_configuration
from tests.components.rollout.memory_stack import NEEDS_REBOOT, config_of
from tests.documents import document
from tests.lifecycle.node.outages import NEW_VERSION
from tests.memory_cluster.errors import RpcError

pytestmark = pytest.mark.slow

MIRROR = "machine: {registries: {mirrors: {'*': {endpoints: ['https://new.example.net']}}}}"
TLS = "machine: {registries: {config: {new.example.net: {tls: {insecureSkipVerify: true}}}}}"
LOGIN = "machine: {registries: {config: {new.example.net: {auth: {username: talos, password: secret}}}}}"
NAME_SERVER = "machine: {network: {nameservers: [192.0.2.53]}}"
SYSCTL = "machine: {sysctls: {vm.swappiness: '11'}}"


def mirror_document(name):
    return document("RegistryMirrorConfig", name=name, endpoints=[{"url": "https://new.example.net"}])


async def start_upgrade(stack, *patches):
    """Return the config with which each node pulls its installer."""
    memory, configs = stack.memory, {}
    for name, machine in memory.machines.items():
        memory.before(f"Pull {name}", lambda machine=machine: configs.update({machine.name: machine.config}))
    stack.start_update(*patches, version=NEW_VERSION)
    await stack.pass_upgrade_gates("cp1")
    return configs


@pytest.mark.parametrize("settings", [(MIRROR, TLS), (mirror_document("ghcr.io"),)], ids=["fields", "document"])
async def test_every_node_pulls_with_its_new_registry_settings_and_no_other_change(stack, settings):
    stack.deploy()
    configs = await start_upgrade(stack, *settings, SYSCTL)
    assert configs == {"cp1": config_of("controlplane", *settings), "w1": config_of("worker", *settings)}


@pytest.mark.parametrize("other", [LOGIN, NAME_SERVER, NEEDS_REBOOT], ids=["login", "name server", "environment"])
async def test_mirror_that_may_need_a_later_change_waits_and_the_error_names_the_way_out(stack, other):
    memory = stack.deploy()
    memory.missing_tags.add(NEW_VERSION)
    with pytest.raises(InstallerPullError, match="run `up` without the upgrade first"):
        await start_upgrade(stack, MIRROR, other)
    assert memory.changes == []


async def test_node_that_rejects_the_settings_pulls_with_its_old_ones(stack):
    stack.deploy().fail("ApplyConfiguration w1", RpcError(Code.INVALID_ARGUMENT, "unknown keys"))
    assert (await start_upgrade(stack, MIRROR))["w1"] == config_of("worker")
    assert stack.has_warned("w1 pulls with its old registry settings")


async def test_node_that_was_down_gets_the_settings_before_its_own_upgrade(stack):
    machine = stack.deploy()["w1"]
    machine.is_reachable = False
    await start_upgrade(stack, MIRROR)
    machine.is_reachable = True
    await stack.pass_upgrade_gates("w1")
    assert machine.config == config_of("worker", MIRROR)


async def test_partial_update_amends_only_the_node_that_it_upgrades(stack, monkeypatch):
    monkeypatch.setattr("talos_stacks.components.rollout.early_config.is_partial_update", lambda _: True)
    memory = stack.deploy()
    await start_upgrade(stack, MIRROR)
    assert (memory["cp1"].config, memory["w1"].config) == (config_of("controlplane", MIRROR), config_of("worker"))


def test_settings_that_the_files_no_longer_have_are_removed():
    current = parse_configuration(config_of("worker", MIRROR, mirror_document("ghcr.io")))
    desired = config_of("worker", mirror_document("docker.io"))
    assert with_pull_settings(current, parse_configuration(desired)).text == desired
