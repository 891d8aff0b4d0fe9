"""On every platform, an update that has failed is never taken for done."""

from pathlib import Path
from typing import Any
from unittest.mock import patch

import pulumi
import pytest

from talos_stacks.simulator.fake_providers.resource import ProviderError
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.plugin import StepError
from tests.components.platforms.sites import KINDS, Site
from tests.e2e.support.small import small_cluster
from tests.state_entries import machines_by_node

pytestmark = pytest.mark.slow

WORKER = "small-worker"
LARGER = {"openstack": {"flavor": "m1.xlarge"}, "proxmox": {"memory": 8192}, "scaleway": {"type": "PRO2-XS"}}


def larger(kind: str) -> Any:
    cluster = small_cluster(kind)
    cluster["nodes"][1] |= LARGER[kind]
    return cluster


@pytest.fixture(scope="module", params=KINDS)
def failed(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Deployment:
    """A stack whose platform has refused to enlarge the worker."""
    stack = Deployment(Site(request.param, tmp_path_factory.mktemp(request.param)))
    stack.up(small_cluster(request.param))
    machine = type(stack.site.provider().resources[machines_by_node(stack.state.values())[WORKER]["type"]])
    with patch.object(machine, "update", side_effect=ProviderError("over quota")), pytest.raises(StepError):
        stack.up(larger(request.param))
    return stack


def test_same_update_fails_until_a_refresh_repeats_it(failed: Deployment, tmp_path: Path) -> None:
    stack, kind = failed.copy(tmp_path), failed.site.kind
    with pytest.raises(pulumi.RunError, match=rf"(?s)nothing was changed.* {WORKER}: over quota\n.*up --refresh"):
        stack.up(larger(kind))
    stack.refresh()
    assert [(step.operation, step.name) for step in stack.up(larger(kind))] == [("update", WORKER)]
    assert [call for call in stack.site.machines.calls if call[0] == "power"]


def test_reverted_update_warns_in_preview_and_changes_nothing(failed: Deployment, tmp_path: Path) -> None:
    stack, kind = failed.copy(tmp_path), failed.site.kind
    with patch.object(pulumi.log, "warn") as warn:
        stack.preview(small_cluster(kind))
    assert [call for call in warn.call_args_list if "an earlier update failed" in call.args[0]]
    stack.refresh()
    assert stack.up(small_cluster(kind)) == []
