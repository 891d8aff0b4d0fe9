"""The labels of a kubeadm Node that has no CSI driver."""

import json

import pytest

from talos_stacks.clients.kubernetes import nodes
from talos_stacks.lifecycle.kubeadm_removal.successors import SAVED_LABELS, save_labels
from talos_stacks.lifecycle.node.kubernetes_node import any_api


@pytest.mark.parametrize("csi_nodes", [[], [{"metadata": {"name": "w1"}, "spec": {"drivers": None}}]])
async def test_node_without_a_csi_driver_passes_its_labels_on(memory, csi_nodes):
    memory.kubernetes.patch_node("w1", {"metadata": {"labels": {"tier": "web"}}})
    memory.kubernetes.add("csinodes", *csi_nodes)
    async with any_api(memory.control_planes, memory.credentials) as api:
        await save_labels(api, await nodes.read(api, "w1"), "new", ())
    assert json.loads(memory.kubernetes.objects["configmaps"][SAVED_LABELS]["data"]["new"]) == {"tier": "web"}
