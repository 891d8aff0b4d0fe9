"""In a new cluster, the control planes overtake the workers. A step that waits here takes long in a real update."""

import threading
from contextlib import suppress

import pulumi
import pytest
from talos_stacks.components.runtime import step_queue
from talos_stacks.components.runtime.step_queue import StepQueue

from tests.components.mocked import RecordingMonitor, registered, run_program
from tests.components.options import cluster

PLACES = 2


@pytest.fixture(autouse=True)
def _one_step_at_a_time(monkeypatch):
    monkeypatch.setattr(step_queue, "parallel_steps", lambda: 1)


def test_bootstrap_does_not_queue_behind_all_workers(monkeypatch):
    raw = cluster("lab")
    worker = raw["nodes"][-1]
    raw["nodes"] += [{**worker, "name": f"extra-worker-{n}", "address": f"127.0.10.4{n}"} for n in (1, 2)]
    register, bootstrapped, earlier = RecordingMonitor.RegisterResource, threading.Event(), []

    def hold_workers(monitor, request):
        if request.type.endswith(":Bootstrap"):
            bootstrapped.set()
        elif "worker" in request.name and not bootstrapped.is_set():
            earlier.append(request.name)
            assert bootstrapped.wait(60)
        return register(monitor, request)

    monkeypatch.setattr(RecordingMonitor, "RegisterResource", hold_workers)
    applies = {name for kind, name in registered(raw) if kind == "ConfigurationApply"}
    assert len(earlier) == PLACES
    assert applies == {node["name"] for node in raw["nodes"]}


def run_queue(monkeypatch, *, fails=False):
    """Queue six resources and a last one. Return the order in which they reach Pulumi."""
    register, order = RecordingMonitor.RegisterResource, []

    def record(monitor, request):
        if request.custom:
            order.append(request.name)
            if fails:
                raise OSError("the step has failed")
        return register(monitor, request)

    def program():
        queue = StepQueue()
        for number in range(6):
            queue.add(pulumi.CustomResource("test:index:Step", str(number)))
        queue.add_last(pulumi.CustomResource("test:index:Step", "last"))

    monkeypatch.setattr(RecordingMonitor, "RegisterResource", record)
    with suppress(OSError):
        run_program(program)
    return order


def test_last_resource_waits_until_no_other_lacks_a_place(monkeypatch):
    assert run_queue(monkeypatch).index("last") > 6 - PLACES


def test_failed_step_ends_the_program_although_others_wait(monkeypatch):
    assert run_queue(monkeypatch, fails=True)[0] in ("0", "1")
