"""Only the user replaces a running machine. platforms/test_replacements.py shows that with each provider."""

from types import SimpleNamespace

import pulumi
import pytest
from talos_stacks.components.nodes.guards import ReplacementGuard, with_sources

from talos_stacks.core import tokens
from talos_stacks.state import StateIndex, urn_name
from tests.state.replacement import entry, membership

VOLUME_TYPE = "openstack:blockstorage/volume:Volume"


def part(kind, name, *sources, node="w-1"):
    return entry(
        tokens.OPENSTACK_NODE,
        kind,
        name=name,
        parent=entry(tokens.OPENSTACK_NODE, name=node)["urn"],
        propertyDependencies={"input": [source["urn"] for source in sources]},
    )


NETWORK = entry("openstack:networking/network:Network", name="network")
PORT = part("openstack:networking/port:Port", "port", NETWORK)
BOOT = part(VOLUME_TYPE, "boot")
DATA = part(VOLUME_TYPE, "data")
VM = part(tokens.OPENSTACK_SERVER, "w-1", PORT, BOOT, NETWORK)
ATTACHMENT = part("openstack:compute/volumeAttach:VolumeAttach", "attachment", VM, DATA)
MEMBER = membership(1, replaceWith=[VM["urn"], ATTACHMENT["urn"]])
OTHER_VM = part(tokens.OPENSTACK_SERVER, "w-2", NETWORK, node="w-2")
STATE = [NETWORK, PORT, BOOT, DATA, VM, ATTACHMENT, MEMBER, OTHER_VM, membership(1, name="w-2")]
PARTS = {"port", "boot", "data", "w-1", "attachment"}


@pytest.fixture(autouse=True)
def update(monkeypatch):
    monkeypatch.setattr("pulumi.resource_hooks.register_resource_hook", lambda _: None)
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: False)
    monkeypatch.setattr("talos_stacks.engine.invocation.invocations", lambda _: [])


def state_with(resource, **changes):
    return [item | changes if item is resource else item for item in STATE]


def register(guard, resource, **options):
    """Return the final options of a resource that asks to be deleted before its replacement."""
    opts = pulumi.ResourceOptions(delete_before_replace=True, **options)
    args = pulumi.ResourceTransformationArgs(None, resource["type"], urn_name(resource["urn"]), {}, opts)
    return (guard.transform(args) or args).opts


def guarded(guard):
    """Return the names of the resources whose replacement would begin with a hook."""
    names = set()
    for resource in STATE:
        options = register(guard, resource)
        has_hook = bool(options.hooks and options.hooks.before_create)
        assert options.delete_before_replace is not (has_hook or resource is NETWORK)
        if has_hook:
            names.add(urn_name(resource["urn"]))
    return names


async def rejection(state, resource, inputs=None, **options):
    hook = register(ReplacementGuard(state, ()), resource, **options).hooks.before_create[0]
    assert hook.opts.on_dry_run
    with pytest.raises(pulumi.RunError) as raised:
        await hook(SimpleNamespace(type=resource["type"], name=urn_name(resource["urn"]), new_inputs=inputs))
    return str(raised.value)


@pytest.mark.parametrize("by_flag", [False, True], ids=["taint", "flag"])
@pytest.mark.parametrize(
    ("target", "allowed", "requested", "rejoining"),
    [
        (VM, {"w-1", "attachment"}, {"w-1"}, {"w-1"}),
        (DATA, {"w-1", "attachment", "data"}, {"w-1"}, {"w-1"}),
        (MEMBER, set(), set(), {"w-1"}),
        (NETWORK, set(), set(), set()),
    ],
    ids=["machine", "volume", "membership", "shared"],
)
def test_request_covers_only_its_target_and_that_machine(target, allowed, requested, rejoining, by_flag, monkeypatch):
    if by_flag:
        monkeypatch.setenv("PULUMI_OPTION_REPLACE", target["urn"])
    guard = ReplacementGuard(state_with(target, taint=not by_flag), ())
    assert (guarded(guard), guard.requested, guard.rejoining) == (PARTS - allowed | {"w-2"}, requested, rejoining)


def test_stack_file_replaces_only_the_node_that_it_names():
    guard = ReplacementGuard(STATE, {"w-1"})
    assert (guarded(guard), guard.requested, guard.rejoining) == ({"w-2", "boot", "data"}, {"w-1"}, {"w-1"})


@pytest.mark.parametrize(
    ("state", "allowed"),
    [
        (STATE, set()),
        ([*STATE, VM | {"delete": True, "taint": True}], set()),
        (state_with(VM, initErrors=[f"creating {VM['urn']}: no valid host"]), {"w-1"}),
        (state_with(DATA, pendingReplacement=True, taint=True), {"data"}),
        ([item for item in STATE if item is not MEMBER], PARTS),
        ([*STATE[-2:], NETWORK, VM, ATTACHMENT | {"taint": True}, MEMBER | {"pendingReplacement": True}], PARTS),
    ],
    ids=["running", "superseded machine", "failed creation", "deleted volume", "never joined", "has left"],
)
def test_only_what_a_member_runs_on_is_guarded(state, allowed):
    guard = ReplacementGuard(state, ())
    assert (guarded(guard), guard.requested, guard.rejoining) == (PARTS - allowed | {"w-2"}, set(), set())


def test_guard_runs_before_the_hooks_that_take_a_node_down():
    drain = pulumi.ResourceHook("drain", lambda _: None)
    options = register(ReplacementGuard(STATE, ()), VM, hooks=pulumi.ResourceHookBinding(before_create=[drain]))
    assert options.hooks.before_create[1:] == [drain]


@pytest.mark.parametrize(
    ("resource", "advice"),
    [
        (VM, "talos-stacks replace w-1"),
        (ATTACHMENT, "talos-stacks replace w-1"),
        (PORT, f"--replace '{PORT['urn']}'"),
        (DATA, f"--replace '{DATA['urn']}'"),
        (BOOT, "retire"),
    ],
    ids=["machine", "attachment", "port", "attached volume", "boot volume"],
)
async def test_replacement_that_nobody_requested_stops_with_the_way_to_accept_it(resource, advice):
    assert advice in await rejection(STATE, resource)


@pytest.mark.parametrize(
    ("inputs", "named"),
    [
        ({"imageId": "a", "keyPair": "a"}, []),
        ({"imageId": "b", "keyPair": "b"}, ["keyPair"]),
        ({"imageId": "b", "keyPair": "a"}, ["imageId"]),
        ({"imageId": "a"}, ["keyPair"]),
    ],
)
async def test_rejection_names_the_inputs_that_differ_and_ignored_ones_last(inputs, named):
    stored = {"imageId": "a", "keyPair": "a", "userData": ""}
    error = await rejection(state_with(VM, inputs=stored, outputs=stored), VM, inputs, ignore_changes=["imageId"])
    assert [name for name in stored if name in error] == named


def test_source_of_several_resources_is_visited_once():
    sources = with_sources([VM["urn"]], {item.urn: item for item in StateIndex(STATE)})
    assert sorted(item.name for item in sources) == ["boot", "network", "port", "w-1"]
