"""The example program in docs/examples/library, run by the real engine in the lab."""

import json
import shutil
import sys
from pathlib import Path

import pytest
import yaml

from talos_stacks.state import reveal
from tests.checkout import ROOT
from tests.e2e.support.rehearsal import Rehearsal

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

EXAMPLE = ROOT / "docs/examples/library"
OLD_PROGRAM = Path(__file__).with_name("library_example_0_11.py.txt")
"""It sets the label with a dynamic provider, which Pulumi pickles into the state."""
LABEL = "node-role.kubernetes.io/worker"
READ_NODE = """
import asyncio, json, pathlib, sys
from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.talos.kubernetes import Identity

async def main(endpoint, kubeconfig):
    async with Client(endpoint, Identity.of(pathlib.Path(kubeconfig).read_text()).context()) as client:
        print(json.dumps(await client.get("/api/v1/nodes/worker-01")))

asyncio.run(main(*sys.argv[1:]))
"""


def use_example(rehearsal: Rehearsal) -> None:
    """Replace the standard project with the example, beside a ``components`` package of the user's."""
    shutil.rmtree(rehearsal.project)
    shutil.copytree(EXAMPLE, rehearsal.project)
    (rehearsal.project / "components").mkdir()
    (rehearsal.project / "components/__init__.py").write_text("raise ImportError('this is not talos-stacks')")
    project = yaml.safe_load((EXAMPLE / "Pulumi.yaml").read_text())
    project["runtime"]["options"]["virtualenv"] = sys.prefix
    (rehearsal.project / "Pulumi.yaml").write_text(yaml.safe_dump(project))


def worker_labels(rehearsal: Rehearsal) -> dict[str, str]:
    (cluster,) = (item for item in rehearsal.state(show_secrets=True) if item["type"] == "talos-stacks:index:Cluster")
    kubeconfig = rehearsal.project / "kubeconfig"
    kubeconfig.write_text(reveal(cluster["outputs"])["kubeconfig"])
    node = rehearsal.command(sys.executable, "-c", READ_NODE, rehearsal.outputs()["endpoint"], str(kubeconfig))
    return json.loads(node)["metadata"]["labels"]


def test_example_labels_workers_once_cluster_is_healthy(rehearsal: Rehearsal) -> None:
    use_example(rehearsal)
    rehearsal.start()
    rehearsal.up()
    assert LABEL in worker_labels(rehearsal)
    assert rehearsal.outputs()["workers"] == ["127.0.10.21"]
    assert rehearsal.steps() == {}
    assert rehearsal.journal("violation") == []

    state = {resource["type"]: resource for resource in rehearsal.state()}
    cluster = state["talos-stacks:index:Cluster"]
    assert cluster["urn"] == "urn:pulumi:lab::platform::example:index:Platform$talos-stacks:index:Cluster::main"
    assert "client-key-data" not in json.dumps(state)

    options = ("--project", str(rehearsal.project), "--stack", "lab", "--out", str(rehearsal.project / "export"))
    rehearsal.command(sys.executable, "-m", "talos_stacks.cli", "export", *options)
    assert (rehearsal.project / "export/talosconfig").is_file()


def test_update_from_the_old_example_deletes_its_resource_and_keeps_the_label(rehearsal: Rehearsal) -> None:
    use_example(rehearsal)
    program, stack_file = rehearsal.project / "__main__.py", rehearsal.project / "Pulumi.lab.yaml"

    def set_roles(roles: object) -> None:
        settings = yaml.safe_load(stack_file.read_text())
        settings["config"]["talos-stacks:cluster"]["roles"] = roles
        stack_file.write_text(yaml.safe_dump(settings))

    shutil.copy(OLD_PROGRAM, program)
    set_roles({})
    rehearsal.start()
    rehearsal.up()
    (label,) = (item for item in rehearsal.state() if item["type"] == "pulumi-python:dynamic:Resource")
    assert any(urn.endswith("::kubeconfig") for urn in label["dependencies"])
    assert rehearsal.steps() == {}

    shutil.copy(EXAMPLE / "__main__.py", program)
    set_roles({"worker": {"labels": {LABEL: ""}}})
    assert rehearsal.steps() == {"ConfigurationApply worker-01": "update", "Resource main": "delete"}
    rehearsal.up()
    assert LABEL in worker_labels(rehearsal)
    assert rehearsal.steps() == {}
    assert rehearsal.journal("violation") == []
