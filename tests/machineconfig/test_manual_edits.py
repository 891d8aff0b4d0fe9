"""Telling a manual edit from a change that the update makes."""

import pytest

from talos_stacks.machineconfig.manual_edits import edited_paths


@pytest.mark.parametrize(
    ("applied", "running", "desired", "paths"),
    [
        ("", "sysctls: {a: '1'}", "nodeLabels: {b: c}", ["machine.sysctls.a"]),
        ("env: {A: old}", "env: {A: edit}", "env: {A: new}", ["machine.env.A"]),
        ("env: {A: b}", "", "env: {A: b}", ["machine.env.A"]),
        ("", "env: {A: b}", "env: {A: b, C: d}", []),
        ("certSANs: [b]", "certSANs: [b, a]", "certSANs: [a, b]", []),
    ],
)
def test_edit_is_named_unless_the_desired_config_keeps_it(applied, running, desired, paths):
    texts = (f"version: v1alpha1\nmachine: {{type: worker, {fields}}}\n" for fields in (applied, running, desired))
    assert edited_paths(*texts) == paths
