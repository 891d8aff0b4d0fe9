"""Programs that use the library, on their second day with the real engine."""

import sys

import pytest

from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from tests.components.library_guide import write_program
from tests.e2e.support.patches import token_issuer
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.stack

UNPROTECTED = """
old = kubernetes.Provider("old", kubeconfig=cluster.kubeconfig)
kubernetes.core.v1.Namespace("old", opts=pulumi.ResourceOptions(provider=old))
"""
SECRETS_ONLY = """
import pulumi
from talos_stacks import MachineSecrets, MachineSecretsArgs

topology = pulumi.Config().require_object("cluster") | {"secrets": {"importFrom": "machineSecrets"}}
secrets = MachineSecrets("secrets", MachineSecretsArgs.from_topology(topology))
pulumi.export("ca", secrets.bundle.apply(lambda bundle: bundle.os.crt))
"""


def use_guide(rehearsal, monkeypatch):
    """Use the guide's program on one node, with a second Kubernetes provider that has no identifier."""
    folder = rehearsal.project
    write_program(folder)
    with (folder / "__main__.py").open("a") as program:
        program.write(UNPROTECTED)
    plugin = folder / "pulumi-resource-kubernetes"
    plugin.write_text(f"#!/bin/sh\nexec {sys.executable} {folder}/pulumi_kubernetes.py\n")
    plugin.chmod(0o755)
    monkeypatch.setenv("PATH", str(plugin.parent), prepend=":")
    rehearsal.topology = small_cluster("bare-metal") | {"allowSchedulingOnControlPlanes": True}
    rehearsal.topology["network"]["interface"] = "eth0"
    del rehearsal.topology["nodes"][1:]
    rehearsal.save()


def namespaces(rehearsal):
    return {item["urn"].rpartition("::")[2]: item["id"] for item in rehearsal.state() if "Namespace" in item["type"]}


def test_guide_keeps_its_objects_and_other_providers_stop_the_update(rehearsal, monkeypatch):
    use_guide(rehearsal, monkeypatch)
    rehearsal.start()
    rehearsal.up()
    before = namespaces(rehearsal)

    rehearsal.topology["secrets"] = {"rotations": {"kubernetes": 1}}
    rehearsal.save()
    error = rehearsal.pulumi("up", "--yes", "--skip-preview", fails=True)
    assert 'Kubernetes provider "old": its kubeconfig would get a new CA' in error and 'provider "main"' not in error

    del rehearsal.topology["secrets"]
    rehearsal.save()
    program = rehearsal.project / "__main__.py"
    program.write_text(
        program.read_text().replace("cluster.kubeconfig)", 'cluster.kubeconfig, cluster_identifier="old")')
    )
    rehearsal.up()
    rehearsal.cli("rotate-ca", "kubernetes", "--yes")
    rehearsal.pulumi("preview", "--expect-no-changes")

    rehearsal.topology["secrets"] = {"rotations": {"kubernetes": 1}}
    rehearsal.topology["network"]["vip"] = "10.30.0.100"
    rehearsal.patch("controlplane/80-issuer.yaml", token_issuer("https://10.30.0.111:6443"))
    rehearsal.save()
    rehearsal.cli("up", "--yes")  # with an update plan
    assert namespaces(rehearsal) == before


def test_imported_machine_secrets_allow_saved_plans_and_targets(rehearsal):
    bundle = generate_secrets("v1.6")
    (rehearsal.project / "__main__.py").write_text(SECRETS_ONLY)
    rehearsal.start()
    rehearsal.execute("pulumi", "config", "set", "--secret", "machineSecrets", stdin=write_secrets_yaml(bundle))
    rehearsal.up()
    assert "migration" not in rehearsal.pulumi("preview", "--expect-no-changes", "--save-plan", "plan.json")
    rehearsal.up("--target", "**::secrets", "--expect-no-changes")
    assert rehearsal.outputs(secrets=True) == {"ca": bundle.os.crt}


def test_preview_says_how_to_deploy_the_foundation_first(tmp_path):
    rehearsal = Rehearsal(tmp_path, "staging")
    rehearsal.start()
    try:
        empty = rehearsal.pulumi("preview", fails=True)
        rehearsal.pulumi("stack", "rm", "staging-foundation", "--yes", "--preserve-config")
        missing = rehearsal.pulumi("preview", "--stack", "staging", fails=True)
    finally:
        rehearsal.down()
    assert "deploy it first" in empty
    assert "the foundation must be deployed first" in missing and "pulumi stack init staging-foundation" in missing
    for output in (empty, missing):
        assert "up --stack staging-foundation`" in output
        assert not [noise for noise in ("unknown stack", "Traceback", "asyncio", "never ") if noise in output]
