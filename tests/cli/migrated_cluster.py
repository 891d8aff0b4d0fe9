"""A cluster whose migration from kubeadm is about to finish."""

from dataclasses import dataclass, replace
from typing import Any
from unittest.mock import Mock

import pytest

from talos_stacks.cli.commands.kubeadm import finish
from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.talos.models import EtcdMember
from talos_stacks.lifecycle.health.members import NodeView
from talos_stacks.state.deployed import DeployedState
from tests.cli.fake_nodes import FakeNodes
from tests.cli.states import deployed_state, with_configs
from tests.clients.kubernetes.store import Store
from tests.migration.kubeadm import leftovers

CONTROL_PLANES = ("lab-controlplane-01", "lab-controlplane-02", "lab-controlplane-03")
NAMESPACE = "/api/v1/namespaces/kube-system"
UNENCRYPTED = "cluster:\n  clusterName: lab\n"
ENCRYPTED = f"{UNENCRYPTED}  secretboxEncryptionSecret: aaaa\n"


@dataclass
class Cluster:
    """A fake cluster: its Kubernetes objects, Pulumi state and etcd members."""

    store: Store
    state: DeployedState
    members: list[str]
    fake_nodes: FakeNodes

    def update_state(self, **changes: Any) -> None:
        """Change fields of the Pulumi state."""
        self.state = replace(self.state, **changes)


def migrated_cluster(fake_nodes: FakeNodes, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    """The lab stack as a migrated cluster that has all of kubeadm's leftovers."""
    store = Store()
    store.put(NAMESPACE, "Namespace")
    for path, objects in leftovers.lists(bindings=[leftovers.RENEWAL]).items():
        for item in objects:
            metadata = {**item["metadata"], "namespace": "kube-system"}
            store.put(f"{path}/{metadata['name']}", "", **{**item, "metadata": metadata})
    bundle = replace(fake_nodes.bundle, bootstrap_token="ownown.0123456789abcdef")
    configurations = dict.fromkeys(CONTROL_PLANES, UNENCRYPTED)
    fake = Cluster(
        store,
        with_configs(deployed_state(bundle, fake_nodes.credentials), configurations),
        [*CONTROL_PLANES],
        fake_nodes,
    )

    async def api(*_: object) -> Client:
        return store.client()

    async def views(*_: object) -> list[NodeView]:
        members = tuple(EtcdMember(n, name, (), (), False) for n, name in enumerate(fake.members, 1))
        return [
            NodeView(name, "", True, members, n, in_file=name in CONTROL_PLANES)
            for n, name in enumerate(fake.members, 1)
        ]

    monkeypatch.setattr("talos_stacks.engine.cluster.kubeadm_cleanup.ready_api", api)
    monkeypatch.setattr("talos_stacks.engine.cluster.kubeadm_cleanup.etcd.views", views)
    monkeypatch.setattr("talos_stacks.engine.stack_state.read", lambda _: fake.state)
    monkeypatch.setattr(finish, "run_preview", Mock(side_effect=AssertionError("the token must not be replaced")))
    return fake
