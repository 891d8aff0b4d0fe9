"""`destroy` resets no node unless Proxmox VE will delete its VM, and deletes no other guest."""

import pytest

from talos_stacks.state.proxmox import HostOutage
from talos_stacks.state.report import ProgramReport
from tests.cli.destroy.support import CLUSTER, DESTROY
from tests.cli.updates import Keyboard
from tests.lifecycle.updates.proxmox_host import POOL, PROVIDER, VM, platform, vm
from tests.network import mock_http

pytestmark = pytest.mark.usefixtures("host")
UNCHECKED = "--delete-unchecked-vms"
OUTAGE = HostOutage(urns=[VM["urn"]], stale_vms={"121": "w-1"}, cautions=["pve is offline"])
PROBLEMS = {
    "another guest has the ID": ({"guests": {121: "database"}}, "database"),
    "the token only reads": ({"privileges": ("VM.Audit",)}, "recover --stack lab"),
    "the permissions are unknown": ({"unanswered": ("/access",)}, "proxmoxApiToken"),
}
UNREADABLE = {
    "the VM cannot be read": ({"unanswered": ("/nodes",)}, "guest 121"),
    "the API is down": ({"unanswered": ("/",)}, "proxmoxApiToken"),
}


def test_question_names_each_vm_once_with_the_disks_that_the_host_reports(run, pulumi):
    code, _, err = run(*DESTROY, "--yes")
    assert (code, pulumi.changes) == (0, ["destroy"])
    assert err.count("VM 121") == 1 and "vm-121-disk-9" in err and "warning" not in err and "preview" not in err


def test_vm_that_is_gone_does_not_stop_the_destroy(run, pulumi, host):
    host.guests.clear()
    assert (run(*DESTROY, "--yes")[0], pulumi.changes) == (0, ["destroy"])


@pytest.mark.parametrize("flags", [[], [UNCHECKED]])
@pytest.mark.parametrize(("problem", "fact"), PROBLEMS.values(), ids=PROBLEMS)
def test_nothing_is_destroyed_unless_a_readable_vm_passes_every_check(run, pulumi, host, problem, fact, flags):
    vars(host).update(problem)
    code, _, err = run(*DESTROY, "--yes", *flags)
    assert (code, pulumi.changes) == (1, []) and fact in err and UNCHECKED not in err


def test_permissions_of_a_programs_own_provider_must_be_known_too(run, pulumi, host):
    provider = PROVIDER | {"urn": "urn:pulumi:lab::talos-stacks::pulumi:providers:proxmoxve::mine"}
    pulumi.resources = [CLUSTER, provider, POOL, vm("w-1", 121, provider)]
    host.unanswered = ("/access",)
    code, _, err = run(*DESTROY, "--yes")
    assert (code, pulumi.changes) == (1, []) and "mine" in err


@pytest.mark.parametrize(("problem", "fact"), UNREADABLE.values(), ids=UNREADABLE)
def test_unreadable_vm_is_deleted_only_on_request_and_after_a_warning(run, pulumi, host, monkeypatch, problem, fact):
    vars(host).update(problem)
    code, _, err = run(*DESTROY, "--yes")
    assert (code, pulumi.changes) == (1, []) and UNCHECKED in err
    monkeypatch.setattr("sys.stdin", Keyboard("lab\n"))
    code, _, err = run(*DESTROY, UNCHECKED)
    assert (code, pulumi.changes) == (0, ["destroy"]) and fact in err.partition("Type lab")[0]


@pytest.mark.parametrize(("problem", "fact"), (PROBLEMS | UNREADABLE).values(), ids=PROBLEMS | UNREADABLE)
def test_host_is_checked_again_after_the_question(run, pulumi, host, monkeypatch, problem, fact):
    monkeypatch.setattr("sys.stdin", Keyboard("lab\n", lambda: vars(host).update(problem)))
    code, _, err = run(*DESTROY)
    assert (code, pulumi.changes) == (1, []) and fact in err.partition("Type lab")[2]


@pytest.mark.parametrize("entry", [VM, platform(staleVms={"121": "w-1"})], ids=["VM", "stale VM"])
def test_obstacle_that_the_program_reports_stops_the_destroy(run, pulumi, entry):
    pulumi.resources[-1] = entry
    pulumi.report = ProgramReport(deletion_obstacles=["w-1 is locked"])
    code, _, err = run(*DESTROY, "--yes")
    assert (code, pulumi.changes) == (1, []) and "w-1 is locked" in err


def test_failing_program_is_only_a_warning(run, pulumi):
    pulumi.errors["preview"] = "error: a patch is invalid"
    code, _, err = run(*DESTROY, "--yes")
    assert (code, pulumi.changes) == (0, ["destroy"]) and "preview" in err


def test_stack_file_without_a_cluster_starts_no_program(run, pulumi, tmp_path):
    (tmp_path / "Pulumi.lab.yaml").write_text("config: {talos-stacks:foundation: {name: shared}}")
    code, _, err = run(*DESTROY, "--yes")
    assert (code, pulumi.changes, pulumi.previews) == (0, ["destroy"], 0) and "Kubernetes" not in err


def test_vm_on_an_offline_host_is_given_up_only_after_the_confirmation(run, pulumi, host, monkeypatch):
    host.unanswered = ("/nodes",)
    pulumi.report = ProgramReport(deletion_obstacles=[], outage=OUTAGE)
    monkeypatch.setattr("sys.stdin", Keyboard("no\n"))
    code, _, err = run(*DESTROY)
    assert (code, pulumi.changes) == (1, []) and "pve is offline" in err and err.count("VM 121") == 1
    assert (run(*DESTROY, "--yes")[0], pulumi.changes) == (0, ["import", "destroy"])
    assert pulumi.resources[-1]["retainOnDelete"]


def test_vm_whose_host_is_back_is_deleted_after_all(run, pulumi):
    pulumi.resources[-1:] = [platform(staleVms={"121": "w-1"}), VM | {"retainOnDelete": True}]
    assert (run(*DESTROY, "--yes")[0], pulumi.changes) == (0, ["import", "destroy"])
    assert "retainOnDelete" not in pulumi.resources[-1]


def test_waived_check_that_fails_only_after_the_question_is_a_warning(run, pulumi, host, monkeypatch):
    monkeypatch.setattr("sys.stdin", Keyboard("lab\n", lambda: setattr(host, "unanswered", ("/",))))
    code, _, err = run(*DESTROY, UNCHECKED)
    assert (code, pulumi.changes) == (0, ["destroy"]) and "proxmoxApiToken" in err


def test_waived_check_is_not_repeated_without_a_question(run, host):
    host.unanswered = ("/",)
    code, _, err = run(*DESTROY, UNCHECKED, "--yes")
    assert (code, err.count("proxmoxApiToken")) == (0, 1)


def test_api_that_would_return_during_the_preview_does_not_replace_the_missed_check(run, pulumi, host, monkeypatch):
    def respond(request):
        host.unanswered = () if pulumi.previews else ("/",)
        return host.respond(request)

    mock_http(monkeypatch, respond)
    code, _, err = run(*DESTROY, "--yes")
    assert (code, pulumi.changes) == (1, []) and "proxmoxApiToken" in err
