"""The text that `talos-stacks status` prints for a healthy cluster."""

from talos_stacks.cli.commands.status.display import _format_healthy
from talos_stacks.engine.status.evaluate import Status

CLUSTER = {
    "name": "big",
    "talos": "v1.14.9",
    "kubernetes": "v1.36.8",
    "members": 3,
    "voters": 3,
    "membersDown": 0,
    "quorum": True,
    "otherNodes": 0,
    "endpoint": "https://10.0.0.5:6443",
    "endpointAnswers": True,
    "certificates": {"talosCA": "2036-01-01"},
}


def test_notes_of_many_nodes_take_one_line_for_each_kind():
    names = [f"w{number}" for number in range(50)]
    notes = (
        "w0 is held",
        *(f"{name}: Secure Boot is off" for name in names),
        "manifest one is taken over",
        "manifest two is taken over",
    )
    status = Status("big", CLUSTER, nodes=tuple({"name": name} for name in names), findings=(), todo=(), notes=notes)
    assert list(_format_healthy(status))[1:] == [
        "healthy: 50 of 50 nodes ready",
        "w0 is held",
        "w0: Secure Boot is off (also w1, w2 and 47 more)",
        "manifest one is taken over",
        "manifest two is taken over",
    ]
