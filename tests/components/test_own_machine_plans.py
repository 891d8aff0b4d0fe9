"""What a deployed ``Cluster`` makes of the steps of a program's own machines."""

import pulumi
import pytest
from talos_stacks.components.state.migrations import StateReader
from talos_stacks.components.update import checks, running_nodes

import talos_stacks as ts
from talos_stacks.core import tokens
from talos_stacks.state import urn_name
from tests.components.changes.support import deployed_resources, lab_plan, read_state
from tests.components.mocked import run_program
from tests.components.offline import no_network  # noqa: F401 - an autouse fixture
from tests.components.own_machines import CONTROL_PLANE, FIRST
from tests.examples import lab_cluster
from tests.versions import DEFAULT

pytestmark = pytest.mark.slow

SERVER = "any:index:Server"
NEW_ADDRESS = "127.0.10.99"


def server_urn(name):
    return f"urn:pulumi:lab::talos-stacks::{SERVER}::{name}"


class Program:
    """The lab's cluster, in which each node has a ``machine``. The mocks give that the ID ``NAME-id``."""

    def __init__(self, monkeypatch):
        self._monkeypatch = monkeypatch
        self.topology = lab_cluster(DEFAULT)
        self.nodes = {node["name"]: node for node in self.topology["nodes"]}
        self.state = deployed_resources(lab_plan())
        self.memberships = {urn_name(it["urn"]): it for it in self.state if it["type"] == tokens.MEMBERSHIP}
        self.without_machine = set()
        self.notes = []
        for name, node in self.nodes.items():
            link = {"address": node["address"], "machine": f"{name}-id", "machineUrn": server_urn(name)}
            self.memberships[name] |= {"inputs": link, "outputs": link, "replaceWith": [server_urn(name)]}
        monkeypatch.setattr(StateReader, "resources", self.state)
        monkeypatch.setattr(pulumi.log, "info", lambda text, *_, **__: self.notes.append(str(text)))

    def replace(self, name):
        """Name a node, whose machine then has another ID and another address than the state."""
        self._monkeypatch.setenv("PULUMI_OPTION_REPLACE", server_urn(name))
        self.memberships[name]["inputs"]["machine"] = "old"
        self.nodes[name]["address"] = NEW_ADDRESS

    def preview(self):
        """Return the checked change. ``requests`` then has the registrations."""
        clusters = []

        def program():
            nodes = [node | self._machine(name) for name, node in self.nodes.items()]
            clusters.append(ts.Cluster("main", ts.ClusterArgs(self.topology | {"nodes": nodes})))

        self.requests = run_program(program, preview=True).requests
        return clusters[0]._update.change

    def _machine(self, name):
        if name in self.without_machine:
            return {}
        return {"machine": pulumi.CustomResource(SERVER, name, {}, ts.machine_options())}


@pytest.fixture
def program(monkeypatch):
    return Program(monkeypatch)


def test_same_machines_replace_no_node(program):
    change = program.preview()
    assert not (change.replaced or change.rebuilt or change.leaving)
    assert program.requests["Membership", FIRST].object["machine"] == f"{FIRST}-id"


def test_control_plane_with_a_new_machine_rejoins_and_its_old_member_is_known(program, monkeypatch):
    ignored, with_drift = [], checks.with_drift
    monkeypatch.setattr(checks, "with_drift", lambda *given: ignored.extend(given[-1]) or with_drift(*given))
    old_address = program.nodes[CONTROL_PLANE]["address"]
    program.replace(CONTROL_PLANE)
    change = program.preview()
    assert (change.replaced, change.rebuilt, change.moves) == ({CONTROL_PLANE}, set(), [])
    assert [str(node.address) for node in change.leaving] == [old_address] and ignored == [CONTROL_PLANE]
    peers = {peer["address"] for peer in program.requests["Membership", FIRST].object["controlPlanes"]}
    assert {old_address, NEW_ADDRESS} <= peers


def test_node_whose_machine_has_vanished_is_rebuilt(program):
    program.memberships[FIRST]["inputs"]["machine"] = "old"
    program.memberships[FIRST]["replaceWith"] = []
    change = program.preview()
    assert change.replaced == change.rebuilt == {FIRST}


def test_new_machine_cannot_share_an_update_with_a_rotation(program):
    program.replace(FIRST)
    program.topology["secrets"] = {"generate": True, "rotations": {"token": 1}}
    with pytest.raises(pulumi.RunError, match=f"cannot share an update with the rebuild of {FIRST}"):
        program.preview()


def test_retiring_node_may_lose_its_machine_only_in_a_whole_update(program, monkeypatch):
    program.nodes[FIRST]["retire"] = True
    program.without_machine.add(FIRST)
    program.preview()
    (removal,) = (note for note in program.notes if "is removed at the end of the update" in note)
    assert FIRST in removal and "machine" in removal.rpartition(";")[2]

    monkeypatch.setenv("PULUMI_OPTION_TARGET", server_urn(FIRST))
    with pytest.raises(pulumi.RunError, match=f"the removal of {FIRST} half done"):
        program.preview()


def test_entry_may_go_once_its_node_has_retired(program):
    program.state[:] = [entry for entry in program.state if urn_name(entry["urn"]) != FIRST]
    del program.nodes[FIRST]
    assert not program.preview().replaced


@pytest.mark.parametrize("is_own", [False, True])
def test_new_address_is_no_move_if_it_comes_from_the_machine(program, is_own):
    program.memberships[FIRST]["inputs"] |= {"machine": "old" if is_own else "", "machineType": "worker"}
    state = read_state([it for it in program.state if it["type"] != tokens.CONFIGURATION_APPLY])
    topology = lab_plan().topology.with_each_node(lambda it: it.at_address(NEW_ADDRESS) if it.name == FIRST else it)
    doubt = running_nodes._find_doubt(FIRST, topology, checks.PLATFORMS["bare-metal"](), state, ())
    assert bool(doubt) is not is_own
