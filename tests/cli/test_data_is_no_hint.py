"""A command in the user's own text stays as it is, although the hints around it are addressed."""

import io
import json

import pytest

from talos_stacks.cli.commands.preview import markdown
from talos_stacks.cli.output.reports import diff_lines
from talos_stacks.core.console.hints import hints_for
from talos_stacks.core.console.terminal import print_json, wrap
from talos_stacks.core.internal_variables import LAB_PREFIX
from talos_stacks.findings import show
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.machineconfig.value_changes import ValueChange, format_value_change

TEXT = "run `talos-stacks status` first"
ADDRESSED = "run `in-lab talos-stacks status --stack prod` first"
CHANGE = ValueChange("machine.env.NOTE", f"+ machine.env.NOTE: {TEXT}", next(iter(Impact)), "", ("cp-1",))


@pytest.fixture(autouse=True)
def in_lab(monkeypatch):
    monkeypatch.setenv(LAB_PREFIX, "in-lab")
    with hints_for("prod"):
        yield


@pytest.mark.parametrize(
    "data",
    [
        f"   {format_value_change(CHANGE)}",
        "\n".join(markdown._table([CHANGE])),
        markdown._item(CHANGE.text),
        f"machine.env.NOTE is {show(TEXT)}",
        "\n".join(diff_lines(b"", f"# {TEXT}".encode(), context=0)),
    ],
    ids=["change", "table", "list", "finding", "diff"],
)
def test_message_keeps_the_text_of_the_user(data):
    first, _, last = wrap(f"{data}\n- {TEXT}", io.StringIO()).rpartition("\n")
    assert TEXT in first and first.replace("\n", "").isprintable() and last == f"- {ADDRESSED}"


def test_json_keeps_the_text_of_the_user(capsys):
    print_json({"change": CHANGE.text, "files": {"a": TEXT}, "notes": [f'"a": {TEXT}']}, data_keys=("files",))
    expected = {"change": CHANGE.text, "files": {"a": TEXT}, "notes": [f'"a": {ADDRESSED}']}
    assert json.loads(capsys.readouterr().out) == expected
