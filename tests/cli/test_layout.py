"""The output of every command, on a color terminal of 80 columns. A new command needs a line in ``SCENARIOS``."""

import json
import shlex
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import httpx
import pytest
import yaml

from talos_stacks.cli import main
from talos_stacks.core import tokens
from talos_stacks.engine.cluster.context import load_topology
from talos_stacks.engine.discovery.scan import Scan
from talos_stacks.engine.login import IssuedCredentials
from talos_stacks.engine.stack_file import read
from talos_stacks.engine.stack_state import read as read_state
from talos_stacks.machinery import client_certificate, kubeconfig
from talos_stacks.migration.talos.files import machines_in
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.state.report import ProgramReport
from tests.checkout import ROOT
from tests.cli.destroy.support import CLUSTER, write_stack
from tests.cli.discover.support import NET, machine
from tests.cli.etcd_restore.project import IDENTITY, enter_project, secrets
from tests.cli.hosts import serving
from tests.cli.memory_pulumi import memory_pulumi
from tests.cli.migrated_cluster import migrated_cluster
from tests.cli.planned_run import planned_run
from tests.cli.states import exported
from tests.cli.updates import fake_updates, step
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import Site
from tests.e2e.support.small import small_cluster
from tests.lifecycle.node.data_disks import with_second_disk
from tests.machineconfig.stacks import write
from tests.migration.kubeadm.fake_pki import pki
from tests.migration.kubeadm.golden import CORP
from tests.migration.talos.clusters import EXAMPLES, configurations
from tests.migration.talos.sources import write_source
from tests.network import mock_http
from tests.pipelines.gitlab import commit, git
from tests.pipelines.pull_request import propose
from tests.state.entries import membership, resource
from tests.terminal import layout_problems, on_terminal, plain
from tests.topology.stacks import CLUSTER_KEY
from tests.versions import DEFAULT
from tools.docs.help_text import all_commands

pytestmark = pytest.mark.slow

LONG_NAME = "worker-with-a-name-that-is-too-long-to-leave-room-for-the-rest"
SCENARIOS = {
    "checkout": [
        "check",
        "check --list",
        "render --out rendered",
        "explain lab-worker-01 machine.install  # data",
        "draw --output text",
        "draw --output mermaid  # data",
        f"cost --stack staging --project {shlex.quote(str(ROOT))}",
        "schema  # data",
        "completion bash  # data",
        "manifests update",
        "setup  # fails",
    ],
    "repository": ["take --yes request"],
    "machines": [
        "new ../mine --platform bare-metal --set controlplanes=10.0.0.11 --set network.vip=10.0.0.5"
        " --set nodes.installDisk=/dev/disk/by-id/one",
        "update --project ../mine --dry-run",
        f"discover {NET}.21",
        "login --talosconfig signed-in",
    ],
    "deployed": [
        "doctor",
        "preview",
        "preview --output markdown  # data",
        "diff",
        "export --out exported",
        "up --yes",
        "replace lab-worker-01 --yes",
        "rotate-ca talos --yes",
        "rotate-token --yes",
        "etcd key",
        "recover",
        "pulumi --help",
        "manual  # data",
        "preview --plans .",
        "up --plans . --yes",
        "destroy --stack lab --yes",
    ],
    "running": [
        "kubeconfig",
        "access --role os:reader --out reader",
        "status --talosconfig reader",
        "support --talosconfig reader",
        "talosctl -n nobody services  # fails",
        "kubectl --kubeconfig other get nodes  # fails",
        "etcd status",
        "etcd snapshot",
        "etcd defragment",
        "etcd disarm",
        "etcd decrypt snapshot.db plain.db --identity identity",
        "reboot w1 w2 --yes",
        "wipe w1 /dev/sdb --yes",
        "etcd rejoin cp3 --yes",
        "reset w2 --yes",
    ],
    "without_quorum": ["etcd status", "etcd restore snapshot.db --yes"],
    "kubeadm": [
        f"kubeadm preflight {shlex.quote(str(CORP))}",
        "kubeadm preflight --list",
        f"kubeadm transcribe {shlex.quote(str(CORP))} --stack corp --platform bare-metal",
        "kubeadm import pki --token token",
    ],
    "migrated": ["kubeadm finish"],
    "foreign_cluster": ["import cluster 10.1.0.11 --talosconfig talosconfig --stack imported"],
    "actions": ["approval --stack prod"],
    "older_stack": ["stacks", "raise-contract --stack old --dry-run"],
    "merge_request": ["comment text.md"],
    "simulator": [
        "lab run -- true",
        "lab start",
        "lab add other",
        "lab fault lab-worker-01 reboot-late seconds=300",
        "lab power lab-worker-01 off",
        "lab status",
        "lab shell",
        "lab host pve down  # fails",
        "lab migrate lab-worker-01 pve  # fails",
        "lab join lab-worker-01  # fails",
        "lab down",
    ],
    "proxmox_lab": ["lab host pve down", "lab host pve up", f"lab migrate {LONG_NAME} pve2"],
}
"""The commands to run with each fixture. Those that print data must print it as they do into a pipe."""
IMPORTS = {"talosctl": (), "tofu": (), "pulumi": (), "topf": (), "talhelper": pytest.mark.needs("talhelper")}
"""The sources that are files, with their markers."""
IN_THE_TUTORIAL = ["rehearse"]
"""These deploy a whole stack. tests/e2e/test_tutorial.py runs them on the same terminal."""


@pytest.fixture(autouse=True)
def private_folders(tmp_path, monkeypatch):
    for name in ("XDG_STATE_HOME", "KUBECONFIG", "PULUMI_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name.lower()))
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")


@pytest.fixture
def repository(checkout):
    git(checkout, "init", "--initial-branch=main")
    commit(checkout)
    propose(checkout, {"patches/all/70-empty.yaml": b"machine: {}\n", "README.md": b"not taken\n"})


@pytest.fixture
def actions(run, checkout, fake_pulumi, monkeypatch):
    with planned_run(run, fake_pulumi, monkeypatch) as actions:
        yield actions


@pytest.fixture
def migrated(fake_nodes, empty_memory, monkeypatch):
    migrated_cluster(fake_nodes, monkeypatch)


@pytest.fixture
def older_stack(checkout):
    cluster = small_cluster("bare-metal") | {"versions": DEFAULT | {"contract": "v1.13"}}
    Path("Pulumi.old.yaml").write_text(yaml.safe_dump({"config": {CLUSTER_KEY: cluster}}))


@pytest.fixture
def machines(checkout, monkeypatch):
    """A scan finds one machine, and a sign-in succeeds."""
    issued = IssuedCredentials("production", "os:operator", [], [], {}, datetime.now(UTC))
    monkeypatch.setattr("talos_stacks.cli.commands.discover.scan_targets", lambda *_: Scan([machine(21)], []))
    monkeypatch.setattr("talos_stacks.cli.commands.login.Kubectl", lambda *_: None)
    monkeypatch.setattr("talos_stacks.cli.commands.login.fetch_credentials", lambda *_: issued)


@pytest.fixture
def deployed(fake_nodes, empty_memory, bundle, tmp_path, monkeypatch):
    """The stack lab with a fake Pulumi, whose preview has a step and a warning."""
    fake_nodes.apply()
    nodes = load_topology(read("lab", fake_nodes.checkout)).nodes
    pulumi = memory_pulumi(tmp_path, monkeypatch)
    stored_secrets = exported(bundle, client_certificate(bundle.os))["deployment"]["resources"][-1]
    pulumi.resources = [
        CLUSTER,
        resource(tokens.SECRETS, "secrets") | stored_secrets,
        resource(tokens.BOOTSTRAP, "bootstrap"),
        resource(tokens.KUBECONFIG, "kubeconfig"),
    ]
    for node in nodes:
        inputs = {"node": str(node.address), "machineConfigurationInput": fake_nodes.texts[node.name]}
        pulumi.resources.append(membership(node.name, str(node.address), machineType=node.role))
        pulumi.resources.append(resource(tokens.CONFIGURATION_APPLY, node.name, inputs=inputs))
    warning = {"severity": "warning", "message": "a long warning " * 10}
    pulumi.preview = {"steps": [step("update", tokens.ROTATION, "lab")], "diagnostics": [warning]}
    pulumi.report = ProgramReport(deletion_obstacles=[])
    state = read_state(read("lab", fake_nodes.checkout))
    fake_nodes.credentials = state.credentials
    monkeypatch.setattr("talos_stacks.engine.stack_state.read", lambda _: state)
    monkeypatch.setattr("talos_stacks.engine.doctor.machine.is_reachable", lambda _: False)
    monkeypatch.setattr("asyncio.open_connection", AsyncMock(return_value=(None, Mock())))
    mock_http(monkeypatch, lambda _: httpx.Response(503))
    fake_updates(monkeypatch)
    monkeypatch.setenv("PULUMI_STACK", "lab")
    monkeypatch.setattr("talos_stacks.engine.destroy.snapshot.DestroySnapshot.take", AsyncMock())
    pulumi.errors["ls"] = "error: the state is unreadable"
    monkeypatch.setattr("talos_stacks.engine.backend.set_value", lambda *_: None)


@pytest.fixture
def running(memory, run, tmp_path, monkeypatch):
    """The cluster in memory, and an encrypted snapshot of it."""
    project = enter_project(memory, run, tmp_path, monkeypatch)
    monkeypatch.setenv("PULUMI_STACK", "lab")
    memory_pulumi(tmp_path, monkeypatch)
    write_stack(project.stack | {"rollout": {"timeout": 60}})
    with_second_disk(memory["w1"])
    monkeypatch.setattr("talos_stacks.lifecycle.inspection.effects.manifest_faults", AsyncMock(return_value=[]))
    project.encrypt_snapshot(IDENTITY)
    Path("identity").write_text(IDENTITY)
    project.state = replace(project.state, admin_kubeconfig=kubeconfig("memory", "https://192.0.2.200:6443", secrets()))
    return project


@pytest.fixture
def without_quorum(running):
    running.lose_quorum()


@pytest.fixture
def kubeadm(checkout, tmp_path, monkeypatch):
    write(checkout / "pki", pki())
    Path("token").write_text("abcdef.0123456789abcdef")
    memory_pulumi(tmp_path, monkeypatch)


@pytest.fixture
def foreign_cluster(fake_nodes, monkeypatch):
    texts = {f"{name}.yaml": text for name, text in configurations(EXAMPLES["addresses_and_a_vip"]).items()}
    query = AsyncMock(return_value=machines_in(texts))
    monkeypatch.setattr("talos_stacks.cli.commands.import_.read_machines", query)


@pytest.fixture
def merge_request(checkout, monkeypatch):
    Path("text.md").write_text("<!-- lab -->\ntext")
    Path("event.json").write_text(json.dumps({"pull_request": {"number": 3}}))
    with serving() as api:
        for name in api.gitlab():
            monkeypatch.delenv(name, raising=False)
        for name, value in api.github("event.json").items():
            monkeypatch.setenv(name, value)
        yield


@pytest.fixture
def simulator(checkout, tmp_path, monkeypatch):
    monkeypatch.setenv("LAB_HOME", str(tmp_path / "labs"))
    monkeypatch.setenv("SHELL", "true")
    monkeypatch.setenv("PULUMI_STACK", "lab")
    other = Path("Pulumi.lab.yaml").read_text().replace("name: lab", "name: other").replace("127.0.10.", "127.0.11.")
    Path("Pulumi.other.yaml").write_text(other.replace("127.0.11.2:", "127.0.10.2:"))  # the same Image Factory
    yield
    main.main(["lab", "down"])


@pytest.fixture
def proxmox_lab(simulator, tmp_path):
    """A lab whose Proxmox VE has VMs. They have no simulated machines, which only a whole stack would create."""
    cluster = small_cluster("proxmox")
    cluster["nodes"][1]["name"] = LONG_NAME
    Path("Pulumi.lab.yaml").write_text(yaml.safe_dump({"config": {CLUSTER_KEY: cluster}}))
    assert main.main(["lab", "start"]) == 0
    site = Site("proxmox", tmp_path / "labs/lab")
    Deployment(site).up(cluster)
    with Store(site.path).transaction() as proxmox:
        for vm in proxmox["vms"].values():
            vm["machine"] = False


def problems_of(line, run):
    """Run a command, and return what is wrong with its exit code or its output."""
    words = shlex.split(line, comments=True)
    with on_terminal() as screen:
        code, _, _ = run(*words)
    if (code == 1) != line.endswith("# fails") or not screen.text:
        return [f"{line}: exit code {code}: {screen.text}"]
    if line.endswith("# data"):
        return [] if plain(screen.text) == run(*words)[1] else [f"{line}: a pipe gets other data"]
    return [f"{line}: {problem}" for problem in layout_problems(screen.text)]


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_output_fits_the_terminal(scenario, run, request):
    request.getfixturevalue(scenario)
    problems = [problem for line in SCENARIOS[scenario] for problem in problems_of(line, run)]
    assert not problems, "\n".join(problems)


@pytest.mark.parametrize("source", [pytest.param(name, marks=marks) for name, marks in IMPORTS.items()])
def test_report_of_an_import_fits_the_terminal(source, run, checkout, tmp_path, monkeypatch):
    arguments = write_source(source, 0, tmp_path, monkeypatch).arguments
    assert problems_of(shlex.join([*arguments, "--stack", "imported"]), run) == []


def test_every_command_is_run():
    lines = [line for scenario in SCENARIOS.values() for line in scenario]
    lines += [*IN_THE_TUTORIAL, *(f"import {source}" for source in IMPORTS)]
    commands = [ctx.command_path for ctx in all_commands()]
    assert [
        name for name in commands if not any(f"talos-stacks {line} ".startswith(f"{name} ") for line in lines)
    ] == []
