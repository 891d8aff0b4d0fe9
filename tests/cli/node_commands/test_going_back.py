"""The commands after an update has drained kubeadm machines, and has not removed them."""

from unittest.mock import AsyncMock, Mock

import pytest

from talos_stacks.cli.commands.status import collect
from talos_stacks.cli.deployed import backend
from talos_stacks.lifecycle.node.annotations import CORDON
from tests.cli.destroy.support import write_stack
from tests.lifecycle.kubeadm_removal.migration import Migration


@pytest.fixture
def migration(empty_memory):
    return Migration(empty_memory)


@pytest.fixture
def memory(migration):
    return migration.memory


@pytest.mark.parametrize(
    ("node", "old", "advice"), [("cp1", "old1", "run no further update, and take"), ("w1", "old-worker", "upTo to cp1")]
)
def test_reset_uncordons_the_old_machine_before_its_own_drain(run, migration, memory, node, old, advice):
    write_stack(migration.settings())
    memory.kubernetes.cordon(old, CORDON)
    code, out, err = run("reset", node, "--yes")
    assert code == 0, err
    assert memory.changes[:2] == [f"uncordon {old}", f"cordon {node}"] and advice in out


def test_reset_names_the_old_machine_that_is_off(run, migration, memory):
    write_stack(migration.settings())
    memory.kubernetes.cordon("old-worker", CORDON)
    memory["old-worker"].power_off()
    assert "old-worker is down" in run("reset", "w1", "--yes")[2]


def test_recover_lifts_only_our_cordon(run, migration, memory):
    write_stack(migration.settings())
    memory.kubernetes.cordon("old1", CORDON)
    memory.kubernetes.cordon("old2")
    code, out, err = run("recover")
    assert (code, memory.changes) == (0, ["uncordon old1"]), err
    assert "your load balancer" in out


@pytest.mark.parametrize("is_updating", [False, True])
def test_status_names_our_cordon_without_a_talos_control_plane(run, migration, memory, monkeypatch, is_updating):
    monkeypatch.setattr(backend, "is_updating", lambda _: is_updating)
    monkeypatch.setattr(collect, "_query_takeovers", AsyncMock(return_value=[]))
    monkeypatch.setattr(collect, "address_map", Mock(url=lambda *_: f"https://{memory['old3'].address}:6443"))
    write_stack(migration.settings())
    memory["cp1"].power_off()
    memory["w1"].power_off()
    memory.kubernetes.cordon("old1", CORDON)
    memory.kubernetes.cordon("old2")
    _, out, err = run("status")
    assert "old1: its removal is unfinished, so it is cordoned" in out and "old2: its removal" not in out, err
    assert ("talos-stacks recover" in out) is not is_updating
