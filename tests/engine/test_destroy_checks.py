"""The checks of a destroy, for the states that tests/cli/destroy/ does not deploy."""

import errno
from unittest.mock import DEFAULT, AsyncMock, Mock

import httpx
import pytest

from talos_stacks.core import tokens
from talos_stacks.core.errors import CliError, OperationError, PulumiError
from talos_stacks.engine.destroy import checks, resets, snapshot
from talos_stacks.engine.destroy.resets import TAG, require_resets
from talos_stacks.engine.destroy.snapshot import DestroySnapshot
from talos_stacks.machinery import client_certificate, generate_secrets
from talos_stacks.platforms.scaleway.network_users import tags_for_stack
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import load
from tests.cli.destroy.support import CLUSTER
from tests.cli.states import exported, secret
from tests.e2e.support.small import small_cluster
from tests.simulator.scaleway_api import answer_with
from tests.state.entries import configured, membership, resource
from tests.state.replacement import entry
from tests.versions import TALOS

BUNDLE = generate_secrets("v1.6")
OUTPUTS = exported(BUNDLE, client_certificate(BUNDLE.os))["deployment"]["resources"][-1]["outputs"]
SECRETS = resource(tokens.SECRETS, "machine-secrets", outputs=OUTPUTS)
BOOTSTRAPPED = resource(tokens.BRING_UP, "bring-up", outputs={"bootstrap": "machine_bootstrap"})
WORKER = configured("w-1", "192.0.2.21")
CONTROL_PLANE = [
    membership("cp-1", "192.0.2.11", machineType="controlplane"),
    resource(
        tokens.CONFIGURATION_APPLY,
        "cp-1",
        inputs={
            "node": "192.0.2.11",
            "machineConfigurationInput": secret(
                "version: v1alpha1\nmachine: {type: controlplane}\ncluster: {clusterName: real}\n"
            ),
        },
    ),
]


@pytest.fixture(autouse=True)
def connect(monkeypatch):
    monkeypatch.setattr("asyncio.open_connection", connect := AsyncMock(return_value=(None, Mock())))
    return connect


def state_of(*entries):
    state = StateIndex([CLUSTER, *entries])
    return state, DeployedState.of(state.cluster)


@pytest.mark.parametrize(("others", "is_checked"), [([], False), (WORKER, True)], ids=["all", "some"])
def test_silent_nodes_stop_the_destroy_unless_it_deletes_all_their_machines(fake_backend, connect, others, is_checked):
    machine = entry("own:index:Machine", name="own", id="1")
    node = [membership("own", "192.0.2.22", machineUrn=machine["urn"]), configured("own", "192.0.2.22")[1]]
    connect.side_effect = TimeoutError
    arguments = (fake_backend.stack, None, *state_of(machine, *node, *others), print)
    if is_checked:
        with pytest.raises(PulumiError, match="no node answers"):
            require_resets(*arguments)
    else:
        assert require_resets(*arguments).answering == [] and not connect.called


def test_user_is_not_told_to_forget_a_stack_of_which_some_nodes_have_a_route(fake_backend, connect):
    def respond(address, _):
        if address == "192.0.2.21":
            raise OSError(errno.ENETUNREACH, "")
        return DEFAULT

    connect.side_effect = respond
    with pytest.raises(PulumiError, match="w-1") as raised:
        require_resets(fake_backend.stack, None, *state_of(*WORKER, *CONTROL_PLANE), print)
    assert "stack rm" not in str(raised.value)


@pytest.mark.parametrize(
    ("tags", "facts", "is_written"),
    [
        ({}, [], True),
        ({}, [BOOTSTRAPPED], False),
        ({TAG: "configured"}, [], False),
        ({TAG: "reset:cp-1"}, [BOOTSTRAPPED], True),
    ],
)
def test_tag_is_written_only_if_a_later_run_would_be_misled(fake_backend, tags, facts, is_written):
    fake_backend.tags, warnings = dict(tags), []
    expected = require_resets(fake_backend.stack, None, *state_of(*CONTROL_PLANE, *facts), warnings.append)
    expected.record(fake_backend.stack, warnings.append)
    assert (expected.candidates, fake_backend.changes, warnings) == (["cp-1"], ["tag"] * is_written, [])
    assert fake_backend.tags == ({TAG: "configured"} if is_written else tags)


def test_tag_that_cannot_be_written_before_the_first_deletion_is_a_warning(fake_backend):
    fake_backend.errors["tag"], warnings = "error: access denied", []
    expected = require_resets(fake_backend.stack, None, *state_of(*CONTROL_PLANE), print)
    expected.record(fake_backend.stack, warnings.append)
    (warning,) = warnings
    assert TAG in warning and "access denied" in warning


async def test_provider_that_cannot_find_its_pulumi_does_not_fail_the_reset(monkeypatch):
    monkeypatch.setattr(resets, "Engine", Mock(**{"of_stack.side_effect": PulumiError("it has exited")}))
    assert "it has exited" in await resets.write_from_provider("lab", "cp-1")


def test_former_kubeadm_control_plane_needs_no_reset(fake_backend):
    old = {"node": "old-1", "address": "192.0.2.31", "kubeadm": True}
    fake_backend.tags[TAG] = "configured"
    state = state_of(membership("w-1", "192.0.2.21", controlPlanes=[old]))
    assert require_resets(fake_backend.stack, None, *state, print) == resets.ExpectedResets(["w-1"])


@pytest.mark.parametrize(("version", "asked"), [("v1.99.0", [["w-1"]]), (TALOS, [])])
def test_vm_is_asked_for_its_version_only_if_the_state_has_an_untested_one(fake_backend, monkeypatch, version, asked):
    monkeypatch.setattr(resets, "reject_untested", reject := AsyncMock(side_effect=OperationError("it is untested")))
    deployed = Mock(locations={"w-1": "192.0.2.21", "w-2": "192.0.2.22"}, releases={"w-1": Mock(version=version)})
    arguments = (fake_backend.stack, load(small_cluster("proxmox")), StateIndex([SECRETS]), deployed, print)
    if asked:
        with pytest.raises(PulumiError, match="it is untested"):
            require_resets(*arguments)
    else:
        require_resets(*arguments)
    assert [[node.name for node in call.args[0]] for call in reject.await_args_list] == asked


@pytest.mark.parametrize(
    "entries",
    [
        pytest.param([*WORKER, BOOTSTRAPPED, SECRETS], id="no control plane"),
        pytest.param([*CONTROL_PLANE, SECRETS], id="no etcd"),
        pytest.param([*CONTROL_PLANE, BOOTSTRAPPED], id="no secrets"),
        pytest.param([*CONTROL_PLANE, BOOTSTRAPPED, SECRETS | {"outputs": {}}], id="empty secrets"),
    ],
)
def test_cluster_that_cannot_have_a_snapshot_is_destroyed_without_one(fake_backend, entries):
    assert DestroySnapshot.of(fake_backend.stack, None, *state_of(*entries)) is None


@pytest.mark.parametrize(("recorded", "name"), [("real", "real"), ("", "trial")])
def test_snapshot_without_a_topology_is_named_after_the_cluster_or_else_the_stack(fake_backend, recorded, name):
    deployed = Mock(locations={"cp-1": "192.0.2.11"}, role_of=lambda _: "controlplane", nodes={}, cluster_name=recorded)
    assert DestroySnapshot.of(fake_backend.stack, None, StateIndex([SECRETS]), deployed).target.cluster == name


@pytest.mark.parametrize(("candidates", "tried"), [((), ("current",)), (("old", "new"), ("old", "new"))])
async def test_snapshot_during_a_rotation_tries_the_credentials_of_both_cas(monkeypatch, candidates, tried):
    monkeypatch.setattr(snapshot, "Precaution", precaution := Mock(return_value=AsyncMock()))
    last = DestroySnapshot(Mock(), Mock(), (), Mock(candidate_credentials=candidates, credentials="current"))
    await last.check(can_reach_nodes=False)
    assert not precaution.called
    await last.check(can_reach_nodes=True)
    assert precaution.call_args.args[3] == tried and not last.stack.run.called


@pytest.mark.parametrize(
    ("user", "own", "is_refused"), [("lab", [CLUSTER], False), ("shop", [CLUSTER], True), ("lab", [], True)]
)
def test_foundation_is_destroyed_only_if_no_cluster_stays_in_its_network(monkeypatch, user, own, is_refused):
    page = {"ips": [{"tags": list(tags_for_stack(user))}], "total_count": 1}
    answer_with(monkeypatch, lambda _: httpx.Response(200, json=page))
    provider = entry(tokens.FOUNDATION, "pulumi:providers:talos-lifecycle", id="1", inputs={"secretKey": secret("k")})
    guard = entry(tokens.FOUNDATION, tokens.GUARD, provider=f"{provider['urn']}::1", inputs={"network": "fr-par/1"})
    state = StateIndex([*own, provider, guard])
    if is_refused:
        with pytest.raises(CliError, match=f"talos-stacks destroy --stack {user}"):
            checks.require_unused_foundation("lab", state)
    else:
        assert checks.require_unused_foundation("lab", state) is None


def test_question_says_which_data_of_a_foundation_is_erased_and_which_is_kept():
    def part(kind, name, **marks):
        return entry(tokens.FOUNDATION, kind, name=name, **marks)

    needed = part(tokens.SCALEWAY_SECRET, "needed")
    between = part("own:index:Policy", "policy", dependencies=[needed["urn"]])
    unused = part(tokens.SCALEWAY_SECRET, "unused")
    state = [
        needed,
        between,
        unused,
        part(tokens.SCALEWAY_BUCKET, "backups", protect=True, dependencies=[between["urn"]]),
        part(tokens.SCALEWAY_REGISTRY, "images", protect=True, dependencies=[unused["urn"]]),
        part(tokens.SCALEWAY_BUCKET, "retained", retainOnDelete=True),
        resource(tokens.SCALEWAY_SERVER, "w-1", tokens.SCALEWAY_NODE, id="1"),
    ]
    _, *lines = map(str.split, checks.describe_destroyed_foundation(StateIndex(state)))
    fates = {words[2]: words[-1] for words in lines}
    assert fates == {"needed": "kept", "unused": "erased", "backups": "kept", "images": "erased"}


def test_configured_node_without_a_membership_must_answer_too(fake_backend, connect):
    connect.side_effect = TimeoutError
    with pytest.raises(PulumiError, match="no node answers"):
        require_resets(fake_backend.stack, None, *state_of(WORKER[1]), print)


def test_silent_control_plane_that_is_still_in_the_state_is_not_called_dropped(fake_backend, connect):
    connect.side_effect = TimeoutError
    fake_backend.tags[TAG] = "configured"
    worker = membership("w-1", "192.0.2.21", controlPlanes=[{"node": "cp-1", "address": "192.0.2.11"}])
    with pytest.raises(PulumiError, match="no answer from cp-1") as raised:
        require_resets(fake_backend.stack, None, *state_of(CONTROL_PLANE[0], worker), print)
    assert "talosctl reset" not in str(raised.value)
