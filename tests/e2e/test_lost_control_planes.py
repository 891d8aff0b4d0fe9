"""The way back to three control planes after two are lost, as the output of `etcd restore` describes it."""

import re

import pytest

from tests.e2e.support.rehearsal import Rehearsal

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]


def test_advice_after_a_restore_rebuilds_the_lost_nodes(tmp_path):
    rehearsal, snapshot = Rehearsal(tmp_path, "homelab"), str(tmp_path / "snapshot.db.age")
    nodes = rehearsal.topology["nodes"]
    nodes[:] = [nodes[0] | {"name": f"cp-{number}", "address": f"192.168.1.12{number}"} for number in (1, 2, 3)]
    lost = [node["name"] for node in nodes[1:]]
    rehearsal.save()
    with rehearsal.deployed():
        rehearsal.topology["backup"] = {"recipients": [rehearsal.cli("etcd", "key").strip()], "to": "backups"}
        rehearsal.save()
        rehearsal.cli("etcd", "snapshot", "--out", snapshot)
        for name in lost:
            rehearsal.power(name, "off")
        advice = rehearsal.cli("etcd", "restore", snapshot, "--yes", *(f"--lost={name}" for name in lost))
        assert re.findall(r"`talos-stacks replace (\S+) --stack homelab`", advice) == lost
        for name in lost:
            rehearsal.cli("replace", name, "--yes")
        assert "etcd has 3 members, 3 vot" in rehearsal.cli("status")
