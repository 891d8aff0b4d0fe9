"""When the stacks before a stack let it change, on a fake clock."""

from dataclasses import dataclass

import pytest

from talos_stacks.cli.commands.up import order_gate
from talos_stacks.cli.commands.up.order_gate import Readiness
from talos_stacks.core.errors import CliError
from talos_stacks.engine.backend import History
from talos_stacks.engine.workspace.stack_order import StackOrder
from tests.cli.many_stacks.support import write_stacks

START = 1_000_000.0


@dataclass
class Clock:
    waited: float = 0.0

    def time(self):
        return START + self.waited

    def sleep(self, seconds):
        self.waited += seconds


@pytest.mark.parametrize(
    ("age", "outage", "passes", "waited"),
    [
        pytest.param(0, (0, 0), True, 600, id="whole soak"),
        pytest.param(500, (0, 0), True, 100, id="resumed soak"),
        pytest.param(9000, (0, 0), True, 0, id="unchanged for long"),
        pytest.param(0, (300, 301), True, 600, id="one lost call"),
        pytest.param(0, (0, 30), True, 630, id="soak begins once healthy"),
        pytest.param(0, (30, 40), False, 33, id="turns unhealthy"),
        pytest.param(0, (600, 700), False, 603, id="turns unhealthy at the end"),
        pytest.param(0, (0, 9000), False, 120, id="never healthy"),
        pytest.param(9000, (0, 9000), False, 3, id="unhealthy for long"),
    ],
)
def test_indirect_predecessor_must_stay_healthy_for_its_soak(age, outage, passes, waited, tmp_path, monkeypatch):
    write_stacks(tmp_path, canary=[], west=[{"stack": "canary", "soak": 600}], east=["west"])
    order, clock = StackOrder.read(tmp_path), Clock()

    def observe(*_, **__):
        problems = ("canary-1 is down",) if outage[0] <= clock.waited < outage[1] else ()
        return {"canary": Readiness(problems, START - age), "west": Readiness()}

    monkeypatch.setattr(order_gate, "time", clock)
    monkeypatch.setattr(order_gate, "read_each", observe)
    if passes:
        order_gate.wait_for_predecessors(order, "east")
    else:
        with pytest.raises(CliError, match=r"east was not changed, because it comes after canary.*\ncanary-1 is down"):
            order_gate.wait_for_predecessors(order, "east")
    assert clock.waited == waited


def entry(second, result="succeeded", kind="update", **changes):
    return {"kind": kind, "result": result, "endTime": f"1970-01-01T00:00:0{second}.000Z", "resourceChanges": changes}


@pytest.mark.parametrize(
    ("entries", "expected"),
    [
        ([], History()),
        ([entry(3, same=9), entry(2, update=1), entry(1, create=9)], History(changed_at=2)),
        ([entry(3, kind="refresh", update=1), entry(2, same=9), entry(1, same=9)], History(changed_at=1)),
        ([entry(3, same=9), entry(2, "failed", update=1)], History(changed_at=3)),
        ([entry(3, kind="refresh"), entry(2, "failed")], History(is_finished=False)),
    ],
)
def test_soak_counts_from_the_update_that_completed_the_latest_change(entries, expected):
    assert History.of(entries) == expected
