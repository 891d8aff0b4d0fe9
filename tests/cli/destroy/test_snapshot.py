"""Our command and plain Pulumi save a cluster before they destroy it."""

from pathlib import Path

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.core import tokens
from talos_stacks.machinery import client_certificate, generate_secrets
from tests.cli.destroy.bare_metal import SECRETS, BareMetalStack
from tests.cli.destroy.support import write_stack
from tests.cli.states import exported
from tests.e2e.support.small import small_cluster
from tests.lifecycle.snapshots.files import snapshot
from tests.memory_cluster.errors import RpcError

BUNDLE = generate_secrets("v1.6")


@pytest.fixture(params=["talos-stacks", "pulumi"])
def stack(request, memory, pulumi, run, monkeypatch, default_snapshots):
    stack = BareMetalStack(memory, pulumi, run, monkeypatch, is_plain=request.param == "pulumi")
    stack.deploy()
    stack.drop(tokens.SECRETS)
    outputs = exported(BUNDLE, client_certificate(BUNDLE.os))["deployment"]["resources"][-1]["outputs"]
    pulumi.resources = [*pulumi.resources, SECRETS | {"outputs": outputs}]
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


def test_pipeline_asks_for_a_bucket_unless_the_stack_opts_out(stack, memory, pulumi, monkeypatch):
    monkeypatch.setenv("CI", "true")
    assert not stack.destroy() and "is lost when this CI job ends" in stack.output and memory.changes == []
    assert any(item["type"] == tokens.CONFIGURATION_APPLY for item in pulumi.resources)
    cluster = small_cluster("bare-metal") | {"backup": False}
    write_stack(cluster)
    pulumi.config["talos-stacks:cluster"] = {"objectValue": cluster}
    assert stack.destroy() and not Path("backups").exists()


@pytest.mark.parametrize("ci", ["", "true"])
def test_cluster_without_etcd_is_destroyed_and_its_secrets_are_kept(stack, memory, monkeypatch, ci):
    monkeypatch.setenv("CI", ci)
    for node in memory.control_planes:
        memory[node.name].stop_etcd()
    assert stack.destroy(), stack.output
    assert saved("*.secrets.yaml") and not saved("*-before-destroy-*")


def test_cluster_without_etcd_is_destroyed_although_the_storage_fails(stack, memory):
    Path("backups").touch()
    for node in memory.control_planes:
        memory[node.name].stop_etcd()
    assert stack.destroy() and "the machine secrets are not kept" in stack.output
