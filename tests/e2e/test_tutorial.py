"""What a new user does: follow the tutorial with the wheel, and run plain Pulumi in a fresh clone.

Neither has the development packages, and the clone gets none of the lab's variables. Its cluster has its state in a
bucket.
"""

import json
import os
import re
import shlex
import signal
import subprocess
from contextlib import contextmanager, suppress

import pytest
import yaml

from tests.cancellations import gitlab
from tests.docs.examples import EXCERPT, STACK_FILE, merge
from tests.docs.outputs import assert_quotes
from tests.docs.pages import blocks
from tests.documents import document
from tests.e2e.support.clone import Clone, ClonedStack
from tests.e2e.support.installation import install_wheel
from tests.e2e.support.killing import locks, read_progress, state_file
from tests.e2e.support.patches import node_label
from tests.e2e.support.rehearsal import LONGEST_RUN, UP, next_patch
from tests.e2e.support.shell import Terminal
from tests.e2e.support.small import small_cluster
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.needs("versitygw")]

PAGE = "docs/tutorial/first-cluster.md"
CTRL_C = re.compile(r"(?P<command>.*) # press Ctrl-C when it waits for (?P<node>\S+)")
CONTROL_PLANE, WORKER = "small-controlplane", "small-worker"
DECOMPOSED = "Zu\u0308rich \u212b"
"""The Talos provider normalizes this text."""
REGISTRY = """\
apiVersion: v1alpha1
kind: RegistryAuthConfig
name: registry.example
username: me
password: {{ secret("registryPassword") | tojson }}
"""


@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    """A folder in which `talos-stacks` is the installed wheel's, and `make` fails."""
    folder = install_wheel(tmp_path_factory.mktemp("wheel")).parents[2] / "bin"
    (folder / "make").write_text("#!/bin/sh\nexit 1\n")
    (folder / "make").chmod(0o755)
    return folder


@pytest.fixture
def terminal(programs, tmp_path):
    terminal = Terminal(tmp_path, programs)
    yield terminal
    if (terminal.directory / ".lab").exists():
        terminal.run("talos-stacks lab down")


def test_tutorial_works_as_written(terminal):
    installation, creation, *steps = blocks(PAGE, "console", "yaml", "text")
    assert installation.text == "pipx install .\n", "the fixture installs the wheel instead"
    terminal.run(creation.text)
    terminal.run("rm -r .venv")  # a fresh clone has no .venv either
    output = ""
    for step in steps:
        if pressed := CTRL_C.match(step.text):
            output = terminal.interrupt(pressed["command"], pressed["node"])
        elif step.language == "console":
            output = terminal.run(step.text)
            if "lab run -- talos-stacks up" in step.text:
                terminal.run("""echo 'ls "$KUBECONFIG" "$TALOSCONFIG"' | SHELL=/bin/sh talos-stacks lab shell""")
        elif step.language == "text":
            assert_quotes(step, output)
        elif excerpt := EXCERPT.match(step.text):
            file = terminal.directory / f"Pulumi.{step.stack}.yaml"
            change = {"config": {excerpt["key"]: yaml.safe_load(step.text)}}
            file.write_text(yaml.safe_dump(merge(yaml.safe_load(file.read_text()), change), sort_keys=False))
        else:
            file = terminal.directory / f"Pulumi.{STACK_FILE.match(step.text)['stack']}.yaml"
            assert yaml.safe_load(file.read_text()) == yaml.safe_load(step.text)
    assert (terminal.directory / "out/rehearsal-demo.html").is_file()
    assert not (terminal.directory / ".lab/demo").exists()
    assert terminal.problems == []


@pytest.fixture(scope="module")
def clone(tmp_path_factory, engine):
    return Clone(tmp_path_factory.mktemp("clone"), engine)


@pytest.fixture(scope="module")
def cluster(clone, programs, tmp_path_factory):
    """Two bare-metal nodes, which plain Pulumi has created from a saved plan."""
    topology = small_cluster("bare-metal") | {"allowSchedulingOnControlPlanes": True}
    # The Talos provider drops `enrollKeys` from a schematic.
    topology["images"]["default"] |= {"secureBoot": True, "customization": {"secureboot": {"enrollKeys": "force"}}}
    cluster = ClonedStack(tmp_path_factory.mktemp("cluster"), clone, topology, programs / "talos-stacks")
    cluster.patch(f"node/{WORKER}/80-site.yaml", document("KubeNodeConfig", annotations={"a.net/site": DECOMPOSED}))
    cluster.patch(f"node/{WORKER}/81-registry.yaml.j2", REGISTRY)
    with clone.on_machines_of(cluster), cluster.in_bucket():
        cluster.pulumi("stack", "init", "small")
        rejected = cluster.up(fails=True)
        assert rejected.partition("Diagnostics:")[2].count("nothing was changed") == 1
        (hint,) = set(re.findall(r"`(pulumi config set --secret [^`]*)`", rejected))
        clone.command(*shlex.split(hint), stdin="the registry's own")
        cluster.pulumi("preview", "--save-plan", "first.plan")
        assert cluster.journal("configuration") == []
        cluster.up("--plan", "first.plan")
        eventually(lambda: len({*cluster.machines_with("kubelet-joined")}) == 2, what="the join of both kubelets")
        yield cluster
        assert cluster.journal("violation") == []


def label(cluster, node):
    """Write a new patch that needs no reboot, and return the length of the journal."""
    since = len(cluster.journal())
    cluster.patch(f"node/{node}/90-label.yaml", node_label("a.net/step", f"v{since}"))
    return since


def readme_tree():
    """Yield a pattern for the URN of each resource in the README's tree."""
    kinds = []
    for line in blocks("README.md", "text")[0].text.splitlines():
        kind = re.search(r"\w+", line)
        kinds[kind.start() // 3 :] = [kind[0]]
        yield "::" + r"\$".join(f"[^:]+:[^:]+:{name}" for name in kinds) + "::"


def test_clone_has_only_the_dependencies_and_they_suffice_for_every_platform(clone):
    packages = clone.command(".venv/bin/python", "-m", "pip", "list", "--disable-pip-version-check").replace("_", "-")
    assert "pulumiverse-talos" in packages
    assert "talos-stacks" not in packages and "pytest" not in packages
    clone.command("sh", "-c", "PATH=.venv/bin:$PATH; command -v talos-stacks", fails=True)
    script = "import sys, talos_stacks\nfor s in sys.argv[1:]: assert talos_stacks.run_with_mocks(stack=s).resources"
    clone.command(".venv/bin/python", "-c", script, "homelab", "openstack", "staging-foundation", "staging")


def test_commands_of_the_readme_preview_the_example(clone, cluster, tmp_path):
    (block,) = (block for block in blocks("README.md", "console") if block.text.startswith("pulumi install\n"))
    # `Clone` has done the installation. --local would write to the real home folder, whatever HOME is.
    _, *commands, preview = map(shlex.split, block.text.replace("--local", tmp_path.as_uri()).splitlines())
    try:
        for command in commands:
            clone.command(*command)
        output = clone.command(*preview, "--json")
    finally:
        cluster.log_in()
        cluster.pulumi("stack", "select", "small")
    assert [path for path in readme_tree() if not re.search(path, output)] == []


def test_nodes_are_bootstrapped_once_and_have_the_schematic_with_the_key_that_the_provider_drops(cluster):
    assert cluster.machines_with("etcd-bootstrap") == [CONTROL_PLANE]
    from_provider, exact = (entry["id"] for entry in cluster.journal("schematic"))
    assert from_provider != exact
    assert {machine["schematic"] for machine in cluster.machines().values()} == {exact}


def test_outputs_lead_to_the_cluster_and_hide_the_credentials(cluster):
    outputs, endpoint = cluster.outputs(), "https://10.30.0.111:6443"
    assert (outputs["endpoint"], [node["name"] for node in outputs["nodes"]]) == (endpoint, [CONTROL_PLANE, WORKER])
    assert outputs["kubeconfig"] == outputs["talosconfig"] == "[secret]"
    outputs = cluster.outputs(secrets=True)
    assert yaml.safe_load(outputs["kubeconfig"])["clusters"][0]["cluster"]["server"] == endpoint
    (context,) = yaml.safe_load(outputs["talosconfig"])["contexts"].values()
    assert (context["endpoints"], context["nodes"]) == (["10.30.0.111"], ["10.30.0.111", "10.30.0.121"])


def test_text_that_a_refresh_normalizes_is_no_change_even_for_a_held_node(cluster):
    since = len(cluster.journal())
    cluster.node(WORKER)["hold"] = True
    cluster.write()
    try:
        cluster.up("--refresh")
    finally:
        del cluster.node(WORKER)["hold"]
        cluster.write()
    assert DECOMPOSED in cluster.configurations()[WORKER]
    cluster.up()
    assert cluster.machines_with("configuration", since) == cluster.machines_with("schematic", since) == []


def test_plan_is_saved_without_a_write_and_then_upgrades_kubernetes_and_changes_a_node(cluster):
    """An upgrade adds dependencies, which Pulumi's plan must have too."""
    versions, since = cluster.topology["versions"], label(cluster, WORKER)
    versions["kubernetes"] = next_patch(versions["kubernetes"])
    cluster.write()
    state = state_file(cluster).read_bytes()
    assert f"patches/node/{WORKER}/90-label.yaml" in cluster.save_plan()
    assert state_file(cluster).read_bytes() == state
    plans = json.loads((cluster.run.folder / "plan-small.json").read_text())["resourcePlans"]
    assert [plan["steps"] for urn, plan in plans.items() if urn.endswith(":Secrets::machine-secrets")] == [["same"]]
    cluster.apply_plan()
    configs = cluster.configurations()
    assert all(f"kubelet:{versions['kubernetes']}" in config for config in configs.values())
    assert f"a.net/step: v{since}" in configs[WORKER]


def test_update_runs_neither_a_file_nor_a_replacement_that_its_plan_has_not_shown(clone, cluster, tmp_path):
    since, file = label(cluster, WORKER), cluster.project / "Pulumi.small.yaml"
    original = file.read_text()
    (tmp_path / "edited").write_text(original.replace(f"name: {WORKER}\n", f"name: {WORKER}\n      retire: true\n"))
    try:
        with clone.before_update("cp", str(tmp_path / "edited"), str(file)):
            output = cluster.cli("up", "--yes", fails=True)
    finally:
        file.write_text(original)
    assert "the stack's config differs" in output

    (urn,) = (item["urn"] for item in cluster.state() if item["urn"].endswith(f":Membership::{WORKER}"))
    try:
        with clone.before_update("pulumi", "state", "taint", "--yes", urn):
            assert "was not reset" in cluster.cli("up", "--yes", fails=True)
    finally:
        cluster.pulumi("state", "untaint", "--yes", urn)
    assert cluster.machines_with("reset", since) == cluster.machines_with("configuration", since) == []


@contextmanager
def waiting_update(cluster):
    """Start `pulumi up`. Yield its process and its log once it waits for the worker to accept a config."""
    log = cluster.run.folder / "update.log"
    with log.open("w") as file:
        streams = {"stdin": subprocess.DEVNULL, "stdout": file, "stderr": file}
        process = cluster.spawn("env", "--default-signal", "pulumi", *UP, **streams, start_new_session=True)

    def is_waiting():
        assert process.poll() is None, log.read_text()
        return "to accept its config" in log.read_text() and read_progress(cluster).pending

    try:
        eventually(is_waiting, within=LONGEST_RUN, what="the wait for the worker", every=0.2)
        yield process, log
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
    assert "Traceback" not in log.read_text(), log.read_text()


def test_update_keeps_others_out_and_is_finished_after_a_cancellation_and_a_kill(cluster):
    since = label(cluster, WORKER)
    cluster.fault(WORKER, "full-disk")
    try:
        with waiting_update(cluster) as (process, log):
            assert "currently locked by 1 lock" in cluster.up(fails=True)
            assert "an update of small is still running" in cluster.cli("up", "--yes", fails=True)
            gitlab(process)
            assert process.wait(LONGEST_RUN) and "SIGTERM received" in log.read_text()
        assert locks(cluster) == [] and not read_progress(cluster).pending

        with waiting_update(cluster) as (process, _):
            os.killpg(process.pid, signal.SIGKILL)
        assert locks(cluster) and read_progress(cluster).pending
    finally:
        cluster.clear(WORKER, "full-disk")
    output = cluster.cli("up", "--yes")
    assert "==> recovered small" in output and "The update of small succeeded" in output
    assert {*cluster.machines_with("configuration", since)} == {WORKER}
    assert f"a.net/step: v{since}" in cluster.configurations()[WORKER]
    logs = [*cluster.project.glob(".engine/logs/small/*.log")]
    assert {log.stat().st_mode & 0o777 for log in logs} == {0o600}


def test_pulumi_honors_the_lock_of_a_command(cluster):
    script = (
        "import shutil, subprocess; from pathlib import Path\n"
        "from talos_stacks.engine import stack, stack_lock\n"
        "target = stack.PulumiStack(Path(shutil.which('pulumi')), 'small', Path.cwd())\n"
        "with stack_lock.hold_stack_lock(target, ''): subprocess.run(['pulumi', 'up', '--yes', '--skip-preview'])"
    )
    result = cluster.execute(".venv/bin/python", "-c", script)
    assert "currently locked by 1 lock" in result.stdout + result.stderr, result.stderr
    assert result.returncode == 0 and locks(cluster) == []


def test_deleted_state_is_restored_from_the_buckets_backup_on_request(cluster):
    urns = {resource["urn"] for resource in cluster.state()}
    state_file(cluster).unlink()
    (newest,) = re.findall(r"--restore (20\S+)`", cluster.cli("recover", fails=True))
    assert f"restored the state from the backup of {newest}" in cluster.cli("recover", "--restore", newest)
    assert {resource["urn"] for resource in cluster.state()} == urns


def test_flags_select_one_node_but_cannot_hide_the_state(cluster):
    since, patch = label(cluster, WORKER), cluster.project / f"patches/node/{CONTROL_PLANE}/90-label.yaml"
    label(cluster, CONTROL_PLANE)
    try:
        cluster.up("--target", f"**:ConfigurationApply::{WORKER}")
    finally:
        patch.unlink()
    assert cluster.machines_with("configuration", since) == [WORKER]

    before = cluster.state(show_secrets=True)
    output = cluster.pulumi("refresh", "--run-program", "--yes", "--skip-preview", fails=True)
    assert "`pulumi refresh --run-program` does not show the state" in output
    assert cluster.state(show_secrets=True) == before


def test_pulumi_destroys_the_cluster_only_once_its_protection_is_lifted(cluster):
    destroy, urns = ("destroy", "--yes", "--skip-preview"), [resource["urn"] for resource in cluster.state()]
    output = cluster.pulumi(*destroy, "--parallel", "100", "--continue-on-error", fails=True)
    assert "nothing was destroyed, because these resources are protected" in output
    assert [resource["urn"] for resource in cluster.state()] == urns and cluster.journal("erased") == []
    cluster.pulumi(*destroy, "--ignore-protect")
    assert cluster.state() == [] and {*cluster.machines_with("erased")} == {CONTROL_PLANE, WORKER}
