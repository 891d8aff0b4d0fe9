"""Shell completion, tested in a real Bash, and the man page."""

import subprocess
from pathlib import Path

import pytest

from talos_stacks.cli.command_table import COMMANDS
from talos_stacks.cli.main import parser
from tests.cli.support import ROOT, Run


@pytest.mark.parametrize(
    ("typed", "completed"),
    [
        (["talos-stacks", "rotate-t"], ["rotate-token"]),
        (["talos-stacks", "check", "--stack", "l"], ["lab"]),
        (["talos-stacks", "reh"], ["rehearse"]),
        (["talos-stacks", "lab", "sh"], ["shell"]),
        (["talos-stacks", "lab", "down", "--stack", "l"], ["lab"]),
        (["talos-stacks", "check", "--without"], ["--without-secrets"]),
    ],
)
def test_bash_completes_commands_stacks_and_options(
    typed: list[str], completed: list[str], checkout: Path, run: Run
) -> None:
    code, script, _ = run("completion", "bash")
    assert code == 0
    variables = f"COMP_WORDS=({' '.join(typed)}); COMP_CWORD={len(typed) - 1}; COMP_LINE='{' '.join(typed)}'"
    shell = ["bash", "-c", f'{script}\n{variables}\n_shtab_talos_stacks\nprintf "%s\\n" "${{COMPREPLY[@]}}"']
    assert subprocess.run(shell, cwd=checkout, capture_output=True, text=True).stdout.splitlines() == completed


def test_man_page_has_every_command_and_option() -> None:
    page = (ROOT / "docs/talos-stacks.1").read_text().replace("\\-", "-")
    assert [name for name in COMMANDS if f"talos-stacks {name}" not in page] == []
    (commands,) = (action for action in parser()._actions if action.dest == "command")
    assert isinstance(commands.choices, dict)
    options = {option for subparser in commands.choices.values() for option in subparser._option_string_actions}
    assert sorted(option for option in options if option not in page) == [], "make man"
