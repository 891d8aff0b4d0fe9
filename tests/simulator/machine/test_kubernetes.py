"""A real Kubernetes control plane on a simulated machine, and kubelets that join it."""

import contextlib
import json
import os
import re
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

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node, drain, ownership
from talos_stacks.clients.kubernetes.controllers import Controller, Controllers, read_pending
from talos_stacks.clients.kubernetes.drain import DrainError
from talos_stacks.clients.kubernetes.nodes import UNINITIALIZED, cordon, last_heartbeat, nodes, uncordon
from talos_stacks.clients.kubernetes.objects import Objects, Reference
from talos_stacks.clients.kubernetes.volumes import volumes_to_detach
from talos_stacks.core.errors import OperationError
from talos_stacks.engine.cluster.kubeadm_cleanup import NAMESPACE, recorded_fingerprint, rewrite_secrets
from talos_stacks.lifecycle.manifests.apply import Applier, Outcome
from talos_stacks.lifecycle.workload.baseline import RollingUpdate, read_update
from talos_stacks.lifecycle.workload.presets import PRESETS, find_checks
from talos_stacks.lifecycle.workload.probe import WorkloadProbe
from talos_stacks.lifecycle.workload.spec import Check, HealthChecks
from talos_stacks.machinery.encryption import ENCRYPTION_KIND, IDENTITY, encryption_config, providers_of
from talos_stacks.machinery.pki import CLIENT_AUTH
from talos_stacks.simulator.machine.kubernetes.manifests import manifests
from talos_stacks.simulator.machine.mini_apiserver import operators
from talos_stacks.simulator.machine.pki import client_context
from talos_stacks.simulator.machine.storage import StorageLayout
from talos_stacks.simulator.machine.workloads import REPORT_INTERVAL
from tests.advice.following import commands_in, follow
from tests.checkout import ROOT
from tests.cli.machines import member
from tests.clients.kubernetes.static_pods import StaticPod, static_pods
from tests.documents import document
from tests.lifecycle.talos_upgrade.support import TalosUpgrade
from tests.simulator.machine.lab import Lab, etcd, running, until
from tests.simulator.machine.patches import deletion
from tests.simulator.machine.support import dead_route

pytestmark = [
    pytest.mark.needs("kubernetes"),
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.xdist_group("kubernetes"),
]
MACHINES = {"cp1": 11, "w1": 21, "w2": 22}
APPS = "/apis/apps/v1/namespaces/default/deployments"
PODS = "/api/v1/namespaces/default/pods"
MAPS = "/api/v1/namespaces/default/configmaps"
BUDGETS = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"

CONTROLLER = ROOT / "patches/manifests/scaleway"
MANIFESTS = ("controller.yaml", "rights.yaml")
SECRETS = "/registry/secrets/"


def encryption(*keys: dict[str, Any]) -> tuple[str, str]:
    """Return the patches that encrypt with the first key, if any. Unlike Talos's default, they can read plaintext."""
    return deletion(ENCRYPTION_KIND), document(ENCRYPTION_KIND, config=encryption_config([*keys, {IDENTITY: {}}]))


def joined(lab: Lab) -> bool:
    return len(lab.events("kubelet-joined")) == len(MACHINES)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def cluster(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Lab]:
    """One control plane node and two workers."""
    async for lab in running(tmp_path_factory.mktemp("kubernetes"), etcd()):
        lab.use_real_kubernetes()
        for name, octet in MACHINES.items():
            machine = await lab.in_maintenance(name, octet)
            role, patches = ("controlplane", encryption()) if name == "cp1" else ("worker", ())
            await lab.apply(machine, lab.configuration(name, role, *patches))
        await lab.bootstrap(lab.named("cp1"))
        await until(partial(joined, lab), "three nodes", within=90)
        yield lab


@pytest_asyncio.fixture(loop_scope="module")
async def client(cluster: Lab) -> AsyncIterator[Client]:
    session = cluster.named("cp1").session
    assert session
    authority = session.settings.kubernetes_ca
    pair = authority.issue("test", [CLIENT_AUTH], organization="system:masters")
    async with Client(f"https://{session.address}:6443", client_context(authority.crt, pair)) as api_client:
        yield api_client


def commands() -> Iterator[tuple[int, list[str]]]:
    """Yield the PID and arguments of each process on the host."""
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            yield int(path.parent.name), path.read_text().split("\0")


async def pods(client: Client, **labels: str) -> list[dict[str, Any]]:
    """Return the running pods with these labels that are not being deleted."""
    selector = ",".join(f"{key}={value}" for key, value in labels.items())
    items = (await client.get("/api/v1/pods", labelSelector=selector))["items"]
    return [pod for pod in items if pod["status"]["phase"] == "Running" and "deletionTimestamp" not in pod["metadata"]]


async def test_kubelets_join_with_auto_approved_certificates(client: Client) -> None:
    by_name = {node.name: node for node in await nodes(client)}
    assert by_name.keys() == MACHINES.keys()
    assert all(node.ready for node in by_name.values())
    requests = (await client.get("/apis/certificates.k8s.io/v1/certificatesigningrequests"))["items"]
    assert {request["spec"]["username"].rpartition(":")[0] for request in requests} == {"system:bootstrap"}
    approved = [
        request["status"]["conditions"][0]["reason"] for request in requests if request["status"].get("certificate")
    ]
    # A kubelet repeats its request if the controller manager is slow to start.
    assert set(approved) == {"AutoApproved"} and len(approved) >= len(MACHINES)


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
async def test_pods_become_available_and_a_stuck_update_accounts_for_its_pod(client: Client, kind: str) -> None:
    labels, path = {"app": kind.lower()}, f"/apis/apps/v1/namespaces/default/{kind.lower()}s"
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "app", "image": "app:1"}]}}
    own_fields = {
        "Deployment": {"replicas": 2, "strategy": {"rollingUpdate": {"maxSurge": 0}}},
        "StatefulSet": {"replicas": 2, "serviceName": "web"},
    }
    spec = {"selector": {"matchLabels": labels}, "template": template, "minReadySeconds": 1, **own_fields.get(kind, {})}
    await client.post(path, {"metadata": {"name": "my-web"}, "spec": spec})

    async def is_available() -> bool:
        return not await read_pending(client, await client.get(f"{path}/my-web"), list(await nodes(client)))

    async def stuck_update() -> RollingUpdate | None:
        update = await read_update(Controllers(client), Controller.of(await client.get(f"{path}/my-web")))
        return update if update and [pod["status"]["phase"] for pod in update.missing] == ["Pending"] else None

    await until(is_available, "the pods to be available")
    gated = {"spec": {"schedulingGates": [{"name": "example.net/start"}]}}
    await client.merge(f"{path}/my-web", {"spec": {"template": gated}})
    update = await until(stuck_update, "the first new pod")
    assert update.is_to_blame and update.is_moving and "schedulingGates" not in update.working_spec
    await client.delete(f"{path}/my-web")

    async def is_gone() -> bool:
        return not (await client.get(PODS, labelSelector=f"app={kind.lower()}"))["items"]

    await until(is_gone, "the pods to be deleted")


def find_pid(cluster: Lab, app: str) -> int:
    folder = str(cluster.named("cp1").directory)
    return next((pid for pid, words in commands() if words[0].endswith(app) and folder in str(words)), 0)


async def test_new_images_restart_the_components_and_a_new_key_encrypts_rewritten_secrets(
    cluster: Lab, client: Client
) -> None:
    machine = cluster.named("cp1")
    assert machine.session and machine.session.etcd
    stored = machine.session.etcd.local().range
    secrets = await stored(SECRETS)
    assert secrets and not any(map(_is_encrypted, secrets.values()))
    kinds = {"kube-apiserver": "KubeAPIServerConfig", "kube-scheduler": "KubeSchedulerConfig"}
    images = {app: f"registry.k8s.io/{app}:v1.34.1" for app in kinds}

    async def mirror_pods() -> dict[str, StaticPod]:
        with contextlib.suppress(KubernetesError):
            found = await static_pods(client, (*kinds, "kube-controller-manager"), machine.hardware.address)
            return found if len(found) == 3 else {}
        return {}

    async def are_replaced() -> bool:
        now = await mirror_pods()
        return bool(now) and all(
            now[app].image == images[app] and now[app].ready and now[app].version != before[app].version
            for app in kinds
        )

    before = await until(mirror_pods, "three mirror pods")
    processes = {await until(partial(find_pid, cluster, app), "the process") for app in kinds}
    patches = (*encryption(*providers_of(cluster.secrets)), *(document(kinds[app], image=images[app]) for app in kinds))
    await cluster.apply(machine, cluster.configuration("cp1", "controlplane", *patches))
    await until(are_replaced, "the new mirror pods")
    assert processes.isdisjoint(find_pid(cluster, app) for app in kinds)

    async def all_encrypted() -> bool:
        with contextlib.suppress(KubernetesError):
            await rewrite_secrets(client, "a-key")
        return all(map(_is_encrypted, (await stored(SECRETS)).values()))

    await until(all_encrypted, "all Secrets to be encrypted")
    assert (await stored(SECRETS)).keys() == secrets.keys()
    assert recorded_fingerprint(await client.get(NAMESPACE)) == "a-key"


def _is_encrypted(value: bytes) -> bool:
    return value.startswith(b"k8s:enc:secretbox:v1:key2:")


async def test_drain_waits_for_disruption_budget_then_moves_pods(client: Client) -> None:
    labels = {"app": "web"}
    container = {"name": "web", "image": "registry.example.internal/web:1"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
    selector = {"matchLabels": labels}
    deployment = {"replicas": 2, "selector": selector, "template": template}
    await client.post(APPS, {"metadata": {"name": "web"}, "spec": deployment})
    await client.post(BUDGETS, {"metadata": {"name": "web"}, "spec": {"minAvailable": 2, "selector": selector}})

    async def has_two_pods() -> bool:
        budget = await client.get(f"{BUDGETS}/web")
        return len(await pods(client, **labels)) == 2 and budget.get("status", {}).get("currentHealthy") == 2

    await until(has_two_pods, "two pods that the budget counts")
    node_name = (await pods(client, **labels))[0]["spec"]["nodeName"]
    await cordon(client, node_name, "test")
    with pytest.raises(DrainError, match="disruption budget"):
        await drain(client, node_name, timeout=6)
    assert len(await pods(client, **labels)) == 2
    await client.merge(f"{BUDGETS}/web", {"spec": {"minAvailable": 1}})
    await drain(client, node_name, timeout=90)
    await until(has_two_pods, "two pods elsewhere")
    assert node_name not in {pod["spec"]["nodeName"] for pod in await pods(client, **labels)}
    await uncordon(client, node_name, "test")


async def test_blocking_budget_stops_upgrade_until_fault_is_cleared(cluster: Lab, client: Client) -> None:
    upgrade = TalosUpgrade(cluster, "w2", "cp1", drain_timeout=6.0)
    cluster.faults.set("w2", "budget-at-zero")

    async def budget_counts_pod() -> bool:
        with contextlib.suppress(KubernetesError):
            return bool((await client.get(f"{BUDGETS}/held-w2")).get("status", {}).get("currentHealthy"))
        return False

    await until(budget_counts_pod, "the budget to count its pod")
    with pytest.raises(
        OperationError, match=r"w2: drain timed out after .*held-w2-0: Cannot evict .*relax the PodDisruptionBudget"
    ):
        await upgrade.run()
    assert not upgrade.count("installed")
    cluster.faults.clear("w2")
    upgrade.release = replace(upgrade.release, drain_timeout=30.0)
    await upgrade.run()
    assert upgrade.machine.version == upgrade.version and upgrade.count("installed") == 1


async def apply(client: Client, manifest: dict[str, Any]) -> Outcome:
    """Apply one object, as the provider does."""
    applier = Applier(client, inventory_name=ownership.TALOS_INVENTORY)
    return await applier.run(await applier.resolve({"99-own": [manifest]}))


def config_map(**data: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "own"}, "data": data}


def operator_crd(api_version: str, kind: str) -> dict[str, Any]:
    """Return the operator's own CRD from the YAML files in the folder $OPERATOR_CRDS, or else one without a schema."""
    group, version = api_version.split("/")
    plural = f"{kind.lower()}s"
    if folder := os.environ.get("OPERATOR_CRDS"):
        texts = (re.sub(r"{{- include .*", "", file.read_text()) for file in Path(folder).glob("*.yaml"))  # no Helm
        found = [crd for text in texts for crd in yaml.load_all(text, yaml.CSafeLoader) if crd]
        return {crd["metadata"]["name"]: crd for crd in found}[f"{plural}.{group}"]
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    served = {"name": version, "served": True, "storage": True, "schema": schema, "subresources": {"status": {}}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [served],
        },
    }


async def install_operator_objects(cluster: Lab, client: Client, now: float) -> None:
    """Write the lab's objects for a moment. With the operators' CRDs, the API server rejects any unknown field."""
    simulated = operators.Operators(cluster.simulation.storage, now)
    for api_version, kind in operators.KINDS:
        definition = operator_crd(api_version, kind)
        plural = definition["spec"]["names"]["plural"]
        path = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{definition['metadata']['name']}"
        await client.apply(path, definition, "test")
        await until(partial(Objects(client).resource, api_version.partition("/")[0], kind), f"the kind {kind}")
        for obj in simulated.objects(api_version, kind):
            obj["metadata"]["namespace"] = "default"
            path = f"/apis/{api_version}/namespaces/default/{plural}/{obj['metadata']['name']}"
            await client.apply(path, obj, "test")
            await client.apply(f"{path}/status", obj, "test")


async def start_operator_pods(cluster: Lab, client: Client) -> None:
    """Create the lab's pods. No scheduler places them, so no kubelet overwrites their status."""
    for pod in operators.Operators(cluster.simulation.storage, 0).pods():
        metadata = {key: pod["metadata"][key] for key in ("name", "labels")}
        spec = {"schedulerName": "none", "containers": [{"name": "main", "image": "registry.example.internal/main:1"}]}
        await client.post(PODS, {"metadata": metadata, "spec": spec})
        pod["status"]["containerStatuses"][0]["name"] = "main"
        await client.merge(f"{PODS}/{metadata['name']}/status", {"status": pod["status"]})


async def test_presets_read_the_objects_of_operators(
    cluster: Lab, client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    probes = [WorkloadProbe([Check(name)]) for name in PRESETS]

    async def poll() -> list[str]:
        results = [await probe.poll(client) for probe in probes]
        return [f"{unmet.waiting_for}: {unmet.seen}" if unmet else "" for unmet in results]

    assert all("the cluster has no kind" in result for result in await poll())
    monkeypatch.setattr(cluster.simulation.storage, "layout", lambda: StorageLayout(frozenset(PRESETS)))
    now = cluster.clock.now() + REPORT_INTERVAL
    await install_operator_objects(cluster, client, now)
    assert await find_checks(client, HealthChecks()) == tuple(map(Check, PRESETS))
    ceph, longhorn, postgres = await poll()  # Each status is healthy, but nothing proves that it is current.
    assert "a new status" in ceph and "only 0 of 2 replicas" in longhorn and "is not ready" in postgres
    await start_operator_pods(cluster, client)
    await install_operator_objects(cluster, client, now + REPORT_INTERVAL)
    assert await poll() == ["", "", ""]


async def test_custom_check_selects_by_label_and_attachments_are_listed(client: Client) -> None:
    ready = "status.conditions.exists(c, c.type == 'Ready' && c.status == 'True')"
    check = Check(api_version="v1", kind="Node", labels={"kubernetes.io/hostname": "w1"}, expr=ready)
    assert await WorkloadProbe([check]).poll(client) is None
    unmet = await WorkloadProbe([replace(check, labels={"no": "match"})]).poll(client)
    assert unmet and unmet.seen == "there is no Node with labels no=match"
    attachments = "/apis/storage.k8s.io/v1/volumeattachments"
    spec = {"attacher": "csi.example.net", "nodeName": "gone", "source": {"persistentVolumeName": "pvc-1"}}
    await client.post(attachments, {"metadata": {"name": "one"}, "spec": spec})
    assert await volumes_to_detach(client, "gone") == ["pvc-1"]


async def test_talos_creates_bootstrap_manifests_and_inventory(cluster: Lab, client: Client) -> None:
    session = cluster.named("cp1").session
    assert session and "11-core-dns" in manifests(session)

    async def is_in_inventory() -> bool:
        return Reference("Deployment", "kube-system", "coredns", "apps") in await ownership.read_inventory(client)

    await until(is_in_inventory, "CoreDNS is in the inventory")
    deployment = await client.get("/apis/apps/v1/namespaces/kube-system/deployments/coredns")
    assert (
        ownership.inventory_of(deployment) == ownership.TALOS_INVENTORY and ownership.other_managers(deployment) == []
    )


async def test_apply_removes_field_written_by_older_talos_and_is_idempotent(
    client: Client,
) -> None:
    await client.post(f"{MAPS}?fieldManager=talos", config_map(a="1", b="1"))
    assert (await apply(client, config_map(a="2"))).changed
    assert (await client.get(f"{MAPS}/own"))["data"] == {"a": "2"}
    assert not (await apply(client, config_map(a="2"))).changed


async def test_foreign_owned_object_is_kept_until_managed_fields_are_reset(client: Client) -> None:
    await apply(client, config_map(a="1"))
    await client.apply(f"{MAPS}/own", config_map(a="theirs", c="theirs"), "argocd-controller", force=True)
    assert list((await apply(client, config_map(a="2"))).taken_over.values()) == ["argocd-controller"]
    assert (await client.get(f"{MAPS}/own"))["data"] == {"a": "theirs", "c": "theirs"}
    await client.merge(f"{MAPS}/own", {"metadata": {"managedFields": [{}]}})
    assert (await apply(client, config_map(a="2"))).changed
    assert (await client.get(f"{MAPS}/own"))["data"] == {"a": "2"}


async def test_own_patch_is_no_takeover_and_survives_an_apply(client: Client) -> None:
    await apply(client, config_map(a="1"))
    await client.merge(f"{MAPS}/own", {"data": {"a": "patched", "b": "patched"}})
    assert ownership.other_managers(await client.get(f"{MAPS}/own")) == []
    assert not (await apply(client, config_map(a="2"))).taken_over
    assert (await client.get(f"{MAPS}/own"))["data"] == {"a": "2", "b": "patched"}
    await client.apply(f"{MAPS}/own", config_map(a="applied"), force=True)
    assert list((await apply(client, config_map(a="2"))).taken_over.values()) == ["talos-stacks"]
    await client.delete(f"{MAPS}/own")


async def test_node_tells_our_labels_from_those_of_others(client: Client) -> None:
    path = "/api/v1/nodes/cp1"
    await client.merge(f"{path}?fieldManager=kubectl", {"metadata": {"labels": {"theirs": ""}}})
    patched = Node.of(await client.merge(path, {"metadata": {"labels": {"ours": "", "theirs": ""}}}))
    await client.merge(path, {"metadata": {"labels": {"ours": None, "theirs": None}}})
    assert patched.own_labels & {"ours", "theirs"} == {"ours"}


async def test_object_adopted_by_argo_cd_is_never_overwritten(client: Client) -> None:
    """Argo CD adopts an object unchanged. A later manifest change is skipped, and Argo CD's own change is kept."""
    await apply(client, config_map(a="1"))
    theirs = config_map(a="1")
    theirs["metadata"]["annotations"] = {"argocd.argoproj.io/tracking-id": "apps:/ConfigMap:default/own"}
    await client.apply(f"{MAPS}/own", theirs, "argocd-controller")
    assert list((await apply(client, config_map(a="2"))).taken_over.values()) == ["Argo CD"]
    assert (await client.get(f"{MAPS}/own"))["data"] == {"a": "1"}
    await client.apply(f"{MAPS}/own", theirs | {"data": {"a": "3"}}, "argocd-controller", force=True)
    assert list((await apply(client, config_map(a="2"))).taken_over.values()) == ["Argo CD"]
    assert (await client.get(f"{MAPS}/own"))["data"] == {"a": "3"}
    await client.delete(f"{MAPS}/own")


async def test_apply_keeps_scaled_replicas_and_rejects_selector_change(client: Client) -> None:
    def web(label: str, image: str) -> dict[str, Any]:
        labels = {"app": label}
        template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": image}]}}
        spec = {"replicas": 1, "selector": {"matchLabels": labels}, "template": template}
        return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "scaled"}, "spec": spec}

    await apply(client, web("scaled", "a:1"))
    await client.merge(f"{APPS}/scaled/scale?fieldManager=kubectl", {"spec": {"replicas": 2}})
    assert (await apply(client, web("scaled", "a:2"))).changed
    spec = (await client.get(f"{APPS}/scaled"))["spec"]
    assert (spec["replicas"], spec["template"]["spec"]["containers"][0]["image"]) == (2, "a:2")
    (refused,) = (await apply(client, web("other", "a:2"))).rejected.values()
    assert refused == "spec.selector is immutable"
    await client.delete(f"{APPS}/scaled")


def definition(*versions: str) -> dict[str, Any]:
    """Return a CRD that stores the last of these versions."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    listed = [{"name": name, "served": True, "storage": name == versions[-1], "schema": schema} for name in versions]
    names = {"plural": "releases", "kind": "Release"}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "releases.example.net"},
        "spec": {"group": "example.net", "scope": "Namespaced", "names": names, "versions": listed},
    }


async def test_advice_migrates_a_crd_and_keeps_its_objects(cluster: Lab, client: Client, tmp_path: Path) -> None:
    paths = [f"/apis/example.net/VERSION/namespaces/{name}/releases" for name in ("default", "kube-system")]
    release = {"apiVersion": "example.net/v1beta2", "kind": "Release", "metadata": {"name": "web"}, "spec": {"a": 1}}
    await apply(client, definition("v1beta2"))
    await until(partial(Objects(client).resource, "example.net", "Release", "v1beta2"), "the kind is served")
    for path in paths:
        await client.post(path.replace("VERSION", "v1beta2"), release)

    advice = (await apply(client, definition("v1"))).describe_rejections()
    assert "a CRD that still has v1beta2 but stores v1" in advice and commands_in(advice) == []
    assert not (await apply(client, definition("v1beta2", "v1"))).rejected
    await until(partial(Objects(client).resource, "example.net", "Release", "v1"), "the new version is served")
    await follow(cluster, (await apply(client, definition("v1"))).describe_rejections(), tmp_path)

    assert not (await apply(client, definition("v1"))).rejected
    stored = await member(cluster, "cp1").range("/registry/example.net/")
    assert [json.loads(value)["apiVersion"] for value in stored.values()] == ["example.net/v1"] * 2
    for path in paths:
        assert (await client.get(f"{path.replace('VERSION', 'v1')}/web"))["spec"] == {"a": 1}


async def test_advice_recreates_a_stateful_set_and_keeps_its_claim(
    cluster: Lab, client: Client, tmp_path: Path
) -> None:
    def database(size: str) -> dict[str, Any]:
        labels = {"app": "database"}
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}}
        spec = {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "a", "image": "a:1"}]}},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
            "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"},
        }
        return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "database"}, "spec": spec}

    path = "/api/v1/namespaces/default/persistentvolumeclaims/data-database-0"
    await apply(client, database("1Gi"))
    before = await until(partial(Objects(client).get, path), "the claim exists")
    await follow(cluster, (await apply(client, database("2Gi"))).describe_rejections(), tmp_path)
    assert (await apply(client, database("2Gi"))).changed
    after = (await client.get(path))["metadata"]
    assert after["uid"] == before["metadata"]["uid"] and "deletionTimestamp" not in after
    await client.delete("/apis/apps/v1/namespaces/default/statefulsets/database")


async def test_advice_recreates_an_object_without_data(cluster: Lab, client: Client, tmp_path: Path) -> None:
    frozen = config_map(a="1") | {"metadata": {"name": "frozen"}, "immutable": True}
    await apply(client, frozen)
    changed = frozen | {"data": {"a": "2"}}
    await follow(cluster, (await apply(client, changed)).describe_rejections(), tmp_path)
    assert not (await apply(client, changed)).rejected
    assert (await client.get(f"{MAPS}/frozen"))["data"] == {"a": "2"}


async def test_powered_off_node_and_its_pods_are_not_ready(cluster: Lab, client: Client) -> None:
    async def ready() -> dict[str, bool]:
        return {node.name: node.ready for node in await nodes(client)}

    async def pod_readiness() -> str:
        conditions = (await client.get(f"{PODS}/bound"))["status"].get("conditions", ())
        return "".join(condition["status"] for condition in conditions if condition["type"] == "Ready")

    async def pod_is_ready() -> bool:
        return await pod_readiness() == "True"

    machine = cluster.named("w2")
    container = {"name": "bound", "image": "registry.example.internal/web:1"}
    await client.post(PODS, {"metadata": {"name": "bound"}, "spec": {"nodeName": "w2", "containers": [container]}})
    await until(pod_is_ready, "the pod is ready")
    await machine.power_off()

    async def node_is_unreachable() -> bool:
        return (await ready()) == {"cp1": True, "w1": True, "w2": False} and await pod_readiness() == "False"

    await until(node_is_unreachable, "w2 is not ready", within=60)
    proxy = "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-proxy"
    await client.merge(proxy, {"spec": {"template": {"metadata": {"annotations": {"restarted": "now"}}}}})

    async def rollout_is_stuck() -> bool:
        pending = await read_pending(client, await client.get(proxy), list(await nodes(client)))
        reason = pending.reason if pending else ""
        running = {pod["spec"]["nodeName"] for pod in await pods(client, tier="node")}
        return running == {"cp1", "w1"} and "of 3 pods are updated" in reason and "repair w2," in reason

    await until(rollout_is_stuck, "the rolling update to stop at w2")
    await machine.power_on()

    async def all_ready() -> bool:
        return all((await ready()).values())

    await until(all_ready, "w2 is ready again", within=60)
    await until(pod_is_ready, "the pod is ready again")


async def test_worker_renews_its_lease_only_with_a_route(cluster: Lab, client: Client) -> None:
    async def is_behind() -> bool:
        return await last_heartbeat(client, "cp1") - await last_heartbeat(client, "w1") > 4

    async def has_caught_up() -> bool:
        return not await is_behind()

    await cluster.apply(cluster.named("w1"), cluster.configuration("w1", "worker", dead_route(cluster, "0/28")))
    await until(is_behind, "w1 to miss its renewals")
    await cluster.apply(cluster.named("w1"), cluster.configuration("w1", "worker"))
    await until(has_caught_up, "w1 to renew its Lease")


async def test_killed_component_is_restarted(cluster: Lab) -> None:
    killed = await until(partial(find_pid, cluster, "kube-scheduler"), "the scheduler")
    os.kill(killed, signal.SIGKILL)
    await until(lambda: find_pid(cluster, "kube-scheduler") not in (0, killed), "another scheduler")


async def test_cloud_node_stays_tainted_until_controller_manager_works(cluster: Lab, client: Client) -> None:
    """Uses the manifests that ship with stacks. Any missing piece keeps the taint on the Node."""
    machine = await cluster.in_maintenance("i1", 31, platform="scaleway", zone="fr-par-1")
    await cluster.apply(
        machine, cluster.configuration("i1", "worker", "cluster: {externalCloudProvider: {enabled: true}}")
    )
    (controller,), (account, *rights) = (yaml.safe_load_all((CONTROLLER / name).read_text()) for name in MANIFESTS)

    def credentials(key: str) -> dict[str, Any]:
        texts = {"SCW_ACCESS_KEY": key, "SCW_SECRET_KEY": str(uuid.UUID(int=1)), "SCW_DEFAULT_REGION": "fr-par"}
        metadata = {"name": "scaleway-secret", "namespace": "kube-system"}
        return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": texts}

    def failed(reason: str) -> bool:
        return any(reason in event["why"] for event in cluster.events("cloud-controller-failed"))

    async def spec() -> dict[str, Any]:
        specs = [
            node["spec"] for node in (await client.get("/api/v1/nodes"))["items"] if node["metadata"]["name"] == "i1"
        ]
        return specs[0] if specs else {}

    await until(spec, "the node to join")
    await apply(client, account)
    for manifest, reason in (
        (controller, "there is no Secret scaleway-secret"),
        (credentials("key"), "SCW_ACCESS_KEY is missing or malformed"),
        (credentials("SCWXXXXXXXXXXXXXXXXX"), "is forbidden"),
    ):
        await apply(client, manifest)
        await until(partial(failed, reason), reason)
    assert [taint["key"] for taint in (await spec())["taints"]] == [UNINITIALIZED]
    for rule in rights:
        await apply(client, rule)

    async def initialized() -> bool:
        return "taints" not in await spec()

    await until(initialized, "the node to be initialized")
    assert (await spec())["providerID"] == "scaleway://instance/fr-par-1/uuid-i1"
