"""The names that users' states and projects have stored still resolve."""

import pickle

import pytest


@pytest.mark.parametrize(
    ("module", "name"),
    [
        # The library example of 0.11.0 has a dynamic provider. Pulumi unpickles it from the state to delete it.
        ("talos_stacks.clients.kubernetes.client", "Client"),
        ("talos_stacks.clients.kubernetes.client", "unless_not_found"),
        ("talos_stacks.clients.talos.kubernetes", "Identity"),
        # The provider's launcher and __main__.py call these.
        *(("talos_stacks", name) for name in ("load_stack", "program", "provider", "tune_process")),
    ],
)
def test_stored_name_resolves(module, name):
    assert callable(pickle.loads(f"c{module}\n{name}\n.".encode()))
