"""The user data that protects a Scaleway node in maintenance mode, deployed to the fake provider."""

import pulumi
import pytest
import yaml
from talos_stacks.components.nodes.scaleway import MODULE

from talos_stacks.core import tokens
from talos_stacks.machineconfig.ingress import Ingress
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.machine.boot_session import load_user_data
from talos_stacks.simulator.machine.hardware import Hardware
from talos_stacks.simulator.machine.wiring import accepts
from talos_stacks.topology import load
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.engine import Step
from tests.components.platforms.sites import Site
from tests.e2e.support.small import LOAD_BALANCERS, OPEN_FORWARDS, small_cluster
from tests.versions import TALOS

pytestmark = pytest.mark.slow

CONTROL_PLANE, WORKER = NAMES = ("small-controlplane", "small-worker")
OFFICE, HOME, PEER, STRANGER, STRANGER_V6 = SOURCES = (
    "198.51.100.7",
    "198.51.100.9",
    "10.30.0.111",
    "192.0.2.99",
    "2001:db8::99",
)
UPDATES = {Step("update", "Server", name) for name in NAMES}


def cluster(operator=None, **platform):
    raw = small_cluster("scaleway")
    raw["platform"] |= platform
    if operator:
        raw["firewall"] = {"talosApi": f"{operator}/32", "kubernetesApi": f"{operator}/32", **LOAD_BALANCERS}
    return raw


@pytest.fixture(scope="module")
def without_firewall(tmp_path_factory):
    deployment = Deployment(Site("scaleway", tmp_path_factory.mktemp("site")))
    deployment.up(cluster(bootImage="scaleway"))  # This image needs no user data.
    return deployment


@pytest.fixture
def stack(without_firewall, tmp_path):
    return without_firewall.copy(tmp_path)


@pytest.fixture
def warnings(monkeypatch):
    logged = []
    monkeypatch.setattr(pulumi.log, "warn", lambda text, *_, **__: logged.append(str(text)))
    return logged


def user_data(stack, name=WORKER):
    things = Store("scaleway", ("things",), stack.site.path).read()["things"]
    return things[stack.resource("Server", name)["id"]]["state"].get("userData") or {}


def admitted(stack, name=WORKER, image="scaleway"):
    """Return the sources that reach the Talos API if the Instance boots without a config now."""
    text = user_data(stack, name).get("cloud-init", "")
    settings = load_user_data(Hardware("uuid", name, "10.30.0.121", image, user_data=text), TALOS)
    return {source for source in SOURCES if accepts(settings, source, 50000)}


def test_new_instance_admits_only_the_named_addresses_from_its_first_boot(tmp_path):
    stack, raw = Deployment(Site("scaleway", tmp_path)), cluster(OFFICE, talosApi={"open": True})
    stack.up(raw)
    assert [admitted(stack, name) for name in NAMES] == [{OFFICE, PEER}] * 2
    text = user_data(stack)["cloud-init"]
    assert stack.site.machines.hardware["user_data"] == text
    topology = load(raw)
    (rule,) = (rule for rule in Ingress(topology, topology.node(WORKER)).rules if 50000 in rule.ports)
    assert yaml.safe_load(text) == {
        "apiVersion": "v1alpha1",
        "kind": "NetworkRuleConfig",
        "name": rule.name,
        "portSelector": {"ports": [50000], "protocol": "tcp"},
        "ingress": [{"subnet": str(subnet)} for subnet in rule.subnets],
    }
    stack.refresh()
    assert stack.preview(raw) == []


def test_user_data_follows_the_firewall_without_a_reboot_or_replacement(stack, warnings):
    assert user_data(stack) == {}
    for operator, sources in ((OFFICE, {OFFICE, PEER}), (HOME, {HOME, PEER}), (None, set(SOURCES))):
        assert set(stack.up(cluster(operator))) == UPDATES
        assert admitted(stack) == admitted(stack, image="nocloud") == sources
    assert stack.site.machines.calls == []
    assert sum(f"does not answer, run `talos-stacks replace {WORKER}`" in line for line in warnings) == 3
    assert stack.preview(cluster()) == []


def test_nocloud_image_gets_user_data_that_is_valid_for_both_images(stack):
    stack.up(cluster(bootImage="nocloud"))
    assert user_data(stack)["cloud-init"].startswith("#cloud-config\n")
    assert admitted(stack) == admitted(stack, image="nocloud") == set(SOURCES)


@pytest.mark.parametrize("theirs", [{"cloud-init": "their config"}, {"owner": "ops"}])
def test_user_data_from_elsewhere_stays_until_the_instance_is_replaced(theirs, stack, warnings):
    server = stack.resource("Server", WORKER)
    with Store("scaleway", ("things",), stack.site.path).transaction() as state:
        state["things"][server["id"]]["state"]["userData"] = theirs
    stack.refresh()
    assert stack.up(cluster(OFFICE)) == [Step("update", "Server", CONTROL_PLANE)]
    assert user_data(stack) == theirs
    assert any(line.startswith(f"{WORKER}: its Instance has user data from elsewhere") for line in warnings)
    stack.up(cluster(OFFICE), replace=[server["urn"]])
    assert admitted(stack) == {OFFICE, PEER}


def test_adopted_instance_gets_the_rule_only_after_its_import(stack):
    raw = cluster(OFFICE, privateNetwork=stack.resource("PrivateNetwork", "network")["id"].rpartition("/")[2])
    del raw["platform"]["gateway"]["ip"]
    raw["platform"]["imageBucket"] = "another-bucket"
    kinds = {"id": "Server", "privateNic": "PrivateNic", "address": "Ip"}
    for node in raw["nodes"]:
        node["adopt"] = {
            key: stack.resource(kind, node["name"])["id"].rpartition("/")[2] for key, kind in kinds.items()
        }
    stack.state = {}
    stack.up(raw)
    assert user_data(stack) == {}
    for node in raw["nodes"]:
        del node["adopt"]
    stack.up(raw)
    assert admitted(stack) == {OFFICE, PEER}


def test_forwards_without_a_firewall_stop_a_new_stack_and_warn_in_an_existing_one(tmp_path, warnings):
    raw, missing = cluster(talosApi={"open": "during-up"}), "firewall.talosApi: is missing, so anyone on the Internet"
    stack = Deployment(Site("scaleway", tmp_path))
    with pytest.raises(pulumi.RunError, match=missing):
        stack.preview(raw)
    stack.up(raw | OPEN_FORWARDS)
    stack.applied = [entry for entry in stack.state.values() if tokens.BRING_UP in entry["urn"]]
    assert stack.preview(raw) == [] and any(missing in line for line in warnings)


@pytest.mark.parametrize(("others", "is_unnoticed"), [({}, True), ({"type": "PRO2-S"}, False)])
def test_only_an_update_of_the_user_data_alone_skips_the_gates(others, is_unnoticed):
    old = {"type": "PRO2-XS"}
    new = old | {"userData": {"cloud-init": "rule"}} | others
    update = pulumi.ResourceHookArgs("urn", "id", WORKER, "type", new_inputs=new, old_inputs=old, old_outputs=old)
    assert MODULE.is_unnoticed(update) is is_unnoticed
