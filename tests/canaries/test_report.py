"""The program's report has the differences that a command would find by itself, and no secret."""

from dataclasses import replace

import pytest

from tests.canaries.stack import NODE, Stack
from tests.versions import CONTRACT_1_13, DEFAULT

SECRETS = {"unused": "canary-that-no-patch-uses", "site": "canary-of-the-site"}
PATCH = 'machine:\n  sysctls:\n    vm.swappiness: "7"\n    kernel.domainname: {{ secret("site") }}\n'


@pytest.mark.usefixtures("without_masking")
@pytest.mark.parametrize("versions", [DEFAULT, CONTRACT_1_13], ids=["documents", "v1alpha1"])
def test_reported_differences_are_those_that_the_command_finds(versions, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    stack = Stack(tmp_path, versions)
    stack.write([])
    previous = stack.run_program(SECRETS)
    stack.cluster["versions"]["kubernetes"] = versions["kubernetes"].rpartition(".")[0] + ".99"
    stack.write([])
    (tmp_path / "patches/controlplane/80-own.yaml.j2").write_text(PATCH)
    update = stack.run_program(SECRETS, previous)
    assert previous.report.differences is None and update.report.differences.values[NODE]
    assert "canary" not in repr(update.report)

    reported = stack.run_commands(SECRETS, previous, update)
    unreported = stack.run_commands(SECRETS, previous, replace(update, report=replace(update.report, differences=None)))
    assert reported == unreported
    shown = reported["preview --refresh --output json"]
    assert "patches/controlplane/80-own.yaml.j2:3" in shown and "Pulumi.own.yaml:" in shown and "(secret" in shown
