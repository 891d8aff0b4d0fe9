"""A real Kubernetes control plane on a simulated machine, and kubelets that join it."""

import contextlib
import os
import signal
import uuid
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
import yaml

from talos_stacks.cli.kubeadm.encrypting import NAMESPACE, write_anew, written_with
from talos_stacks.clients.kubernetes import Client, KubernetesError, drain, inventory, managers
from talos_stacks.clients.kubernetes.drain import DrainError
from talos_stacks.clients.kubernetes.nodes import cordon, nodes, uncordon
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.clients.kubernetes.static_pods import StaticPod, static_pods
from talos_stacks.clients.talos import NotReady
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.manifests.apply import Applying, Outcome
from talos_stacks.lifecycle.talos_upgrade.disruption_budgets import wait_until_pods_may_go
from talos_stacks.machinery.pki import CLIENT
from talos_stacks.simulator.machine.kubernetes.cloud_controller import UNINITIALIZED
from talos_stacks.simulator.machine.kubernetes.manifests import manifests
from talos_stacks.simulator.machine.pki import client_context
from talos_stacks.simulator.tools.kubernetes import programs
from talos_stacks.versions import Contract
from tests.checkout import ROOT
from tests.lifecycle.talos_upgrade.test_run import Way
from tests.simulator.machine.lab import Lab, etcd, running, until

pytestmark = pytest.mark.asyncio(loop_scope="module")
MACHINES = {"cp1": 11, "w1": 21, "w2": 22}
APPS = "/apis/apps/v1/namespaces/default/deployments"
PODS = "/api/v1/namespaces/default/pods"
MAPS = "/api/v1/namespaces/default/configmaps"
BUDGETS = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"

CONTROLLER = ROOT / "patches/manifests/scaleway"
MANIFESTS = ("controller.yaml", "rights.yaml")
SECRETS = "/registry/secrets/"
WITHOUT_KEY = "cluster: {secretboxEncryptionSecret: {$patch: delete}}"


def joined(lab: Lab) -> bool:
    return len(lab.events("kubelet-joined")) == len(MACHINES)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def cluster(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Lab]:
    """A control plane and two workers."""
    async for lab in running(tmp_path_factory.mktemp("kubernetes"), etcd()):
        lab.kubernetes, lab.world.kubernetes = "1.34.3", programs(Contract(1, 34), print)
        for name, octet in MACHINES.items():
            machine = await lab.in_maintenance(name, octet)
            role, patches = ("controlplane", [WITHOUT_KEY]) if name == "cp1" else ("worker", [])
            await lab.apply(machine, lab.configuration(name, role, *patches))
        await lab.bootstrap(lab.named("cp1"))
        await until(partial(joined, lab), "three nodes", within=90)
        yield lab


@pytest_asyncio.fixture(loop_scope="module")
async def client(cluster: Lab) -> AsyncIterator[Client]:
    session = cluster.named("cp1").session
    assert session
    authority = session.settings.kubernetes_ca
    pair = authority.issue("test", [CLIENT], organization="system:masters")
    async with Client(f"https://{session.address}:6443", client_context(authority.crt, pair)) as found:
        yield found


def commands() -> Iterator[tuple[int, list[str]]]:
    """What runs on this machine: process ids and arguments."""
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            yield int(path.parent.name), path.read_text().split("\0")


async def pods(client: Client, **labels: str) -> list[dict[str, Any]]:
    """The pods with labels that run and are not about to go."""
    selector = ",".join(f"{key}={value}" for key, value in labels.items())
    found = (await client.get("/api/v1/pods", labelSelector=selector))["items"]
    return [pod for pod in found if pod["status"]["phase"] == "Running" and "deletionTimestamp" not in pod["metadata"]]


async def test_kubelets_join_with_a_certificate_that_the_controller_manager_signs(client: Client) -> None:
    found = {node.name: node for node in await nodes(client)}
    assert found.keys() == MACHINES.keys()
    assert all(node.ready for node in found.values())
    requests = (await client.get("/apis/certificates.k8s.io/v1/certificatesigningrequests"))["items"]
    assert {request["spec"]["username"].rpartition(":")[0] for request in requests} == {"system:bootstrap"}
    approved = [each["status"]["conditions"][0]["reason"] for each in requests if each["status"].get("certificate")]
    assert approved == ["AutoApproved"] * len(MACHINES)


async def test_static_pods_are_seen_through_the_api(client: Client) -> None:
    async def seen() -> bool:
        found = await pods(client, tier="control-plane")
        return {pod["metadata"]["labels"]["k8s-app"] for pod in found} == {
            "kube-apiserver",
            "kube-controller-manager",
            "kube-scheduler",
        }

    await until(seen, "three mirror pods")


async def test_a_key_that_comes_later_encrypts_secrets_as_soon_as_they_are_written_anew(
    cluster: Lab, client: Client
) -> None:
    machine = cluster.named("cp1")
    assert machine.session and machine.session.etcd
    stored = machine.session.etcd.local().range
    before = await stored(SECRETS)
    assert before and not any(map(_is_encrypted, before.values()))
    await cluster.apply(machine, cluster.configuration("cp1"))

    async def written() -> bool:
        with contextlib.suppress(KubernetesError):
            await write_anew(client, "a-key")
        return all(map(_is_encrypted, (await stored(SECRETS)).values()))

    await until(written, "all Secrets to be encrypted", within=90)
    assert (await stored(SECRETS)).keys() == before.keys()
    assert written_with(await client.get(NAMESPACE)) == "a-key"


def _is_encrypted(value: bytes) -> bool:
    return value.startswith(b"k8s:enc:secretbox:v1:key2:")


@pytest.mark.parametrize("app", ["kube-apiserver", "kube-scheduler"])
async def test_a_component_with_another_image_starts_again_and_its_pod_says_so(
    cluster: Lab, client: Client, app: str
) -> None:
    machine = cluster.named("cp1")
    assert machine.session

    async def shown() -> StaticPod | None:
        with contextlib.suppress(KubernetesError):
            return (await static_pods(client, (app,), machine.hardware.address)).get(app)
        return None

    before = await until(shown, "its pod")

    def runs() -> int:
        there = (pid for pid, words in commands() if words[0].endswith(app) and str(machine.directory) in str(words))
        return next(there, 0)

    process = await until(runs, "its process")
    key = {"kube-apiserver": "apiServer", "kube-scheduler": "scheduler"}[app]
    image = f"registry.k8s.io/{app}:v1.34.1"
    await cluster.apply(
        machine, cluster.configuration("cp1", "controlplane", f"cluster: {{{key}: {{image: '{image}'}}}}")
    )

    async def other() -> bool:
        found = await shown()
        return bool(found and found.image == image and found.ready and found.version != before.version)

    await until(other, "another pod of it", within=90)
    assert runs() != process


async def test_a_drain_waits_for_the_budget_and_the_pods_move(client: Client) -> None:
    labels = {"app": "web"}
    container = {"name": "web", "image": "registry.example.internal/web:1"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
    selector = {"matchLabels": labels}
    deployment = {"replicas": 2, "selector": selector, "template": template}
    await client.post(APPS, {"metadata": {"name": "web"}, "spec": deployment})
    await client.post(BUDGETS, {"metadata": {"name": "web"}, "spec": {"minAvailable": 2, "selector": selector}})

    async def two() -> bool:
        budget = await client.get(f"{BUDGETS}/web")
        return len(await pods(client, **labels)) == 2 and budget.get("status", {}).get("currentHealthy") == 2

    await until(two, "two pods that the budget counts")
    crowded = (await pods(client, **labels))[0]["spec"]["nodeName"]
    await cordon(client, crowded, "test")
    with pytest.raises(DrainError, match="disruption budget"):
        await drain(client, crowded, timeout=6)
    assert len(await pods(client, **labels)) == 2
    await client.merge(f"{BUDGETS}/web", {"spec": {"minAvailable": 1}})
    await drain(client, crowded, timeout=90)
    await until(two, "two pods elsewhere")
    assert crowded not in {pod["spec"]["nodeName"] for pod in await pods(client, **labels)}
    await uncordon(client, crowded, "test")


async def test_a_budget_at_zero_stops_an_upgrade_which_goes_on_when_the_fault_is_gone(
    cluster: Lab, client: Client
) -> None:
    """It is asked for before the first machine is installed, and again at the drain of each."""
    way = Way(cluster, "w2", "cp1", drain_timeout=6.0)
    machine, planes, credentials = way.release.machine, way.release.control_planes, way.lab.credentials()
    cluster.faults.set("w2", "budget-at-zero")

    async def counts() -> bool:
        with contextlib.suppress(KubernetesError):
            return bool((await client.get(f"{BUDGETS}/held-w2")).get("status", {}).get("currentHealthy"))
        return False

    await until(counts, "the budget to count its pod")
    told = (
        r"w2.*: waited \d+ s for disruption budgets that let its pods go; last seen: default/held-w2: 1 of .* get pdb"
    )
    with pytest.raises(NotReady, match=told):
        await wait_until_pods_may_go([machine], planes, credentials, Patience(timeout=6))
    with pytest.raises(Refused, match=r"w2: pods are still on it after .*held-w2: Cannot evict .*loosen their budget"):
        await way.go()
    assert not way.happened("installed")
    cluster.faults.clear("w2")
    way.release = replace(way.release, drain_timeout=30.0)
    await way.go()
    assert way.machine.version == way.version and way.happened("installed") == 1


async def applied(client: Client, wanted: dict[str, Any]) -> Outcome:
    """Bring an object to its manifest, as the provider does."""
    applying = Applying(client, inventoried=True)
    return await applying.run(await applying.wanted({"99-own": [wanted]}))


def config_map(**data: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "own"}, "data": data}


async def test_talos_makes_what_it_lists_and_notes_it(cluster: Lab, client: Client) -> None:
    session = cluster.named("cp1").session
    assert session and "11-core-dns" in manifests(session)

    async def noted() -> bool:
        return Reference("Deployment", "kube-system", "coredns", "apps") in await inventory.read(client)

    await until(noted, "CoreDNS is in the inventory")
    found = await client.get("/apis/apps/v1/namespaces/kube-system/deployments/coredns")
    assert inventory.owner(found) == inventory.NAME and managers.others(found) == []


async def test_a_key_that_older_talos_wrote_goes_with_its_manifest_and_a_second_run_changes_nothing(
    client: Client,
) -> None:
    await client.post(f"{MAPS}?fieldManager=talos", config_map(a="1", b="1"))
    assert (await applied(client, config_map(a="2"))).changed
    assert (await client.get(f"{MAPS}/own"))["data"] == {"a": "2"}
    assert not (await applied(client, config_map(a="2"))).changed


async def test_what_somebody_else_took_over_stays_until_it_is_taken_back_as_documented(client: Client) -> None:
    await applied(client, config_map(a="1"))
    await client.apply(f"{MAPS}/own", config_map(a="theirs", c="theirs"), "argocd-controller", force=True)
    assert list((await applied(client, config_map(a="2"))).kept.values()) == ["argocd-controller"]
    assert (await client.get(f"{MAPS}/own"))["data"] == {"a": "theirs", "c": "theirs"}
    await client.merge(f"{MAPS}/own", {"metadata": {"managedFields": [{}]}})
    assert (await applied(client, config_map(a="2"))).changed
    assert (await client.get(f"{MAPS}/own"))["data"] == {"a": "2"}


async def test_nobody_fights_over_what_was_handed_over(client: Client) -> None:
    """Argo CD takes an object as it is; then the manifest changes, then Argo CD changes it, and it stays so."""
    await applied(client, config_map(a="1"))
    theirs = config_map(a="1")
    theirs["metadata"]["annotations"] = {"argocd.argoproj.io/tracking-id": "apps:/ConfigMap:default/own"}
    await client.apply(f"{MAPS}/own", theirs, "argocd-controller")
    assert list((await applied(client, config_map(a="2"))).kept.values()) == ["Argo CD"]
    assert (await client.get(f"{MAPS}/own"))["data"] == {"a": "1"}
    await client.apply(f"{MAPS}/own", theirs | {"data": {"a": "3"}}, "argocd-controller", force=True)
    assert list((await applied(client, config_map(a="2"))).kept.values()) == ["Argo CD"]
    assert (await client.get(f"{MAPS}/own"))["data"] == {"a": "3"}
    await client.delete(f"{MAPS}/own")


async def test_replicas_belong_to_who_scales_and_a_selector_never_changes(client: Client) -> None:
    def web(label: str, image: str) -> dict[str, Any]:
        labels = {"app": label}
        template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": image}]}}
        spec = {"replicas": 1, "selector": {"matchLabels": labels}, "template": template}
        return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "scaled"}, "spec": spec}

    await applied(client, web("scaled", "a:1"))
    await client.merge(f"{APPS}/scaled/scale?fieldManager=kubectl", {"spec": {"replicas": 2}})
    assert (await applied(client, web("scaled", "a:2"))).changed
    spec = (await client.get(f"{APPS}/scaled"))["spec"]
    assert (spec["replicas"], spec["template"]["spec"]["containers"][0]["image"]) == (2, "a:2")
    (refused,) = (await applied(client, web("other", "a:2"))).refused.values()
    assert refused == "spec.selector never changes in an object that is there"
    await client.delete(f"{APPS}/scaled")


async def test_a_node_whose_machine_is_off_is_not_ready_nor_are_its_pods_until_it_is_back(
    cluster: Lab, client: Client
) -> None:
    async def ready() -> dict[str, bool]:
        return {node.name: node.ready for node in await nodes(client)}

    async def answers() -> str:
        conditions = (await client.get(f"{PODS}/bound"))["status"].get("conditions", ())
        return "".join(each["status"] for each in conditions if each["type"] == "Ready")

    async def runs() -> bool:
        return await answers() == "True"

    machine = cluster.named("w2")
    container = {"name": "bound", "image": "registry.example.internal/web:1"}
    await client.post(PODS, {"metadata": {"name": "bound"}, "spec": {"nodeName": "w2", "containers": [container]}})
    await until(runs, "the pod is ready")
    await machine.power_off()

    async def silent() -> bool:
        return (await ready()) == {"cp1": True, "w1": True, "w2": False} and await answers() == "False"

    await until(silent, "w2 is not ready", within=60)
    await machine.power_on()

    async def back() -> bool:
        return all((await ready()).values())

    await until(back, "w2 is ready again", within=60)
    await until(runs, "the pod is ready again")


async def test_components_are_started_again_when_they_end(cluster: Lab, client: Client) -> None:
    before, address = len(cluster.events("apiserver-up")), cluster.named("cp1").hardware.address
    (server,) = (pid for pid, words in commands() if f"--advertise-address={address}" in words)
    os.kill(server, signal.SIGKILL)
    await until(lambda: len(cluster.events("apiserver-up")) > before, "the API server is up again")
    assert len([*await nodes(client)]) == len(MACHINES)


async def test_a_node_of_a_cloud_waits_until_its_controller_manager_has_all_that_it_needs(
    cluster: Lab, client: Client
) -> None:
    """With the manifests that stacks get; whatever is missing keeps the taint on the node."""
    machine = await cluster.in_maintenance("i1", 31, platform="scaleway", zone="fr-par-1")
    await cluster.apply(
        machine, cluster.configuration("i1", "worker", "cluster: {externalCloudProvider: {enabled: true}}")
    )
    (controller,), (account, *rights) = (yaml.safe_load_all((CONTROLLER / name).read_text()) for name in MANIFESTS)

    def credentials(key: str) -> dict[str, Any]:
        texts = {"SCW_ACCESS_KEY": key, "SCW_SECRET_KEY": str(uuid.UUID(int=1)), "SCW_DEFAULT_REGION": "fr-par"}
        metadata = {"name": "scaleway-secret", "namespace": "kube-system"}
        return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": texts}

    def failed(why: str) -> bool:
        return any(why in each["why"] for each in cluster.events("cloud-controller-failed"))

    async def spec() -> dict[str, Any]:
        found = [
            node["spec"] for node in (await client.get("/api/v1/nodes"))["items"] if node["metadata"]["name"] == "i1"
        ]
        return found[0] if found else {}

    await until(spec, "the node to join")
    await applied(client, account)
    for wanted, why in (
        (controller, "there is no Secret scaleway-secret"),
        (credentials("key"), "SCW_ACCESS_KEY is missing or malformed"),
        (credentials("SCWXXXXXXXXXXXXXXXXX"), "is forbidden"),
    ):
        await applied(client, wanted)
        await until(partial(failed, why), why)
    assert [taint["key"] for taint in (await spec())["taints"]] == [UNINITIALIZED]
    for each in rights:
        await applied(client, each)

    async def initialized() -> bool:
        return "taints" not in await spec()

    await until(initialized, "the node to be initialized")
    assert (await spec())["providerID"] == "scaleway://instance/fr-par-1/uuid-i1"
