"""What the provider makes of the flags and the state of a plain destroy. tests/e2e/test_plain_destroy.py runs it."""

import json
import os
import subprocess
from unittest.mock import AsyncMock, Mock

import pytest
from pulumi.runtime.proto.provider_pb2 import ConfigureRequest

from talos_stacks.deployed import destroy_checks, plain_destroy
from talos_stacks.internal_variables import DESTROY
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.provider.plugin import Plugin
from talos_stacks.lifecycle.provider.server import Servicer
from talos_stacks.program_report import ProgramReport
from talos_stacks.pulumi_cli import invocation
from talos_stacks.pulumi_cli.gateway import PortForwardError
from talos_stacks.pulumi_cli.stack import PulumiStack
from talos_stacks.pulumi_state import tokens
from tests.deployed.entries import configured, membership, resource
from tests.e2e.support.small import small_cluster

PROVIDER = resource("pulumi:providers:talos-lifecycle", "machines", id="provider")
NODE = configured("w-1", "127.0.10.21")
SECRETS = resource(tokens.SECRETS, "machine-secrets", protect=True)
DATABASE = {"urn": "urn:pulumi:lab::talos-stacks::a:b:Database::data", "type": "a:b:Database", "protect": True}
VM = resource(tokens.PROXMOX_VM, "w-1", tokens.PROXMOX_NODE, id="121", inputs={"vmId": 121}, outputs={"vmId": 121})


@pytest.fixture
def check(monkeypatch):
    """Check a destroy with these flags and variables, on a state with one node and these resources."""

    def run(words="", *resources, cluster=None, provider="provider"):
        variables = dict(word.split("=") for word in words.split() if word.startswith("PULUMI_"))
        flags = [word for word in words.split() if not word.startswith("PULUMI_")]
        monkeypatch.setattr(os, "environ", variables)
        command = invocation.Invocation(["destroy", "--stack", "acme/lab", *flags], None, pid=os.getpid())
        monkeypatch.setattr(invocation, "_invocations_of", lambda _: [command])
        export = json.dumps({"deployment": {"resources": [PROVIDER, *NODE, *resources]}})
        monkeypatch.setattr(PulumiStack, "run", lambda *_: subprocess.CompletedProcess([], 0, export))
        monkeypatch.setattr(PulumiStack, "config", lambda *_: {"talos-stacks:cluster": {"objectValue": cluster}})
        monkeypatch.setattr(plain_destroy, "use_routes", Mock())
        return plain_destroy.check_destroy("lab", provider)

    return run


@pytest.mark.parametrize(
    "words",
    [
        "--target a",
        "-yt a --target-dependents",
        "--exclude=a",
        "-xa",
        "PULUMI_OPTION_TARGET=a",
        "PULUMI_OPTION_EXCLUDE=a",
    ],
)
def test_partial_destroy_is_rejected(check, words):
    with pytest.raises(OperationError, match="would leave a part of the cluster"):
        check(f"{words} --ignore-protect")


@pytest.mark.parametrize(
    "words",
    [
        "",
        "--continue-on-error --skip-preview",
        "--exclude-protected",
        "PULUMI_OPTION_EXCLUDE_PROTECTED=true",
        "--ignore-protect --ignore-protect=false",
        "--message --ignore-protect",
        "PULUMI_OPTION_IGNORE_PROTECT=yes",
        "PULUMI_OPTION_IGNORE_PROTECT=",
        "PULUMI_OPTION_IGNORE_PROTECT=true --ignore-protect=false",
    ],
)
def test_one_protected_resource_keeps_the_whole_cluster(check, words):
    with pytest.raises(OperationError, match=r"are protected: Secrets machine-secrets\..* --all --stack acme/lab"):
        check(words, SECRETS)


@pytest.mark.parametrize("words", ["--ignore-protect", "PULUMI_OPTION_IGNORE_PROTECT=1 --target-dependents"])
def test_ignoring_the_protection_lifts_it_and_the_machines_must_be_those_of_the_state(check, words):
    assert check(words, SECRETS).roster.identities["w-1"][0].cluster == "real"


def test_protected_resource_outside_the_cluster_can_be_excluded_unless_it_needs_the_cluster(check):
    assert check("--exclude-protected", DATABASE).roster.identities
    for words, entry in (("", DATABASE), ("--exclude-protected", DATABASE | {"dependencies": [NODE[0]["urn"]]})):
        with pytest.raises(OperationError, match="are protected: Database data"):
            check(words, entry)


def test_checks_get_the_config_file_and_no_other_option(check):
    check("--config-file other.yaml PULUMI_OPTION_REFRESH=true")
    options = {name: value for name, value in os.environ.items() if name.startswith("PULUMI_OPTION_")}
    assert options == {"PULUMI_OPTION_CONFIG_FILE": "other.yaml"}


def test_state_of_another_stack_with_the_same_name_is_not_trusted(check):
    with pytest.raises(OperationError, match="is another stack"):
        check(provider="other")


def test_unfinished_kubeadm_migration_is_not_destroyed(check):
    old = {"node": "old-1", "address": "127.0.10.31", "kubeadm": True}
    with pytest.raises(OperationError, match="unfinished migration of old-1"):
        check("", membership("cp-1", "127.0.10.11", controlPlanes=[old]))


@pytest.mark.parametrize(("obstacles", "error"), [(["w-1 has a locked VM"], "locked VM"), ([], "may not be the VM of")])
def test_vm_that_is_locked_or_unidentified_stops_the_destroy(check, monkeypatch, obstacles, error):
    monkeypatch.setattr(destroy_checks, "run_program", lambda *_: (None, ProgramReport(deletion_obstacles=obstacles)))
    with pytest.raises(OperationError, match=error):
        check("", VM, cluster=small_cluster("proxmox"))


async def test_last_reset_closes_the_ports_and_fails_if_they_stay_open():
    keeper = Mock(close=Mock(side_effect=PortForwardError("MAY STILL BE OPEN")))
    ports = plain_destroy.SharedPorts(open_ports := AsyncMock(return_value=keeper))
    with pytest.raises(OperationError, match="MAY STILL BE OPEN"):
        async with ports.opened(), ports.opened():
            assert open_ports.await_count == 1
    assert keeper.close.call_count == 1


@pytest.mark.parametrize(
    ("operation", "error", "is_whole"),
    [("destroy", None, True), ("destroy", OperationError("no"), False), ("up", None, False)],
)
async def test_provider_skips_drains_only_in_a_destroy_that_has_passed(monkeypatch, operation, error, is_whole):
    monkeypatch.setattr(os, "environ", {})
    monkeypatch.setattr(invocation, "_invocations_of", lambda _: [invocation.Invocation([operation], None)])
    monkeypatch.setattr(plain_destroy, "check_destroy", Mock(side_effect=error, return_value=Mock(warnings=[])))
    request, context = ConfigureRequest(urn=PROVIDER["urn"], args={"ca": "certificate"}), AsyncMock()
    await Servicer([], "", Plugin(Mock()), "").Configure(request, context)
    assert (DESTROY in os.environ) is is_whole
    assert context.abort.called is bool(error)
