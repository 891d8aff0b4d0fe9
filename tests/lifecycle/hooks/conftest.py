import pytest


@pytest.fixture
def commands(memory, monkeypatch, tmp_path):
    from tests.components.rollout.memory_stack import config_of
    from tests.lifecycle.hooks.support import Commands

    for node in memory.control_planes:  # The kubeconfig of a hook needs their Kubernetes CA.
        memory[node.name].config = config_of("controlplane")
    return Commands(memory, monkeypatch, tmp_path)
