"""Recovery deletes the Proxmox VE VM that an interrupted update orphaned, and no other."""

from pathlib import Path

import httpx
import pytest

from talos_stacks.core import tokens
from talos_stacks.engine.pending_operations import clean_up_operation
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.platforms.proxmox import orphans
from talos_stacks.state import StateIndex
from talos_stacks.state.proxmox import VM_IDENTITY
from tests.cli.doctor_platforms.support import deployed_state
from tests.components.platforms.sites import SECRETS
from tests.e2e.support.small import small_cluster
from tests.network import mock_http

TOKEN, WORKER = SECRETS["proxmoxApiToken"], "small-worker"
DELETED, UNIDENTIFIED = "it existed in Proxmox VE and was deleted", "it may exist without being in the state"


class Proxmox:
    """One running VM, as in qemu-server 9.2 (API2/Qemu.pm) and pve-manager (API2/Cluster.pm, API2/Tasks.pm)."""

    def __init__(self):
        self.guest = {"vmid": 121, "type": "qemu", "node": "pve", "pool": "small"}
        self.config = {"name": WORKER, "tags": "small;talos;worker"}
        self.is_running, self.polls_until_created, self.exit_status = True, 0, "OK"
        self.requests, self._tasks = [], {}

    def __call__(self, request):
        assert (request.url.host, request.headers["authorization"]) == ("pve.example.internal", f"PVEAPIToken={TOKEN}")
        self.requests.append(request.method)
        match request.method, *request.url.path.removeprefix("/api2/json/").split("/"):
            case "GET", "cluster", "resources":
                self.polls_until_created -= 1
                creating = {"vmid": 121, "type": "qemu", "node": "pve", "lock": "create"}
                guest = creating if self.polls_until_created >= 0 else self.guest
                data = [{"vmid": 111, "type": "qemu", "node": "pve", "pool": "small"}, *filter(None, [guest])]
            case "GET", "nodes", "pve", "qemu", "121", "config":
                data = self.config
            case "POST", "nodes", "pve", "qemu", "121", "status", "stop":
                data = self._start_task("qmstop", is_running=False)
            case "DELETE", "nodes", "pve", "qemu", "121" if self.is_running:
                return httpx.Response(500, json={"data": None, "message": "VM 121 is running - destroy failed\n"})
            case "DELETE", "nodes", "pve", "qemu", "121":
                data = self._start_task("qmdestroy", guest=None)
            case "GET", "nodes", "pve", "tasks", task, "status":
                data = next(self._tasks[task])
            case _:
                pytest.fail(f"unexpected request: {request.method} {request.url}")
        return httpx.Response(200, json={"data": data})

    def _start_task(self, kind, **effect):
        def statuses():
            yield {"status": "running"}
            vars(self).update(effect)
            yield {"status": "stopped", "exitstatus": self.exit_status}

        task = f"UPID:pve:00001234:00005678:6AB00000:{kind}:121:talos-stacks@pve!pulumi:"
        self._tasks[task] = statuses()
        return task


class InterruptedStack(PulumiStack):
    """The small cluster's stack, after Pulumi was killed during the creation of the worker's VM."""

    def __init__(self, state):
        super().__init__(Path("pulumi"), "small")
        vm = next(item for item in state if item["urn"].endswith(f":VmLegacy::{WORKER}"))
        provider = next(item for item in state if item["type"] == "pulumi:providers:proxmoxve")
        self.vm, self.cluster = {**vm, "provider": f"{provider['urn']}::{provider['id']}"}, small_cluster("proxmox")
        self.resources = [item for item in state if item is not vm]

    def config(self, *options):
        return {"talos-stacks:proxmoxApiToken": {"value": TOKEN}, "talos-stacks:cluster": {"objectValue": self.cluster}}

    def deployment(self):
        return {"resources": self.resources}

    def outcome(self):
        return clean_up_operation(self, {"type": "creating", "resource": self.vm})[1].strip()


@pytest.fixture(scope="module")
def state(tmp_path_factory):
    return deployed_state(small_cluster("proxmox"), tmp_path_factory.mktemp("proxmox"))


@pytest.fixture
def stack(state):
    return InterruptedStack(state)


@pytest.fixture(autouse=True)
def api(monkeypatch):
    api = Proxmox()
    mock_http(monkeypatch, api)
    monkeypatch.setattr("talos_stacks.clients.proxmox.provider_verification", lambda insecure: False)  # loads no CAs
    monkeypatch.setattr(orphans, "_POLL_INTERVAL", 0)
    monkeypatch.delenv("LAB_STACK", raising=False)
    return api


@pytest.mark.parametrize("polls", [0, 3], ids=["created", "still copying its disk"])
def test_orphan_is_stopped_and_then_deleted(api, stack, polls):
    api.polls_until_created = polls
    assert stack.outcome() == DELETED and api.guest is None
    assert stack.outcome() == "it does not exist in Proxmox VE"


def test_orphan_of_a_replacement_has_the_old_id(stack):
    stack.resources.append({**stack.vm, "pendingReplacement": True})
    assert stack.outcome() == DELETED


@pytest.mark.parametrize(
    ("part", "difference"),
    [
        ("guest", {"type": "lxc"}),
        ("guest", {"node": "pve2"}),
        ("guest", {"pool": "other"}),
        ("config", {"name": "other"}),
        ("config", {"tags": "small;talos"}),
        ("config", {"tags": "keep;small;talos;worker"}),
        ("config", {"protection": 1}),
    ],
    ids=str,
)
def test_guest_that_differs_in_anything_is_left_running(api, stack, part, difference):
    getattr(api, part).update(difference)
    assert stack.outcome().endswith("and was not deleted")
    assert set(api.requests) == {"GET"}


def test_restored_backup_of_the_replaced_vm_is_left_running(api, stack):
    record = StateIndex(stack.resources).recorded(tokens.PROXMOX_NODE)[WORKER].output(VM_IDENTITY)
    api.config["smbios1"] = f"uuid={record['uuid']}"
    assert stack.outcome().endswith("and was not deleted")
    assert set(api.requests) == {"GET"}


@pytest.mark.parametrize("flags", [{}, {"delete": True}, {"pendingReplacement": True, "retainOnDelete": True}], ids=str)
def test_vm_in_the_state_is_never_touched(api, stack, flags):
    stack.resources.append({**stack.vm, **flags})
    assert stack.outcome().startswith(UNIDENTIFIED) and api.requests == []


@pytest.mark.parametrize("node", [{"name": WORKER}, {"name": "renamed", "vmId": 121}], ids=["by name", "by ID"])
def test_vm_that_the_stack_file_adopts_is_never_touched(api, stack, node):
    stack.cluster["nodes"][1] |= {**node, "adopt": True}
    assert stack.outcome().startswith(UNIDENTIFIED) and api.requests == []


def test_vm_in_a_foreign_pool_is_never_touched(api, stack):
    stack.resources = [item for item in stack.resources if not item["type"].endswith(":PoolLegacy")]
    assert stack.outcome().startswith(UNIDENTIFIED) and api.requests == []


def test_recovery_in_a_lab_contacts_no_host(api, stack, monkeypatch):
    monkeypatch.setenv("LAB_STACK", "small")
    assert stack.outcome().startswith(UNIDENTIFIED) and api.requests == []


def test_failed_task_is_reported_with_its_reason(api, stack):
    api.exit_status = "VM is locked (backup)"
    assert "as VM 121 and could not be deleted: Proxmox VE: VM is locked (backup) (task UPID:" in stack.outcome()
    assert "DELETE" not in api.requests


def test_task_with_warnings_counts_as_done(api, stack):
    api.exit_status = "WARNINGS: 1"
    assert stack.outcome() == DELETED


def test_creation_that_never_ends_is_reported(api, stack, monkeypatch):
    api.polls_until_created = float("inf")
    monkeypatch.setattr(orphans, "_TIMEOUT", 0)
    assert stack.outcome().endswith("could not be deleted: it is still busy after 0 s")
