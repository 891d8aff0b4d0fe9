"""The public helper for a user's unit tests."""

import asyncio
import json
import shutil
import subprocess
import sys

import pulumi
import pytest

from talos_stacks import Cluster, ClusterArgs, run_with_mocks
from talos_stacks.project import stack_names
from talos_stacks.topology.platforms import PLATFORMS
from tests.checkout import ROOT
from tests.components.library_guide import snippet, write_program
from tests.components.mocked import run_program
from tests.components.offline import no_network  # noqa: F401 - an autouse fixture
from tests.e2e.support.small import small_cluster
from tests.topology.samples import staging
from tests.topology.stacks import cluster as read_cluster
from tests.versions import TALOS

pytestmark = pytest.mark.slow


@pytest.fixture
def project(tmp_path):
    return shutil.copytree(ROOT / "docs/examples/library", tmp_path / "project")


def python(project, *arguments):
    """Run Python without Pulumi on PATH, and without the variables of this test run."""
    env = {"PATH": "", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run([sys.executable, *arguments], cwd=project, env=env, capture_output=True, text=True)


def test_unit_test_of_the_guide_passes(project):
    write_program(project)
    (project / "test_program.py").write_text(snippet("run_with_mocks"))
    result = python(project, "-m", "pytest", "-q")
    assert "1 passed in" in result.stdout and not result.stderr, result.stdout + result.stderr


def test_unit_tests_with_pulumis_own_mocks_pass_and_leave_real_runs_alone(project):
    topology = snippet("TopologyArgs(").rpartition("cluster =")[0]
    others = f"""
import json, socket
from talos_stacks import run_with_mocks
from talos_stacks.components.inputs import plan
from talos_stacks.components.runtime.sdk import is_dry_run

def test_every_platform_runs_without_a_network(monkeypatch):
    attempts = []
    monkeypatch.setattr(socket.socket, "connect", attempts.append)
    monkeypatch.setattr(socket, "getaddrinfo", lambda *arguments: attempts.append(arguments))
    for settings in json.loads({json.dumps([small_cluster(kind) for kind in PLATFORMS])!r}):
        texts = []
        pulumi.runtime.set_mocks(Mocks())
        pulumi.runtime.test(lambda: Cluster("main", ClusterArgs(settings)).talosconfig.apply(texts.append))()
        assert texts and not pulumi.runtime.is_dry_run()
    assert attempts == [] and run_with_mocks(lambda: Cluster("edge", ClusterArgs(topology)) and None).machine_configs

def test_real_run_gets_no_placeholder():
    pulumi.runtime.settings.configure(pulumi.runtime.settings.Settings("project", "stack"))
    assert not is_dry_run() and plan.missing_secrets(pulumi.Config(), {{"token": "a patch"}})
"""
    (project / "test_program.py").write_text(topology + snippet("set_mocks(Mocks())") + others)
    result = python(project, "-m", "pytest", "-q")
    assert "3 passed" in result.stdout and not result.stderr, result.stdout + result.stderr


def test_parts_and_own_machines_run_under_pulumis_own_mocks(tmp_path):
    """Each case is the first in its stack to use a component, in a process that no other run has prepared."""
    topology = snippet("TopologyArgs(").rpartition("cluster =")[0]
    mocks = snippet("set_mocks(Mocks())").partition("@pulumi.runtime.test")[0]
    cases = f"""
from talos_stacks import BootImages, BootImagesArgs, MachineSecrets, MachineSecretsArgs

class Server(pulumi.CustomResource):
    def __init__(self, name, image, opts):
        super().__init__("cloud:index:Server", name, {{"image": image, "address": f"10.40.0.1{{name[-1]}}"}}, opts)

def images():
    return BootImages("images", BootImagesArgs.from_topology(topology)).url()

def secrets():
    return MachineSecrets("secrets", MachineSecretsArgs.from_topology(topology)).bundle.apply(lambda it: it.os.crt[:27])

def machines():
    exec({snippet("machine_options(", "own-machines")!r}, names := {{"Server": Server}})
    return names["cluster"].nodes.apply(lambda nodes: nodes[1]["address"])

pulumi.runtime.test(lambda: globals()[sys.argv[1]]().apply(print))()
"""
    (tmp_path / "case.py").write_text(f"import sys\n{topology}{mocks}{cases}")
    expected = {"images": "https://factory.talos.dev/image/", "secrets": "-----BEGIN CERT", "machines": "10.40.0.12"}
    for case, start in expected.items():
        result = python(tmp_path, "case.py", case)
        assert result.stdout.startswith(start) and not result.stderr, result.stdout + result.stderr


def test_program_of_the_guide_serves_several_stacks(tmp_path):
    (tmp_path / "__main__.py").write_text(snippet("SITES"))
    for name, address in (("north", "10.1.0.11"), ("south", "10.2.0.11")):
        (tmp_path / f"Pulumi.{name}.yaml").write_text("config: {}\n")
        outputs = run_with_mocks(stack=name, folder=tmp_path).outputs
        assert f"https://{address}:6443" in outputs["publicKubeconfig"]


@pytest.mark.parametrize("name", sorted({*stack_names(ROOT)} - {"staging-foundation"}))
def test_shipped_stack_runs_without_secrets_or_network(name, monkeypatch):
    monkeypatch.setenv("PROXMOX_VE_API_TOKEN", "from the developer's shell")
    stack = run_with_mocks(stack=name, folder=ROOT)
    assert stack.machine_configs.keys() == {node["name"] for node in stack.outputs["nodes"]}
    assert "client-key-data" in stack.outputs["kubeconfig"] and "crt" in stack.outputs["talosconfig"]


def test_no_lazy_import_keeps_a_mock(project):
    """The other tests cannot show this, because their process has resolved every lazy name."""
    code = f"""if True:
        import pathlib, sys, unittest.mock, talos_stacks
        talos_stacks.run_with_mocks(stack="staging", folder=pathlib.Path({str(ROOT)!r}))
        mocks = sys.modules["talos_stacks.components.testing"]
        for name, module in list(sys.modules.items()):
            if name.startswith("talos_stacks") and module is not mocks:
                for key, value in vars(module).items():
                    is_function = type(value) is type(lambda: None) and value.__module__ == mocks.__name__
                    if (is_function and key != "run_with_mocks") or isinstance(value, unittest.mock.Mock):
                        print(name, key)
    """
    result = python(project, "-c", code)
    assert (result.returncode, result.stdout) == (0, ""), result.stderr


def test_cluster_uses_foundation_of_the_same_program():
    topology = read_cluster(ROOT / "Pulumi.staging.yaml")
    topology["platform"]["foundation"] = "test"
    stack = run_with_mocks(folder=ROOT, config={"cluster": topology, "foundation": staging()})
    assert stack.outputs["foundation"]["database"]["port"] == 5432 and stack.machine_configs


def test_real_token_rotations_import_and_snapshot_need_nothing_outside(tmp_path):
    topology = small_cluster("proxmox") | {
        "secrets": {"importFrom": "uncommitted.yaml", "rotations": {"kubernetes": 1}},
        "bootstrap": {"recoverFrom": "uncommitted.snapshot"},
    }
    topology["nodes"][1]["adopt"] = True

    def program():
        pulumi.export("kubeconfig", Cluster("main", ClusterArgs(topology)).kubeconfig)

    stack = run_with_mocks(program, folder=tmp_path, secrets={"talos-stacks:proxmoxApiToken": "root@pam!talos=mine"})
    assert "https://10.30.0.111:6443" in stack.outputs["kubeconfig"]


def test_cluster_waits_for_machines_in_depends_on(tmp_path):
    class Cloud(pulumi.runtime.Mocks):
        def new_resource(self, args):
            return f"{args.name}_id", {**args.inputs, "serial": "S1"}

        def call(self, args):
            return {}

    def create_machine(name, address):
        machine = pulumi.CustomResource("cloud:index:Machine", name, {"address": address, "serial": None})
        pulumi.export(name, [machine.id, machine.serial])
        return machine

    def program():
        exec(snippet("TopologyArgs(").rpartition("cluster =")[0], names := {})
        machines = [create_machine("edge-01", "192.168.1.121")]
        Cluster("edge", ClusterArgs(names["topology"]), pulumi.ResourceOptions(depends_on=machines))

    stack = run_with_mocks(program, folder=tmp_path, mocks=Cloud())
    assert list(stack.resources)[:2] == ["cloud:index:Machine", "talos-stacks:index:Cluster"]
    assert stack.outputs == {"edge-01": ["edge-01_id", "S1"]}


def test_guide_gives_each_node_its_own_machine(tmp_path):
    class Server(pulumi.CustomResource):
        def __init__(self, name, image, opts):
            super().__init__("cloud:index:Server", name, {"image": image, "address": f"10.40.0.1{name[-1]}"}, opts)

    code = snippet("machine_options(", "own-machines")
    stack = run_with_mocks(lambda: exec(code, {"Server": Server}), folder=tmp_path)
    assert f"/{TALOS}/nocloud-amd64" in stack.resources["cloud:index:Server"]["cp-1"]["image"]
    membership = stack.resources["talos-lifecycle:index:Membership"]["cp-2"]
    assert membership["address"] == "10.40.0.12" and membership["machineUrn"].endswith("Server::cp-2")


def test_each_run_has_its_own_config_and_modules_even_after_a_failure(project):
    with pytest.raises(pulumi.RunError, match="versions: is missing"):
        run_with_mocks(stack="lab", folder=project, config={"talos-stacks:cluster": {"name": "lab"}})
    (project / "Pulumi.yaml").write_text("name: platform\nconfig: {size: {default: 1}}")
    (project / "Pulumi.lab.yaml").write_text("config: {'platform:token': {secure: 'v1:abc'}}")
    (project / "__main__.py").write_text("from infra import apps")
    (project / "infra").mkdir()
    (project / "infra/apps.py").write_text(
        "import pulumi\nc = pulumi.Config()\npulumi.export('read', [c.require_int('size'), c.require_secret('token')])"
    )
    changed = run_with_mocks(stack="lab", folder=project, config={"size": 2}, secrets={"token": "mine"})
    assert changed.outputs == {"read": [2, "mine"]}
    assert run_with_mocks(stack="lab", folder=project).outputs == {"read": [1, "mocked-secret"]}


def test_output_that_outlives_a_run_does_not_reach_the_next_run():
    tasks = []

    async def create_output_at_shutdown():
        never = asyncio.get_running_loop().create_future()
        try:
            await never
        finally:
            pulumi.Output.from_input(never)

    run_program(lambda: tasks.append(asyncio.create_task(create_output_at_shutdown())))
    results = []
    run_program(lambda: pulumi.Output.from_input("done").apply(results.append))
    assert results == ["done"]
