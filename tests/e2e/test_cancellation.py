"""Cancel each command that changes a cluster, and follow its hint from a fresh clone, as the next CI job would.

All commands share one launcher, and tests/engine/test_launcher.py sends it every kind of signal. So each command
gets only one kind here.
"""

import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from tests.cancellations import ctrl_c, github, github_again, gitlab
from tests.cli.new_answers import OUTSIDE
from tests.e2e.support.killing import checkpoint, locks
from tests.e2e.support.new_stack import new_stack, open_ports
from tests.e2e.support.rehearsal import LONGEST_RUN, Rehearsal, next_patch
from tests.e2e.support.small import small_cluster
from tests.waiting import eventually

pytestmark = pytest.mark.stack
WORKER = "small-worker"
HINT = re.compile(r"[Tt]o (?:resume|continue), run:\s+(.+)")


def in_new_job(lab, words, *variables):
    """Return the command line of a CI job, which has only the committed files."""
    folder = Path(tempfile.mkdtemp(dir=lab.project.parent))
    clone = shutil.copytree(lab.project, folder / "clone", ignore=shutil.ignore_patterns(".*"))
    return ["env", "--default-signal", f"--chdir={clone}", "CI=true", f"XDG_STATE_HOME={folder}", *variables, *words]


@contextmanager
def job_at(lab, command, point, *variables):
    """Start a command. Yield it and its log once the journal has an event or an API call of the name ``point``."""
    since, log = len(lab.journal()), lab.project.parent / "job.log"
    words = in_new_job(lab, ["talos-stacks", *shlex.split(command), "--stack", lab.stack], *variables)
    with log.open("w") as file:
        process = lab.spawn(*words, stdin=subprocess.DEVNULL, stdout=file, stderr=file, start_new_session=True)

    def is_reached():
        assert process.poll() is None, log.read_text()
        return any(point in (entry["event"], entry.get("method")) for entry in lab.journal()[since:])

    try:
        eventually(is_reached, what=point, within=LONGEST_RUN)
        yield process, log
        assert process.wait(LONGEST_RUN) == 130, log.read_text()
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
    assert locks(lab) == [] and "Traceback" not in log.read_text(), log.read_text()


def pulumi_output(lab):
    """Return what Pulumi has printed in all jobs. The commands show their own progress, and keep this in a log."""
    return "".join(file.read_text() for file in lab.project.parent.glob("*/clone/.engine/logs/*/*.log"))


def follow_hint(lab, log, *flags):
    (hint,) = HINT.findall(log.read_text())
    words = shlex.split(hint.rpartition(" -- ")[2])  # This is already inside the lab.
    lab.command(*in_new_job(lab, [*words, *flags]))


def cancel_and_resume(lab, command, point, cancel=github):
    with job_at(lab, command, point, "LAB_SPEED=10") as (process, log):
        cancel(process)
    assert not checkpoint(lab).get("pending_operations"), log.read_text()
    follow_hint(lab, log, *{"--yes"}.intersection(command.split()))


def assert_healthy(lab, *, has_lost_quorum=False):
    status = lab.cli_result("status", "--output", "json")
    assert status.returncode == 0, status.stdout + status.stderr
    assert {node["cordoned"] for node in json.loads(status.stdout)["nodes"]} == {False}
    assert has_lost_quorum or lab.journal("violation") == []


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    """A cluster whose first update was canceled and resumed."""
    lab = Rehearsal(tmp_path_factory.mktemp("canceled"))
    lab.topology = small_cluster("proxmox")
    first, worker = lab.topology["nodes"]
    lab.topology["nodes"] += [first | {"name": f"cp-{n}", "address": f"10.30.0.11{n}"} for n in (2, 3)]
    worker["volumes"] = {"data": {"slot": 1, "size": 10}}
    lab.topology["network"]["vip"] = "10.30.0.5"
    lab.save()
    lab.start()
    try:
        cancel_and_resume(lab, "up --yes --skip-preview", "etcd-bootstrap")
        lab.topology["backup"] = {"recipients": [lab.cli("etcd", "key").strip()], "to": "backups"}
        lab.save()
        yield lab
    finally:
        lab.down()


def test_upgrade(lab):
    version = lab.topology["versions"]["talos"] = next_patch(lab.topology["versions"]["talos"])
    lab.save()
    since = len(lab.journal())
    cancel_and_resume(lab, "up --yes", "reboot", ctrl_c)
    boots = [entry["version"] for entry in lab.journal()[since:] if entry["event"] == "boot"]
    assert boots == [version] * 4
    assert_healthy(lab)


@pytest.mark.parametrize(
    ("command", "point"),
    [
        (f"reboot {WORKER} --yes", "reboot"),
        (f"wipe {WORKER} /dev/sdb --yes", "node-cordoned"),
        (f"replace {WORKER} --yes", "deleted"),
        ("etcd defragment", "etcd-defragmented"),
        ("etcd rejoin cp-3 --yes", "reset"),
    ],
)
def test_operation(lab, command, point):
    cancel_and_resume(lab, command, point)
    assert_healthy(lab)


@pytest.mark.parametrize("command", ["rotate-token", "rotate-ca talos"])
def test_rotation(lab, command):
    cancel_and_resume(lab, f"{command} --yes", "configuration", gitlab)
    assert_healthy(lab)


def test_restore(lab, tmp_path):
    lab.cli("etcd", "snapshot", "--out", f"{tmp_path}/snapshot.db.age")
    cancel_and_resume(lab, f"etcd restore {tmp_path}/snapshot.db.age --discard-current --yes", "reset")
    assert_healthy(lab, has_lost_quorum=True)


def test_reset(lab):
    cancel_and_resume(lab, f"reset {WORKER} --yes", "reset")
    eventually(lambda: lab.machines()[WORKER]["stage"] == "maintenance", what="maintenance mode")


def test_destroy(lab):
    cancel_and_resume(lab, "destroy --yes", "deleted")
    assert lab.state() == [] and lab.machines() == {}


@pytest.mark.parametrize(
    ("platform", "first", "second"),
    [
        ("proxmox", github, github_again),
        ("openstack", ctrl_c, ctrl_c),
        ("scaleway", gitlab, gitlab),
    ],
)
def test_destroy_resumes_after_pulumi_has_abandoned_a_deletion(platform, first, second, tmp_path):
    with new_stack(tmp_path, platform, **(OUTSIDE if platform == "openstack" else {})) as (lab, _):
        lab.up()
        with job_at(lab, "destroy --yes", "deleted", "LAB_SPEED=0.01") as (process, log):
            first(process)
            eventually(lambda: "received; cancelling" in pulumi_output(lab), what="Pulumi's answer", within=60)
            second(process)
        assert checkpoint(lab)["pending_operations"]
        follow_hint(lab, log)
        assert lab.state() == [] and lab.machines() == {} and open_ports(lab) == set()
