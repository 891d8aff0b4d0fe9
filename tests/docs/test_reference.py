"""The generated reference pages are current and complete."""

import re

import pytest

from talos_stacks.machineconfig.checks import CHECKS
from talos_stacks.migration.kubeadm import preflight
from talos_stacks.topology.schema import stack_schema
from tests.compatibility.surface import commands
from tests.docs.pages import anchors
from tools.docs.formatting import prose, table
from tools.docs.pages import FOLDER, PAGES, page_text
from tools.docs.python_api import PACKAGES, exports


def pages_text(prefix: str) -> str:
    return "".join(page_text(name) for name in PAGES if name.startswith(prefix))


@pytest.mark.parametrize("name", PAGES)
def test_generated_page_is_current(name: str):
    assert (FOLDER / name).read_text().splitlines() == page_text(name).splitlines(), "run `make reference`"


@pytest.mark.parametrize("name", PAGES)
def test_headings_have_unique_anchors(name: str):
    assert [anchor for anchor, count in anchors(FOLDER / name).items() if count > 1] == []


def test_stack_file_page_describes_every_key():
    rows = re.findall(r"^\| `(\w+)` \|.*\| (.*) \|$", pages_text("stack-file"), re.MULTILINE)
    definitions = (schema for name, schema in stack_schema()["$defs"].items() if name != "cluster")
    keys = {(key, value["description"]) for schema in definitions for key, value in schema["properties"].items()}
    missing = [
        key for key, text in keys if not any(key == name and cell.startswith(prose(text)) for name, cell in rows)
    ]
    assert missing == []


def test_command_page_has_every_command_and_option():
    sections = dict(re.findall(r"^#+ (talos-stacks.*)\n((?:(?!#).*\n)*)", pages_text("cli"), re.MULTILINE))
    sections["talos-stacks"] = page_text("cli.md")
    for usage in commands():
        command, _, option = usage.partition(" --")
        assert all(word in sections[command] for word in option.split()), usage


def test_option_and_exit_code_of_several_subcommands_are_described_once():
    imports = page_text("cli-migrate.md").partition("\n## talos-stacks import\n")[2].partition("\n## ")[0]
    parent, _, subcommands = imports.partition("\n### ")
    for row in ("| `--force` |", "| `--worker NAME=ADDRESS` |", "| 2 |"):
        assert row in parent and row not in subcommands


@pytest.mark.parametrize("package", PACKAGES)
def test_python_page_has_every_public_name(package: str):
    section = (FOLDER / "python-api.md").read_text().partition(f"\n## {package}\n")[2].partition("\n## ")[0]
    assert exports(package).keys() - re.findall(r"`(\w+)[`(]", section) <= {"annotations"}


def test_checks_page_has_every_id_once():
    ids = re.findall(r"^\| `([\w-]+)` \|", page_text("checks.md"), re.MULTILINE)
    assert sorted(ids) == sorted([*CHECKS, *preflight.CHECKS])


def test_plain_text_is_escaped_for_markdown():
    text = prose("Write to out/<stack>/<node>.yaml with --out,\n$HOME or ``a --b``, then a|b.")
    assert table(["A"], [[text]]).splitlines()[-1] == (
        r"| Write to `out/<stack>/<node>.yaml` with `--out`, `$HOME` or `a --b`, then a\|b. |"
    )
