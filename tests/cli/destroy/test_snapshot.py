"""Our command and plain Pulumi save a cluster before they destroy it."""

import json
from pathlib import Path

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.core import tokens
from talos_stacks.engine.destroy import checks
from talos_stacks.engine.destroy.snapshot import TAG
from talos_stacks.machinery import client_certificate, generate_secrets
from talos_stacks.state.own_program import TOPOLOGY
from tests.cli.destroy.bare_metal import SECRETS, BareMetalStack
from tests.cli.destroy.support import write_stack
from tests.cli.states import exported, secret
from tests.e2e.support.small import small_cluster
from tests.lifecycle.snapshots.files import snapshot
from tests.memory_cluster.errors import RpcError
from tests.state.entries import resource

BUNDLE = generate_secrets("v1.6")
CREATED = "2026-05-04T03:02:01Z"


@pytest.fixture(params=["talos-stacks", "pulumi"])
def stack(request, memory, pulumi, run, monkeypatch, default_snapshots):
    stack = BareMetalStack(memory, pulumi, run, monkeypatch, is_plain=request.param == "pulumi")
    stack.deploy()
    stack.drop(tokens.SECRETS)
    outputs = exported(BUNDLE, client_certificate(BUNDLE.os))["deployment"]["resources"][-1]["outputs"]
    pulumi.resources = [*pulumi.resources, SECRETS | {"outputs": outputs, "created": CREATED}]
    memory.etcd.snapshot = snapshot(2)
    return stack


def saved(pattern):
    return list(Path("backups/lab").glob(pattern))


def test_snapshot_precedes_the_first_reset_and_opens_without_the_state(stack, memory, run):
    before_reset = []
    memory.before("Reset", lambda: before_reset.extend([*saved("*-before-destroy-*"), *saved("*.secrets.yaml")]))
    assert stack.destroy(), stack.output
    assert len(before_reset) == 2 and len(memory.requests("EtcdSnapshot")) == 1
    code, _, err = run("etcd", "decrypt", str(before_reset[0]), "plain.db", "--stack", "lab")
    assert code == 0, err
    assert Path("plain.db").read_bytes() == snapshot(2)


def test_failed_snapshot_of_a_healthy_etcd_stops_every_attempt(stack, memory):
    for _ in range(2):
        for node in memory.control_planes:
            memory.fail(f"EtcdSnapshot {node.name}", RpcError(Code.INTERNAL, "out of memory"))
        assert not stack.destroy() and "`backup: false`" in stack.output and memory.changes == []


def test_secrets_that_cannot_be_kept_stop_the_destroy(stack, memory, pulumi):
    memory.after("EtcdSnapshot", lambda: pulumi.errors.update(config="error: the key service is down"))
    assert not stack.destroy() and "the key service is down" in stack.output and memory.changes == []


@pytest.mark.parametrize("variable", ["CI", "KUBERNETES_SERVICE_HOST", "TF_BUILD"])
def test_pipeline_asks_for_a_bucket_unless_the_stack_opts_out(stack, memory, pulumi, monkeypatch, variable):
    monkeypatch.setenv(variable, "true")
    assert not stack.destroy() and "is lost when this CI job ends" in stack.output and memory.changes == []
    assert any(item["type"] == tokens.CONFIGURATION_APPLY for item in pulumi.resources)
    opt_out(pulumi, small_cluster("bare-metal") | {"backup": False})
    assert stack.destroy() and not Path("backups").exists()


def stop_etcd(memory):
    for node in memory.control_planes:
        memory[node.name].stop_etcd()


def opt_out(pulumi, cluster):
    write_stack(cluster)
    pulumi.config["talos-stacks:cluster"] = {"objectValue": cluster}


def assert_stops(stack, memory):
    """Require that each attempt fails before the first reset, and names the way out."""
    for _ in range(2):
        assert not stack.destroy() and "`backup: false`" in stack.output and memory.changes == [], stack.output


def test_dead_etcd_stops_the_destroy_until_the_stack_opts_out(stack, memory, pulumi):
    stop_etcd(memory)
    before = pulumi.resources
    assert_stops(stack, memory)
    assert pulumi.resources == before
    assert saved("*.secrets.yaml"), "older snapshots need them, and a stack that opts out keeps none"
    opt_out(pulumi, small_cluster("bare-metal") | {"backup": False})
    assert stack.destroy() and pulumi.resources == [], stack.output


def test_control_planes_that_cannot_be_reached_stop_the_destroy_of_vms(stack, memory, monkeypatch):
    monkeypatch.setattr(checks, "is_bare_metal", lambda *_: False)
    for machine in memory.machines.values():
        machine.is_reachable = False
    assert_stops(stack, memory)
    assert "no snapshot was taken" in stack.output


def test_secrets_that_cannot_be_kept_without_etcd_are_left_to_the_user(stack, memory):
    Path("backups").touch()
    stop_etcd(memory)
    assert_stops(stack, memory)
    assert "`talos-stacks export`" in stack.output


@pytest.mark.parametrize("is_stored", [True, False])
def test_stack_file_opts_out_for_a_program_that_holds_the_topology(stack, memory, pulumi, is_stored):
    Path("__main__.py").write_text("import talos_stacks\n\ntalos_stacks.Cluster('lab', settings)\n")
    Path("Pulumi.lab.yaml").write_text("config: {}\n")
    del pulumi.config["talos-stacks:cluster"]
    if is_stored:
        outputs = {TOPOLOGY: secret(json.dumps(small_cluster("bare-metal")))}
        pulumi.resources = [*pulumi.resources, resource(tokens.MACHINE_SECRETS, "machine-secrets", outputs=outputs)]
    stop_etcd(memory)
    assert_stops(stack, memory)
    opt_out(pulumi, {"backup": False})
    assert stack.destroy(), stack.output


def fail_first_destroy(stack, memory):
    """Stop a destroy after its snapshot, when only the last control plane node is left."""
    *others, last = (node.name for node in memory.control_planes)
    stack.one_by_one = [*others, last, *(node.name for node in memory.workers)]
    memory.fail(f"Reset {last}", RpcError(Code.PERMISSION_DENIED, "not authorized"), times=1)
    assert not stack.destroy() and len(saved("*-before-destroy-*")) == 1


@pytest.mark.parametrize("ci", ["", "true"])
def test_destroy_that_has_erased_the_quorum_is_resumed_with_its_snapshot(stack, memory, monkeypatch, ci):
    fail_first_destroy(stack, memory)
    monkeypatch.setenv("CI", ci)
    assert stack.destroy() and "an earlier run has saved" in stack.output, stack.output


def test_resumed_destroy_takes_a_newer_snapshot_while_etcd_runs(stack, memory, pulumi):
    stack.drop(tokens.CONFIGURATION_APPLY)
    pulumi.tags[TAG] = f"{CREATED} backups/lab/old.db.age"
    assert stack.destroy() and saved("*-before-destroy-*")


@pytest.mark.parametrize("tags", [{}, {TAG: "2020-01-01T00:00:00Z backups/lab/old.db.age"}])
def test_begun_destroy_without_a_snapshot_of_this_cluster_still_needs_one(stack, memory, pulumi, tags):
    stack.drop(tokens.CONFIGURATION_APPLY)
    pulumi.tags.update(tags)
    stop_etcd(memory)
    assert_stops(stack, memory)


def test_snapshot_of_a_destroy_that_an_update_has_undone_does_not_count(stack, memory, pulumi):
    pulumi.tags[TAG] = f"{CREATED} backups/lab/old.db.age"
    stop_etcd(memory)
    assert_stops(stack, memory)
    stack.drop(tokens.CONFIGURATION_APPLY)
    assert_stops(stack, memory)


@pytest.mark.parametrize("fails", [True, False])
def test_tag_that_cannot_record_the_snapshot_is_only_a_warning(stack, pulumi, fails):
    if fails:
        pulumi.errors["tag"] = "error: access denied"
    assert stack.destroy() and (f"{TAG} cannot be set" in stack.output) is fails, stack.output
