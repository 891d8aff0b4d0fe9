"""Errors, warnings and requests are found in Pulumi's output."""

from talos_stacks.cli.output.progress.engine_output import EngineOutput
from tests.simulator.recorded import engine_lines, parse

ROW = " ~  talos-lifecycle:index:Release w1 updating (11s) [diff: ~version]; "


def notices(lines: list[str]) -> list[str]:
    return [notice.text for notice in map(EngineOutput().feed, lines) if notice]


def test_only_the_first_cause_of_a_failure_remains() -> None:
    (error,) = parse(engine_lines("failure")).errors
    assert error.startswith("lab-controlplane-02 (192.168.1.122): the installer failed with exit code 7")


def test_error_keeps_its_further_lines() -> None:
    (error,) = parse(engine_lines("refused")).errors
    assert [line.partition(":")[0] for line in error.splitlines()] == [
        "2 errors; nothing was changed",
        "  network.podSubnets",
        "  versions.kubernetes",
    ]


def test_errors_with_the_same_first_line_stay_apart() -> None:
    sections = [["  a:b:Vm (w1):", "    error: 1 error occurred:", f"      * {cause}"] for cause in ("a", "b", "a")]
    errors = parse(["Diagnostics:", *(line for section in sections for line in section)]).errors
    assert errors == ("1 error occurred:\n  * a", "1 error occurred:\n  * b")


def test_warning_is_shown_once_and_nothing_else() -> None:
    (warning,) = parse(engine_lines("failure")).warnings
    assert warning.startswith("no etcd snapshot is taken")
    assert notices(engine_lines("failure")) == [f"warning: {warning}"]


def test_warning_does_not_absorb_a_following_message() -> None:
    section = ["Diagnostics:", "  a:b:C (w1):", "    warning: one", "      two", "    w1: waiting for a reboot"]
    lines = [f"{ROW}warning: one", f"{ROW}w1: waiting for a reboot", *section]
    assert parse(lines).warnings == ("one\n  two",)
    assert notices(lines) == ["warning: one", "  two"]


def test_request_to_the_user_is_shown_at_once() -> None:
    request = "old-1 (10.5.0.11): ready for shutdown: power it off"
    assert notices([f" -  talos-lifecycle:index:Departure old-1 deleting (3s) {request}"]) == [request]


def test_lines_around_the_update_are_kept() -> None:
    assert notices(["@ updating....^C received; cancelling."]) == ["^C received; cancelling."]
    assert parse(["cannot open the gateway's ports"]).errors == ("cannot open the gateway's ports",)
    locked = ["error: the stack is currently locked by 1 lock(s).", "  file://lock: created by me"]
    assert parse(locked).errors == ("the stack is currently locked by 1 lock(s).\n  file://lock: created by me",)
