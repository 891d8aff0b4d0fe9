"""Errors, warnings and notices are found in Pulumi's events and on its standard error."""

import pytest

from talos_stacks.cli.output.progress.engine_output import EngineOutput, Event
from talos_stacks.core import progress
from tests.simulator.recorded import engine_events, parse


def diagnostic(message: str, severity: str = "error") -> Event:
    return {"diagnosticEvent": {"message": f"{message}\n", "severity": severity}}


def notices(events: list[Event]) -> list[str]:
    return [notice.text for notice in map(EngineOutput().observe, events) if notice]


def test_warning_of_the_hooks_keeper_is_shown_beside_the_error_of_the_update():
    notice = EngineOutput().observe(diagnostic("warning: the hook afterRollout failed", "info#err"))
    assert notice and notice.is_warning


def test_only_the_first_cause_of_a_failure_remains() -> None:
    (error,) = parse(engine_events("failure")).errors
    assert error.startswith("lab-controlplane-02 (192.168.1.122): the installer failed with exit code 7")


def test_error_keeps_its_further_lines() -> None:
    (error,) = parse(engine_events("refused")).errors
    assert [line.partition(":")[0] for line in error.splitlines()] == [
        "2 errors; nothing was changed",
        "  network.podSubnets",
        "  versions.kubernetes",
    ]


@pytest.mark.parametrize("prefix", ["", 'before hook "gate" failed: '])
def test_consequence_is_hidden_whatever_its_wording(prefix: str) -> None:
    messages = progress.consequence("w2 was left alone"), "w1: is down", "w1: is down"
    assert parse([diagnostic(prefix + message) for message in messages]).errors == ("w1: is down",)


def test_crash_without_an_error_of_its_own_shows_what_the_program_printed() -> None:
    events = [diagnostic("MemoryError", "info#err"), diagnostic("update failed")]
    assert parse(events).errors == ("update failed", "MemoryError")


def test_mandatory_policy_is_a_cause() -> None:
    violation = {"policyEvent": {"policyName": "tags", "enforcementLevel": "mandatory", "message": "no owner\n"}}
    assert parse([violation, diagnostic("update failed")]).errors == ("policy tags: no owner",)


def test_warning_is_shown_once_and_nothing_else() -> None:
    (warning,) = parse(engine_events("failure") * 2).warnings
    assert warning.startswith("no etcd snapshot is taken")
    assert notices(engine_events("failure") * 2) == [f"warning: {warning}"]


def test_kind_decides_which_progress_stays_on_the_screen() -> None:
    lines = [line("w1", "keepalived") for line in (progress.notice, progress.warning, progress.wait, progress.activity)]
    assert notices([diagnostic(line, "info") for line in lines]) == ["note: w1: keepalived", "warning: w1: keepalived"]


def test_error_after_the_last_step_is_the_only_cause() -> None:
    events = map(diagnostic, ("an entry is open\n", "BAIL: run bailed\n"))  # as Pulumi 3.281.0 sends them
    assert parse(list(events)).errors == ("an entry is open",)


def test_private_key_in_an_event_is_redacted() -> None:
    (error,) = parse([diagnostic(f"bad key:\n-----BEGIN EC PRIVATE KEY-----\n{'A' * 64}")]).errors
    assert error == "bad key:\n[redacted]\n[redacted]"


@pytest.mark.parametrize("stderr", ["cannot open the gateway's ports", "error: the stack is locked\n  created by me"])
def test_failure_outside_the_engine_is_kept(stderr: str) -> None:
    output = EngineOutput()
    for line in stderr.splitlines():
        output.feed(line)
    assert output.errors == (stderr.removeprefix("error: "),)


def test_error_that_a_provider_logs_and_returns_is_listed_once() -> None:
    detail = "rpc error: code = InvalidArgument desc = cp-1: no disk\n  hint: add one"
    returned = f"Error bootstrapping node: {detail}"
    only_logged = "[ERROR] the second one: Error bootstrapping node"
    events = map(diagnostic, (f"[ERROR] {detail}: Error bootstrapping node", only_logged, returned))
    assert parse(list(events)).errors == (only_logged, returned)
