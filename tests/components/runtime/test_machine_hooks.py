"""The hooks of a program's own machines, and what a program remembers."""

from unittest.mock import Mock

import pytest
from talos_stacks.components.runtime import registry

from tests.components.mocked import run_program


def test_only_the_hooks_before_a_change_run_in_a_preview():
    held = []
    run_program(lambda: held.append(registry.HeldMachines()), preview=True)
    hooks = held[0].hooks
    found = [*hooks.before_create, *hooks.before_update, *hooks.after_update]
    assert [bool(hook.opts and hook.opts.on_dry_run) for hook in found] == [True, True, False]
    assert not held[0].has_changed


def test_nothing_is_remembered_outside_a_program(monkeypatch):
    monkeypatch.setattr(registry.settings, "get_monitor", lambda: None)
    registry.current_program().cluster_name = "first"
    assert registry.current_program().cluster_name is None


@pytest.mark.parametrize("ending", [None, KeyboardInterrupt()])
def test_machine_fails_with_an_ordinary_error_if_the_program_has_none(monkeypatch, ending):
    endings, registration = [], Mock()
    monkeypatch.setattr(registry, "when_program_returns", endings.append)

    def program():
        registry.HeldMachines().machines[Mock()] = registry.HeldMachine(None, registration)
        endings[0](ending)

    run_program(program, preview=True)
    (error,) = registration.fail.call_args.args
    assert "creates no Cluster" in str(error)
