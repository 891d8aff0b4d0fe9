"""What the mini API server stores is usable by the real one, which gets it in the rehearsal of a snapshot."""

import json
from types import SimpleNamespace

import pytest

from talos_stacks.simulator.machine.kubernetes.control_plane import _delete_unusable_objects
from talos_stacks.simulator.machine.mini_apiserver.nodes import Nodes
from talos_stacks.simulator.machine.mini_apiserver.objects import NAMESPACE, Objects

NODE = {"metadata": {"name": "w1"}, "status": {}}
DEFINITION = "/registry/apiextensions.k8s.io/customresourcedefinitions/serviceaccounts.talos.dev"


class Etcd(dict):
    async def get(self, key):
        return super().get(key)

    async def range(self, prefix):
        return {key: value for key, value in self.items() if key.startswith(prefix)}

    async def put(self, key, value):
        self[key] = value

    async def update(self, key, change):
        self[key] = change(await self.get(key))

    async def delete(self, key):
        del self[key]


def session_of(etcd):
    storage = SimpleNamespace(layout=lambda: SimpleNamespace(systems=()))
    return SimpleNamespace(
        etcd=SimpleNamespace(local=lambda: etcd),
        settings=SimpleNamespace(talos_api_access={}),
        simulation=SimpleNamespace(storage=storage),
    )


@pytest.mark.asyncio
async def test_every_stored_object_has_a_kind_and_a_uid():
    session = session_of(etcd := Etcd())
    objects = Objects(session)
    await Nodes(session).put("w1", NODE)
    kinds = await objects.kinds()
    for kind in kinds:
        await objects.write(kind, "default" if kind.namespaced else "", "own", lambda _: {"metadata": {}})
    stored = [json.loads(value) for value in (await etcd.range("/registry/")).values()]
    assert sorted(item["kind"] for item in stored) == sorted(["Node", *(kind.name for kind in kinds)])
    assert all(item["apiVersion"] and item["metadata"]["uid"] for item in stored)


@pytest.mark.asyncio
async def test_system_namespace_is_stored_with_the_uid_that_is_served():
    objects = Objects(session_of(etcd := Etcd()))
    served = await objects.get(NAMESPACE, "", "kube-system")
    assert served["metadata"]["uid"] and served == json.loads(etcd["/registry/namespaces/kube-system"])
    assert served in await objects.list_all(NAMESPACE, "")


@pytest.mark.asyncio
async def test_node_keeps_its_uid_until_it_is_deleted():
    nodes = Nodes(session_of(etcd := Etcd()))

    def uid():
        return json.loads(etcd["/registry/minions/w1"])["metadata"]["uid"]

    await nodes.put("w1", NODE)
    first = uid()
    await nodes.put("w1", NODE)
    await nodes.patch("w1", {"metadata": {"uid": None}})
    assert uid() == first
    etcd.clear()
    await nodes.put("w1", NODE)
    assert uid() != first


@pytest.mark.asyncio
async def test_restore_drops_only_what_an_older_lab_stored_without_a_uid():
    usable = {"/registry/minions/real": b"k8s\x00protobuf", "/registry/minions/new": b'{"metadata": {"uid": "1"}}'}
    etcd = Etcd({**usable, "/registry/minions/old": json.dumps(NODE).encode(), DEFINITION: b"{}"})
    assert await _delete_unusable_objects(etcd) == 0
    assert etcd == usable
