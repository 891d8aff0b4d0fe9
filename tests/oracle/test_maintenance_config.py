"""Talos's own library accepts the partial configs that a Scaleway Instance gets as user data."""

import pytest
from talos_stacks.components.nodes.scaleway.node import plan_user_data

from talos_stacks.topology import load
from tests.oracle.library import COMPARED_RELEASES, query_library
from tests.topology.stacks import valid

pytestmark = pytest.mark.needs("talos-library")


@pytest.mark.parametrize("release", COMPARED_RELEASES)
@pytest.mark.parametrize("keys", [{}, {"firewall": {"talosApi": ["198.51.100.7/32", "2001:db8::/64"]}}])
def test_user_data_is_a_valid_config(keys, release):
    topology = load(valid("scaleway", lambda raw: raw["platform"].update(bootImage="nocloud")) | keys)
    text = plan_user_data(topology, topology.nodes[0], None, is_blank=True).values["cloud-init"]
    (answer,) = query_library(release, [{"read": text, "modes": ["cloud"]}])
    assert "error" not in answer and answer["judgements"] == {"cloud": {}}
