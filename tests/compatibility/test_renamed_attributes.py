"""Attributes of the topology that have a new name in Python keep their name in templates."""

import pytest

from talos_stacks.machineconfig.templates.allowed_syntax import ATTRIBUTES
from talos_stacks.machineconfig.templates.environment import Sandbox
from talos_stacks.topology import load
from tests.topology.stacks import cluster, clusters


@pytest.mark.parametrize(("old", "new"), ATTRIBUTES.items())
def test_template_reads_the_attribute_by_its_old_name(old, new):
    for topology in map(load, map(cluster, clusters())):
        owner = topology if old == "move" else topology.platform
        assert Sandbox().getattr(owner, old) == getattr(owner, new)
