"""A change that needs new VMs stops plain Pulumi, and the command in its error replaces one node at a time."""

from itertools import takewhile

import pytest

from tests.advice.reading import arguments_of
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.stack


def test_advised_command_gives_every_node_the_new_boot_volume(rehearsal: Rehearsal) -> None:
    rehearsal.topology = small_cluster("openstack")
    first, worker = rehearsal.topology["nodes"]
    rehearsal.topology["nodes"] += [first | {"name": f"cp-{n}", "address": f"10.30.0.11{n}"} for n in (2, 3)]
    rehearsal.topology["nodes"].append(worker | {"name": "w-2", "address": "10.30.0.122"})
    rehearsal.topology["network"]["vip"] = "10.30.0.5"
    rehearsal.save()
    with rehearsal.deployed():
        since = len(rehearsal.journal())
        rehearsal.topology["platform"]["bootVolume"] = {"size": 40}
        rehearsal.save()
        error = rehearsal.up(fails=True)
        assert rehearsal.machines_with("reset", since) == []
        rehearsal.cli(*takewhile(lambda word: word != "--stack", arguments_of(error, "replace")), "--yes")
        events = [entry for entry in rehearsal.journal()[since:] if entry["event"] in ("reset", "configuration")]
        names = [entry["machine"] for entry in events]
        assert names[::2] == names[1::2], "each node gets its config before the next one is reset"
        assert sorted(names[::2]) == sorted(node["name"] for node in rehearsal.topology["nodes"])
        assert rehearsal.steps() == {} and rehearsal.journal("violation") == []
