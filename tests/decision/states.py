"""List the clusters, and visit every state that each can reach."""

from itertools import product

from tests.decision.attempt import Attempt, Goal, Situation
from tests.decision.cluster import Cluster, Fault, Setup

ATTEMPTS = 3
"""How many attempts follow the first."""
_KINDS = [("upgrade", "upgrade"), ("upgrade", "config"), ("", "config")]
"""The kinds of the first change and of its corrections. A plain reboot has none."""


def setups(size, *, is_thorough=False):
    """Yield the clusters with this many workers."""
    workers = tuple(f"w{number + 1}" for number in range(size))
    for fault in Fault:
        # The fault shows on all nodes, or from the first node on, the second or the last.
        faulty = dict.fromkeys(map(frozenset, (workers, workers[:1], workers[1:2], workers[-1:])))
        for (pods, room), nodes, at_once, kinds in product(_layouts(workers, fault), faulty, (1, 2), _KINDS):
            events = [(False, 0), (True, 0), (False, 1), (False, -1)] if kinds == _KINDS[0] else [(False, 0)]
            for has_budget, scales_by in events:
                yield Setup(workers, pods, room, has_budget, at_once, *kinds, fault, nodes, scales_by, is_thorough)


def _layouts(workers, fault):
    """Return the places of the pods, each with the room of a node: full, with a spare node, and with spare room."""
    if fault is Fault.LESS_ROOM:
        return [((*workers, *workers[1:]), 2)]
    if fault is Fault.AGENT:
        return [(workers, 1)]
    return [(workers, 1), (workers[1:], 1), (workers[:2], 2)]


def explore(setup):
    """Return the number of states. Raises ViolationError."""
    start = Situation(Cluster(setup, setup.pods))
    situations, known, count = {start: ()}, {start}, 0
    for number in range(1 + ATTEMPTS):
        following = {}
        for goal in Goal if number else [Goal.REPEAT]:
            kind = setup.first_kind if goal in (Goal.REPEAT, Goal.REVERT) else setup.correction_kind
            if goal is Goal.REVERT and not kind:
                continue
            stack = [Attempt.begin(situation, goal, kind, story) for situation, story in situations.items()]
            seen = set()
            while stack:
                for item in stack.pop().successors():
                    if not isinstance(item, Attempt):
                        following.update(dict.fromkeys(set(item[0]) - known, item[1]))
                    elif (key := item.key) not in seen:
                        seen.add(key)
                        stack.append(item)
            count += len(seen)
        known.update(situations := following)
    return count
