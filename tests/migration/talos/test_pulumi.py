"""Import from the exported state of another Pulumi program."""

import io
import json
import shlex
from dataclasses import replace

import pytest
import yaml

from talos_stacks.cli.main import main
from talos_stacks.core import tokens
from tests.advice.reading import named_in
from tests.cli.states import SIGNATURE, secret
from tests.compatibility.pins import assert_pinned_keys
from tests.compatibility.releases import FORMAT_3, FORMAT_6, unpack
from tests.migration.talos.clusters import LINK, MACHINES, NAME, ExampleCluster, configurations
from tests.versions import NEXT_TALOS_PATCH

pytestmark = pytest.mark.slow

OLD_VM = "proxmoxve:VM/virtualMachine:VirtualMachine"
TEXTS = configurations(ExampleCluster())


def resource(token, name, outputs, **fields):
    return {"urn": f"urn:pulumi:dev::old::{token}::{name}", "type": token, "custom": True, "outputs": outputs, **fields}


def applies(texts=TEXTS, token=tokens.CONFIGURATION_APPLY, **outputs):
    return [
        resource(token, f"apply-{name}", {"node": MACHINES[name][0], "machineConfiguration": secret(text), **outputs})
        for name, text in texts.items()
    ]


def export(resources, **fields):
    return {"version": 3, "deployment": {"resources": resources, **fields}}


@pytest.fixture
def run(monkeypatch, capsys):
    def run(state, *options, code=0, command=("import", "pulumi", "-", "--stack=new")):
        """Pipe a state into the command. Return the error, or the JSON output with the stack file as ``cluster``."""
        monkeypatch.setattr("sys.stdin", io.StringIO(json.dumps(state)))
        actual = main([*command, "--output=json", *options])
        output = capsys.readouterr()
        assert actual == code, output
        if code == 1:
            return output.err
        result = json.loads(output.out)
        assert_pinned_keys("import", result)
        assert result["differences"] == []
        cluster = yaml.safe_load(result["files"]["Pulumi.new.yaml"])["config"]["talos-stacks:cluster"]
        return {**result, "cluster": cluster, "nodes": {node["name"]: node for node in cluster["nodes"]}}

    return run


def released(release, stack, folder):
    return json.loads((unpack(release, folder) / "states" / f"{stack}.json").read_text())


def of_providers(state):
    """Return the resources of a released state that another program could have too."""
    return [one for one in state["deployment"]["resources"] if not one["type"].startswith("talos-")]


@pytest.mark.parametrize(
    "token", [tokens.PROXMOX_VM, OLD_VM, "proxmox:index/virtualEnvironmentVm:VirtualEnvironmentVm"]
)
def test_vm_that_the_real_proxmox_plugin_recorded_is_adopted(token, run, tmp_path):
    recorded = next(
        one for one in of_providers(released(FORMAT_3, "home", tmp_path)) if one["type"] == tokens.PROXMOX_VM
    )
    vm = resource(token, "vm", recorded["outputs"] | {"name": "cp-1", "usbs": [{"host": "1-2"}]})
    result = run(export([vm, *applies({"cp-1": TEXTS["cp-1"]})]), "--adopt", code=2)
    expected = {"vmId": 121, "adopt": True, "cores": 4, "memory": 8192, "diskSize": 32}
    assert {key: result["nodes"]["cp-1"][key] for key in expected} == expected
    assert result["cluster"]["platform"]["bridge"] == "vmbr0" and result["blanks"] == ["platform.endpoint"]
    kept = next(one["message"] for one in result["warnings"] if "usb[0].host" in one["message"])
    assert [word for word in ("__", "boot_order", "disk", "network_device", "timeout") if word in kept] == []


@pytest.mark.parametrize("stack", ["openstack", "staging"])
def test_cloud_servers_of_a_released_state_are_adopted(stack, run, tmp_path):
    resources = of_providers(released(FORMAT_6, stack, tmp_path))
    servers = {one["outputs"]["name"]: one["id"] for one in resources if one["type"] in tokens.MACHINES}
    names = [name for name in servers if "controlplane" in name]
    resources = [
        one for one in resources if one["type"] != tokens.CONFIGURATION_APPLY or one["urn"].endswith(tuple(names))
    ]
    result = run(export(resources), "--adopt", code=2)
    assert names and sorted(result["nodes"]) == sorted(names)
    for name, node in result["nodes"].items():
        if stack == "openstack":
            assert node["adopt"] == servers[name] and node["port"] and node["bootVolume"] == {"size": 40}
        else:
            assert servers[name].endswith(node["adopt"]["id"]) and all(node["adopt"].values())
            assert node["rootVolume"] == {"size": 20, "type": "sbs_volume"}
    network = result["cluster"]["platform"].get("network") or {"id": result["cluster"]["platform"]["privateNetwork"]}
    assert all(network.values())


def test_node_without_hostname_keeps_the_name_of_its_vm(run):
    outputs = {
        "name": "cp-9f3a1c2",
        "vmId": 100,
        "nodeName": "pve",
        "cpu": {"cores": 2},
        "memory": {"dedicated": 4096},
        "disks": [{"interface": "scsi0", "size": 20, "datastoreId": "local-lvm"}],
        "networkDevices": [{"bridge": "vmbr0"}],
        "initialization": {"ipConfigs": [{"ipv4": {"address": "10.1.0.11/24"}, "ipv6": None}]},
    }
    replaced = resource(OLD_VM, "cp", outputs | {"vmId": 99}, delete=True)
    texts = {"cp-1": configurations(ExampleCluster(own=(LINK,)))["cp-1"]}
    state = export([replaced, resource(OLD_VM, "cp", outputs), *applies(texts)])
    assert list(run(state)["nodes"]) == ["apply-cp-1"]
    assert {name: node["vmId"] for name, node in run(state, "--adopt", code=2)["nodes"].items()} == {"cp-9f3a1c2": 100}


def test_recorded_vm_gives_the_network_of_its_cloud_init_drive(run, tmp_path):
    vm = next(one for one in of_providers(released(FORMAT_3, "home", tmp_path)) if one["type"] == tokens.PROXMOX_VM)
    drive = {"ipConfigs": [{"ipv4": {"address": "10.1.0.11/22", "gateway": "10.1.3.254"}}]}
    vm = resource(tokens.PROXMOX_VM, "vm", vm["outputs"] | {"initialization": drive})
    texts = {"cp-1": configurations(ExampleCluster(own=(NAME,)))["cp-1"]}
    network = run(export([vm, *applies(texts)]), "--adopt", code=2)["cluster"]["network"]
    assert (network["nodes"], network["gateway"]) == (["10.1.0.0/22"], "10.1.3.254")


def test_downloaded_disk_image_gives_the_version_but_a_stack_output_does_not(run):
    url = {"url": f"https://factory.talos.dev/image/{'44' * 32}/{NEXT_TALOS_PATCH}/nocloud-amd64.raw.gz"}
    nodes = applies(token="talos:index/machineConfigurationApply:MachineConfigurationApply")
    download = resource("proxmoxve:download/fileLegacy:FileLegacy", "image", url)
    assert run(export([download, *nodes]))["cluster"]["versions"]["talos"] == NEXT_TALOS_PATCH
    stack = resource(tokens.STACK, "old-dev", url, custom=False)
    assert run(export([stack, *nodes]))["cluster"]["versions"]["talos"] != NEXT_TALOS_PATCH


@pytest.mark.parametrize("is_list_secret", [False, True])
def test_secrets_of_the_state_stay_secret(is_list_secret, run):
    sysctl = "apiVersion: v1alpha1\nkind: SysctlConfig\nparams:\n  # {}\n  {}\n"
    hidden = sysctl.format("canary-comment", "kernel.domainname: canary-one")
    public = sysctl.format("kept comment", "kernel.core_pattern: core-canary-two")
    texts = configurations(replace(ExampleCluster(), all=(hidden, public)))
    patches = secret([hidden]) if is_list_secret else [secret(hidden), public]
    password = resource("random:index/randomPassword:RandomPassword", "word", {"result": secret("canary-two")})
    user_data = resource("hcloud:index/server:Server", "server", {"userData": secret(texts["cp-1"])})
    result = run(export([password, user_data, *applies(texts, configPatches=patches)]))
    assert "canary" not in json.dumps(result) and len(result["secrets"]) == 3
    assert is_list_secret or "kept comment" in json.dumps(result["files"])


def test_secret_that_the_stack_file_needs_requires_consent(run):
    nodes = applies()
    nodes[0]["outputs"]["node"] = secret("10.1.0.11")
    error = run(export(nodes), code=1)
    assert "apply-cp-1:node, in " in error and "10.1.0.11" not in error
    assert run(export(nodes), "--plaintext=*:node")["nodes"]["cp-1"]["address"] == "10.1.0.11"


ENCRYPTED = export(applies(machineConfiguration={SIGNATURE: secret("")[SIGNATURE], "ciphertext": "v1:a:b"}))
CHECKPOINT = {"version": 3, "checkpoint": {"stack": "organization/old/dev", "latest": ENCRYPTED["deployment"]}}


@pytest.mark.parametrize(
    ("source", "state", "problem"),
    [
        ("pulumi", ENCRYPTED, "has its secrets encrypted"),
        ("pulumi", CHECKPOINT, "is a checkpoint file"),
        ("pulumi", export(None), "is not an exported Pulumi stack"),
        ("pulumi", export(applies(node=secret("") | {"plaintext": "hush"})), "has a malformed resource or secret"),
        ("tofu", ENCRYPTED, "is a Pulumi state"),
        ("tofu", CHECKPOINT, "is a Pulumi state"),
    ],
)
def test_unreadable_state_gets_a_command_that_works(source, state, problem, run):
    error = run(state, code=1, command=("import", source, "-", "--stack=new"))
    assert problem in error and "hush" not in error
    assert ("--show-secrets --stack dev " in error) == ("urn" in json.dumps(state))
    command = named_in(error, r"`pulumi stack export --show-secrets [^|]* \| talos-stacks ([^`]*)`")
    assert list(run(export(applies()), command=shlex.split(command))["nodes"]) == list(TEXTS)


def test_unfinished_update_of_a_node_is_rejected(run):
    first, *others = applies()
    for state in (
        export(others, pending_operations=[{"type": "creating", "resource": first}]),
        export([first | {"pendingReplacement": True}, *others]),
    ):
        error = run(state, code=1)
        assert "was interrupted" in error and first["urn"] in error
    chart = {"type": "updating", "resource": resource("kubernetes:helm.sh/v3:Release", "cilium", {})}
    assert len(run(export([first, *others], pending_operations=[chart]))["nodes"]) == 3


def test_states_that_have_nothing_to_import_are_rejected(run, tmp_path):
    assert "two stacks must not manage one cluster" in run(released(FORMAT_6, "lab", tmp_path), code=1)
    assert "`talos-stacks import tofu`" in run({"terraform_version": "1.9.0", "resources": []}, code=1)
    error = run(export([resource(tokens.SECRETS, "secrets", {})]), code=1)
    assert f"has no {tokens.CONFIGURATION_APPLY}, " in error and "import cluster" in error
    write_only = applies(machineConfiguration=None)
    error = run(export(write_only), code=1)
    assert write_only[0]["urn"] in error and "import cluster" in error
    assert tokens.PROXMOX_VM in run(export(applies()), "--adopt", code=1)
