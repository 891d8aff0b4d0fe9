"""A deployed config can have a key that the newest Talos does not know. The steps that only read it accept that."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from talos_stacks.components.bring_up_steps import BringUpSteps
from talos_stacks.components.rollout.early_config import installer_amendment

from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rollout import usable_cluster
from talos_stacks.machinery import ConfigError, parse_configuration
from tests.components.mocked import KUBECONFIG

NODE = NodeRef("w1", "192.0.2.21")
DESIRED = """version: v1alpha1
cluster:
    controlPlane:
        endpoint: https://192.0.2.5:6443
machine:
    type: worker
    kubelet:
        skipNodeRegistration: true
"""
DEPLOYED = f"{DESIRED}    keyOfAnEarlierTalos: true\n"


def test_strict_parser_rejects_the_config():
    with pytest.raises(ConfigError, match="keyOfAnEarlierTalos"):
        parse_configuration(DEPLOYED)


def test_kubeconfig_gets_the_endpoint_of_a_held_control_plane():
    children = SimpleNamespace(_deployed=SimpleNamespace(kubeconfig=("urn", "https://127.0.10.5:6443")))
    assert "https://192.0.2.5:6443" in BringUpSteps._with_current_endpoint(children, KUBECONFIG, DEPLOYED)


def test_upgrade_without_new_settings_leaves_the_config_alone():
    assert installer_amendment(DESIRED, DEPLOYED, []) is None


async def test_kubelet_that_skips_its_registration_is_recognized():
    client_pool = AsyncMock()
    client_pool.client.return_value.machine_configuration.return_value = DEPLOYED
    gate = SimpleNamespace(_registers={}, _client_pool=client_pool)
    assert not await usable_cluster._NodeGate._is_registering(gate, NODE)
