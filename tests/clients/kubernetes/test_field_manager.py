"""The field manager of our own writes, and what it means for applying, pruning and uncordoning."""

import ssl

import httpx
import pytest

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node, ownership
from talos_stacks.clients.kubernetes.client import Cause
from tests.clients.kubernetes.server import URL, node

WEB = "/apis/apps/v1/namespaces/default/deployments/web"
WRITES = {
    "create": (lambda client: client.post("/api/v1/pods", {}), "talos-stacks"),
    "eviction": (lambda client: client.post("/api/v1/pods/a/eviction", {}), "talos-stacks"),
    "merge": (lambda client: client.merge(WEB, {}), "talos-stacks"),
    "subresource": (lambda client: client.merge(f"{WEB}/scale?dryRun=All", {}), "talos-stacks"),
    "update": (lambda client: client._request("PUT", WEB, json={}), "talos-stacks"),
    "apply": (lambda client: client.apply(WEB, {}), "talos-stacks"),
    "apply for Talos": (lambda client: client.apply(WEB, {}, ownership.TALOS), "talos"),
}


@pytest.mark.parametrize("name", WRITES)
async def test_every_write_names_one_field_manager(name):
    write, manager = WRITES[name]
    queries = []

    def record(request):
        queries.append(request.url.params)
        return httpx.Response(200, json={})

    client = Client(URL, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
    client._http = httpx.AsyncClient(transport=httpx.MockTransport(record), base_url=URL)
    async with client:
        await write(client)
    (query,) = queries
    assert query.get_list("fieldManager") == [manager]
    assert ("dryRun" in query) == (name == "subresource")


def test_field_that_we_apply_under_our_own_name_stays_a_conflict():
    cause = Cause("FieldManagerConflict", ".subjects", 'conflict with "talos-stacks"')
    assert ownership.conflicts(KubernetesError("", 409, "", "Conflict", (cause,))) == {"talos-stacks": [".subjects"]}


def test_our_patch_is_not_merged_into_the_apply_of_talos():
    """The next apply would otherwise remove the patched annotation, and so restart the pods again."""
    live = {"metadata": {"managedFields": [{"manager": "talos-stacks", "operation": "Update"}]}}
    assert ownership.upgrade_managed_fields(live) is None


@pytest.mark.parametrize(("manager", "is_foreign"), [("talos-stacks", False), ("kubectl", True)])
def test_cordon_is_ours_although_an_earlier_release_has_set_its_annotation(manager, is_foreign):
    entries = [
        {"manager": "python-httpx", "fieldsV1": {"f:metadata": {"f:annotations": {"f:owner": {}}}}},
        {"manager": manager, "fieldsV1": {"f:spec": {"f:unschedulable": {}}}},
    ]
    assert Node.of(node("a", "10.0.0.1", managedFields=entries)).has_foreign_cordon("owner") == is_foreign
