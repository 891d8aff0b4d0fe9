"""Old stored data is converted in memory, and current data is left as it is."""

import copy

import pytest

from talos_stacks.core.formats.stack_file import RenamedKey, convert_cluster
from talos_stacks.core.formats.state import CONTRACT, convert_bring_up_outputs, convert_cluster_outputs


def test_waiver_gets_the_current_key_unless_it_has_both():
    cluster = {"waivers": [{"check": "a"}, {"rule": "b"}, {"rule": "c", "check": "d"}]}
    stored = copy.deepcopy(cluster)
    converted, renamed = convert_cluster(cluster)
    assert converted == {"waivers": [{"check": "a"}, {"check": "b"}, {"rule": "c", "check": "d"}]}
    assert renamed == [RenamedKey(("waivers", 1, "rule"), "check")]
    assert cluster == stored


@pytest.mark.parametrize(
    ("outputs", "contract"),
    [({}, ""), ({"contract": "v1.12"}, "v1.12"), ({"contract": "v0.8", CONTRACT: "v1.13"}, "v1.13")],
)
def test_contract_comes_from_the_old_output_only_if_the_current_one_is_missing(outputs, contract):
    assert convert_bring_up_outputs(outputs)[CONTRACT] == contract


def test_kubeconfig_of_the_stack_is_used_only_if_the_cluster_has_none():
    assert convert_cluster_outputs({}, {"kubeconfig": "old"})["kubeconfig"] == "old"
    assert convert_cluster_outputs({"kubeconfig": "own"}, {"kubeconfig": "old"})["kubeconfig"] == "own"
