"""The first update of the guide to an existing PKI."""

import pulumi
import yaml

from talos_stacks import Cluster, ClusterArgs
from tests.cli.memory_pulumi import memory_pulumi
from tests.cli.updates import fake_updates, step
from tests.components.mocked import run_program
from tests.docs.outputs import assert_documented
from tests.docs.pages import blocks
from tests.migration.kubeadm import fake_pki


def test_plan_announces_an_empty_cluster(run, tmp_path, monkeypatch):
    stack_file = blocks("docs/how-to/existing-pki.md", "yaml")[0].text
    (tmp_path / "Pulumi.company.yaml").write_text(stack_file)
    (tmp_path / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
    (tmp_path / "patches").mkdir()
    fake_pki.write(fake_pki.pki(), tmp_path / "pki")
    monkeypatch.chdir(tmp_path)
    diagnostics = []
    monkeypatch.setattr(pulumi.log, "info", lambda text: diagnostics.append({"severity": "info", "message": text}))
    program = run_program(
        lambda: Cluster("company", ClusterArgs.from_config(folder=tmp_path)),
        config=yaml.safe_load(stack_file)["config"],
        stack="company",
        preview=True,
    )
    steps = [step("create", request.type, request.name) for request in program.requests.values()]
    memory_pulumi(tmp_path, monkeypatch).preview = {"steps": steps, "diagnostics": diagnostics}
    updates = fake_updates(monkeypatch)
    code, out, err = run("up", "--stack", "company", "--yes")
    assert (code, len(updates.options)) == (0, 1), err
    assert_documented("existing-pki-plan", out + err)
