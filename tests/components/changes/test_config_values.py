"""Plain `pulumi preview` shows the changed values of the machine configs, and no secret."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
from talos_stacks.components.changes import config_impact
from talos_stacks.components.changes.config_impact import ConfigValues

from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.placeholder import resolve_patch_secrets
from talos_stacks.machineconfig.provenance.lookup import SourceLookup
from talos_stacks.machinery import generate_configuration, generate_secrets
from tests.components.changes.support import lab_plan
from tests.docs.outputs import assert_documented

BUNDLE = generate_secrets("v1.6")
PLAIN = "machine: {sysctls: {vm.swappiness: '7'}}"
SECRET_VALUE = 'machine:\n  sysctls:\n    kernel.domainname: {{ secret("site") }}\n'


def inputs(plan, node, secret):
    patches = [resolve_patch_secrets(patch, {"site": secret}) for patch in plan.patches[node.name]]
    return {"machineConfigurationInput": generate_configuration(generate_args(plan.topology, node, patches, BUNDLE))}


@pytest.fixture
def preview(monkeypatch, patches):
    """A function that returns the notes for a changed worker patch. The secret changes too, and is not masked."""
    notes = []
    monkeypatch.setattr("pulumi.log.info", notes.append)
    monkeypatch.setattr("pulumi.runtime.is_dry_run", lambda: True)
    monkeypatch.setattr("pulumi.ResourceHook", lambda name, callback, options: callback)

    def plan_with(text):
        (patches / "worker/80-own.yaml.j2").write_text(text)
        return lab_plan(patches=patches)

    def preview(before, after):
        old = plan_with(before)
        new = plan_with(after)
        causes = SourceLookup(new, "lab")
        values = ConfigValues(new, Mock(future=AsyncMock(return_value=BUNDLE)), causes)
        reporter = config_impact.ConfigImpactReporter(new.topology, causes, values)
        for node in reversed(new.topology.workers):
            sides = {"old_inputs": inputs(old, node, "oslo"), "new_inputs": inputs(new, node, "lima")}
            asyncio.run(reporter.hook(SimpleNamespace(name=node.name, **sides)))
        reporter._log_summary()
        return notes

    return preview


def test_change_of_many_nodes_is_shown_once_with_its_value_and_its_line(preview):
    (note,) = preview("", PLAIN)
    assert_documented("plain-preview-value", note)


@pytest.mark.parametrize(("before", "after"), [("", SECRET_VALUE), (SECRET_VALUE, SECRET_VALUE), (SECRET_VALUE, "")])
def test_added_changed_and_removed_secrets_are_hidden(preview, before, after):
    (note,) = preview(before, after)
    assert "kernel.domainname" in note and "oslo" not in note and "lima" not in note


def test_preview_of_a_command_does_not_compare_twice(preview, monkeypatch):
    monkeypatch.setattr(config_impact, "is_report_requested", lambda: True)
    assert preview("", PLAIN) == []
