"""An update returns to service only the kubeadm machines that it keeps."""

from types import SimpleNamespace
from unittest.mock import Mock

import pulumi
import pytest
from talos_stacks.components.update import kubeadm_machines

from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.pulumi_state import tokens
from talos_stacks.topology import load
from tests.deployed.entries import resource
from tests.lifecycle.kubeadm_removal.migration import Migration


@pytest.mark.parametrize(("up_to", "changes"), [("cp1", ["uncordon old-worker"]), ("w1", [])])
async def test_machine_after_up_to_is_uncordoned_and_a_missing_one_is_reported(
    empty_memory, monkeypatch, up_to, changes
):
    memory = empty_memory
    settings = Migration(memory).settings()
    settings["kubeadm"]["upTo"] = up_to
    memory.kubernetes.cordon("old-worker", CORDON)
    del memory.kubernetes.nodes["old3"]
    monkeypatch.setattr(kubeadm_machines, "log_progress", memory.report)
    monkeypatch.setattr(kubeadm_machines, "send", send := Mock())
    change = SimpleNamespace(
        plan=SimpleNamespace(topology=load(settings), config=None),
        previous=SimpleNamespace(resources=[resource(tokens.SECRETS, "secrets")]),
        module=SimpleNamespace(cloud=lambda *_: None),
    )
    await kubeadm_machines.revert_removals(change, pulumi.Output.from_input(memory.credentials))
    (problem,) = send.call_args.args[0].unverified
    assert memory.changes == changes and "old3 has no Node" in problem
