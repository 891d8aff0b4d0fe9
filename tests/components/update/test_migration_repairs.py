"""A node that has joined a kubeadm cluster with a wrong setting may get kubeadm's, and no other."""

import json
import shutil
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock, MagicMock

import pytest
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.update import migration_repairs, observe

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import Credentials
from talos_stacks.machineconfig import make_plan
from talos_stacks.state import StateIndex
from tests.components.changes.support import PLATFORM, ROOT, deployed_resources, errors, read_state
from tests.migration.kubeadm.clusters import BASE, arguments
from tests.topology.stacks import valid
from tests.versions import CONTRACT_1_13

pytestmark = pytest.mark.slow

ISSUER = "https://kubernetes.default.svc.corp.test"
NETWORK = {"podSubnets": ["10.203.0.0/16"], "serviceSubnets": ["10.202.0.0/16"], "dnsDomain": "corp.test"}
UNDECRYPTABLE = (
    'Internal error occurred: unable to transform key "/registry/secrets/default/s1": no matching prefix found'
)
"""What kube-apiserver 1.34.3 answers, with status 500, to a list of Secrets that has one with another key."""
KEY = 'cluster: { aescbcEncryptionSecret: {{ secret("kubeadmKey") }} }'


@pytest.fixture
def plan_of(tmp_path):
    """A function that returns a plan with the cluster's settings, except for its arguments."""
    patches = shutil.copytree(ROOT / "patches", tmp_path / "patches")

    def plan(issuer=ISSUER, audiences=ISSUER, encryption="none", key="machine: {}", **network):
        flags = {"service-account-issuer": issuer, "api-audiences": audiences}
        patch = {"cluster": {"apiServer": {"extraArgs": flags}}}
        (patches / "controlplane/80-kubeadm.yaml").write_text(json.dumps(patch))
        (patches / "controlplane/81-key.yaml.j2").write_text(key)
        stack = valid("kubeadm") | {"versions": CONTRACT_1_13}
        stack["apiServer"] = {"encryption": encryption} if encryption else {}
        stack["network"] |= NETWORK | network
        return make_plan(stack, patches=patches)

    return plan


def api_server():
    server = MagicMock(get=AsyncMock(return_value={"items": []}))
    server.__aenter__.return_value = server
    server.__aexit__.return_value = False
    return server


@pytest.fixture
def cluster(monkeypatch):
    """The fake API servers of kubeadm and Talos, and the ClusterConfiguration."""
    fake = SimpleNamespace(kubeadm=api_server(), talos=api_server(), configuration=dict(BASE))
    fake.ready_api = AsyncMock(return_value=fake.kubeadm)

    async def read(*_):
        data = {"ClusterConfiguration": json.dumps(fake.configuration)}
        return [{"kind": "ConfigMap", "metadata": {"name": "kubeadm-config"}, "data": data}]

    monkeypatch.setattr(migration_repairs, "ready_api", fake.ready_api)
    monkeypatch.setattr(migration_repairs, "read_kubeadm_objects", read)
    monkeypatch.setattr(migration_repairs.Client, "of_node", AsyncMock(return_value=fake.talos))
    monkeypatch.setattr(
        observe.DeployedSecrets, "of", lambda _: SimpleNamespace(credentials=Credentials(b"", b"", b""))
    )
    return fake


async def errors_of(before, after, removed=()):
    state = read_state(deployed_resources(before))
    state = replace(state, kubeadm_control_planes={"master-3"}, removed_kubeadm_nodes=set(removed))
    change, _ = await observe.observe(StackChange(state, after, PLATFORM), after, StateIndex([]))
    return errors(change)


@pytest.mark.parametrize(
    "wrong",
    [
        {"issuer": "https://other.test"},
        {"audiences": "other"},
        {"dnsDomain": "other.test"},
        {"podSubnets": ["10.100.0.0/16"]},
        {"serviceSubnets": ["10.100.0.0/16"]},
        {"encryption": None},
    ],
    ids=lambda wrong: next(iter(wrong)),
)
async def test_only_the_change_to_the_setting_of_kubeadm_is_accepted(cluster, plan_of, wrong):
    right_plan, wrong_plan = plan_of(), plan_of(**wrong)
    assert await errors_of(wrong_plan, right_plan) == []
    assert await errors_of(right_plan, wrong_plan) != []
    assert await errors_of(wrong_plan, right_plan, removed=["master-3"]) != []


async def test_key_stays_until_the_secrets_that_kubeadm_cannot_read_are_deleted(cluster, plan_of):
    before, after = plan_of(encryption=None), plan_of()
    cluster.kubeadm.get.side_effect = KubernetesError("master-3", 500, UNDECRYPTABLE)
    (error,) = await errors_of(before, after)
    assert "delete the Secrets that they cannot read" in error
    cluster.kubeadm.get.side_effect = None
    assert await errors_of(before, after) == []


@pytest.mark.parametrize(
    ("status", "message", "is_accepted"),
    [
        (500, UNDECRYPTABLE, True),
        (500, "etcdserver: request timed out", False),
        (403, "secrets is forbidden", False),
        (429, "storage is (re)initializing", False),
        (503, "the server is shutting down", False),
        (None, "refused", False),
        (200, "", False),
    ],
)
async def test_node_gets_another_key_only_if_it_cannot_decrypt(cluster, plan_of, status, message, is_accepted):
    cluster.configuration["apiServer"] = {"extraArgs": arguments(encryption_provider_config="/etc/keys.yaml")}
    if status != 200:
        cluster.talos.get.side_effect = KubernetesError("cp-1", status, message)
    assert (await errors_of(plan_of(), plan_of(key=KEY)) == []) is is_accepted


async def test_secret_on_a_later_page_keeps_the_key(cluster, plan_of):
    first_page = {"items": [{}], "metadata": {"continue": "next"}}
    cluster.kubeadm.get.side_effect = [first_page, KubernetesError("master-3", 500, UNDECRYPTABLE)]
    assert await errors_of(plan_of(encryption=None), plan_of()) != []


async def test_cluster_is_queried_only_for_a_rejected_change_and_silence_accepts_nothing(cluster, plan_of):
    cluster.ready_api.side_effect = KubernetesError("master-3", None, "refused")
    assert await errors_of(plan_of(), plan_of()) == [] and not cluster.ready_api.called
    assert await errors_of(plan_of(issuer="https://other.test"), plan_of()) != []
