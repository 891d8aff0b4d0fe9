"""``kubernetesTalosAPIAccess`` on simulated control planes, and the objects that it needs of the mini API server."""

import base64

import pytest
import pytest_asyncio
import yaml

from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.kubernetes.client import unless_not_found
from talos_stacks.clients.talos import Client as TalosClient
from talos_stacks.clients.talos import Code, Credentials, TalosError
from talos_stacks.machinery.pki import CLIENT_AUTH
from talos_stacks.simulator.machine.pki import client_context
from tests.documents import document
from tests.simulator.machine.lab import cluster_of, until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]
cluster = cluster_of("cp1", "cp2", "w1")
NAMESPACE = "/api/v1/namespaces/people"
SECRETS = f"{NAMESPACE}/secrets"
ACCOUNTS = "/apis/talos.dev/v1alpha1/namespaces/people/serviceaccounts"
RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/people"


def connect(lab, group="system:masters"):
    session = lab.named("cp1").session
    ca = session.settings.kubernetes_ca
    return Client(
        f"https://{session.address}:6443", client_context(ca.crt, ca.issue("ada", [CLIENT_AUTH], organization=group))
    )


async def allow(lab, name, *roles):
    patch = document("KubeTalosAPIAccessConfig", allowedRoles=roles, allowedKubernetesNamespaces=["people"])
    await lab.apply(lab.named(name), lab.configuration(name, "controlplane", patch, vip=True))


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def api(cluster):
    """An admin's client, of a cluster in which only cp1 allows a role."""
    async with connect(cluster) as client:
        await client.post("/api/v1/namespaces", {"metadata": {"name": "people"}})
        assert await status_of(client.get(ACCOUNTS)) == 404
        await allow(cluster, "cp1", "os:reader")
        yield client


async def status_of(request):
    with pytest.raises(KubernetesError) as raised:
        await request
    return raised.value.status


async def find(api, path):
    with unless_not_found():
        return await api.get(path)
    return {}


async def create_account(api, name, **spec):
    """Create a ServiceAccount, and return its Secret when Talos has made it."""
    await api.post(ACCOUNTS, {"metadata": {"name": name}, "spec": spec})
    return await until(lambda: find(api, f"{SECRETS}/{name}"), f"the Secret {name}")


async def failure_reason(api, path):
    async def reason():
        return (await api.get(path)).get("status", {}).get("failureReason")

    return await until(reason, "a failure reason")


async def test_secret_has_credentials_for_only_that_role(cluster, api):
    secret = await create_account(api, "reader", roles=["os:reader"])
    context = yaml.safe_load(base64.b64decode(secret["data"]["config"]))["contexts"]["default"]
    credentials = Credentials(*(base64.b64decode(context[key]) for key in ("ca", "crt", "key")))
    async with TalosClient(cluster.named("w1").hardware.address, credentials) as talos:
        assert (await talos.version()).tag
        with pytest.raises(TalosError) as raised:
            await talos.read("/proc/uptime")
    assert raised.value.code is Code.PERMISSION_DENIED


@pytest.mark.parametrize(
    ("namespace", "name", "spec", "reason"),
    [
        ("people", "empty", {}, "Roles not found"),
        ("people", "admin", {"roles": ["os:reader", "os:admin"]}, "Roles not allowed: [os:admin]"),
        ("default", "elsewhere", {"roles": ["os:reader"]}, "Namespace is not allowed: default"),
    ],
)
async def test_rejected_account_gets_a_reason_and_no_secret(api, namespace, name, spec, reason):
    accounts = ACCOUNTS.replace("people", namespace)
    await api.post(accounts, {"metadata": {"name": name}, "spec": spec})
    assert await failure_reason(api, f"{accounts}/{name}") == reason
    assert await find(api, f"/api/v1/namespaces/{namespace}/secrets/{name}") == {}


async def test_secret_of_another_owner_is_left_alone(api):
    secret = await api.post(SECRETS, {"metadata": {"name": "taken"}})
    await create_account(api, "taken", roles=["os:reader"])
    reason = await failure_reason(api, f"{ACCOUNTS}/taken")
    assert reason == "Secret already exists and is not managed by controller: people/taken"
    assert await api.get(f"{SECRETS}/taken") == secret


async def test_secret_is_recreated_until_its_account_is_deleted(api):
    first = await create_account(api, "brief", roles=["os:reader"])
    await api.delete(f"{SECRETS}/brief")
    assert (await until(lambda: find(api, f"{SECRETS}/brief"), "another Secret"))["data"] != first["data"]
    await api.delete(f"{ACCOUNTS}/brief")
    assert await find(api, f"{SECRETS}/brief") == {}


async def test_role_binding_grants_only_the_named_objects(cluster, api):
    await api.post(SECRETS, {"metadata": {"name": "shared"}})
    rule = {"apiGroups": [""], "resources": ["secrets"], "resourceNames": ["shared"], "verbs": ["get"]}
    await api.apply(f"{RBAC}/roles/shared", {"metadata": {}, "rules": [rule]}, "test")
    binding = {"roleRef": {"kind": "Role", "name": "shared"}, "subjects": [{"kind": "Group", "name": "team"}]}
    await api.apply(f"{RBAC}/rolebindings/shared", {"metadata": {}, **binding}, "test")
    async with connect(cluster, "team") as member, connect(cluster, "others") as outsider:
        assert (await member.get(f"{SECRETS}/shared"))["kind"] == "Secret"
        denied = (member.get(SECRETS), member.get(f"{SECRETS}/other"), member.delete(f"{SECRETS}/shared"))
        assert [await status_of(request) for request in (*denied, outsider.get(f"{SECRETS}/shared"))] == [403] * 4
        reviews = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews"
        assert (await member.post(reviews, {"spec": {"namespace": "people"}}))["status"]["resourceRules"] == [rule]


async def test_namespace_must_exist_and_takes_its_objects_along(api):
    maps, config_map = "/api/v1/namespaces/short/configmaps", {"metadata": {"name": "a"}}
    assert await status_of(api.post(maps, config_map)) == 404
    await api.post("/api/v1/namespaces", {"metadata": {"name": "short"}})
    await api.post(maps, config_map)
    assert await status_of(api.post(maps, config_map)) == 409
    await api.delete("/api/v1/namespaces/short")
    assert (await api.get(maps))["items"] == []


async def test_role_is_issued_only_when_the_lock_holder_allows_it(cluster, api):
    await create_account(api, "first", roles=["os:reader"])  # cp1 has the lock by now
    await allow(cluster, "cp2", "os:reader", "os:operator")
    await api.post(ACCOUNTS, {"metadata": {"name": "operator"}, "spec": {"roles": ["os:operator"]}})
    assert await failure_reason(api, f"{ACCOUNTS}/operator") == "Roles not allowed: [os:operator]"
    await allow(cluster, "cp1", "os:reader", "os:etcd:backup")  # cp1 queues again, behind cp2
    assert await until(lambda: find(api, f"{SECRETS}/operator"), "the Secret of the operator")
