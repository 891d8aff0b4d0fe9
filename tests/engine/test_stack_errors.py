"""Messages for a stack that Pulumi cannot find, tested with a fake pulumi script."""

from pathlib import Path

import pytest

from talos_stacks.engine import backend

NOT_LOGGED_IN = "error: PULUMI_ACCESS_TOKEN must be set for login during non-interactive CLI sessions"
NO_STACK = "error: no stack named 'mine' found"


@pytest.fixture
def engine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A fake pulumi that records its arguments and fails with the text in the file ``fails``."""
    script = tmp_path / "pulumi"
    script.write_text(f'#!/bin/sh\necho "$@" > {tmp_path}/arguments\n! cat {tmp_path}/fails >&2\n')
    script.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    return script


@pytest.mark.parametrize("command", ["preview", "up"])
@pytest.mark.parametrize(
    ("stderr", "reason"),
    [
        (NOT_LOGGED_IN, "pulumi is not logged in; log in to the backend of mine with `talos-stacks pulumi login`"),
        (
            NO_STACK,
            "stack mine does not exist in this backend; switch backends with `talos-stacks pulumi login`."
            " If its state was lost, `talos-stacks recover --stack mine` lists the backups. Only if the cluster"
            " is new, create the stack with `talos-stacks pulumi stack init mine`",
        ),
        (
            "error: failed to load checkpoint: unexpected end of JSON input",
            "the state of mine cannot be read; `talos-stacks recover --stack mine` lists its backups",
        ),
        ("error: the backend is on fire", ""),
        ("Logging in using access token from PULUMI_ACCESS_TOKEN\nerror: the backend is on fire", ""),
    ],
)
def test_missing_stack_is_reported_with_a_fix(engine: Path, command: str, stderr: str, reason: str) -> None:
    (engine.parent / "fails").write_text(stderr)
    assert backend.precheck_error(engine, [command, "--stack", "mine"]) == reason
    assert (
        engine.parent / "arguments"
    ).read_text() == "stack --show-name --stack mine --non-interactive --color never\n"


def test_other_commands_are_not_prechecked(engine: Path) -> None:
    for arguments in (["stack", "ls"], ["preview"], ["preview", "--stack"], ["up", "--stack", "mine", "--yes"]):
        assert backend.precheck_error(engine, arguments) == ""
    assert not (engine.parent / "arguments").exists()


def test_hint_works_if_pulumi_is_not_on_path(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "")
    assert backend.explain_error(NOT_LOGGED_IN, "mine").endswith("with `talos-stacks pulumi login`")


def test_logflow_is_rejected_because_it_logs_keys(tmp_path: Path) -> None:
    assert "private keys in plaintext" in backend.precheck_error(tmp_path / "pulumi", ["refresh", "-v=9", "--logflow"])
    assert backend.precheck_error(tmp_path / "pulumi", ["refresh", "-v=9"]) == ""
