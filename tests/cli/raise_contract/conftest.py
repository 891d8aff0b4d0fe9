from pathlib import Path

import pytest

from tests.cli.raise_contract.support import Raise
from tests.cli.support import Run


@pytest.fixture
def raise_(run: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Raise:
    """Run the command for a stack of the project in ``tmp_path``; return its exit code and all output."""
    monkeypatch.setenv("NO_COLOR", "1")

    def command(*arguments: str, stack: str = "main") -> tuple[int, str]:
        code, out, err = run("raise-contract", "--project", str(tmp_path), "--stack", stack, "--yes", *arguments)
        return code, out + err

    return command
