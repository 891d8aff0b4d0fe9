"""Plain `pulumi preview` shows the changed values of the machine configs, and no secret."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
from talos_stacks.components.changes import config_impact
from talos_stacks.components.changes.config_impact import ConfigImpactReporter, ConfigValues

from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.placeholder import placeholder_bundle, resolve_patch_secrets
from talos_stacks.machineconfig.provenance.lookup import SourceLookup
from talos_stacks.machinery import generate_configuration, generate_secrets
from tests.components.changes.small_stacks import Small, assert_reports
from tests.components.changes.support import lab_plan
from tests.docs.outputs import assert_documented
from tests.versions import CONTRACT_1_13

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


ENVIRONMENT = {"all/70-own.yaml": "machine: {env: {A: b}}"}


@pytest.fixture
def messages(between, monkeypatch):
    """A function that returns the notes and warnings for the change of cp1. ``inputs`` replaces some new ones."""

    async def messages(new, *, old=None, is_preview=True, **inputs):
        lines = []
        monkeypatch.setattr("pulumi.log.info", lines.append)
        monkeypatch.setattr("pulumi.log.warn", lines.append)
        monkeypatch.setattr("pulumi.runtime.is_dry_run", lambda: is_preview)
        monkeypatch.setattr("pulumi.resource_hooks.register_resource_hook", lambda _: None)
        change = between(old or Small("cp1"), new)
        ((applied, node),) = change.existing_nodes
        causes = SourceLookup(change.plan, "lab")
        values = ConfigValues(change.plan, Mock(future=AsyncMock(return_value=placeholder_bundle())), causes)
        reporter = ConfigImpactReporter(change.topology, causes, values)
        assert reporter.hook.opts.on_dry_run and reporter.hook.opts.ignore_errors
        old_inputs = {"node": applied.address, "machineConfigurationInput": applied.text}
        new_inputs = {"node": str(node.address), "machineConfigurationInput": change.render_text(node), **inputs}
        await reporter.hook(SimpleNamespace(name=node.name, old_inputs=old_inputs, new_inputs=new_inputs))
        reporter._log_summary()
        return lines

    return messages


async def test_only_a_reboot_is_announced_with_the_outage_of_the_api(messages):
    outage = "the Kubernetes API is unavailable during the reboot"
    assert_reports(await messages(Small("cp1", {}, ENVIRONMENT)), outage)
    (note,) = await messages(Small("cp1", {}, {"all/70-own.yaml": PLAIN}))
    assert outage not in note


async def test_change_that_talos_would_reject_is_a_warning(messages):
    keys = {"versions": CONTRACT_1_13, "rollout.applyMode": "no_reboot"}
    lines = await messages(Small("cp1", keys, ENVIRONMENT), old=Small("cp1", keys), is_preview=False)
    assert_reports(lines, "Talos rejects it, because rollout.applyMode is no_reboot (cp1)")


async def test_values_are_shown_only_in_a_preview_that_knows_the_config(messages):
    stack = Small("cp1", {}, ENVIRONMENT)
    assert await messages(stack, is_preview=False) == []
    assert await messages(stack, machineConfigurationInput=None) == []
    assert await messages(stack, machineConfigurationInput="machine: {unheard: a}") == []


async def test_move_is_not_announced_as_a_trial_of_the_config(messages):
    assert await messages(Small("cp1", cp1={"address": "10.30.0.19"}), is_preview=False) == []


async def test_control_characters_do_not_reach_the_terminal(messages, monkeypatch):
    monkeypatch.setattr(config_impact, "format_value_change", lambda *_: "a\x1b[2Jb")
    assert_reports(await messages(Small("cp1", {}, ENVIRONMENT)), "a?[2Jb")
