"""Progress events survive their way through Pulumi as text."""

from types import SimpleNamespace

import pytest

from talos_stacks.core import progress
from talos_stacks.core.internal_variables import RELAYS_MESSAGES
from talos_stacks.core.progress import EventKind, ProgressEvent

NODES = [("w1", ""), ("w-1.example.net", "10.0.0.1"), ("w1", "fd00::1"), ("note", "10.0.0.1")]
DETAILS = ["etcd", "2 pods: a/b (c); next: d", "a revert after 60 s", "two\nlines", "the warning: x"]
FIELDS = {
    EventKind.STEP: {"seen": "running v1.13.9"},
    EventKind.WAIT: {"seen": "a budget: 0 allowed"},
    EventKind.HEARTBEAT: {"seconds": 0, "seen": "no answer after 5 s; last seen: down"},
}


@pytest.mark.parametrize("kind", EventKind)
def test_event_survives_a_round_trip(kind: EventKind) -> None:
    events = [ProgressEvent(kind, detail, *node, **FIELDS.get(kind, {})) for node in NODES for detail in DETAILS]
    assert [ProgressEvent.parse(event.format()) for event in events] == events


@pytest.mark.parametrize("line", ["", "etcd exists", "a: b: c", "warning: odd", "still here", "stopped: w1 was not"])
def test_any_line_is_read_without_loss(line: str) -> None:
    assert ProgressEvent.parse(line).format() == line


def test_wait_and_its_heartbeat_are_readable_and_describe_one_activity() -> None:
    node = SimpleNamespace(name="w1", address="10.0.0.1")
    lines = [progress.wait(node, "etcd"), progress.still_waiting(node, "etcd", 30.2, "down")]
    assert lines == [
        "w1 (10.0.0.1): waiting for etcd",
        "w1 (10.0.0.1): still waiting for etcd after 30 s; last seen: down",
    ]
    assert {ProgressEvent.parse(line).description for line in lines} == {"waiting for etcd"}


@pytest.mark.parametrize("kind", EventKind)
def test_only_steps_and_waits_are_ephemeral_and_none_in_a_commands_log(kind, monkeypatch) -> None:
    line = ProgressEvent(kind, "etcd", "w1", "10.0.0.1").format()
    assert progress.is_ephemeral(line) is (kind in (EventKind.STEP, EventKind.WAIT, EventKind.HEARTBEAT))
    monkeypatch.setenv(RELAYS_MESSAGES, "yes")
    assert not progress.is_ephemeral(line)


def test_warning_is_routed_without_its_prefix() -> None:
    infos, warnings = list[str](), list[str]()
    for line in (progress.warning("w1", "is not drained"), progress.step("w1", "reboot")):
        progress.route(line, info=infos.append, warn=warnings.append)
    assert (infos, warnings) == (["w1: next: reboot"], ["w1: is not drained"])
