"""Shell completion, tested in a real Bash, and the man page."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.cli.parsers import leaf_commands
from tests.cli.support import Run
from tools.docs import man_page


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
    variables = f"COMP_WORDS=({' '.join(typed)}); COMP_CWORD={len(typed) - 1}"
    program = Path(sys.executable).with_name("talos-stacks")
    shell = [
        "bash",
        "-c",
        f'{script}\n{variables}\n_talos_stacks_completion {program}\nprintf "%s\\n" "${{COMPREPLY[@]}}"',
    ]
    assert subprocess.run(shell, cwd=checkout, capture_output=True, text=True).stdout.splitlines() == completed


def test_man_page_is_current_and_has_every_command_and_option() -> None:
    assert man_page.FILE.read_text() == man_page.page_text(), "run `make man`"
    page = man_page.page_text().replace("\\-", "-")
    for name, command in leaf_commands().items():
        section = page.partition(f".SS talos-stacks {name}\n")[2].partition("\n.SS ")[0]
        assert section and [option for option in command.option_names if option not in section] == [], name
