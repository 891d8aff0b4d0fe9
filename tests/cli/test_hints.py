"""A suggested command means the stack of the command that has printed it."""

import shutil
from unittest.mock import Mock

import pytest

from talos_stacks.core.errors import CliError
from talos_stacks.core.internal_variables import LAB_PREFIX
from tests.documents import document


@pytest.mark.parametrize(
    ("stack", "selected", "has_second_stack", "added"),
    [
        ("lab", "", False, ""),
        ("lab", "", True, " --stack lab"),
        ("lab", "lab", True, ""),
        ("lab", "prod", True, " --stack lab"),
        ("acme/lab", "", False, " --stack acme/lab"),
        ("acme/lab", "lab", False, " --stack acme/lab"),
    ],
)
def test_hint_names_the_stack_unless_it_is_the_default(
    run, checkout, monkeypatch, stack, selected, has_second_stack, added
):
    monkeypatch.setenv("PULUMI_STACK", selected)
    if has_second_stack:
        shutil.copy(checkout / "Pulumi.lab.yaml", checkout / "Pulumi.prod.yaml")
    monkeypatch.setattr("talos_stacks.engine.stack_state.read", Mock(side_effect=CliError("run `talos-stacks up`")))
    assert run("etcd", "status", "--stack", stack)[2] == f"error: run `talos-stacks up{added}`\n"


def test_commands_in_a_machine_config_are_printed_as_they_are(run, checkout, monkeypatch):
    monkeypatch.setenv(LAB_PREFIX, "talos-stacks lab run --stack lab --")
    (checkout / "patches/all/90-note.yaml").write_text(
        document("KubeNodeConfig", annotations={"note": "see `kubectl get pods`"})
    )
    for output in ("text", "json"):
        _, out, _ = run("explain", "lab-worker-01", "KubeNodeConfig:annotations.note", "--output", output)
        assert "see `kubectl get pods`" in out
