"""The manual shows how an update ends that fails, is repeated, or reaches its time limit."""

import re

from tests.components.rollout.memory_updates import Commit
from tests.docs.outputs import assert_documented
from tests.lifecycle.workload.workloads import POOL
from tests.versions import NEXT_TALOS_PATCH

START = Commit(timeout=15)
UPGRADE = {"talos": "v1.13.9"}
_IN_THE_LAB = {
    r"\bmemory\b": "lab",
    r"\bw(\d)\b": r"lab-worker-0\1",
    r"192\.0\.2\.2\b": "127.0.10.21",
    re.escape(UPGRADE["talos"]): NEXT_TALOS_PATCH,
    "(?<=run: )up": "talos-stacks up --stack lab",
}


def assert_shown(name, outcome):
    """The manual has the names, addresses and versions of the lab."""
    summary = outcome.summary
    for pattern, replacement in _IN_THE_LAB.items():
        summary = re.sub(pattern, replacement, summary)
    assert_documented(name, summary)


async def test_update_fails_for_a_node_that_stays_down_and_succeeds_once_it_is_back(deploy, plan):
    stack, changed = deploy(START), plan(START, patches=(("node/w1", "machine: {env: {A: b}}"),))
    worker = stack.memory["w1"]
    worker.boot_seconds = 3000
    assert_shown("update-failed", await stack.up(changed))
    worker.boot()
    assert_shown("update-after-failure", await stack.up(changed))


async def test_update_stops_at_its_time_limit(deploy, plan):
    stack = deploy(Commit(nodes=("cp1", "cp2", "cp3", "w1", "w2")))
    stack.memory.after("Install", lambda: setattr(stack.deadline, "has_passed", True))
    stopped = await stack.up(plan(Commit(nodes=("cp1", "cp2", "cp3", "w1", "w2"), site="south", **UPGRADE)))
    assert_shown("up-time-limit", stopped)


async def test_update_stops_at_a_pod_that_cannot_be_scheduled_again(deploy, plan):
    """Running pods do not notice that their Nodes lose the label which they select."""
    stack = deploy(START)
    memory = stack.memory
    for name in ("w1", "w2"):
        memory.workloads.label(name, **POOL)
    shop = memory.workloads.add("shop", nodeSelector=POOL)
    for name in ("w1", "w2"):
        memory.workloads.label(name, **dict.fromkeys(POOL, "other"))
    assert_shown("workload-check-failed", await stack.up(plan(START, **UPGRADE)))
    assert memory.workloads.ready_on(shop) == ["w2"] and memory["w2"].boots == 1
