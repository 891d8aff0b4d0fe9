"""Build the nodes' views of etcd from one word for each node. The nodes are named cp1, cp2 and so on."""

from talos_stacks.clients.talos.models import EtcdMember, EtcdStatus
from talos_stacks.lifecycle.health.members import NodeView

_VIEWS = {
    "up": {"up": True},
    "stopped": {"up": False, "problem": "etcd is Failed"},
    "removed": {"up": False},
    "unhealthy": {"up": None, "hint": "talosctl logs etcd"},
    "learner": {"up": None},
    "stopped-learner": {"up": False},
    "leaderless": {"up": None, "leaderless": True},
    "silent": {"up": None, "responds": False, "is_reached": False},
    "wiped": {"up": False, "responds": False},
}
_RUNNING = ("up", "unhealthy", "learner", "leaderless")


def member(number, *, is_learner=False) -> EtcdMember:
    return EtcdMember(number, f"cp{number}", (f"https://192.0.2.{number}:2380",), (), is_learner)


def views_of(states: str) -> list[NodeView]:
    """A state that ends in ``?`` belongs to a node that the stack file lacks. The first node that is up leads."""
    words = dict(enumerate(states.split(), 1))
    members = tuple(member(number, is_learner="learner" in word) for number, word in words.items() if word != "removed")
    leader = next((number for number, word in words.items() if word.startswith("up")), 0)
    views = []
    for number, word in words.items():
        state = word.removesuffix("?")
        fields = dict(_VIEWS[state], in_file=state == word)
        if state in _RUNNING:
            fields["member_id"] = number
            fields["status"] = _status(number, 0 if state == "leaderless" else leader, state == "learner")
        if state == "up":
            fields["members"] = members
        views.append(NodeView(f"cp{number}", f"192.0.2.{number}", **fields))
    return views


def _status(number, leader, is_learner) -> EtcdStatus:
    counters = dict.fromkeys(("raft_index", "raft_term", "raft_applied_index", "db_size", "db_size_in_use"), 1)
    return EtcdStatus(number, leader, **counters, is_learner=is_learner, errors=(), version="", storage_version="")
