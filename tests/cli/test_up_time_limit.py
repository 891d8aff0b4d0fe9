"""`up --stop-after`, with a fake Pulumi."""

import json
from types import SimpleNamespace

import pytest

from talos_stacks.cli.output.progress.engine_output import EngineOutput
from talos_stacks.cli.output.progress.rows import Row
from talos_stacks.cli.output.pulumi_run import UpdateResult
from talos_stacks.core.internal_variables import DEADLINE
from talos_stacks.engine.planning import instructions, order_gate
from talos_stacks.engine.planning.order_gate import Readiness
from talos_stacks.lifecycle.rollout import order
from talos_stacks.lifecycle.rollout.order import STOP_AFTER, TimeLimitReached
from tests.cli.many_stacks.support import write_stacks
from tests.cli.updates import fake_updates, step

pytestmark = pytest.mark.usefixtures("named_stack")

STOP = f'before hook "health gate before upgrade" failed: {TimeLimitReached(["w2"])}'


@pytest.fixture(autouse=True)
def updates(checkout, fake_pulumi, monkeypatch):
    """Each update takes an hour."""
    steps = [step("update", "cloud:index:Network", "net")]
    for name, output in {"whoami": {"url": "gs://state"}, "stack": {}, "preview": {"steps": steps}}.items():
        (fake_pulumi / name).write_text(json.dumps(output))
    updates = fake_updates(monkeypatch)
    slept = []
    clock = SimpleNamespace(time=lambda: 3600 * len(updates.options) + sum(slept), sleep=slept.append)
    for module in (order, instructions, order_gate):
        monkeypatch.setattr(module, "time", clock)
    monkeypatch.setattr(order_gate, "read_each", lambda names, *_, **__: dict.fromkeys(names, Readiness()))
    return updates


@pytest.mark.parametrize("duration", ["", "0", "90", "-1h", "2d", "2 h", "02:00", "9999999999h"])
def test_bad_duration_is_rejected(duration, run, updates):
    code, _, err = run("up", "--yes", f"--stop-after={duration}")
    assert (code, updates.options) == (1, []) and f"--stop-after: {duration!r} is not a duration" in err


def test_option_overrides_the_variable(run, updates, monkeypatch):
    monkeypatch.setenv(STOP_AFTER, "soon")
    assert f"{STOP_AFTER}: 'soon'" in run("up", "--yes")[2]
    assert run("up", "--yes", "--stop-after", "1m")[0] == 0
    assert [environment[DEADLINE] for environment in updates.environments] == ["60.0"]


@pytest.mark.parametrize(
    ("errors", "code"),
    [
        ([STOP, "expected resource operations for urn:w2 but none were seen", "update failed"], 3),
        ([STOP, 'after hook "gate" failed: w1 is down'], 1),
        ([STOP, 'before hook "gate" failed: rpc error: code = Unavailable desc = closing'], 3),
        ([STOP, 'after hook "gate" failed: rpc error: code = Unavailable desc = closing'], 1),
        (["update failed"], 1),
    ],
)
def test_only_a_stop_without_another_error_is_a_time_limit(errors, code, run, updates):
    output = EngineOutput()
    for error in errors:
        output.observe({"diagnosticEvent": {"severity": "error", "message": error}})
    updates.results.append(UpdateResult(1, "\n".join(output.errors), rows=(Row("w2", queued=["upgrading"]),)))
    result, out, _ = run("up", "--yes", "--stop-after", "1m")
    assert ("--stop-after 1m" in out) is bool(result)
    assert (result, "left          w2: upgrading" in out, "failed" in out) == (code, code == 3, code == 1)


@pytest.mark.parametrize(("minutes", "soak", "updated"), [(90, 0, 2), (150, 0, 3), (61, 10**5, 1)])
def test_all_stacks_share_one_deadline(minutes, soak, updated, run, updates, checkout):
    write_stacks(checkout, canary=[], west=[{"stack": "canary", "soak": soak}], east=["west"])
    code, out, _ = run("up", "--all", "--yes", "--stop-after", f"{minutes}m")
    assert [float(environment[DEADLINE]) for environment in updates.environments] == [minutes * 60] * updated
    assert (code, "reached its time limit before" in out) == ((0, False) if updated == 3 else (3, True))
    assert order.time.time() < 10**5
