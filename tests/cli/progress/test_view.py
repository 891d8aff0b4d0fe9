"""The progress view, in a pipe and on terminals of several sizes.

``interrupted.jsonl`` has, without unchanged resources and unused fields, Pulumi's events for a Talos upgrade that was
stopped with Ctrl-C at its second node. Its messages were converted to today's progress format.
"""

import io
import json
import os
import re
from pathlib import Path
from types import SimpleNamespace

import pytest

from talos_stacks.cli.commands.up import summary
from talos_stacks.cli.output.progress import View, follow
from talos_stacks.cli.output.progress.live import LiveDisplay
from talos_stacks.cli.output.progress.rows import Progress, Row
from talos_stacks.cli.output.progress.view import PlainDisplay
from talos_stacks.cli.output.pulumi_run import UpdateResult
from talos_stacks.core import tokens
from talos_stacks.core.console.terminal import wrap
from talos_stacks.core.progress import activity, importing, still_waiting
from talos_stacks.core.secrets.masking import add_secrets
from talos_stacks.lifecycle.rollout.plan import RolloutPlan, RolloutStep, StepKind
from tests.terminal import final_text

EVENTS = Path(__file__).with_name("interrupted.jsonl").read_bytes()
STEPS = b"".join(line for line in EVENTS.splitlines(keepends=True) if not re.search(b'"(error|warning)"', line))
URN = f"urn:pulumi:t::talos-stacks::{tokens.RELEASE}::w1"
STEP = {"metadata": {"op": "update", "urn": URN, "new": {"inputs": {"version": "v1.13.10"}}}}


class Terminal(io.TextIOBase):
    """A terminal that applies the view's control sequences. ``rows`` includes those that have scrolled away."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, columns: int, lines: int) -> None:
        self.written = ""
        self._lines = lines
        monkeypatch.setenv("TERM", "xterm")
        monkeypatch.setenv("NO_COLOR", "1")
        monkeypatch.setattr(os, "get_terminal_size", lambda _: os.terminal_size((columns, lines)))

    @property
    def rows(self) -> list[str]:
        return final_text(self.written).splitlines()

    @property
    def text(self) -> str:
        return " ".join(" ".join(self.rows).split())

    def isatty(self) -> bool:
        return True

    def fileno(self) -> int:
        return 1

    def write(self, text: str) -> int:
        assert text.count("\x1b[1A") < self._lines, "the cursor cannot reach rows that have scrolled away"
        self.written += text
        return len(text)


def printed(capsys: pytest.CaptureFixture[str]) -> list[str]:
    return [re.sub(r"^ +\d+:\d\d  ", "", line) for line in capsys.readouterr().out.splitlines()]


def observed(*events: dict[str, object]) -> Progress:
    """Return the progress after an upgrade of w1 has begun, and one event has followed each second."""
    progress = Progress()
    for second, event in enumerate([{"resourcePreEvent": STEP}, *events]):
        list(progress.observe(event, second))
    return progress


def message(text: str, severity: str = "info") -> dict[str, object]:
    return {"diagnosticEvent": {"urn": URN, "message": text, "severity": severity}}


def test_pipe_gets_one_line_for_each_wait_and_finished_step(capsys: pytest.CaptureFixture[str]) -> None:
    with follow(io.BytesIO(EVENTS), "==> title") as view:
        pass
    lines = printed(capsys)
    reboot = lines.index("t-controlplane-01  waiting for the node to come back from its reboot")
    assert any(line.startswith("t-controlplane-01  runs Talos v1.13.10 (") for line in lines[reboot:])
    assert lines[-1] == "t-controlplane-03  reboot into the installed version"
    unfinished = {row.name: row.unfinished for row in view.rows if row.unfinished}
    assert unfinished == {"t-controlplane-03": "upgrading: reboot into the installed version"}


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, ["warning: odd"]),
        ({"brief": True}, []),
        ({"verbose": True}, ["Updating (t):", "warning: odd", "error: no"]),
    ],
)
def test_options_select_how_much_is_printed(
    options: dict[str, bool], expected: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    with follow(io.BytesIO(STEPS if options else b""), "==> title", **options) as view:
        view.display_line("Updating (t):")
        for line in ("warning: odd", "error: no"):
            view.engine_line(line)
    assert printed(capsys) == ["==> title", *expected]
    assert (view.errors, view.warnings) == (("no",), ("odd",))


def test_cancelled_calls_and_confirmed_warnings_are_hidden(capsys: pytest.CaptureFixture[str]) -> None:
    with follow(io.BytesIO(), "==> title") as view:
        view.known_warnings = ("w1: odd",)
        view.announce_stop("Stopping")
        for line in ("warning: odd", "warning: rpc error: code = Canceled"):
            view.engine_line(line)
    assert printed(capsys) == ["==> title", "Stopping"]


def test_long_silence_prints_what_each_node_waits_for_and_how_long() -> None:
    waits = (
        message("w1 (10.0.0.1): waiting for etcd"),
        message("w1: still waiting for etcd after 30 s; last seen: down"),
    )
    display, rows = PlainDisplay(stream := io.StringIO(), brief=True), [*observed(*waits).rows.values()]
    for elapsed in (59, 60, 61):
        display.refresh(rows, "", elapsed)
    assert stream.getvalue() == "   1:00  w1  waiting for etcd; last seen: down (59 s)\n"


def test_wait_is_not_repeated_after_its_heartbeats_have_stopped(monkeypatch: pytest.MonkeyPatch) -> None:
    events, stream, now = io.BytesIO(), io.StringIO(), 0
    monkeypatch.setattr("talos_stacks.cli.output.progress.view.time", SimpleNamespace(monotonic=lambda: now))
    view = View(events, stream, verbose=False, brief=True)
    for now in range(0, 150, 30):
        waiting = ["w1 (10.0.0.1)", "w2 (10.0.0.2)"] if now <= 60 else ["w2 (10.0.0.2)"]
        position = events.tell()
        for node in waiting:  # as from the program's hooks, which name no resource
            event = {"diagnosticEvent": {"severity": "info", "message": still_waiting(node, "etcd", now)}}
            events.write(f"{json.dumps(event)}\n".encode())
        events.seek(position)
        view.refresh()
    lines = [line.split()[:2] for line in stream.getvalue().splitlines()]
    assert lines == [["1:00", "w1"], ["1:00", "w2"], ["2:00", "w2"]]


def test_move_ends_the_preparations_of_other_nodes_but_not_their_waits() -> None:
    lines = (
        activity("cp2 (10.0.0.2)", "applying the firewall rules for cp1"),
        still_waiting("cp3 (10.0.0.3)", "etcd", 30),
        "cp1 (10.0.0.1): next: move",
    )
    progress = observed(*({"diagnosticEvent": {"severity": "info", "message": line}} for line in lines))
    assert [progress.rows[name].current for name in ("cp1", "cp2", "cp3")] == ["move", "", "waiting for etcd"]


def test_steps_that_only_enter_the_state_are_called_imported() -> None:
    events = [message(importing("cp1", "it runs")), message(importing("", "etcd exists"))]
    for token, name in (
        (tokens.CONFIGURATION_APPLY, "cp1"),
        (tokens.CONFIGURATION_APPLY, "new"),
        (tokens.BOOTSTRAP, "b"),
    ):
        step = {"metadata": {"op": "create", "urn": f"urn:pulumi:t::talos-stacks::{token}::{name}"}}
        events += [{"resourcePreEvent": step}, {"resOutputsEvent": step}]
    done = {name: row.done for name, row in observed(*events).rows.items() if row.done}
    assert done == {"cp1": ["imported"], "new": ["configured"], "cluster": ["etcd imported"]}


def test_step_whose_health_gate_fails_is_not_finished() -> None:
    events = message("w1: waiting for etcd"), message("after hook failed", "error"), {"resOutputsEvent": STEP}
    row = observed(*events).rows["w1"]
    assert (row.done, row.unfinished, row.current) == ([], "upgrading: waiting for etcd", "")


@pytest.mark.parametrize(("columns", "lines"), [(120, 40), (40, 7), (24, 2)])
def test_live_table_fits_and_leaves_only_the_result(
    columns: int, lines: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    terminal, shown = Terminal(monkeypatch, columns, lines), set[str]()
    with (tmp_path / "events").open("wb", buffering=0) as writer, (tmp_path / "events").open("rb") as reader:
        view = View(reader, terminal, verbose=False, brief=False)
        view.engine_line("warning: caf\u00e9 \x1b[31m")
        for start in range(0, len(STEPS), 100):  # most reads end in the middle of an event
            writer.write(STEPS[start : start + 100])
            view.refresh()
            assert max(map(len, terminal.rows[1:])) < columns
            shown.add(terminal.text)
        view.refresh(is_last=True)
    assert any(re.search(r"controlplane-01 +\d:\d\d upgrad", row) for row in shown) is (lines > 2)
    assert terminal.text == "warning: caf\u00e9 ?[31m t-controlplane-01 runs Talos v1.13.10, reconfigured"


@pytest.mark.parametrize("columns", [80, 50])
def test_wait_keeps_its_whole_reason_among_many_nodes(columns: int, monkeypatch: pytest.MonkeyPatch) -> None:
    condition = "CephCluster rook-ceph/rook-ceph to be healthy (status.ceph.health is HEALTH_WARN (PG_DEGRADED))"
    queued = [{"resourcePreEvent": {"metadata": STEP["metadata"] | {"urn": f"{URN}{n}"}}} for n in range(50)]
    events = [*queued, message(still_waiting("w149", condition, 30, "2 OSDs\nare down"))]
    terminal = Terminal(monkeypatch, columns, 24)
    log = io.BytesIO("".join(f"{json.dumps(event)}\n" for event in events).encode())
    View(log, terminal, verbose=False, brief=False).refresh()
    assert f"waiting for {condition}; last seen: 2 OSDs are down" in terminal.text
    assert max(map(len, terminal.rows)) < columns and len(terminal.rows) < 23


@pytest.mark.parametrize("columns", [30, 200])
def test_live_table_masks_a_secret_before_it_wraps_and_reads_no_markup(columns, monkeypatch):
    secret = f"correct horse {'battery' * 6}"
    add_secrets([secret])
    terminal = Terminal(monkeypatch, columns, 24)
    display = LiveDisplay(terminal, brief=False)
    display.refresh([Row("w1", done=[f"[/bold] :smile: {secret}"])], secret, 0)
    display.print(f"[red]{secret}")
    assert terminal.text == "[red][secret] w1 [/bold] :smile: [secret] 0:00 [secret]"
    assert not re.search("horse|battery", terminal.written)
    assert terminal.written.rfind("\x1b[?25h") > terminal.written.rfind("\x1b[?25l"), "the cursor is hidden"


def test_only_a_terminal_gets_wrapped_lines_and_commands_stay_whole(monkeypatch: pytest.MonkeyPatch) -> None:
    text = " \x1b[31merror:\x1b[0m needs a reboot; run `up --stack a`."
    wrapped = " \x1b[31merror:\x1b[0m needs a\n   reboot; run\n   `up --stack a`."
    assert (wrap(text, Terminal(monkeypatch, 20, 24)), wrap(text, io.StringIO())) == (wrapped, text)


def test_summary_names_the_queued_nodes_of_the_plan_in_its_order() -> None:
    names = ["t-controlplane-01", "t-controlplane-03", "t-controlplane-02", "t-worker-02", "t-worker-01"]
    plan = RolloutPlan(
        dict.fromkeys(names, (RolloutStep(StepKind.UPGRADE),)) | {"old": (RolloutStep(StepKind.REMOVAL),)}
    )
    with follow(io.BytesIO(EVENTS), "==> title", plan=plan) as view:
        pass
    assert "  held          w9: not changed" in summary.lines("t", UpdateResult(0), 1, Path("log"), "up", ["w9"])
    assert list(summary.lines("t", UpdateResult(130, rows=view.rows), 1, Path("log"), "up"))[2:-2] == [
        "  finished      t-controlplane-01: runs Talos v1.13.10",
        "  not finished  t-controlplane-03: upgrading: reboot into the installed version",
        "  queued        t-controlplane-02, t-worker-02, t-worker-01: upgrading",
        "                old: leaving the cluster",
    ]


def test_kubernetes_upgrade_finishes_that_step_of_every_node() -> None:
    progress = Progress(RolloutPlan({"w1": tuple(map(RolloutStep, StepKind))}))
    step = {"metadata": STEP["metadata"] | {"urn": URN.replace(tokens.RELEASE, tokens.KUBERNETES)}}
    before = set(progress.rows["w1"].queued)
    for event in ({"resourcePreEvent": step}, {"resOutputsEvent": step}):
        list(progress.observe(event, 0))
    assert before.difference(progress.rows["w1"].queued) == {"upgrading Kubernetes"}


def test_name_of_a_boot_image_does_not_widen_the_rows_of_nodes(monkeypatch):
    image = Row("pve-talos-v1.14.9-ce4c9805-nocloud-amd64.qcow2", done=["boot image created"])
    rows = [Row("home-worker-01", done=["runs Talos v1.14.10", "reconfigured"]), image]
    terminal = Terminal(monkeypatch, 80, 24)
    display = LiveDisplay(terminal, brief=False)
    display.refresh(rows, "", 0)
    assert terminal.rows[0] == "    home-worker-01  runs Talos v1.14.10, reconfigured"
    display.finish(rows)
    assert terminal.rows[0] == "    home-worker-01  runs Talos v1.14.10, reconfigured"


@pytest.mark.parametrize(("is_retained", "text"), [(False, "machine deleted"), (True, "VM dropped from the state")])
def test_vm_that_stays_on_its_host_is_not_called_deleted(is_retained, text):
    urn = f"urn:pulumi:t::talos-stacks::{tokens.PROXMOX_VM}::w1"
    step = {"metadata": {"op": "delete-replaced", "urn": urn, "old": {"custom": True, "retainOnDelete": is_retained}}}
    progress = Progress()
    assert list(progress.observe({"resourcePreEvent": step}, 0)) == []
    assert [done for _, done, _ in progress.observe({"resOutputsEvent": step}, 1)] == [text]
