"""A project whose Pulumi, nodes and Proxmox VE host are fakes."""

from unittest.mock import AsyncMock, Mock

import pytest

from talos_stacks.state.report import ProgramReport
from tests.cli.destroy.support import CLUSTER, write_stack
from tests.cli.memory_pulumi import memory_pulumi
from tests.e2e.support.small import small_cluster
from tests.lifecycle.updates.proxmox_host import POOL, PROVIDER, TOKEN, VM, ProxmoxHost
from tests.network import mock_http
from tests.state.entries import configured


@pytest.fixture(autouse=True)
def pulumi(tmp_path, monkeypatch):
    """A cluster on bare metal."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PULUMI_STACK", "lab")
    (tmp_path / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
    write_stack(small_cluster("bare-metal"))
    pulumi = memory_pulumi(tmp_path, monkeypatch)
    pulumi.resources = [CLUSTER, *configured("small-worker", "10.30.0.121")]
    pulumi.report = ProgramReport(deletion_obstacles=[])
    return pulumi


@pytest.fixture(autouse=True)
def connect(monkeypatch):
    """Every address has a route, and accepts the connection."""
    monkeypatch.setattr("asyncio.open_connection", connect := AsyncMock(return_value=(None, Mock())))
    return connect


@pytest.fixture
def host(pulumi, monkeypatch):
    """Move the cluster to Proxmox VE."""
    write_stack(small_cluster("proxmox"))
    pulumi.resources = [CLUSTER, PROVIDER, POOL, *configured("w-1", "10.30.0.121"), VM]
    pulumi.config = {"talos-stacks:proxmoxApiToken": {"value": TOKEN, "secret": True}}
    host = ProxmoxHost()
    mock_http(monkeypatch, host.respond)
    return host
