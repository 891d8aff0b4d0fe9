"""The machine config of a role, for the machines of an autoscaler."""

import asyncio
from unittest import mock

import pulumi
import pytest

from talos_stacks import Cluster, ClusterArgs, run_with_mocks
from talos_stacks.findings import FindingsError
from talos_stacks.machineconfig import render
from talos_stacks.machineconfig.role_config import EXAMPLE_NODES, with_example_nodes
from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.validation import validate
from talos_stacks.topology import load
from tests.components.library_guide import snippet
from tests.components.mocked import run_program
from tests.components.offline import no_network  # noqa: F401 - an autouse fixture
from tests.e2e.support.small import small_cluster
from tests.versions import CONTRACT_1_13, CONTRACT_1_14

pytestmark = pytest.mark.slow

TOPOLOGY = {
    "name": "cloud",
    "versions": CONTRACT_1_14,
    "platform": {"kind": "bare-metal", "talosPlatform": "hcloud"},
    "network": {"nodes": "10.0.1.0/24"},
    "roles": {"burst": {"labels": {"example.net/pool": "burst"}}},
    "nodes": [{"name": "cp", "role": "controlplane", "address": "10.0.1.254"}],
}
INSTALL = "apiVersion: v1alpha1\nkind: UnattendedInstallConfig\n"


def run(folder, role="burst", patch=None, entry=None, **keys):
    def program():
        cluster = Cluster("main", ClusterArgs(TOPOLOGY | keys))
        pulumi.export("config", config := cluster.machine_config(role, entry))
        pulumi.export("isSecret", config.is_secret())

    if patch:
        (folder / "patches/role/burst").mkdir(parents=True)
        (folder / "talos-stacks.json").write_text("{}")
        (folder / "patches/role/burst/70-own.yaml.j2").write_text(patch)
    return run_with_mocks(program, folder=folder, secrets={"talos-stacks:token": "hunter2"})


def environment(value):
    return f"apiVersion: v1alpha1\nkind: EnvironmentConfig\nvariables:\n  OWN: {{{{ {value} | flow }}}}\n"


@pytest.mark.parametrize("versions", [CONTRACT_1_13, CONTRACT_1_14])
def test_config_joins_the_cluster_with_the_role_and_without_a_name_or_an_address(tmp_path, versions):
    stack = run(tmp_path, versions=versions)
    text = stack.outputs["config"]
    config, control_plane = map(parse_configuration, (text, stack.machine_configs["cp"]))
    assert stack.outputs["isSecret"] and stack.machine_configs.keys() == {"cp"}
    assert config.find("machine", "type") == "worker" and "example.net/pool: burst" in text
    assert config.find("machine", "token") == control_plane.find("machine", "token")
    assert not config.find("machine", "ca", "key") and "/hcloud-installer/" in text
    assert list(config.find("machine", "kubelet", "nodeIP", "validSubnets")) == ["10.0.1.0/24"]
    assert "any-machine" not in text and "10.0.1.253" not in text


@pytest.mark.parametrize(
    ("versions", "patch"),
    [
        (CONTRACT_1_13, "machine: {install: {disk: /dev/sda}}"),
        (CONTRACT_1_14, INSTALL + "provisioning: {diskSelector: {match: 'disk.dev_path == \"/dev/sda\"'}}"),
    ],
)
def test_config_selects_only_an_install_disk_that_the_user_has_chosen(tmp_path, versions, patch):
    unchosen = run(tmp_path, versions=versions).outputs["config"]
    chosen = run(tmp_path / "patched", versions=versions, patch=patch).outputs["config"]
    assert "/dev/sda" in chosen
    assert "/dev/" not in unchosen and "/hcloud-installer/" in unchosen
    assert validate(parse_configuration(unchosen), "cloud") == validate(parse_configuration(chosen), "cloud")
    by_key = run(tmp_path, versions=versions, entry={"installDisk": {"busPath": "/pci0000:00/0000:00:05.0/virtio2"}})
    assert "05.0/virtio2" in by_key.outputs["config"] and "/dev/sda" not in by_key.outputs["config"]


def test_config_has_the_secret_of_a_patch_that_no_node_gets(tmp_path):
    assert "OWN: hunter2" in run(tmp_path, patch=environment('secret("token")')).outputs["config"]


def test_config_has_the_rotated_secrets(tmp_path):
    stack = run(tmp_path, secrets={"generate": True, "rotations": {"token": 1}})
    config, control_plane = map(parse_configuration, (stack.outputs["config"], stack.machine_configs["cp"]))
    assert config.find("cluster", "token") == control_plane.find("cluster", "token")


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ({"role": "controlplane"}, "is no role of workers; use one of .*burst"),
        ({"patch": environment("node.name")}, "patches/role/burst/70-own.yaml.j2: depends on the node's name or"),
        ({"patch": "machine: { kubelt: {} }"}, "70-own.yaml.j2:1 .*kubelt"),
        ({"network": {"nodes": "auto"}}, "network.nodes: has no room for other machines"),
        ({"network": {"nodes": "10.0.1.0/24", "exactAddresses": True}}, "40-kubelet.yaml.j2: .*exactAddresses"),
    ],
)
def test_config_that_would_not_suit_every_machine_is_rejected(tmp_path, arguments, error):
    with pytest.raises(pulumi.RunError, match=f"(?s)machine_config.*{error}"):
        run(tmp_path, **arguments)


@pytest.mark.parametrize(
    ("kind", "hint"), [("bare-metal", "set platform.talosPlatform"), ("proxmox", "set platform.dhcp")]
)
def test_platform_with_static_addresses_names_its_own_key(kind, hint):
    with pytest.raises(FindingsError, match=hint):
        with_example_nodes(load(small_cluster(kind)), "worker", {})


def test_config_renders_no_node_of_the_cluster_again(tmp_path):
    with mock.patch.object(render, "render_node", wraps=render.render_node) as rendering:
        run(tmp_path)
    assert [call.args[1].name for call in rendering.call_args_list] == ["cp", *EXAMPLE_NODES]


def test_update_hands_out_the_config_only_after_its_rollout(monkeypatch):
    async def program():
        cluster = Cluster("main", ClusterArgs(TOPOLOGY))
        cluster._bring_up._finished = finished = asyncio.get_running_loop().create_future()
        monkeypatch.setattr("talos_stacks.components.cluster.is_dry_run", lambda: False)
        exec(snippet("cluster.machine_config", "own-machines"), names := {"cluster": cluster})
        config = asyncio.ensure_future(names["user_data"].future())
        await cluster.outputs["kubeconfig"].future()
        assert not config.done()
        finished.set_result({})
        assert "type: worker" in await config

    run_program(program, preview=True)
