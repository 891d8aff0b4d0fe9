"""Talos upgrades after manual changes, and of one node."""

import re
import shlex
from collections import Counter
from collections.abc import Iterator

import pytest

from tests.e2e.support.rehearsal import Rehearsal, next_patch
from tests.e2e.support.talosctl import reset, upgrade
from tests.e2e.support.upgrades import assert_converged, cluster_on, installations
from tests.versions import DEFAULT

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    with cluster_on(DEFAULT, tmp_path_factory.mktemp("cluster")) as rehearsal:
        yield rehearsal


def current_and_next_version(cluster: Rehearsal) -> tuple[str, str]:
    current = cluster.topology["versions"]["talos"]
    return current, next_patch(current)


def test_refresh_detects_manual_upgrade_and_reset_and_up_reverts_them(cluster: Rehearsal) -> None:
    name, (version, manual_version) = "lab-worker-01", current_and_next_version(cluster)
    image = next(entry["image"] for entry in reversed(cluster.journal("installed")) if entry["machine"] == name)
    since = len(cluster.journal())
    upgrade(cluster, name, image.replace(version, manual_version))
    reset(cluster, "lab-worker-02")
    after_reset = len(cluster.journal())
    assert cluster.steps() == {}, "a preview must not query the nodes"
    with cluster.confirming("lab-worker-02"):
        steps = cluster.steps("--refresh")
    assert steps[f"Release {name}"] == "update"
    replaced = {steps[f"{kind} lab-worker-02"] for kind in ("Release", "ConfigurationApply")}
    assert replaced <= {"replace", "create-replacement"}
    output = cluster.cli("diff", fails=True)
    hint = re.search(r"worker-02: in maintenance mode, without a machine config; .* run `([^`]*)`", output)
    assert hint, output
    cluster.command("env", *shlex.split(hint[1]), "--yes", "--skip-preview", "--non-interactive")
    entries = (
        entry for entry in cluster.journal()[since:] if (entry["event"], entry["machine"]) == ("installed", name)
    )
    assert [entry["version"] for entry in entries] == [manual_version, version]
    assert cluster.machines_with("configuration", after_reset) == ["lab-worker-02"]
    assert_converged(cluster)


def test_refresh_leaves_an_unreachable_node_unchanged(cluster: Rehearsal) -> None:
    cluster.power("lab-worker-02", "off")
    cluster.pulumi("refresh", "--yes", "--non-interactive")
    steps = cluster.steps()
    cluster.power("lab-worker-02", "on")
    assert steps == {} and cluster.journal("violation") == []


def test_canary_image_upgrades_only_its_node(cluster: Rehearsal) -> None:
    _, newer = current_and_next_version(cluster)
    cluster.topology["images"]["canary"] = cluster.topology["images"]["default"] | {"talos": newer}
    cluster.node("lab-worker-01")["image"] = "canary"
    cluster.save()
    since = len(cluster.journal())
    cluster.up()
    assert installations(cluster, since) == Counter({("lab-worker-01", newer): 1})
    assert_converged(cluster)
