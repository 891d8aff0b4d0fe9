"""Three one-node clusters in one lab take a shared change in the order lab, west, east."""

import json
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor
from itertools import groupby

import pytest
import yaml

from talos_stacks.simulator.lab import lifecycle
from talos_stacks.simulator.stackfile import read
from tests.cli.many_stacks.support import write_stacks
from tests.compatibility.pins import assert_pinned_keys
from tests.e2e.support.patches import node_label
from tests.e2e.support.rehearsal import CHECKOUT, Rehearsal
from tests.versions import NEXT_TALOS_PATCH, TALOS

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

ORDER = {"lab": [], "west": [{"stack": "lab", "soak": 2}], "east": ["west"]}
NODES = [f"{name}-1" for name in ORDER]
RECIPIENT = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
WRITES = ("configuration", "image-pulled", "installer-started", "installed", "node-cordoned", "cordoned", "reboot")


@pytest.fixture
def lab(tmp_path):
    rehearsal = Rehearsal(tmp_path)
    write_stacks(rehearsal.project, **ORDER)
    try:
        rehearsal.start()
        host, *guests = (read(name, rehearsal.project) for name in ORDER)
        lifecycle.add_guests(rehearsal.run, host, guests, print)
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda name: rehearsal.up("--stack", name), ORDER))
        yield rehearsal
    finally:
        rehearsal.down()


def share(lab, key, **values):
    file = lab.project / "shared/base.yaml"
    settings = yaml.safe_load(file.read_text())
    settings.setdefault(key, {}).update(values)
    file.write_text(yaml.safe_dump(settings))


def cli(lab, command, code=0):
    result = lab.execute("talos-stacks", *command.split(), "--project", str(lab.project))
    assert result.returncode == code, result.stdout + result.stderr
    return json.loads(result.stdout) if "json" in command else result.stdout + result.stderr


def written(lab, since):
    """Return the nodes that were changed, in order. A node appears again if another one changed in between."""
    return [name for name, _ in groupby(item["machine"] for item in lab.journal()[since:] if item["event"] in WRITES)]


def later_states(lab):
    return [next(lab.run.folder.glob(f"state/**/stacks/*/{name}.json")).read_bytes() for name in ("west", "east")]


def test_fault_in_the_first_cluster_spares_the_others_and_the_same_command_resumes(lab):
    share(lab, "versions", talos=NEXT_TALOS_PATCH)
    preview = cli(lab, "preview --all", code=2)
    assert preview.count(f"{TALOS} (") == 1 and "rebooted: lab (1 node), west (1 node), east (1 node)" in preview
    assert "note: west" not in preview

    lab.fault("lab-1", "image-missing")
    since, states = len(lab.journal()), later_states(lab)
    assert "The rollout stopped at lab.\n  not finished  lab\n  not started   west, east" in cli(
        lab, "up --all --yes", code=1
    )
    assert set(written(lab, since)) <= {"lab-1"} and later_states(lab) == states

    lab.clear("lab-1", "image-missing")
    assert "All stacks are up to date" in cli(lab, "up --all --yes")
    assert written(lab, since) == NODES

    lab.power("east-1", "off")
    status = cli(lab, "status --all --output json", code=1)
    assert [(row["stack"], row["state"], row["talos"], row["healthyNodes"]) for row in status["stacks"]] == [
        ("lab", "ok", NEXT_TALOS_PATCH, 1),
        ("west", "ok", NEXT_TALOS_PATCH, 1),
        ("east", "unreachable", None, None),
    ]
    assert_pinned_keys("status --all", status)


def test_pipeline_applies_saved_plans_in_order_and_takes_snapshots(lab):
    shutil.copytree(CHECKOUT / "pipelines", lab.project / "pipelines")
    (lab.project / ".venv").symlink_to(sys.prefix)
    script = str(lab.project / "pipelines/run")
    share(lab, "backup", recipients=[RECIPIENT], to="backups")
    share(lab, "versions", talos=NEXT_TALOS_PATCH)
    assert "): lab (1 node), west (1 node), east (1 node)\n" in lab.command(script, "plan", "--all")
    since = len(lab.journal())
    lab.command(script, "apply", "--all")
    assert written(lab, since) == NODES
    assert lab.command(script, "snapshot", "--all").count('"sha256"') == 3
    assert cli(lab, "status --all").count(" min ago") == 3


def test_unhealthy_cluster_without_changes_holds_back_only_the_ordered_rollout(lab):
    share(lab, "rollout", timeout=20)
    lab.up()
    lab.patch("node/west-1/70-label.yaml", node_label("example.net/urgent", "fix"))
    lab.fault("lab-1", "clock-skew", seconds=60)
    since = len(lab.journal())
    output = cli(lab, "up --all --yes", code=1)
    assert "west was not changed, because it comes after lab" in output and written(lab, since) == []
    assert "warning: this skips rollout.after" in cli(lab, "up --stack west --yes")
    assert written(lab, since) == ["west-1"]
