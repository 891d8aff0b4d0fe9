"""The commands and the stack file in the README work as written."""

import re
import shutil

import pytest

from talos_stacks.cli.main import main
from tests.checkout import ROOT

README = (ROOT / "README.md").read_text()
PAGES = sorted(str(path.relative_to(ROOT)) for path in (*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")))


def blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```", README, re.M | re.S)


def test_first_commands_start_the_lab_and_run_the_tests():
    assert blocks("console")[0].splitlines() == ["make lab", "make test"]


@pytest.mark.parametrize("page", PAGES)
def test_mentioned_make_targets_exist(page):
    makefiles = "".join((ROOT / name).read_text() for name in ("Makefile", "stacks.mk"))
    text = (ROOT / page).read_text()
    code = "\n".join(re.findall(r"^ *```console\n(.*?)^ *```", text, re.M | re.S))
    mentioned = re.findall(r"`make ([a-z][a-z-]*)", text) + re.findall(r"(?:^ *|-- )make ([a-z][a-z-]*)", code, re.M)
    assert set(mentioned) <= set(re.findall(r"^([a-z-]+):", makefiles, re.M))


def test_example_stack_file_has_no_findings(tmp_path, capsys):
    (stack_file,) = blocks("yaml")
    shutil.copy(ROOT / "Pulumi.yaml", tmp_path)
    (tmp_path / "Pulumi.demo.yaml").write_text(stack_file)
    assert main(["check", "--project", str(tmp_path), "--stack", "demo"]) == 0
    assert "demo: no findings" in capsys.readouterr().out
