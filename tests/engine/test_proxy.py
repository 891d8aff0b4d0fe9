"""The runner's proxy variables."""

import grpc

from talos_stacks.engine.tools.shims import with_language_host
from tests.components.mocked import requests
from tests.e2e.support.small import small_cluster


def test_talos_provider_gets_only_loopback_endpoints_which_go_never_proxies(monkeypatch):
    monkeypatch.setenv("HTTPS_PROXY", "http://proxy.example.net:3128")
    kinds, registered = ("ConfigurationApply", "Bootstrap", "Kubeconfig"), requests(small_cluster("bare-metal"))
    (endpoint,) = {request.object["endpoint"] for (kind, _), request in registered.items() if kind in kinds}
    assert endpoint.startswith("127.0.0.1:")


def test_program_reaches_pulumi_without_the_proxy(tmp_path, monkeypatch):
    monkeypatch.setattr("talos_stacks.engine.tools.shims.find_project", lambda: tmp_path)
    server = grpc.server(None)
    address = f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
    server.start()
    # The server is no HTTP proxy, so a channel that takes it for one never connects.
    variables = with_language_host({"https_proxy": f"http://{address}", "no_proxy": "example.net"}, tmp_path / "pulumi")
    assert variables["no_grpc_proxy"] == "127.0.0.1,example.net"
    for name in ("https_proxy", "no_grpc_proxy"):
        monkeypatch.setenv(name, variables[name])
    with grpc.insecure_channel(address) as channel:
        grpc.channel_ready_future(channel).result(timeout=60)
    server.stop(grace=5).wait()
