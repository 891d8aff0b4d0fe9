"""No update continues from values that the platform has rejected."""

import pulumi
import pytest
from talos_stacks.components.state.guards import require_refresh_after_failure
from talos_stacks.components.state.migrations import StateReader

from talos_stacks.state.proxmox import MANUAL, HostOutage
from tests.components.mocked import requests
from tests.components.platforms.sites import SECRETS
from tests.examples import lab_cluster
from tests.state.replacement import vm
from tests.topology.samples import staging

URN = vm(1)["urn"]
FAILED = vm(1, initErrors=[f"updating {URN}: no such datastore"], outputs={"nodeName": "pve2"})


@pytest.fixture
def preview(monkeypatch):
    """Return a function that checks a state in a preview, and returns the warnings."""

    def check(*arguments, **options):
        warnings = []
        monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: True)
        monkeypatch.setattr(pulumi.log, "warn", warnings.append)
        require_refresh_after_failure(*arguments, **options)
        return warnings

    return check


@pytest.mark.parametrize("is_foundation", [False, True])
def test_program_stops_until_a_refresh(is_foundation, monkeypatch):
    monkeypatch.setattr(StateReader, "resources", [FAILED])
    cluster, foundation = (None, staging()) if is_foundation else (lab_cluster(), None)
    with pytest.raises(pulumi.RunError, match=r"(?s)w-1: no such datastore.*up --refresh"):
        requests(cluster, foundation=foundation, secrets=SECRETS, preview=False)


@pytest.mark.parametrize("has_new_credential", [False, True])
def test_preview_only_warns(preview, has_new_credential):
    (warning,) = preview([FAILED], has_new_credential=has_new_credential)
    assert "no such datastore" in warning and "pve2" not in warning
    assert ("talos-stacks recover" in warning) is has_new_credential


def test_intact_vm_or_one_that_is_given_up_needs_no_refresh(preview):
    assert preview([vm(1)]) == preview([FAILED], HostOutage(urns=[URN])) == []


@pytest.mark.parametrize(
    ("outage", "advice"),
    [
        (HostOutage(["pve2"]), MANUAL),
        (HostOutage(["pve1"], held={"w-1": "pve1"}), MANUAL),
        (HostOutage(["pve2"], rebuild_obstacles={"w-1": "restore etcd"}), "restore etcd"),
    ],
)
def test_offline_host_that_prevents_the_refresh_is_named(preview, outage, advice):
    (warning,) = preview([FAILED], outage)
    assert outage.offline[0] in warning and advice in warning
