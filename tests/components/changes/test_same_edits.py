"""The same edit of a deployed cluster has the same verdict, whichever form its machine configs have."""

from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml
from talos_stacks.components.changes.analysis import ERRORS, WARNINGS, analyze
from talos_stacks.components.changes.change import StackChange

from talos_stacks.machineconfig.contracts.patch_rewrite import RewriteOptions, rewrite_patch
from talos_stacks.machineconfig.diff import compare, format_change
from talos_stacks.machineconfig.immutable_fields import immutable_changes, parse_pair
from talos_stacks.machineconfig.impact import effects
from talos_stacks.machineconfig.network_changes import can_break_connections, network_changes
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.machineconfig.pod_impact import pod_impacts
from talos_stacks.machineconfig.redaction import redact_rendered, secret_paths
from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS
from talos_stacks.topology import load
from tests import versions
from tests.components.changes.forms import FORMS, KEPT_PARTS, cluster
from tests.components.changes.support import PLATFORM, deployed_resources, read_state

pytestmark = pytest.mark.slow

EDITS = yaml.safe_load(Path(__file__).with_name("same_edits.yaml").read_text())
CANARY = "CANARY"
STATES = {}


@dataclass(frozen=True)
class Verdict:
    """What the user is told and what the rollout does. All but the last three are by node."""

    impacts: dict
    read_once: dict
    is_tried: dict
    can_break_connections: dict
    shows_value: dict
    pods: list
    errors: list
    warnings: list


def patch_text(edit, side, form):
    text = edit.get(side, "")
    if form == "fields" or not text:
        return text
    options = RewriteOptions(DEFAULT_TALOS.contract, kept_parts=KEPT_PARTS if form == "raised" else ())
    if form == "documents" and "documents" in edit:
        return f"apiVersion: v1alpha1\n{edit['documents'][side]}"
    return rewrite_patch(yaml.safe_dump(yaml.safe_load(text), sort_keys=False), options).template


def plan_of(edit, side, form, folder):
    patches = folder / form / side
    (patches / edit.get("for", "controlplane")).mkdir(parents=True)
    (patches.parent / "talos-stacks.json").write_text("{}")
    if text := patch_text(edit, side, form):
        (patches / edit.get("for", "controlplane") / "70-edit.yaml.j2").write_text(f"{text}\n")
    changes = edit.get("stack" if side == "after" else "stack before", {})
    plan, findings = unchecked_plan(load(cluster(form, changes)), patches)
    assert not findings
    return plan


def deployed_state(edit, form, folder):
    """Most edits start from the same cluster."""
    key = (form, patch_text(edit, "before", form), edit.get("for"), str(edit.get("stack before")))
    if key not in STATES:
        plan = plan_of(edit, "before", form, folder)
        contract = str(plan.topology.versions.contract)
        STATES[key] = read_state(deployed_resources(plan, contract=contract, talos=versions.TALOS))
    return STATES[key]


def verdict_of(edit, form, folder):
    change = StackChange(deployed_state(edit, form, folder), plan_of(edit, "after", form, folder), PLATFORM)
    pairs = {node.name: parse_pair(applied.text, change.render_text(node)) for applied, node in change.existing_nodes}

    def by_node(judge):
        return {name: judge(*pair) for name, pair in pairs.items()}

    return Verdict(
        by_node(impacts),
        by_node(lambda *pair: sorted(field.consequence for field in immutable_changes(*pair))),
        by_node(lambda *pair: bool(network_changes(*pair))),
        by_node(can_break_connections),
        by_node(shows_canary),
        consequences_for_pods(change),
        keys_of(analyze(change, ERRORS)),
        keys_of(analyze(change, WARNINGS)),
    )


def impacts(old, new):
    return sorted({effect.impact.name for effect in effects(old, new, DEFAULT_TALOS.minor, upgrades=True)})


def consequences_for_pods(change):
    configs = ((old.configuration, change.render(node).configuration) for old, node in change.existing_nodes)
    return sorted({impact.consequence for pair in configs for impact in pod_impacts(*pair)})


def shows_canary(*sides):
    redacted = (redact_rendered(side, secret_paths(side, side)) for side in sides)
    return any(CANARY in format_change(change) for change in compare(*redacted))


def keys_of(findings):
    """Name each finding by its stack file key. One in a patch has a path of the form, so its check names it."""
    return [finding.location.path if finding.location.is_in_stack_file else finding.check for finding in findings]


@pytest.mark.parametrize("name", EDITS)
def test_edit_has_the_same_verdict_in_every_form(name, tmp_path):
    edit = EDITS[name]
    verdicts = {form: vars(verdict_of(edit, form, tmp_path)) for form in FORMS}
    usual = verdicts["documents"]
    changed = next(found for found in usual["impacts"].values() if found)
    assert (changed, bool(usual["errors"])) == (edit.get("expect", changed), edit.get("rejected", False))
    assert [edit.get("pods", "?") in text for text in usual["pods"]] == [True] * ("pods" in edit), usual["pods"]
    assert verdicts == dict.fromkeys(FORMS, usual)
