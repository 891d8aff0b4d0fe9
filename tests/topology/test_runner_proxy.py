"""The runner's proxy variables, as the Talos provider plugin reads them."""

import grpc
import pulumi
import pytest

from talos_stacks.pulumi_cli.shims import with_language_host
from talos_stacks.topology import load
from talos_stacks.topology.runner_proxy import is_direct, proxy_conflict
from tests.components.mocked import requests
from tests.e2e.support.small import small_cluster

PROXY = "http://user:hunter2@proxy.example.net:3128"


@pytest.mark.parametrize(
    ("host", "no_proxy", "direct"),
    [
        ("10.1.2.3", "", False),
        ("127.0.10.11", "", True),
        ("10.1.2.3", "example.net, *", True),
        ("10.1.2.3", "example.net, 10.1.2.3 ", True),
        ("10.1.2.3", "10.1.2.30", False),
        ("10.1.2.3", "10.1.2.3:50000", True),
        ("10.1.2.3", "10.1.2.3:6443", False),
        ("10.1.2.3", "10.1.9.9/16", True),
        ("10.1.2.3", "10.2.0.0/16,fd00::/8", False),
        ("10.1.2.3", "10.*,10.1.2.,.3,10.0.0.0/255.0.0.0", False),
        ("10.1.2.3", "example.net 10.1.2.3", False),
        ("fd00::3", "FD00:0::3", True),
        ("fd00::3", "[fd00::3]:50000", True),
        ("fd00::3", "[fd00::3]", False),
        ("fd00::3", "fd00::/64", True),
    ],
)
def test_no_proxy_is_matched_as_go_does(host, no_proxy, direct):
    assert is_direct(host, "50000", no_proxy) is direct


@pytest.mark.parametrize("variable", ["HTTPS_PROXY", "https_proxy"])
def test_conflict_names_the_network_that_resolves_it_and_not_the_password(variable):
    topology = load(small_cluster("proxmox"))
    network = str(topology.network.nodes[0])
    problem, fix = proxy_conflict(topology, {variable: PROXY})
    assert problem.startswith(variable) and topology.nodes[0].name in problem and "hunter2" not in problem
    assert fix == f"add {network} to NO_PROXY"
    assert proxy_conflict(topology, {variable: PROXY, "no_proxy": network}) is None
    both = {variable: PROXY, "no_proxy": network, "NO_PROXY": "localhost"}
    assert proxy_conflict(topology, both)[1] == f"add {network} to NO_PROXY and no_proxy"


def test_proxy_for_plain_http_is_no_conflict():
    assert (
        proxy_conflict(load(small_cluster("proxmox")), {"HTTP_PROXY": PROXY, "ALL_PROXY": PROXY, "HTTPS_PROXY": ""})
        is None
    )


def test_nodes_behind_a_gateway_need_an_exception_for_the_gateway():
    cluster = small_cluster("scaleway")
    cluster["platform"]["talosApi"] = {"open": True}
    topology = load(cluster)
    variables = {"HTTPS_PROXY": PROXY, "NO_PROXY": str(topology.network.nodes[0])}
    assert proxy_conflict(topology, variables)[1] == "add 203.0.113.10 to NO_PROXY"


def test_update_is_rejected_and_preview_warns(monkeypatch):
    for name in ("no_proxy", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HTTPS_PROXY", PROXY)
    warnings = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    with pytest.raises(pulumi.RunError, match="nothing was changed\n  HTTPS_PROXY sends the Talos provider"):
        requests(small_cluster("bare-metal"))
    assert requests(small_cluster("bare-metal"), preview=True)
    assert any(warning.startswith("an update from this environment is rejected") for warning in warnings)


def test_program_reaches_pulumi_without_the_proxy(tmp_path, monkeypatch):
    monkeypatch.setattr("talos_stacks.pulumi_cli.shims.find_project", lambda: tmp_path)
    server = grpc.server(None)
    address = f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
    server.start()
    # The server is no HTTP proxy, so a channel that takes it for one never connects.
    variables = with_language_host({"https_proxy": f"http://{address}", "no_proxy": "example.net"})
    assert variables["no_grpc_proxy"] == "127.0.0.1,example.net"
    for name in ("https_proxy", "no_grpc_proxy"):
        monkeypatch.setenv(name, variables[name])
    with grpc.insecure_channel(address) as channel:
        grpc.channel_ready_future(channel).result(timeout=60)
    server.stop(0)
