"""The stack that `new` writes on each platform has no warning, and the commands print for it what its guide shows."""

import json
import re
from pathlib import Path
from unittest.mock import AsyncMock, MagicMock, Mock

import pulumi
import pytest
import yaml

from talos_stacks.cli.commands.status.display import _format_healthy
from talos_stacks.engine.doctor import machine, platform
from talos_stacks.engine.status.evaluate import Status
from talos_stacks.lifecycle.inspection.fit import Fit
from talos_stacks.topology import load
from tests.cli.new_answers import GUIDES, VARIANTS, arguments
from tests.cli.updates import fake_updates
from tests.compatibility.replay import preview
from tests.docs.outputs import assert_documented
from tests.reports import request_report
from tests.topology.stacks import CLUSTER_KEY

pytestmark = pytest.mark.slow


@pytest.fixture
def new(run, tmp_path, monkeypatch):
    """Run `new`, and change to its project. Return the cluster in the stack file, and the printed commands."""

    def create(kind, **answers):
        answers = {"name": "mine", **answers}
        code, out, err = run("new", str(tmp_path / "project"), *arguments(kind, **answers))
        assert code == 0, err
        monkeypatch.chdir(tmp_path / "project")
        stack_file = yaml.safe_load(Path(f"Pulumi.{answers['name']}.yaml").read_text())
        return stack_file["config"][CLUSTER_KEY], re.findall(r"^  talos-stacks (.+?) --stack ", out, re.MULTILINE)

    monkeypatch.setattr("sys.stdin", Mock(isatty=lambda: False))
    monkeypatch.setenv("NO_COLOR", "1")
    return create


@pytest.mark.parametrize(("kind", "answers"), VARIANTS.values(), ids=VARIANTS)
def test_program_has_no_warning(kind, answers, new, tmp_path, monkeypatch):
    new(kind, **{"controlplanes": "10.20.0.111", **answers})
    monkeypatch.setattr(pulumi.log, "warn", warn := Mock())
    assert preview(tmp_path, "mine")
    assert warn.call_args_list == []


@pytest.mark.parametrize(
    ("kind", "plan", "summary"),
    [
        ("bare-metal", "bare-metal-plan", "bare-metal-up"),
        ("proxmox", "proxmox-plan", "proxmox-up"),
        ("openstack", "openstack-plan", "openstack-up"),
        ("scaleway", "scaleway-plan", "scaleway-up"),
    ],
)
def test_printed_steps_end_with_the_update_in_the_guide(kind, plan, summary, new, run, request, tmp_path, monkeypatch):
    cluster, commands = new(kind, **GUIDES[kind])
    assert commands[-1] == "up"
    fake_pulumi = request.getfixturevalue("fake_pulumi")
    with monkeypatch.context() as program:
        request_report(fake_pulumi, program)
        steps = [{"op": operation, "urn": urn} for urn, operation in preview(tmp_path, cluster["name"]).items()]
    for name, output in {"whoami": {"url": "gs://state"}, "stack": {}, "preview": {"steps": steps}}.items():
        (fake_pulumi / name).write_text(json.dumps(output))
    fake_updates(monkeypatch)
    code, out, err = run("up", "--yes", "--stack", cluster["name"])
    assert code == 0, out + err
    assert_documented(plan, out)
    assert_documented(summary, out)


def test_doctor_prints_what_the_guide_shows_for_machines_that_fit(new, run, monkeypatch):
    new("bare-metal", **GUIDES["bare-metal"])
    client = MagicMock()
    client.__aenter__.return_value = AsyncMock()
    monkeypatch.setattr(machine, "is_reachable", lambda _: True)
    monkeypatch.setattr(platform, "Client", lambda *_, **__: client)
    monkeypatch.setattr(platform, "check_fit", AsyncMock(return_value=Mock(Fit, faults=())))
    monkeypatch.setattr(
        "talos_stacks.cli.commands.doctor.run_checks",
        lambda subject: [*machine.check_nodes(subject), *platform.check_hardware(subject)],
    )
    assert_documented("bare-metal-doctor", run("doctor")[1])


@pytest.mark.parametrize(
    ("kind", "status"),
    [("bare-metal", "bare-metal-status"), ("proxmox", "proxmox-status"), ("openstack", "openstack-status")],
)
def test_status_is_that_of_the_guide(kind, status, new):
    topology = load(new(kind, **GUIDES[kind])[0])
    versions, members = topology.versions, len(topology.controlplanes)
    cluster = {
        "name": topology.name,
        "talos": versions.talos,
        "kubernetes": versions.kubernetes,
        "members": members,
        "voters": members,
        "membersDown": 0,
        "quorum": True,
        "otherNodes": 0,
        "endpoint": topology.endpoint.url,
        "endpointAnswers": True,
    }
    healthy = Status(topology.name, cluster, tuple({"name": node.name} for node in topology.nodes), (), ())
    assert_documented(status, "\n".join(_format_healthy(healthy)))
