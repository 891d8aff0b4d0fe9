"""Operate a cluster in either cloud from outside, with ports that are closed between commands."""

import os
import signal

import pytest

from talos_stacks.lifecycle.snapshots import settings
from tests.cli.new_answers import OUTSIDE
from tests.e2e.support.killing import background_command, up_log
from tests.e2e.support.new_stack import CONTROL_PLANE_PORT, new_stack, open_ports
from tests.e2e.support.small import OPEN_FORWARDS, small_cluster
from tests.e2e.support.upgrades import set_talos_version
from tests.versions import NEXT_TALOS_PATCH, TALOS
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]


@pytest.mark.parametrize(("platform", "answers"), [("scaleway", {}), ("openstack", OUTSIDE)])
def test_commands_share_the_ports_and_close_them_however_they_end(platform, answers, tmp_path):
    for_kubectl = {40006} if platform == "scaleway" else set()
    with new_stack(tmp_path, platform, **answers) as (lab, _):
        lab.topology["platform"]["talosApi"] = {"open": "during-up"}
        lab.topology["backup"] = {"recipients": [settings.recipient_of(settings.new_identity())], "to": "backups"}
        lab.save()
        with background_command(lab, "up", "--yes") as update:
            eventually(lambda: lab.journal("configuration") or update.poll() is not None, within=180)
            os.killpg(update.pid, signal.SIGINT)
            assert update.wait(180) == 130, up_log(lab).read_text()
        assert lab.journal("port-opened") and open_ports(lab) <= for_kubectl
        lab.up()

        with background_command(lab, "status", "--watch"):
            eventually(lambda: "etcd has 1 member" in up_log(lab).read_text(), what="the status")
            since = len(lab.journal("port-shut"))
            lab.cli("etcd", "snapshot")
            assert "cordoned" not in lab.cli("recover")
            assert CONTROL_PLANE_PORT not in {entry["port"] for entry in lab.journal("port-shut")[since:]}
        eventually(lambda: open_ports(lab) == for_kubectl, what="the ports of the killed command to close")

        assert "no changes" in lab.cli("preview", "--refresh").lower()
        assert "2 of 2 deployed nodes answer" in lab.cli("doctor")
        assert open_ports(lab) == for_kubectl
        lab.cli("destroy", "--yes")
        assert open_ports(lab) == set() and lab.journal("violation") == []


def test_plan_undoes_an_upgrade_that_was_canceled_in_a_reboot(rehearsal):
    rehearsal.topology = small_cluster("scaleway") | OPEN_FORWARDS
    rehearsal.topology["platform"] |= {"talosApi": {"open": "during-up"}}
    rehearsal.save()
    plan = str(rehearsal.project / "plan-lab.json")
    with rehearsal.deployed() as lab:
        since = set_talos_version(lab, NEXT_TALOS_PATCH)
        with background_command(lab, "up", "--yes", "--skip-preview") as update:
            eventually(lambda: lab.machines_with("reboot", since) or update.poll() is not None, within=180)
            os.killpg(update.pid, signal.SIGINT)
            assert update.wait(180) == 130, up_log(lab).read_text()
        upgraded = lab.machines_with("reboot", since)
        since = set_talos_version(lab, TALOS)
        assert "cannot be queried" not in lab.save_plan()
        opened = len(lab.journal("port-opened"))
        assert "has not opened the gateway's ports" in lab.pulumi("preview", "--save-plan", plan, fails=True)
        assert len(lab.journal("port-opened")) == opened
        lab.apply_plan()
        assert lab.machines_with("reboot", since) == upgraded
        assert lab.steps() == {} and open_ports(lab) == set() and lab.journal("violation") == []
