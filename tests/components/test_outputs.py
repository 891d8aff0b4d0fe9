"""A topology and secrets with Outputs, which a preview may not know."""

import base64
import copy
import json
import re
from unittest.mock import AsyncMock

import pulumi
import pytest
from google.protobuf.json_format import MessageToDict
from pulumi.runtime import rpc
from talos_stacks.components.runtime.registry import current_program
from talos_stacks.components.state.migrations import StateReader
from talos_stacks.components.update import planning

from talos_stacks import BootImagesArgs, Cluster, ClusterArgs, MachineSecretsArgs
from talos_stacks.clients.talos import address_map, https
from talos_stacks.core import tokens
from talos_stacks.core.trees import put, value_at, walk
from talos_stacks.findings import format_path
from talos_stacks.machineconfig import make_plan
from talos_stacks.topology.loader import output_kinds
from tests.checkout import ROOT
from tests.components.changes.support import deployed_resources
from tests.components.mocked import plain, run_program
from tests.components.platforms.sites import KINDS
from tests.components.scaleway import SECRETS as SCALEWAY_SECRETS
from tests.components.scaleway import outputs as scaleway_outputs
from tests.e2e.support.small import OPEN_FORWARDS, small_cluster
from tests.topology import stacks
from tests.topology.samples import ID, cloud_cluster
from tests.versions import DEFAULT

pytestmark = pytest.mark.slow

CREDENTIALS = {
    "bare-metal": {},
    "proxmox": {"proxmoxApiToken": "root@pam!talos=none"},
    "openstack": {"openstackSecret": "openstack-password"},
    "scaleway": SCALEWAY_SECRETS,
}
WORKER, CONTROL_PLANE = "nodes[3].address", "nodes[1].address"


def bare_metal(**keys):
    roles = {"cp-1": "controlplane", "cp-2": "controlplane", "cp-3": "controlplane", "w-1": "worker", "w-2": "worker"}
    return {
        "name": "demo",
        "versions": dict(DEFAULT),
        "network": {"nodes": "192.0.2.0/24", "vip": "192.0.2.5", "gateway": "192.0.2.1", "interface": "eth0"},
        "platform": {"kind": "bare-metal"},
        "nodes": [
            {"name": name, "role": role, "address": f"192.0.2.{11 + index}", "installDisk": {"serial": name}}
            for index, (name, role) in enumerate(roles.items())
        ],
        **keys,
    }


def unknown(_value=None):
    return pulumi.Output.from_input(pulumi.UNKNOWN)


def with_outputs(topology, paths, convert=unknown):
    topology = copy.deepcopy(topology)
    by_name = {format_path(path): path for path, _ in walk(topology)}
    for path in map(by_name.get, paths):
        put(topology, path, convert(value_at(topology, path)))
    return topology


class Run:
    """A program with one cluster, whose values at ``paths`` are Outputs."""

    def __init__(self, topology, *paths, convert=unknown, config_secrets=dict, preview=True, folder=None, **options):
        def program():
            secrets = CREDENTIALS[topology["platform"]["kind"]] | config_secrets()
            args = ClusterArgs(with_outputs(topology, paths, convert), folder=folder, config_secrets=secrets)
            cluster = Cluster("main", args)
            self.unknown = current_program().unknown
            pulumi.CustomResource("example:index:Reader", "reader", cluster.outputs | {"kubeconfig": None})

        self.mocks = run_program(program, preview=preview, outputs=scaleway_outputs, **options)
        self.outputs = self.inputs("Reader", "reader")

    def inputs(self, kind, name):
        """Return a resource's inputs, with `rpc.UNKNOWN` for those that are unknown."""
        return plain(dict(MessageToDict(self.mocks.requests[kind, name].object)))

    def configs(self):
        names = (name for kind, name in self.mocks.requests if kind == "ConfigurationApply")
        return {name: self.inputs("ConfigurationApply", name)["machineConfigurationInput"] for name in names}

    def unknown_configs(self):
        return sorted(name for name, config in self.configs().items() if config == rpc.UNKNOWN)


@pytest.fixture(autouse=True)
def messages(monkeypatch):
    logged = []
    for level in ("info", "warn"):
        monkeypatch.setattr(pulumi.log, level, logged.append)
    return logged


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "patches/role/controlplane").mkdir(parents=True)
    return tmp_path


def write_patch(folder, text):
    (folder / "patches/role/controlplane/80-own.yaml.j2").write_text(text)


def deploy(monkeypatch, topology, *, is_stored=True):
    monkeypatch.setattr(StateReader, "resources", deployed_resources(make_plan(topology, patches=ROOT / "patches")))
    monkeypatch.setattr(StateReader, "has_secrets", True)
    monkeypatch.setattr(planning, "stored_topology", lambda _: topology if is_stored else None)


def output_paths(topology):
    texts = [path for path, value in walk(topology) if isinstance(value, str) and value != "auto"]
    if topology["platform"]["kind"] == "proxmox":
        texts = [path for path in texts if path[0] != "nodes" or "vmId" in topology["nodes"][path[1]]]
    return list(map(format_path, output_kinds(topology, texts)))


def existing_network(kind):
    topology = small_cluster(kind)
    platform = topology["platform"]
    if kind == "openstack":
        del platform["externalNetwork"]
        platform |= {"network": {"id": ID, "subnet": ID}, "securityGroups": [ID]}
        topology["firewall"] = {"talosApi": ["198.51.100.7/32"], "kubernetesApi": ["198.51.100.8/32"]}
    else:
        platform |= {"privateNetwork": ID, "gateway": {"address": "203.0.113.10", "id": ID}}
        platform["talosApi"] = {"open": True}
        topology |= OPEN_FORWARDS
    return topology


DUAL_STACK = bare_metal(
    endpoint="https://k8s.example.net:6443",
    apiServer={"certSANs": ["api.example.net", "192.0.2.7"], "loadBalancers": ["192.0.2.7", "203.0.113.7"]},
    remoteAccess={"talosEndpoints": ["talos.example.net"], "kubernetesUrl": "https://api.example.net:443"},
    firewall={"talosApi": ["198.51.100.0/24"]},
)
DUAL_STACK["network"] |= {"nodes": ["192.0.2.0/24", "fd00::/64"], "gateway": ["192.0.2.1", "fd00::1"]}
for number, entry in enumerate(DUAL_STACK["nodes"], 11):
    entry["address"] = [entry["address"], f"fd00::{number}"]
    routes = [{"to": "10.30.0.0/16", "via": "10.20.0.1"}]
    entry["otherLinks"] = {"eth1": {"addresses": [f"10.20.0.{number}/24"], "routes": routes}}
TOPOLOGIES = {
    "dual-stack": DUAL_STACK,
    "cloud": cloud_cluster(),
    **{kind: small_cluster(kind) for kind in KINDS},
    **{f"{kind}-network": existing_network(kind) for kind in ("openstack", "scaleway")},
}

for number, entry in enumerate(TOPOLOGIES["proxmox"]["nodes"], 301):
    entry |= {"vmId": number, "bridge": "vnet1"}


def every_output(name):
    topology = TOPOLOGIES[name]
    return topology, *output_paths(topology)


@pytest.mark.parametrize("name", TOPOLOGIES)
def test_known_outputs_give_the_inputs_of_plain_values_and_unknown_ones_show_no_substitute(name, messages):
    known, given = Run(*every_output(name), convert=pulumi.Output.from_input), Run(TOPOLOGIES[name])
    assert known.mocks.registered.keys() == given.mocks.registered.keys()
    assert known.configs() == given.configs()
    assert not any("not known yet" in message for message in messages)

    resources, usual = given.mocks.requests.keys(), set(messages)
    run = Run(*every_output(name))
    assert {kind for kind, _ in run.mocks.requests} == {kind for kind, _ in resources}
    assert [key for key in run.mocks.requests if run.unknown.is_in((key, run.inputs(*key)))] == []
    assert run.outputs["endpoint"] == run.outputs["nodes"] == run.outputs["talosconfig"] == rpc.UNKNOWN
    (note,) = set(messages) - usual
    assert re.match("not known yet: .*. The update runs the checks .*duplicate addresses", note)


@pytest.mark.parametrize("file", stacks.stack_files("valid"), ids=lambda file: file.stem)
def test_substitutes_cause_no_error_in_any_valid_topology(file):
    topology = stacks.cluster(file)
    paths = output_paths(topology)

    def program():
        for some in (paths, paths[::2], paths[1::2]):
            assert BootImagesArgs.from_topology(with_outputs(topology, some))

    run_program(program, preview=True)


def test_preview_contacts_no_substitute(monkeypatch):
    monkeypatch.setattr(https, "certificate", certificate := AsyncMock(return_value=None))
    run = Run(*every_output("dual-stack"), has_endpoint=True)
    assert not run.unknown.is_in((address_map.in_use().values(), address_map.proxies_in_use()))
    Run(bare_metal(endpoint="https://k8s.example.net:6443"), "endpoint", has_endpoint=True)
    assert [call.args[0] for call in certificate.await_args_list] == ["192.0.2.5"]


def test_draft_has_no_false_error_and_keeps_the_real_ones():
    def program():
        topology = with_outputs(DUAL_STACK, output_paths(DUAL_STACK))
        assert ClusterArgs(topology).validate().topology.name == "demo"
        assert MachineSecretsArgs.from_topology(topology).topology is None
        topology["nodes"][4]["name"] = "w-1"
        with pytest.raises(pulumi.RunError, match=r"^1 error;.*\n  nodes\[4\]\.name: w-1"):
            ClusterArgs(topology).validate()

    run_program(program, preview=True)


@pytest.mark.parametrize("is_stored", [True, False])
def test_unknown_address_of_one_deployed_node_changes_no_other_node(monkeypatch, messages, is_stored):
    deploy(monkeypatch, bare_metal(), is_stored=is_stored)
    given, usual = Run(bare_metal()), set(messages)
    run = Run(bare_metal(), WORKER)
    changed = {key for key in given.mocks.requests if given.inputs(*key) != run.inputs(*key)}
    assert {name for _, name in changed} <= {"w-1", "kubernetes", "reader"}
    assert run.inputs("Membership", "w-1")["address"] == rpc.UNKNOWN
    (note,) = set(messages) - usual
    assert note.startswith("not known yet: nodes[3].address. ")


def test_stored_value_that_is_now_taken_or_outside_the_network_is_no_substitute(monkeypatch):
    monkeypatch.setattr(planning, "stored_topology", lambda _: bare_metal(apiServer={"certSANs": ["a.example.net"]}))
    topology = bare_metal(apiServer={"certSANs": ["b.example.net", "a.example.net"]})
    topology["nodes"][4]["address"] = topology["nodes"][3]["address"]
    assert len(Run(topology, WORKER, "apiServer.certSANs[0]").unknown.invented_texts) == 2
    moved = json.loads(json.dumps(bare_metal()).replace("192.0.2.", "198.51.100."))
    assert Run(moved, WORKER).unknown.invented.texts == {"198.51.100.128"}
    assert Run(moved, "network.nodes").unknown.invented.texts == {"198.51.100.0/24"}


def test_new_unknown_endpoint_of_a_deployed_cluster_causes_no_finding(monkeypatch, messages):
    deploy(monkeypatch, bare_metal())
    Run(bare_metal())
    usual = set(messages)
    Run(bare_metal(endpoint="", apiServer={"loadBalancers": [""]}), "endpoint", "apiServer.loadBalancers[0]")
    (note,) = set(messages) - usual
    assert "another cluster at the endpoint" in note


def test_update_checks_the_real_values_before_it_registers_a_part():
    topology, registered = bare_metal(), []
    topology["nodes"][3]["address"] = "192.0.2.5"
    Run(topology, WORKER)

    def program():
        record = pulumi.ResourceOptions(transformations=[lambda args: registered.append(args.resource)])
        Cluster("main", ClusterArgs(with_outputs(topology, [WORKER], pulumi.Output.from_input)), record)

    with pytest.raises(pulumi.RunError, match=r"network\.vip: 192\.0\.2\.5 is also the address of w-1"):
        run_program(program)
    types = {vars(resource).get("_type") for resource in registered}
    assert types - {None} <= {tokens.CLUSTER, tokens.BRING_UP}


def test_preview_still_fails_for_an_error_in_a_known_value():
    topology = bare_metal()
    topology["nodes"][4]["address"] = "192.0.2.11"
    with pytest.raises(pulumi.RunError, match=r"^1 error;.*\n  nodes\[4\]\.address: .* also the address of cp-1"):
        Run(topology, WORKER)


@pytest.mark.parametrize("is_deployed", [True, False])
@pytest.mark.parametrize(
    "patch",
    [
        "machine: {env: {A: '{{ cluster.data.a | upper }}'}}",
        "machine: {network: {nameservers: ['{{ cluster.data.a }}']}}",
    ],
)
def test_only_the_configs_that_read_unknown_data_are_unknown(monkeypatch, folder, patch, is_deployed):
    topology = bare_metal(data={"a": "192.0.2.53"}, versions={**DEFAULT, "contract": "v1.11"})
    if is_deployed:
        deploy(monkeypatch, topology)
    write_patch(folder, patch)
    assert Run(topology, "data.a", folder=folder).unknown_configs() == ["cp-1", "cp-2", "cp-3"]


def test_values_that_decide_the_resources_are_rejected_together():
    topology = bare_metal(apiServer={"certSANs": []}, data={}, roles={"worker": {"nodes": {"image": "default"}}})
    topology["nodes"][4]["count"] = 2
    paths = ["name", "versions.talos", "nodes[0].name", "nodes[0].role", "nodes[2]", "nodes[4].address"]
    paths += ["nodes[4].count", "apiServer.certSANs", "data", "roles.worker.nodes.image"]
    with pytest.raises(pulumi.RunError) as error:
        Run(topology, *paths, CONTROL_PLANE)
    assert re.findall(r"  (\S+): cannot be a Pulumi Output, .*; pass a plain value", str(error.value)) == paths


def test_vm_id_cannot_come_from_an_output():
    with pytest.raises(pulumi.RunError, match=r"nodes\[1\]\.vmId: is required if the node's address is an Output"):
        Run(small_cluster("proxmox"), "nodes[1].address", convert=pulumi.Output.from_input)


def test_misspelled_key_with_an_output_is_reported_as_misspelled():
    with pytest.raises(pulumi.RunError, match='endpont: unknown key; did you mean "endpoint"'):
        Run(bare_metal(endpont=""), "endpont")


@pytest.mark.parametrize(
    ("value", "preview", "problem"),
    [
        (None, True, "is an Output of None, but must be one string"),
        (["192.0.2.14"], True, "is an Output of the type list, but must be one string"),
        (None, False, "is an Output without a value; .* --target"),
        ("worker", True, "worker is not a valid IP address"),
    ],
)
def test_output_with_a_wrong_value_is_rejected_with_its_location(value, preview, problem):
    with pytest.raises(pulumi.RunError, match=rf"nodes\[3\]\.address: {problem}"):
        Run(bare_metal(), WORKER, convert=lambda _: pulumi.Output.from_input(value), preview=preview)


def test_secret_in_the_topology_is_rejected_without_its_value():
    with pytest.raises(pulumi.RunError, match=r"data\.token: is a secret.*config_secrets") as error:
        Run(bare_metal(data={"token": "hunter2"}), "data.token", convert=pulumi.Output.secret)
    assert "hunter2" not in str(error.value)


def test_coroutine_is_an_input_too():
    async def later(value):
        return value

    assert Run(bare_metal(), WORKER, convert=later).inputs("Membership", "w-1")["address"] == "192.0.2.14"


def test_resource_that_is_named_after_an_unknown_value_shows_its_location():
    run = Run(small_cluster("openstack"), "network.nodes")
    assert run.inputs("SecGroupRule", "controlplane-icmp-<network.nodes>")["remoteIpPrefix"] == rpc.UNKNOWN
    assert run.inputs("Subnet", "subnet")["allocationPools"] == [{"start": rpc.UNKNOWN, "end": rpc.UNKNOWN}]


def test_saved_plan_is_rejected_only_with_unknown_values(monkeypatch):
    monkeypatch.setattr(planning, "option_values", lambda *_, stack: ["plan.json"])
    Run(bare_metal(), WORKER, convert=pulumi.Output.from_input)
    with pytest.raises(pulumi.RunError, match=r"--save-plan plan\.json: only the update knows nodes\[3\]\.address"):
        Run(bare_metal(), WORKER)


def test_patch_reads_a_secret_of_the_program(folder, messages):
    write_patch(folder, "machine: {env: {TOKEN: {{ secret('token') }} }}")
    run = Run(bare_metal(), folder=folder, config_secrets=lambda: {"token": pulumi.Output.from_input("hunter2hunter2")})
    assert "hunter2hunter2" in run.configs()["cp-1"]
    for request in run.mocks.requests.values():
        inputs = MessageToDict(request.object)
        shown = [value for value in inputs.values() if not rpc.is_rpc_secret(value)]
        assert "hunter2" not in str(shown) and base64.b64encode(b"hunter2hunter2").decode() not in str(shown)

    run = Run(bare_metal(), folder=folder, config_secrets=lambda: {"token": unknown()})
    assert run.unknown_configs() == ["cp-1", "cp-2", "cp-3"]
    assert any(message.startswith("not known yet: ClusterArgs.config_secrets.token. ") for message in messages)


@pytest.mark.parametrize("kind", ["proxmox", "openstack", "scaleway"])
def test_platform_takes_an_unknown_credential(kind):
    run = Run(small_cluster(kind), config_secrets=lambda: {name: unknown() for name in CREDENTIALS[kind]})
    assert run.mocks.requests.keys() == Run(small_cluster(kind)).mocks.requests.keys()


@pytest.mark.parametrize(
    ("secrets", "problem"),
    [({"token": 12345678}, "token: is an Output of the type int"), ({"machineSecrets": ""}, "machineSecrets: is read")],
)
def test_unusable_secret_is_rejected(secrets, problem):
    with pytest.raises(pulumi.RunError, match=f"ClusterArgs.config_secrets.{problem}"):
        Run(bare_metal(), config_secrets=lambda: secrets)
