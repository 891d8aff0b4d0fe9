"""The example programs for Hetzner Cloud and AWS, under mocks. `make check` type-checks them against their SDKs."""

import json
import shutil
import zlib

import pulumi
import pytest
import yaml
from talos_stacks.components.testing import Monitor

from talos_stacks import run_with_mocks
from tests.checkout import ROOT
from tests.components.offline import no_network  # noqa: F401 - an autouse fixture

pytestmark = pytest.mark.slow

ADMIN, LOAD_BALANCER = "192.0.2.0/28", "192.0.2.200"
ADDRESSES = {
    "cp-1": "203.0.113.17",
    "cp-2": "198.51.100.4",
    "cp-3": "192.0.2.99",
    "worker-1": "198.51.100.204",
    "worker-2": "203.0.113.250",
}
PRIVATE = {name: f"10.0.1.{number}" for number, name in zip((11, 12, 13, 21, 22), ADDRESSES, strict=True)}
SERVER = "hcloud:index/server:Server"
EXAMPLE = ROOT / "docs/examples/hetzner"


def id_of(name):
    return zlib.crc32(name.encode())


class Hetzner(pulumi.runtime.Mocks):
    """Assigns numeric IDs and scattered addresses."""

    def __init__(self, *, has_resources=True):
        self.has_resources = has_resources

    def new_resource(self, args):
        if not args.typ.startswith("hcloud:"):
            return None, {}
        outputs = {"ipv4Address": ADDRESSES.get(args.name), "ipv4": LOAD_BALANCER}
        return str(id_of(args.name)), outputs if self.has_resources else {}

    def call(self, args):
        return {}, []


def run(mocks, folder=EXAMPLE, **config):
    config = {f"hetzner:{key}": value for key, value in {"adminNetwork": ADMIN, **config}.items()}
    return run_with_mocks(folder=folder, config=config, mocks=mocks)


def test_first_preview_shows_every_node_and_the_url_for_the_snapshot():
    stack = run(Hetzner(has_resources=False))
    assert stack.outputs["imageUrl"].endswith("/hcloud-amd64.raw.xz")
    assert stack.resources[SERVER].keys() == stack.resources["talos-lifecycle:index:Membership"].keys() == {*ADDRESSES}


def test_nodes_are_behind_the_firewall_and_the_load_balancer_and_keep_their_snapshot(monkeypatch):
    ignored, register = {}, Monitor.RegisterResource

    def record(monitor, request):
        ignored[request.type, request.name] = list(request.ignoreChanges)
        return register(monitor, request)

    monkeypatch.setattr(Monitor, "RegisterResource", record)
    stack = run(Hetzner(), snapshot="4711")
    for name, address in ADDRESSES.items():
        server, config = stack.resources[SERVER][name], stack.machine_configs[name]
        assert (server["image"], ignored[SERVER, name]) == ("4711", ["image"])
        assert server["firewallIds"] == [id_of("nodes")] and "userData" not in server
        assert "https://10.0.1.250:6443" in config and "/hcloud-installer/" in config
        assert [other for other in ADDRESSES.values() if f"- {other}\n" in config] == [address]
    assert_reached_from_outside(stack, LOAD_BALANCER)
    (rule,) = stack.resources["hcloud:index/firewall:Firewall"]["nodes"]["rules"]
    assert (rule["port"], rule["sourceIps"]) == ("50000", [ADMIN])


def assert_reached_from_outside(stack, api_server):
    (provider,) = stack.resources["pulumi:providers:talos-lifecycle"].values()
    assert json.loads(provider["publicAddresses"]) == {PRIVATE[name]: public for name, public in ADDRESSES.items()}
    (context,) = yaml.safe_load(stack.outputs["talosconfig"])["contexts"].values()
    assert (context["endpoints"], context["nodes"]) == ([*ADDRESSES.values()][:3], [*PRIVATE.values()])
    assert f"server: https://{api_server}:6443" in stack.outputs["kubeconfig"]
    assert "--iface-can-reach=10.0.1.0" in stack.machine_configs["cp-1"]


class Aws(Hetzner):
    def new_resource(self, args):
        if not args.typ.startswith("aws:"):
            return None, {}
        outputs = {
            "privateIp": PRIVATE.get(args.name),
            "publicIp": ADDRESSES.get(args.name),
            "dnsName": "api.example.net",
        }
        return f"{args.name}-id", outputs if self.has_resources else {}


def run_aws(mocks):
    config = {"talos-aws:adminNetwork": ADMIN, "talos-aws:ami": "ami-1"}
    return run_with_mocks(folder=EXAMPLE.with_name("aws"), config=config, mocks=mocks)


def test_cluster_on_aws_needs_no_patch_and_no_waiver():
    stack = run_aws(Aws())
    assert all("/aws-installer/" in config for config in stack.machine_configs.values())
    assert_reached_from_outside(stack, "api.example.net")
    assert run_aws(Aws(has_resources=False)).resources["talos-lifecycle:index:Membership"].keys() == {*ADDRESSES}


def test_retiring_worker_keeps_its_server_for_one_update():
    stack = run(Hetzner(), snapshot="4711", retire=["worker-2"])
    assert "worker-2" in stack.resources[SERVER] and "worker-2" not in stack.machine_configs


def test_invalid_topology_fails_with_its_error_while_the_machines_are_held(tmp_path):
    """The SDK then stops the servers of the machines' hooks at once, which must not crash the process."""
    program = (EXAMPLE / "__main__.py").read_text().replace('"name": "hetzner"', '"nmae": "hetzner"')
    (shutil.copytree(EXAMPLE, tmp_path / "project") / "__main__.py").write_text(program)
    with pytest.raises(pulumi.RunError, match='did you mean "name"'):
        run(Hetzner(), tmp_path / "project")
