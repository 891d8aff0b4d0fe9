"""The impact table and the simulator, against what a real node did when keys were set, changed and removed."""

import json
from functools import cache, partial
from itertools import pairwise

import pytest
import pytest_asyncio
import yaml

from talos_stacks.core.trees import is_within
from talos_stacks.machineconfig import impact_table
from talos_stacks.machineconfig.diff import compare, parse_documents
from talos_stacks.machineconfig.impact import effects_of_texts
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.machineconfig.network_changes import left_after_revert
from talos_stacks.machinery import GenerateArgs, generate_configuration, generate_secrets
from talos_stacks.machinery.structure import DOCUMENTS
from talos_stacks.simulator.machine.resources.hardware import NETWORK
from tests.contract.recordings import FOLDER
from tests.documents import document
from tests.simulator.machine.lab import until
from tests.simulator.machine.patches import deletion
from tests.simulator.machine.single_node import started

pytestmark = pytest.mark.slow

MINOR = 14
CONTRACT = f"v1.{MINOR}"
RECORDED = json.loads((FOLDER / CONTRACT / "impact/edits.json").read_text())
NOT_MEASURED = yaml.safe_load((FOLDER / CONTRACT / "impact/not-measured.yaml").read_text())
STEPS = ("unset", "set", "change", "remove")
CONCLUSIVE = [name for name in RECORDED if name != "time servers"]
"""A container never syncs its time, so it lacks the restart that the time status causes."""
BASE = (deletion("DiscoveryServiceConfig", name="default"), document("DHCPv4Config", name="eth0"))
"""Like the real node, these have no discovery service, and keep their address when they get a link document."""
SECRETS = generate_secrets("v1.6")


@cache
def config(*patches):
    args = GenerateArgs(
        "demo", "https://10.5.0.41:6443", "controlplane", SECRETS, CONTRACT, patches=[*BASE, *patches], runs="v1.14.1"
    )
    return generate_configuration(args)


def configs(name):
    return [config(*RECORDED[name][step]["patches"]) for step in STEPS]


def restarts(step):
    return {*step["services"], *step["rendered"], *step["pods"]}


def measured_impact(group, step):
    is_ignored = step == "change" and group["change"]["value"] == group["set"]["value"]
    stays = step == "remove" and group["remove"]["value"] != group["unset"]["value"]
    if group["source"] and (is_ignored or stays):
        return Impact.REBOOT
    return Impact.SERVICE if restarts(group[step]) else Impact.LIVE


@pytest.mark.parametrize("name", CONCLUSIVE)
def test_table_predicts_what_the_node_did(name):
    predicted = [
        max((effect.impact for effect in effects_of_texts(old, new, MINOR)), key=[*Impact].index, default=Impact.LIVE)
        for old, new in pairwise(configs(name))
    ]
    assert predicted == [measured_impact(RECORDED[name], step) for step in STEPS[1:]]
    assert bool(left_after_revert(*configs(name)[:2], MINOR)) is (predicted[-1] is Impact.REBOOT)


def test_each_removal_had_a_value_to_undo():
    groups = {name: group for name, group in RECORDED.items() if group["source"]}
    assert [name for name, group in groups.items() if group["change"]["value"] == group["unset"]["value"]] == []


def test_each_live_group_is_recorded_or_has_a_reason():
    live = [setting for setting, impact in impact_table._ALL.items() if impact is Impact.LIVE]
    groups = {setting[:1] if setting[0] in DOCUMENTS else setting for setting in live}
    edits = [edit for name in CONCLUSIVE for edit in pairwise(map(parse_documents, configs(name)[:3]))]
    settings = {change.location.setting for edit in edits for change in compare(*edit)}
    missing = {".".join(group) for group in groups if not any(is_within(setting, group) for setting in settings)}
    assert missing == {group for listed in NOT_MEASURED.values() for group in listed}


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def node(tmp_path_factory):
    async with started(tmp_path_factory.mktemp("impact"), CONTRACT) as node:
        yield node


SIMULATED = ("LinkStatuses mtu", "LinkStatuses alias", "RouteStatuses gateway", "AddressStatuses linkName")
"""The recorded values that the simulator has too."""


def has_recorded_value(node, group, step):
    name, key = group["source"].split()
    (kind,) = (kind for kind in NETWORK if kind.type.startswith(name))
    ids = {resource for each in STEPS for resource in group[each]["value"]}
    values = {item.id: json.loads(item.yaml).get(key) for item in kind.items(node.session) if item.id in ids}
    return values == group[step]["value"]


@pytest.mark.asyncio(loop_scope="module")
@pytest.mark.parametrize("name", CONCLUSIVE)
async def test_simulator_does_what_the_node_did(node, name):
    group = json.loads(json.dumps(RECORDED[name]).replace("10.5.0.", f"{node.lab.network}."))
    await node.apply(*BASE, *group["unset"]["patches"])
    for step in STEPS[1:]:
        assert await node.restarts_after(*BASE, *group[step]["patches"]) == restarts(group[step]), step
        if group["source"] in SIMULATED:
            await until(partial(has_recorded_value, node, group, step), f"the value after {step}", within=30)
