"""What `destroy` requires on every platform, what its question lists, and the order of its steps."""

import errno
from unittest.mock import DEFAULT, AsyncMock, MagicMock

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.errors import ProxiedError
from talos_stacks.core import tokens
from talos_stacks.core.internal_variables import ANSWERING_NODES, DEPLOYED_ROSTER, INPUTS_REPORT
from talos_stacks.core.internal_variables import DESTROY as DESTROYED_STACK
from talos_stacks.core.machine_identity import Roster
from talos_stacks.machinery import client_certificate
from tests.cli.answers import assert_declined
from tests.cli.destroy.support import CLUSTER, DESTROY, targets, write_stack
from tests.cli.states import exported
from tests.cli.updates import Keyboard
from tests.e2e.support.small import small_cluster
from tests.state.entries import behind_gateway, configured, membership, migrating, resource

SECRETS = resource(tokens.SECRETS, "machine-secrets", protect=True)
IMPORTED_SECRETS = resource(tokens.SECRETS, "machine-secrets", importID="secrets.yaml")
DATABASE = {"urn": "urn:pulumi:lab::talos-stacks::a:b:Database::data", "type": "a:b:Database", "protect": True}
NODE = configured("small-worker", "10.30.0.121")
SERVER = resource(tokens.OPENSTACK_SERVER, "small-worker", tokens.OPENSTACK_NODE)


def test_only_the_name_of_the_stack_confirms(run, pulumi, monkeypatch):
    pulumi.resources += [SECRETS, DATABASE]
    assert_declined(run, monkeypatch, DESTROY, name="lab", observe=lambda: pulumi.changes)
    monkeypatch.setattr("sys.stdin", Keyboard("lab\n"))
    assert (run(*DESTROY)[0], pulumi.changes) == (0, ["state", "destroy"])
    unprotect, destroy = pulumi.writes
    assert SECRETS["urn"] in unprotect.command and DATABASE["urn"] not in unprotect.command
    assert "--exclude-protected" in destroy.command and destroy.environment[DESTROYED_STACK] == "lab"


def test_stack_file_with_kubeadm_nodes_is_not_destroyed(run, pulumi):
    write_stack(migrating())
    code, _, err = run(*DESTROY, "--yes")
    assert (code, pulumi.changes) == (1, []) and "migrate-from-kubeadm.md#go-back" in err


def test_state_of_a_newer_release_is_not_destroyed(run, pulumi):
    pulumi.resources.append(resource(tokens.MACHINE_SECRETS, "secrets", outputs={"writtenBy": "99.0.0"}))
    code, _, err = run(*DESTROY, "--yes")
    assert (code, pulumi.changes) == (1, []) and "99.0.0" in err


def test_protection_stays_if_the_destroy_could_not_start(run, pulumi, monkeypatch):
    pulumi.resources.append(SECRETS)
    monkeypatch.setenv("PULUMI_OPTION_LOGFLOW", "true")
    code, _, err = run(*DESTROY, "--yes")
    assert (code, pulumi.changes) == (1, []) and "logflow" in err.lower()


@pytest.mark.parametrize("command", ["export", "state", "destroy"])
def test_failure_of_pulumi_ends_the_command(run, pulumi, command):
    pulumi.resources.append(SECRETS)
    pulumi.errors[command] = "error: the backend is down"
    assert run(*DESTROY, "--yes")[0] == 1 and "destroy" not in pulumi.changes


@pytest.mark.parametrize(
    ("resources", "is_adopted", "code"),
    [
        pytest.param([IMPORTED_SECRETS, SERVER | {"protect": True}], False, 1, id="protected"),
        pytest.param([IMPORTED_SECRETS, SERVER], True, 1, id="adopted"),
        pytest.param([IMPORTED_SECRETS, SERVER, NODE[0]], False, 0, id="created by the stack"),
        pytest.param([IMPORTED_SECRETS, SERVER | {"protect": True}, *NODE], True, 0, id="configured"),
        pytest.param([SERVER | {"protect": True}], False, 0, id="no import"),
    ],
)
def test_unfinished_import_keeps_the_vms_that_may_be_another_stacks(run, pulumi, resources, is_adopted, code):
    cluster = small_cluster("openstack")
    if is_adopted:
        cluster["secrets"] = {"importFrom": "secrets.yaml"}
        cluster["nodes"][1] |= dict.fromkeys(("adopt", "port"), "0c1f7a52-6e3b-4d98-a2c4-5b8e9d0f1a23")
    write_stack(cluster)
    pulumi.resources = [CLUSTER, *resources]
    result, _, err = run(*DESTROY, "--yes")
    assert (result, not pulumi.changes, "stack rm lab" in err) == (code, bool(code), bool(code)), err
    assert "small-worker" in err.splitlines()[0]


@pytest.mark.parametrize(("kind", "changes"), [("bare-metal", []), ("proxmox", ["destroy"])])
def test_bare_metal_needs_a_direct_route_to_the_deployed_address(run, pulumi, connect, kind, changes):
    def refuse(address, _):
        raise OSError(errno.ENETUNREACH if address == "10.30.0.99" else errno.ECONNREFUSED, "")

    write_stack(small_cluster(kind))
    connect.side_effect = refuse
    pulumi.resources = [CLUSTER, *configured("small-worker", "10.30.0.99")]
    assert (run(*DESTROY, "--yes")[0], pulumi.changes) == (0 if changes else 1, changes)


def test_silent_node_that_an_endpoint_still_reaches_stops_the_destroy(run, pulumi, connect, bundle, monkeypatch):
    connect.side_effect = TimeoutError
    client = MagicMock()
    client.__aenter__.return_value.version = AsyncMock(side_effect=ProxiedError("", Code.UNAUTHENTICATED, ""))
    monkeypatch.setattr("talos_stacks.lifecycle.node.direct_route.Client", lambda *_, **__: client)
    pulumi.resources.append(SECRETS | exported(bundle, client_certificate(bundle.os))["deployment"]["resources"][-1])
    code, _, err = run(*DESTROY, "--yes")
    assert (code, pulumi.changes) == (1, []) and "remote-access.md" in err


@pytest.mark.parametrize(
    "error", [TimeoutError(), ConnectionRefusedError(), OSError(errno.ENETUNREACH, ""), OSError(errno.EHOSTUNREACH, "")]
)
@pytest.mark.parametrize("name", ["small-worker", "not-in-the-stack-file"])
def test_cluster_that_does_not_answer_keeps_its_secrets(run, pulumi, connect, error, name):
    connect.side_effect = error
    pulumi.resources = [CLUSTER, *configured(name, "10.30.0.121")]
    code, _, err = run(*DESTROY, "--yes")
    assert (code, pulumi.changes) == (1, []) and name in err and "stack rm lab" in " ".join(err.split())


@pytest.mark.parametrize("error", [TimeoutError, ConnectionRefusedError])
def test_silent_node_is_named_before_the_question(run, pulumi, connect, error):
    def respond(address, _):
        if address == "10.30.0.121":
            raise error
        return DEFAULT

    connect.side_effect = respond
    pulumi.resources += configured("small-controlplane", "10.30.0.111")
    assert "no answer from small-worker (10.30.0.121);" in run(*DESTROY)[2] and not pulumi.changes
    assert (run(*DESTROY, "--yes")[0], pulumi.changes) == (0, ["destroy"])
    assert (pulumi.writes[0].environment[ANSWERING_NODES], connect.await_count) == ("small-controlplane", 4)


def test_route_that_is_lost_during_the_question_stops_the_destroy(run, pulumi, connect, monkeypatch):
    monkeypatch.setattr("sys.stdin", Keyboard("lab\n", lambda: setattr(connect, "side_effect", TimeoutError)))
    code, _, err = run(*DESTROY)
    assert (code, pulumi.changes) == (1, []) and "no node answers" in err


def test_destroy_resumes_although_the_reset_nodes_are_silent(run, pulumi, connect):
    connect.side_effect = TimeoutError
    pulumi.resources = [CLUSTER, membership("small-worker", "10.30.0.121")]
    assert (run(*DESTROY, "--yes")[0], pulumi.changes) == (0, ["destroy"])


@pytest.mark.parametrize(("resources", "subject"), [([CLUSTER, *NODE], "small-worker"), ([DATABASE], "lab")])
def test_question_has_no_line_that_does_not_apply(run, pulumi, resources, subject):
    write_stack(small_cluster("bare-metal"), "other")
    pulumi.resources = resources
    (line,) = run(*DESTROY, "--yes")[2].splitlines()
    assert subject in line and pulumi.previews == 0


def test_node_without_a_recorded_config_must_be_in_the_cluster_of_the_state(run, pulumi):
    pulumi.resources = [CLUSTER, membership("joining", "10.30.0.98")]
    assert run(*DESTROY, "--yes")[0] == 0
    assert Roster.parse(pulumi.writes[0].environment[DEPLOYED_ROSTER]).identities["joining"][0].cluster == "copy"


@pytest.mark.parametrize(
    ("cluster", "resources", "is_first"),
    [
        pytest.param(behind_gateway("openstack"), [*NODE, SECRETS], True, id="port forwards"),
        pytest.param(behind_gateway("openstack"), [*NODE, DATABASE], False, id="a resource stays"),
        pytest.param(behind_gateway("openstack"), [], False, id="no nodes"),
        pytest.param(small_cluster("openstack"), NODE, False, id="no gateway"),
        pytest.param(behind_gateway("scaleway"), NODE, False, id="Scaleway"),
    ],
)
def test_nodes_behind_openstack_port_forwards_are_removed_before_the_ports(run, pulumi, cluster, resources, is_first):
    write_stack(cluster)
    pulumi.resources = [CLUSTER, *resources]
    assert run(*DESTROY, "--yes")[0] == 0
    *earlier, last = (launch for launch in pulumi.writes if launch.command[1] == "destroy")
    assert [*map(targets, earlier)] == [[NODE[0]["urn"]]] * is_first and targets(last) == []
    for launch in earlier:
        assert "--target-dependents" in launch.command
        assert {**launch.environment, INPUTS_REPORT: ""} == {**last.environment, INPUTS_REPORT: ""}
