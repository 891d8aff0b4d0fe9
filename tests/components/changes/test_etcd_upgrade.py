"""Changing the etcd version of a running cluster, with Talos or with its image.

Talos 1.14 raised etcd from v3.6 to v3.7, so the tests of that step name both releases.
"""

from dataclasses import replace

import pytest
from talos_stacks.components.changes.kubernetes_version import (
    check_etcd_arguments,
    check_etcd_patch_release,
    check_etcd_steps,
)

from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS, ETCD
from talos_stacks.state.deployed import InstalledTalos
from tests.components.changes.small_stacks import RETIRE, Small, assert_reports, waivers
from tests.components.changes.support import (
    change_of,
    combined,
    errors,
    errors_for,
    lab_plan,
    other_warnings,
    unchanged,
    versions,
    waive,
)
from tests.documents import document
from tests.versions import CONTRACT_1_13

pytestmark = pytest.mark.slow

TALOS_1_13, TALOS_1_14 = versions(**CONTRACT_1_13), versions(**CONTRACT_1_13 | {"talos": "v1.14.1"})


def write_etcd(patches, settings):
    (patches / "controlplane/90-etcd.yaml").write_text(f"cluster: {{etcd: {{{settings}}}}}\n")


def pin(patches, tag):
    write_etcd(patches, f"image: 'registry.k8s.io/etcd:{tag}'")


def test_talos_downgrade_that_takes_etcd_back_is_rejected():
    (error,) = errors_for(TALOS_1_13, deployed=lab_plan(TALOS_1_14))
    assert error.startswith("versions.talos: v1.13.9 takes etcd from v3.7 back to v3.6, which cannot start on newer")
    assert errors_for(combined(TALOS_1_13, waive("etcd-upgrade")), deployed=lab_plan(TALOS_1_14)) == []


def test_partial_upgrade_can_be_rolled_back():
    change = change_of(start=CONTRACT_1_13)
    for name in ("lab-controlplane-01", "lab-controlplane-02"):
        change.state.releases[name] = InstalledTalos("v1.14.1", change.plan.schematics[name].id)
    assert errors(change) == []


def test_pinned_image_allows_the_talos_downgrade(patches):
    pin(patches, "v3.6.12")
    assert errors_for(TALOS_1_13, deployed=lab_plan(TALOS_1_14, patches), patches=patches) == []


def test_image_of_an_earlier_minor_version_is_rejected(patches):
    running = ETCD[DEFAULT_TALOS.contract]
    earlier = replace(running, minor=running.minor - 1)
    member = document("EtcdMemberConfig", image=f"registry.k8s.io/etcd:{earlier}.12")
    (patches / "controlplane/90-etcd.yaml").write_text(member)
    (error,) = errors_for(unchanged, patches=patches)
    assert error.startswith("patches/controlplane/90-etcd.yaml:3 (") and f"from {running} back to {earlier}" in error


def test_image_cannot_be_pinned_during_the_talos_upgrade(patches):
    pin(patches, "v3.6.12")
    (error,) = errors_for(TALOS_1_14, patches=patches, start=CONTRACT_1_13)
    assert "Talos is upgraded first, so set the image in a separate update" in error


def test_etcd_cannot_skip_a_minor_version(patches):
    pin(patches, "v3.5.26")
    skipped, image = errors_for(TALOS_1_14, deployed=lab_plan(TALOS_1_13, patches))
    assert "takes etcd from v3.5 to v3.7, but etcd cannot skip a minor version" in skipped
    assert "etcd v3.5 lacks the flag feature-gates" in image


@pytest.mark.parametrize(
    ("flag", "problem"),
    [
        ("experimental-compaction-batch-limit: '500'", "which etcd v3.7 does not have"),
        ("feature-gates: LeaseCheckpoint=true", "which this Talos version sets itself"),
    ],
)
def test_flag_must_be_removed_before_the_talos_upgrade(patches, flag, problem):
    write_etcd(patches, f"extraArgs: {{{flag}}}")
    (error,) = errors_for(TALOS_1_14, deployed=lab_plan(TALOS_1_13, patches))
    assert error.startswith("versions.talos: v1.14.1 does not start etcd with the applied flag ") and problem in error


def test_new_control_plane_with_an_older_etcd_is_rejected():
    def add_older(cluster):
        cluster["images"]["newer"] = cluster["images"]["default"] | {"talos": "v1.14.1"}
        older = cluster["nodes"][0] | {"name": "cp-4", "address": "127.0.10.40"}
        cluster["nodes"] = [*(node | {"image": "newer"} for node in cluster["nodes"]), older]

    (error,) = errors_for(add_older, deployed=lab_plan(TALOS_1_14), start=CONTRACT_1_13)
    assert "gives cp-4 etcd v3.6, which is older than the running etcd v3.7 and cannot join it" in error


def test_upgrade_from_an_early_patch_release_is_rejected():
    recent, early = (change_of(TALOS_1_14, start=CONTRACT_1_13, talos=talos) for talos in ("v1.13.9", "v1.13.0"))
    assert errors(recent) == other_warnings(recent) == []
    (error,) = errors(early)
    assert error.endswith("which etcd advises against; upgrade to the latest Talos v1.13 first [etcd-upgrade]")


@pytest.mark.parametrize("is_older", [True, False])
def test_successor_of_the_only_control_plane_must_be_able_to_join(is_older):
    def single(cluster):
        cluster["nodes"] = cluster["nodes"][:1]

    def successor(cluster):
        first = cluster["nodes"][0]
        cluster["nodes"] = [first | {"retire": True}, first | {"name": "next", "address": "127.0.10.99"}]

    old, new = (TALOS_1_14, TALOS_1_13) if is_older else (TALOS_1_13, TALOS_1_14)
    found = errors_for(combined(successor, new), deployed=lab_plan(combined(single, old)))
    assert ["gives next etcd v3.6, which is older" in error for error in found] == [True] * is_older


BY_DIGEST = f"@sha256:{'0' * 64}"
OWN_INSTALLER = {"all/70-own.yaml": "machine: {install: {image: 'registry.example.net/talos:v1.14.1'}}"}


def on_talos(talos, image="", names="cp1", folder="controlplane", **nodes):
    """Return a stack whose patch in ``folder`` may pin etcd to a tag or a digest."""
    patches = (
        {f"{folder}/70-etcd.yaml": f"cluster: {{etcd: {{image: 'registry.k8s.io/etcd{image}'}}}}"} if image else {}
    )
    return Small(names, {"versions": CONTRACT_1_13 | {"talos": talos}}, patches, **nodes)


@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        (on_talos("v1.14.1", ":v3.6.10"), on_talos("v1.14.1"), "set the etcd image to v3.6.11 or later first"),
        (on_talos("v1.14.1", ":v3.6.11"), on_talos("v1.14.1"), ""),
        (on_talos("v1.14.1", ":v3.6.10"), on_talos("v1.14.1", ":v3.6.11"), ""),
        (on_talos("v1.14.1", ":v3.6.10"), on_talos("v1.14.1", BY_DIGEST), ""),
        (on_talos("v1.13.1"), on_talos("v1.14.1"), ""),
    ],
    ids=["too old", "first safe image", "repair", "unknown target", "first safe Talos"],
)
def test_next_minor_version_of_etcd_needs_a_safe_patch_release(between, old, new, error):
    assert_reports(check_etcd_patch_release(between(old, new)), error)


@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        (on_talos("v1.14.1", ":v3.6.12"), on_talos("v1.14.1"), ""),
        (on_talos("v1.14.1", BY_DIGEST), on_talos("v1.14.1", ":v3.6.12"), ""),
        (
            on_talos("v1.14.1", BY_DIGEST, "cp1 cp2 cp3", folder="node/cp1"),
            on_talos("v1.13.9", BY_DIGEST, "cp1 cp2 cp3", folder="node/cp1"),
            "",
        ),
        (on_talos("v1.14.1"), on_talos("v1.14.1", BY_DIGEST, "cp1 cp2", folder="node/cp2"), ""),
        (on_talos("v1.14.1"), Small("cp1", {"versions": CONTRACT_1_13, **waivers("installer")}, OWN_INSTALLER), ""),
        (
            Small(keys={"versions": CONTRACT_1_13, "images.next": {"talos": "v1.14.1"}}, cp1={"image": "next"}),
            on_talos("v1.13.9", "", "cp1 cp2 w1 w2", cp1=RETIRE, w1=RETIRE, w2=RETIRE),
            "gives cp2 etcd v3.6, which is older",
        ),
    ],
    ids=["next minor", "unknown", "one unknown", "unknown joins", "not upgraded", "workers retire too"],
)
def test_step_of_etcd_is_judged_if_the_versions_of_all_members_are_known(between, old, new, error):
    assert_reports(check_etcd_steps(between(old, new)), error)


def test_flag_that_no_known_etcd_has_does_not_block_the_talos_upgrade(between):
    change = between(on_talos("v1.13.9"), on_talos("v1.14.1"))
    applied = change.state.nodes["cp1"]
    assert "    etcd:\n" in applied.text
    text = applied.text.replace("    etcd:\n", "    etcd:\n        extraArgs: {unheard: a}\n")
    change.state.nodes["cp1"] = replace(applied, text=text)
    assert_reports(check_etcd_arguments(change))
