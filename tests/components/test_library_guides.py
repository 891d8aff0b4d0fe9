"""The programs in the manual that no other test runs, under mocks."""

import json
import runpy
import shutil
import textwrap
from unittest.mock import Mock

import pytest
import yaml
from pulumi import automation

from talos_stacks import run_with_mocks
from tests.checkout import ROOT
from tests.components.library_guide import snippet
from tests.components.mocked import run_program
from tests.components.offline import no_network  # noqa: F401 - an autouse fixture
from tests.e2e.support.small import small_cluster
from tests.migration.kubeadm import fake_pki

pytestmark = pytest.mark.slow

CONFIG = {"talos-stacks:cluster": small_cluster("bare-metal")}


def test_example_wraps_the_cluster_and_exports_its_workers(tmp_path):
    stack = run_with_mocks(stack="lab", folder=shutil.copytree(ROOT / "docs/examples/library", tmp_path / "project"))
    assert stack.outputs["workers"] == ["127.0.10.21"]


def test_inline_program_finds_its_patches_and_destroys_despite_the_protection(tmp_path, monkeypatch):
    (tmp_path / "patches").mkdir()
    script = tmp_path / "deploy.py"
    script.write_text(snippet("create_or_select_stack"))
    stack = Mock(automation.Stack, workspace=Mock(env_vars={}))
    monkeypatch.setattr(automation, "create_or_select_stack", select := Mock(return_value=stack))
    for arguments in ([], ["destroy"]):
        monkeypatch.setattr("sys.argv", ["deploy.py", *arguments])
        runpy.run_path(str(script))
    assert [name for name, _, _ in stack.mock_calls] == ["up", "destroy"]
    assert stack.workspace.env_vars == {"PULUMI_OPTION_IGNORE_PROTECT": "true"}
    assert ("Cluster", "main") in run_program(select.call_args.kwargs["program"], config=CONFIG, preview=True).requests


def test_program_with_an_existing_pki_shares_a_kubeconfig_with_another_team():
    names, team = {}, {}

    async def platform():
        exec(snippet("from_pki", "existing-pki"), names)
        names["public"] = await names["cluster"].outputs["publicKubeconfig"].future()

    async def shop():
        exec(textwrap.dedent(snippet("add_token", "existing-pki")), team)
        assert await team["kubeconfig"].is_secret()
        team["config"] = yaml.safe_load(await team["kubeconfig"].future())

    secrets = {"talos-stacks:pki": json.dumps(fake_pki.pki())}
    assert run_program(platform, config=CONFIG, secrets=secrets, preview=True).requests["Secrets", "secrets"].importId
    exported = {"outputs": {"publicKubeconfig": names["public"]}}
    run_program(shop, secrets={"talos-stacks:token": "of the team"}, outputs=lambda *_: exported)
    assert team["config"]["users"][0]["user"] == {"token": "of the team"}
    assert team["config"]["clusters"] == yaml.safe_load(names["public"])["clusters"]
