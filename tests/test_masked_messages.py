"""Messages that are cut, split or written past the masked streams have lost their secrets before that."""

import io
import json
from pathlib import Path
from unittest.mock import Mock

import pytest
import sushy
from celpy.evaluation import CELEvalError, Evaluator

from talos_stacks.cli.commands.import_ import ImportOptions, import_source
from talos_stacks.cli.output.html_report import Page, html
from talos_stacks.clients.redfish import Redfish, RedfishError
from talos_stacks.core.cel import Expression, ExpressionError
from talos_stacks.core.environment import StackName
from talos_stacks.core.errors import CliError
from talos_stacks.core.secrets.masking import MASK, add_secrets
from talos_stacks.engine.ports import port_keeper
from talos_stacks.engine.ports.port_forwards import PortForwardError, Purpose, print_notice
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.findings import Finding, Location
from talos_stacks.machineconfig.diff import Change, format_change
from talos_stacks.machinery import parse_configuration
from talos_stacks.migration.sources import Source
from talos_stacks.migration.sources.rendered import run_renderer
from talos_stacks.migration.sources.secrets import Program, SourceSecrets
from talos_stacks.migration.talos import Machine
from tests.e2e.support.small import small_cluster
from tests.migration.talos.clusters import ExampleCluster, configurations

pytestmark = pytest.mark.slow

SHORT = "canary-0f3c9a7b"
LONG = f"canary`{'0f3c' * 200}`end"
"""Longer than any message may be, and with the backticks at which reports split a message."""


@pytest.fixture
def secret():
    add_secrets([LONG])
    return LONG


def assert_masked(text, mask=MASK):
    assert "canary" not in str(text) and mask in str(text)


def test_fields_of_a_health_check_are_masked(secret):
    assert_masked(Expression("status.phase == 'a'").describe_inputs({"status": {"phase": secret}}))


@pytest.mark.parametrize("kind", [CELEvalError, ValueError])
def test_error_of_a_health_check_is_masked(secret, kind, monkeypatch):
    expression = Expression("status.phase == 'a'")
    monkeypatch.setattr(Evaluator, "evaluate", Mock(side_effect=kind(f"cannot convert {secret}")))
    with pytest.raises(ExpressionError) as caught:
        expression.evaluate({})
    assert_masked(caught.value)


def test_changed_value_is_masked(secret):
    assert_masked(format_change(Change("v1alpha1", ("machine", "own"), new=secret)))


def test_title_and_findings_of_a_report_are_masked(secret):
    assert_masked(html(Page(secret, False, secret, {"name": "lab"}, findings=[secret])))


def test_error_of_a_bmc_is_masked_even_if_the_password_is_short(secret, monkeypatch):
    error = sushy.exceptions.SushyError(f"canary1 has no access to {secret}")
    monkeypatch.setattr(sushy, "Sushy", Mock(side_effect=error))
    with pytest.raises(RedfishError) as caught:
        Redfish("https://bmc.invalid", None, "admin", "canary1", ca=None, fingerprint="00" * 32).read()
    assert_masked(caught.value)


def test_notice_about_ports_is_masked(secret, capsys):
    print_notice(secret)
    assert_masked(capsys.readouterr().err)


async def test_port_keeper_that_has_outlived_its_owner_masks_its_credential(monkeypatch, capsys):
    request = {"cluster": small_cluster("scaleway"), "secret": SHORT, "purpose": Purpose.COMMAND.value}
    messages, answers = io.BytesIO(json.dumps(request).encode()), Mock(write=Mock(side_effect=BrokenPipeError))
    monkeypatch.setattr(port_keeper, "PortForwards", Mock(side_effect=PortForwardError(f"{SHORT} is revoked")))
    assert await port_keeper.serve(PulumiStack(Path("no-pulumi"), "lab"), messages, answers) == 1
    assert_masked(capsys.readouterr().err)


def test_error_of_an_imported_projects_tool_loses_the_machine_secrets(tmp_path, monkeypatch):
    (tmp_path / "secrets.yaml").write_text(f"cluster: {{secret: {SHORT}}}")
    monkeypatch.setattr(Program, "run", Mock(side_effect=CliError(f"cannot decode {SHORT}")))
    with pytest.raises(CliError) as caught:
        run_renderer(
            Program("talhelper", "render the machine configs", ""), [], tmp_path, bundles=[tmp_path / "secrets.yaml"]
        )
    assert_masked(caught.value, "(secret)")


def import_with_secret(folder, output):
    (folder / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
    (folder / "talos-stacks.json").write_text("{}")
    options = ImportOptions(stack_name=StackName("new"), project=folder, output=output)
    machine = Machine("cp.yaml", parse_configuration(configurations(ExampleCluster())["cp-1"]))
    unused = Finding(Location("a.yaml"), f"has {SHORT}", "remove it")
    import_source(options, Source([machine], SourceSecrets([("own", SHORT)]), [unused]))


@pytest.mark.parametrize("output", ["text", "json"])
def test_report_of_an_import_loses_the_encrypted_values(output, tmp_path, capsys):
    import_with_secret(tmp_path, output)
    assert_masked(capsys.readouterr().out, "(secret)")


def test_error_of_an_import_loses_the_encrypted_values(tmp_path, monkeypatch):
    monkeypatch.setattr("talos_stacks.engine.workspace.importing.import_cluster", Mock(side_effect=CliError(SHORT)))
    with pytest.raises(CliError) as caught:
        import_with_secret(tmp_path, "text")
    assert_masked(caught.value, "(secret)")
