"""The first preview reports a missing route, and does not fail."""

from ipaddress import ip_address
from unittest.mock import Mock

import pytest
from talos_stacks.components.rollout.hardware_gate import require_direct_routes

from talos_stacks.lifecycle.node import direct_route
from talos_stacks.state.deployed import AppliedConfig, DeployedState
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster

RUNNING = DeployedState(nodes={"small-controlplane": AppliedConfig("urn", "10.30.0.111", "")})


@pytest.mark.parametrize(("state", "is_reported"), [(DeployedState(), True), (RUNNING, False)], ids=["new", "running"])
async def test_only_the_first_preview_warns(
    state: DeployedState, is_reported: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("pulumi.runtime.is_dry_run", lambda: True)
    monkeypatch.setattr("pulumi.log.warn", warn := Mock())
    monkeypatch.setattr(direct_route, "source_address", lambda _: ip_address("192.168.1.20"))
    await require_direct_routes(load(small_cluster("openstack")), state, ())
    assert ("set platform.talosApi.open" in str(warn.call_args)) is is_reported
