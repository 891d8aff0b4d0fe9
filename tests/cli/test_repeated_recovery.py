"""An orphan stays pending until it is gone, in `recover` and in the commands that recover a stack first."""

import re
import shlex
from unittest.mock import Mock

import httpx
import pytest

from talos_stacks.clients.openstack import Session
from talos_stacks.engine.ports import port_access
from talos_stacks.state.report import ProgramReport
from tests.cli.destroy.support import CLUSTER, write_stack
from tests.cli.memory_pulumi import memory_pulumi
from tests.cli.updates import fake_updates
from tests.e2e.support.small import small_cluster
from tests.lifecycle.updates.proxmox_host import POOL, PROVIDER, TOKEN, VM, ProxmoxHost, vm
from tests.network import mock_http
from tests.state.entries import configured, resource
from tests.state.replacement import release

RECOVER = ("recover", "--stack", "lab")


class Platform:
    """Has one orphan, whose deletion gets HTTP 500 while ``is_failing``."""

    is_failing = True

    def __init__(self, pulumi, monkeypatch):
        self.host = ProxmoxHost()
        self.exists = True
        self._pulumi, self._monkeypatch = pulumi, monkeypatch
        mock_http(monkeypatch, self._respond)

    def add_proxmox_orphan(self):
        self.host.guests[122] = "w-2"
        self._leave_pending(vm("w-2", 122))

    def add_openstack_orphan(self):
        login = {"authUrl": "https://cloud.example.net/v3", "region": "RegionOne", "applicationCredentialId": "id"}
        provider = resource("pulumi:providers:openstack", "own", id="1", inputs=login)
        self._pulumi.resources += [provider, resource("openstack:networking/secGroup:SecGroup", "nodes", id="group")]
        self._pulumi.config["talos-stacks:openstackSecret"] = {"value": "not-to-be-shown"}
        self._monkeypatch.setattr(Session, "call", self._call_openstack)
        inputs = {"name": "w-2", "securityGroupIds": ["group"]}
        port = resource("openstack:networking/port:Port", "w-2", provider=f"{provider['urn']}::1", inputs=inputs)
        self._leave_pending(port)

    def add_scaleway_orphan(self):
        self._pulumi.config["talos-stacks:scalewaySecretKey"] = {"value": "not-to-be-shown"}
        inputs = {"name": "w-2", "projectId": "project", "tags": ["talos"], "zone": "fr-par-1"}
        self._leave_pending(resource("scaleway:block/volume:Volume", "w-2", inputs=inputs))

    def _leave_pending(self, entry):
        self._pulumi.pending.append({"type": "creating", "resource": entry})

    def _respond(self, request):
        if request.method == "DELETE" and self.is_failing:
            return httpx.Response(500, json={"message": "the storage is down"})
        self.exists = self.exists and request.method != "DELETE"
        if request.url.host.startswith("pve"):
            return self.host.respond(request)
        orphan = {"id": "left", "name": "w-2", "tags": ["talos"], "security_groups": ["group"], "device_id": ""}
        return httpx.Response(200, json=dict.fromkeys(("volumes", "ports"), [orphan] * self.exists))

    async def _call_openstack(self, service, method, path, headers=None):
        return self._respond(httpx.Request(method, f"https://cloud.example.net{path}"))


@pytest.fixture
def pulumi(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
    write_stack(small_cluster("proxmox"))
    pulumi = memory_pulumi(tmp_path, monkeypatch)
    pulumi.resources = [CLUSTER, PROVIDER, POOL, *configured("w-1", "10.30.0.121"), VM]
    pulumi.config = {"talos-stacks:proxmoxApiToken": {"value": TOKEN, "secret": True}}
    pulumi.report = ProgramReport(deletion_obstacles=[])
    return pulumi


@pytest.fixture
def platform(pulumi, monkeypatch):
    return Platform(pulumi, monkeypatch)


def suggested(error):
    return shlex.split(re.search(r"`talos-stacks (recover [^`]*)`", error)[1])


@pytest.mark.parametrize("backend", ["directory", "cloud"])
@pytest.mark.parametrize("kind", ["openstack", "proxmox", "scaleway"])
def test_recover_fails_until_the_orphan_is_deleted(run, pulumi, platform, kind, backend):
    getattr(platform, f"add_{kind}_orphan")()
    if backend == "cloud":
        pulumi.url = "https://app.pulumi.example"
    for _ in range(2):
        code, out, err = run(*RECOVER)
        assert (code, len(pulumi.pending), platform.exists) == (1, 1, True)
        assert "could not be deleted" in " ".join(err.split()) and "ready" not in out
    platform.is_failing = False
    assert (run(*RECOVER)[0], pulumi.pending, platform.exists) == (0, [], False)


@pytest.mark.parametrize("command", [("up",), ("replace", "w-1"), ("destroy",)], ids=str)
def test_command_that_recovers_first_stops_and_its_advice_leaves_the_orphan(
    run, pulumi, platform, monkeypatch, command
):
    updates = fake_updates(monkeypatch)
    platform.add_proxmox_orphan()
    for _ in range(2):
        code, _, err = run(*command, "--stack", "lab", "--yes")
        assert (code, len(pulumi.pending), pulumi.changes, updates.options) == (1, 1, [], [])
    code, out, _ = run(*suggested(err))
    assert (code, pulumi.pending, platform.exists) == (0, [], True) and "VM 122" in " ".join(out.split())


def test_one_failure_does_not_keep_the_other_orphans(run, pulumi, platform):
    platform.add_scaleway_orphan()
    platform.add_proxmox_orphan()
    pulumi.pending.reverse()
    platform.is_failing = False
    platform.host.unanswered = ("/nodes/pve/qemu/122",)
    assert (run(*RECOVER)[0], len(pulumi.pending), platform.exists) == (1, 2, False)


def test_ports_are_closed_although_an_orphan_stays(run, platform, monkeypatch):
    platform.add_proxmox_orphan()
    monkeypatch.setattr(port_access, "close_leftover_ports", close := Mock())
    assert run(*RECOVER)[0] == 1 and close.called


def test_orphan_stays_pending_while_its_credential_cannot_be_read(run, pulumi, platform):
    platform.add_proxmox_orphan()
    pulumi.errors["config"] = "error: the key service does not answer"
    code, _, err = run(*RECOVER)
    assert (code, len(pulumi.pending)) == (1, 1) and "key service" in " ".join(err.split())


@pytest.mark.parametrize("backend", ["directory", "cloud"])
def test_nothing_is_deleted_while_the_update_may_still_run(run, pulumi, platform, tmp_path, backend):
    platform.add_proxmox_orphan()
    platform.is_failing = False
    if backend == "cloud":
        pulumi.url = "https://app.pulumi.example"
        pulumi.errors["refresh"] = "error: [409] Conflict: Another update is currently in progress."
    else:
        locks = tmp_path / ".pulumi/locks/organization/talos-stacks/lab"
        locks.mkdir(parents=True)
        pulumi.lock(hostname="elsewhere").rename(locks / "1.json")
    code, _, err = run(*RECOVER)
    assert (code, len(pulumi.pending), platform.exists) == (1, 1, True) and "--force" in err


def test_vm_that_the_update_has_stored_before_it_ended_is_kept(run, pulumi, platform):
    platform.add_proxmox_orphan()
    platform.is_failing = False
    pulumi.url = "https://app.pulumi.example"
    pulumi.before["refresh"] = [lambda: pulumi.resources.append(pulumi.pending.pop()["resource"])]
    assert (run(*RECOVER)[0], platform.exists) == (0, True)


def test_advice_for_a_silent_platform_keeps_force(run, platform):
    platform.add_proxmox_orphan()
    platform.host.unanswered = ("/",)
    assert {"--force", "--leave-orphans"} <= {*suggested(run(*RECOVER, "--force")[2])}


def test_repair_of_an_invalid_state_fails_for_an_orphan_that_it_cannot_keep_pending(run, pulumi, platform):
    platform.add_proxmox_orphan()
    pulumi.resources += [release(12), release(3)]
    code, _, err = run(*RECOVER)
    assert code == 1 and "VM 122" in " ".join(err.split()) and "delete it yourself" in " ".join(err.split())


@pytest.mark.parametrize("option", ["--forget-vm", "--accept-vm"])
def test_edit_of_the_state_does_not_drop_a_pending_creation(run, pulumi, platform, option):
    platform.add_proxmox_orphan()
    del platform.host.guests[121]
    code, _, err = run(*RECOVER, option, "w-1")
    assert (code, pulumi.changes, suggested(err)) == (1, [], list(RECOVER))
