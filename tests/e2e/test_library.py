"""The example program in docs/examples/library, run by the real engine in the lab."""

import json
import shutil
import sys

import pytest
import yaml

from talos_stacks.pulumi_state import reveal
from tests.checkout import ROOT
from tests.e2e.support.rehearsal import Rehearsal

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

EXAMPLE = ROOT / "docs/examples/library"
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


def test_example_labels_workers_once_cluster_is_healthy(rehearsal: Rehearsal) -> None:
    use_example(rehearsal)
    rehearsal.start()
    rehearsal.up()
    assert rehearsal.steps() == {}
    assert rehearsal.journal("violation") == []

    state = {resource["type"]: resource for resource in rehearsal.state()}
    cluster, label = state["talos-stacks:index:Cluster"], state["pulumi-python:dynamic:Resource"]
    assert cluster["urn"] == "urn:pulumi:lab::platform::example:index:Platform$talos-stacks:index:Cluster::main"
    assert state["talos:cluster/kubeconfig:Kubeconfig"]["urn"] in label["dependencies"]
    assert "client-key-data" not in json.dumps(state)

    options = ("--project", str(rehearsal.project), "--stack", "lab", "--out", str(rehearsal.project / "export"))
    rehearsal.command(sys.executable, "-m", "talos_stacks.cli", "export", *options)
    assert (rehearsal.project / "export/talosconfig").is_file()

    (revealed,) = (resource for resource in rehearsal.state(show_secrets=True) if resource["urn"] == cluster["urn"])
    kubeconfig = rehearsal.project / "kubeconfig"
    kubeconfig.write_text(reveal(revealed["outputs"])["kubeconfig"])
    node = rehearsal.command(sys.executable, "-c", READ_NODE, rehearsal.outputs()["endpoint"], str(kubeconfig))
    assert "node-role.kubernetes.io/worker" in json.loads(node)["metadata"]["labels"]
