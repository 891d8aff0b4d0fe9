"""On each of its routes, `recover` changes nothing while an update may still run."""

import os

import pytest

from talos_stacks.engine import recovery
from talos_stacks.engine.processes import process_start
from tests.cli.memory_pulumi import CORRUPT, MISSING, ROOT
from tests.state.replacement import membership, release

PENDING = {"resources": [ROOT], "pending_operations": [{"type": "updating", "resource": release(1)}]}
SUPERSEDED = {"resources": [ROOT, membership(11), release(12), release(3, delete=True)]}
ROUTES = {
    "pending operation": (PENDING, ""),
    "partial file": (PENDING, ""),
    "superseded entry": (SUPERSEDED, ""),
    "duplicate entry": ({"resources": [ROOT, membership(11), release(12), release(3)]}, ""),
    "corrupt state": (CORRUPT, "yes"),
    "missing state": (MISSING, "yes"),
    "named backup": (PENDING, "2026-12-01T00:00:00Z"),
}


def run(pulumi, restore="", *, force=False):
    return recovery.run(pulumi.stack, force, restore)


def backend_of(pulumi):
    return pulumi.state, pulumi.locks, list(pulumi.files.iterdir()), list(pulumi.changes)


@pytest.fixture(params=ROUTES)
def route(request, fake_backend):
    """Damage the stack, and return the value of --restore that its recovery needs."""
    fake_backend.state, restore = ROUTES[request.param]
    fake_backend.back_up({"resources": [ROOT]})
    if request.param == "partial file":
        (fake_backend.files / "trial.json.attrs").touch()
    return restore


@pytest.mark.parametrize("force", [False, True], ids=["plain", "forced"])
def test_running_update_keeps_its_lock_even_with_force(fake_backend, route, force, update_pid, capsys):
    fake_backend.lock()
    fake_backend.lock(update_pid)
    before = backend_of(fake_backend)
    assert run(fake_backend, route, force=force) == 1
    assert backend_of(fake_backend) == before
    error = capsys.readouterr().err
    assert f"pid {update_pid}" in error and "--force" not in error


def test_lock_of_another_host_is_removed_only_with_force(fake_backend, route, capsys):
    fake_backend.lock(hostname="elsewhere")
    before = backend_of(fake_backend)
    assert run(fake_backend, route) == 1
    assert backend_of(fake_backend) == before and "--force" in capsys.readouterr().err
    assert run(fake_backend, route, force=True) == 0
    assert fake_backend.locks == [] and "@elsewhere" in capsys.readouterr().out


@pytest.mark.skipif(process_start(os.getpid()) is None, reason="this system has no PID namespaces")
def test_command_in_a_container_with_the_same_host_name_keeps_its_lock(fake_backend, route):
    fake_backend.lock(processStart=process_start(os.getpid())._replace(namespace="pid:[1]"))
    before = backend_of(fake_backend)
    assert run(fake_backend, route) == 1
    assert backend_of(fake_backend) == before


def test_killed_update_is_recovered_in_one_run_without_force(fake_backend, route):
    fake_backend.lock()
    assert run(fake_backend, route) == 0
    assert fake_backend.locks == list(fake_backend.files.iterdir()) == []
    assert recovery.recover(fake_backend.stack, force=False) == []


def test_no_update_is_canceled_in_a_stack_without_a_lock(fake_backend, route):
    assert run(fake_backend, route) == 0
    assert "cancel" not in fake_backend.changes and fake_backend.changes.count("import") <= 1


@pytest.mark.parametrize(("state", "command"), [(PENDING, "refresh"), (CORRUPT, "import")])
def test_update_that_starts_after_the_unlock_keeps_its_lock(fake_backend, state, command, capsys):
    fake_backend.state = state
    fake_backend.back_up({"resources": [ROOT]})
    fake_backend.lock()
    fake_backend.before[command] = [lambda: None, lambda: fake_backend.lock(hostname="elsewhere")]
    assert run(fake_backend, "yes", force=True) == 1
    assert (fake_backend.state, len(fake_backend.locks)) == (state, 1)
    assert "another update" in capsys.readouterr().err


def test_force_does_not_cover_an_update_that_starts_before_the_repair(fake_backend):
    fake_backend.state = SUPERSEDED
    fake_backend.before["import"] = [lambda: fake_backend.lock(hostname="elsewhere")]
    assert run(fake_backend, force=True) == 1
    assert (fake_backend.state, len(fake_backend.locks)) == (SUPERSEDED, 1)


def test_state_is_not_repaired_if_its_update_has_finished_meanwhile(fake_backend):
    fake_backend.state = SUPERSEDED
    fake_backend.before["refresh"] = [lambda: setattr(fake_backend, "state", {"resources": [ROOT]})]
    assert recovery.recover(fake_backend.stack, force=False) == []
    assert fake_backend.changes == ["refresh"]


def test_operation_that_the_update_stored_just_before_it_died_is_reported(fake_backend, capsys):
    fake_backend.lock()
    fake_backend.before["refresh"] = [lambda: setattr(fake_backend, "state", PENDING)]
    assert run(fake_backend) == 0
    assert "Release w-1" in capsys.readouterr().out


@pytest.mark.parametrize(("state", "command"), [(PENDING, "export"), (PENDING, "refresh"), (CORRUPT, "import")])
def test_other_error_of_pulumi_removes_no_lock_and_restores_no_backup(fake_backend, state, command, capsys):
    fake_backend.state = state
    fake_backend.back_up({"resources": [ROOT]})
    fake_backend.lock(hostname="elsewhere")
    fake_backend.errors[command] = "error: connection reset by peer"
    before = backend_of(fake_backend)
    assert run(fake_backend, "yes", force=True) == 1
    assert backend_of(fake_backend) == before and "connection reset" in capsys.readouterr().err


def test_lock_without_a_named_holder_is_not_removed_without_force(fake_backend, capsys):
    fake_backend.errors["refresh"] = "error: [409] Conflict: Another update is currently in progress."
    assert run(fake_backend) == 1
    assert fake_backend.changes == [] and "--force" in capsys.readouterr().err


def test_update_that_ends_while_the_state_is_read_needs_no_force(fake_backend):
    fake_backend.before["export"] = [fake_backend.lock(hostname="elsewhere").unlink]
    assert (run(fake_backend), fake_backend.changes) == (0, ["refresh"])
