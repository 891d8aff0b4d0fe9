"""Attributes of the topology that have a new name in Python keep their name in templates."""

import warnings

import pytest

from talos_stacks.machineconfig.templates.allowed_syntax import ATTRIBUTES
from talos_stacks.machineconfig.templates.environment import Sandbox
from talos_stacks.topology import load
from tests.topology.stacks import cluster, clusters


@pytest.mark.parametrize(("old", "new"), ATTRIBUTES.items())
def test_old_name_warns_in_python_but_not_in_templates(old, new):
    for topology in map(load, map(cluster, clusters())):
        owner = topology if old == "move" else topology.platform
        with pytest.warns(DeprecationWarning, match=f"use {new}"):
            assert getattr(owner, old) == getattr(owner, new)
        with warnings.catch_warnings(action="error"):
            assert Sandbox().getattr(owner, old) == getattr(owner, new)
