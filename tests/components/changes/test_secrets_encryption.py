"""Encryption at rest that an edit changes for a cluster that lives."""

import shutil
from pathlib import Path
from typing import Any

import pytest

from components.changes.analysis import Edits
from tests.components.changes.test_analysis import ROOT, edits, plan

STEP = "(docs/kubeadm.md, Encryption at rest)"
OLD, NEW = "v1.13.9", "v1.14.1"


def changed(
    before: str | None, after: str | None, talos: str = NEW, *, runs: str = "", contract: str = "v1.13", **more: Any
) -> Edits:
    """A cluster that lives with one word in the stack file, or none, and then has another one there."""

    def setting(word: str | None, version: str, **rest: Any) -> Any:
        def edit(cluster: Any) -> None:
            cluster["apiServer"] = {"encryption": word} if word else {}
            cluster["versions"] |= {"talos": version, "contract": contract}
            cluster.update(rest)

        return edit

    then = plan(setting(before, runs or talos))
    return edits(setting(after, talos, **more), then=then, runs=runs or talos, contract=contract)


@pytest.mark.parametrize(
    ("before", "after"),
    [("none", "reads"), ("reads", "writes"), ("reads", None), ("writes", "reads"), (None, "writes"), (None, "reads")],
)
def test_a_step_after_which_all_read_what_the_others_write_is_taken(before: str | None, after: str | None) -> None:
    found = changed(before, after)
    assert found.refused == found.warnings == []


@pytest.mark.parametrize(
    ("before", "after", "between"), [("none", "writes", "reads"), ("none", None, "reads"), ("writes", "none", "reads")]
)
def test_a_step_that_is_left_out_is_named(before: str | None, after: str | None, between: str) -> None:
    (refused,) = map(str, changed(before, after).refused)
    assert refused.startswith("apiServer.encryption: ")
    assert refused.endswith(f"; write `{between}` and run `up` before anything else {STEP}")


def test_the_next_step_is_said_and_that_old_secrets_are_not_encrypted_yet() -> None:
    assert "API servers can read encrypted Secrets after this run: then `apiServer.encryption` can be `writes`" in (
        changed("none", "reads").notes
    )
    (said,) = (note for note in changed("reads", "writes").notes if "at rest" in note)
    assert said.endswith("`talos-stacks kubeadm finish --yes` does that after the run")


def test_secrets_that_were_never_encrypted_are_read_until_somebody_says_otherwise() -> None:
    (refused,) = map(str, changed("reads", None, contract="v1.14").refused)
    assert "could no longer read the Secrets that they write now; write `writes` and run `up`" in refused


@pytest.mark.parametrize(
    ("before", "after", "contract", "gone"),
    [("writes", None, "v1.14", "identity"), ("reads", "none", "v1.13", "secretbox key2")],
)
def test_what_only_older_secrets_need_is_taken_away_with_a_warning(
    before: str, after: str | None, contract: str, gone: str
) -> None:
    found = changed(before, after, contract=contract)
    assert found.refused == []
    (warning,) = map(str, found.warnings)
    assert f"takes {gone} away: nobody can read Secrets that were written with it; put back what it was" in warning


def test_before_talos_1_14_the_stack_file_accepts_what_cannot_be_read_meanwhile() -> None:
    (refused,) = map(str, changed("none", None, OLD).refused)
    assert refused.startswith("rollout.acceptUnreadableSecrets: encryption at rest is turned on (lab-controlplane-01, ")
    assert "those without cannot read Secrets that are written" in refused
    assert "choose a quiet time and set it to true for this run" in refused
    found = changed("none", None, OLD, rollout={"acceptUnreadableSecrets": True})
    assert found.refused == found.warnings == []
    assert any("`talos-stacks kubeadm finish --yes` does that after the run" in note for note in found.notes)


def test_a_key_that_a_patch_takes_away_counts_as_well(tmp_path: Path) -> None:
    patches = tmp_path / "patches"
    shutil.copytree(ROOT / "patches", patches)
    (patches / "controlplane").mkdir(exist_ok=True)
    (patches / "controlplane/70-x.yaml").write_text("cluster: {secretboxEncryptionSecret: {$patch: delete}}\n")
    waiver = {"check": "machine-secrets", "reason": "kubeadm's API servers have none"}
    without = plan(lambda cluster: cluster.update(waivers=[*cluster.get("waivers", []), waiver]), patches)
    (refused,) = map(str, edits(lambda cluster: None, then=without).refused)
    assert refused.startswith("rollout.acceptUnreadableSecrets: ")


def test_before_talos_1_14_a_key_is_never_taken_away() -> None:
    (refused,) = map(str, changed(None, "none", OLD).refused)
    assert refused.endswith("could no longer read the Secrets that they write now; put the key back")


def test_talos_1_14_does_not_start_on_machines_that_older_ones_left_without_a_key() -> None:
    for word in ("none", "reads", "writes"):
        (refused,) = map(str, changed("none", word, NEW, runs=OLD).refused)
        assert refused.startswith("versions.talos: v1.14.1 does not start with the configuration of lab-controlplane-0")
        assert refused.endswith(f"turn it on with the Talos that runs, then upgrade {STEP}")
    assert changed(None, None, NEW, runs=OLD).refused == []
    (refused,) = map(str, changed("none", "none", OLD, images={"default": {"talos": NEW}}).refused)
    assert refused.startswith("images.default.talos: v1.14.1 does not start with the configuration of lab-controlplane")


def test_a_run_that_ended_early_goes_on_and_is_not_sent_back() -> None:
    found = changed("none", None, OLD)
    found.record.nodes["lab-controlplane-01"] = edits(lambda cluster: None).record.nodes["lab-controlplane-01"]
    assert found.refused == []


def test_what_was_accepted_for_one_run_is_to_be_taken_out() -> None:
    (warning,) = changed(None, None, OLD, rollout={"acceptUnreadableSecrets": True}).warnings
    assert str(warning).endswith("is for the run that turns encryption at rest on; take it out")


def test_a_control_plane_that_joins_with_a_key_turns_nothing_on() -> None:
    found = edits(lambda cluster: None, then=plan(lambda cluster: cluster["nodes"].pop(1)))
    assert found.refused == [] and not any("at rest" in note for note in found.notes)
