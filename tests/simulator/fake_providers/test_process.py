"""A fake provider as a plugin process: start-up and shutdown."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import grpc
import pytest
from google.protobuf import empty_pb2
from pulumi.runtime.proto import provider_pb2 as proto
from pulumi.runtime.proto import provider_pb2_grpc

from talos_stacks.simulator.fake_providers.values import encode
from tests.waiting import eventually

pytestmark = pytest.mark.slow


@contextmanager
def start_plugin(package: str, engine: str) -> Iterator[tuple[subprocess.Popen[str], Any]]:
    command = [sys.executable, "-m", "talos_stacks.simulator.fake_providers", package, engine]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            port = int(process.stdout.readline())
            with grpc.insecure_channel(f"127.0.0.1:{port}") as channel:
                yield process, provider_pb2_grpc.ResourceProviderStub(channel)
        finally:
            process.kill()


@pytest.mark.parametrize(
    ("package", "version", "number"),
    [
        ("talos", "0.8.1", signal.SIGINT),
        ("openstack", "5.5.3", signal.SIGTERM),
        ("proxmoxve", "8.6.0", signal.SIGINT),
        ("scaleway", "1.53.0", signal.SIGTERM),
    ],
)
def test_plugin_serves_its_version_and_exits_cleanly_on_a_signal(
    package: str, version: str, number: signal.Signals, closed_port: int
) -> None:
    engine = f"127.0.0.1:{closed_port}"
    with start_plugin(package, engine) as (process, stub):
        assert stub.GetPluginInfo(empty_pb2.Empty()).version == version
        assert stub.Handshake(proto.ProviderHandshakeRequest(engine_address=engine)) is not None
        assert not stub.Configure(proto.ConfigureRequest(args=encode(CONFIGURATIONS[package]))).acceptSecrets
        process.send_signal(number)
        assert process.wait(60) == 0
        assert process.stderr is not None
        assert process.stderr.read() == ""


CONFIGURATIONS = {
    "talos": {"imageFactoryUrl": "https://127.0.10.2:8443"},
    "openstack": {
        "authUrl": "https://cloud.example.net:5000/v3",
        "region": "RegionOne",
        "applicationCredentialId": "0d5c1f6be2a44d7c8f0f3c9a7b6e5d41",
        "applicationCredentialSecret": "lab",
    },
    "proxmoxve": {
        "endpoint": "https://pve:8006",
        "apiToken": "root@pam!talos=4d46348e-69fd-4d16-9dc3-9d67ce5e1f09",
    },
    "scaleway": {
        "accessKey": "SCWXXXXXXXXXXXXXXXXX",
        "secretKey": "11111111-1111-1111-1111-111111111111",
        "projectId": "2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40",
        "region": "fr-par",
        "zone": "fr-par-1",
    },
}


def test_plugin_exits_when_pulumi_is_killed(closed_port: int) -> None:
    address = f"127.0.0.1:{closed_port}"
    script = (
        "import subprocess, sys, time\n"
        f"command = [sys.executable, '-m', 'talos_stacks.simulator.fake_providers', 'talos', '{address}']\n"
        "plugin = subprocess.Popen(command, stdout=subprocess.PIPE)\n"
        "plugin.stdout.readline()\n"
        "print(plugin.pid, flush=True)\n"
        "sys.stdin.read()\n"
    )
    command = [sys.executable, "-c", script]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as engine:
        assert engine.stdout is not None
        plugin = int(engine.stdout.readline())
        engine.kill()
    eventually(lambda: not is_running(plugin), what="the plugin to exit")


def is_running(process: int) -> bool:
    try:
        os.kill(process, 0)
    except ProcessLookupError:
        return False
    return Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
