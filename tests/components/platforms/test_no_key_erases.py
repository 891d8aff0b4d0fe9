"""No change or removal of a key erases a node, a VM or a volume, unless that key is `retire`.

The keys come from the models: ``test_every_key.py`` fails until a new one is in ``key_changes.yaml``. Every
submission has the most harmful edit of each key on one platform, or on all that have it if the key is about disks.
"""

import re
from functools import partial

import pulumi
import pytest

from talos_stacks.core import tokens
from talos_stacks.core.trees import value_at
from talos_stacks.lifecycle.inputs import UNKNOWN
from talos_stacks.lifecycle.node_removal.spec import replacement_reasons
from talos_stacks.simulator.fake_providers import values
from talos_stacks.topology.platforms import PLATFORMS
from tests.components import every_key
from tests.components.every_key import deployable, edited, locations, one_platform_for_each, reduced, section
from tests.components.platforms.plugin import StepError
from tests.components.platforms.running import erased
from tests.components.platforms.running import first_updates as first_updates
from tests.components.platforms.running import running as running
from tests.components.platforms.running import without_nodes as without_nodes

pytestmark = pytest.mark.slow

ONLY_IN_CONFIG = re.compile(r"\b(data|kubelet|link|manifests|oidc|otherLinks|proxy|registryMirrors|rollout)\.")
"""The sections whose single keys reach only the nodes. Each is still removed as a whole."""
OF_DISKS = re.compile(r"nodes\.(\*|3)(\.(\w*[vV]olumes?|ephemeral|diskSize|retire|adopt)\b|$)")
"""The keys of the worker for which each platform has its own rules about data."""
OTHER_ID = "6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c99"
WORKER_EDITS = {
    "bare-metal": {},
    "openstack": {"adopt": {"adopt": OTHER_ID}},
    "proxmox": {"adopt": {"adopt": True, "vmId": 501}},
    "scaleway": {"rootVolume.type": {"rootVolume": {"size": 40, "type": "l_ssd"}}},
}
"""Changes of the keys that the stacks with every key cannot set or change."""


def with_value(kind, location, change):
    """Return the stack with the result of ``change`` in place of a value. None removes the value."""
    topology = container = every_key.stack(kind)
    for step in location[:-1]:
        container = container[step]
    container[location[-1]] = change(container[location[-1]])
    if container[location[-1]] is None:
        del container[location[-1]]
    return topology


def mistyped(value):
    """Return a smaller number, or a text with another last character. Other values stay."""
    if type(value) is int:
        return value // 2
    return f"{value[:-1]}9" if isinstance(value, str) else value


def edits_of(kind):
    """Yield a verb, a key and the edited stack. The most harmful edit of a key comes first.

    Each key is mistyped and changed, and each key, section and list item is removed.
    """
    found = locations(kind)
    mistypes = {key: with_value(kind, at, mistyped) for key, at in found.items() if key not in section(kind, "edits")}
    numbers = {key for key in mistypes if type(value_at(every_key.stack(kind), found[key])) is int}
    yield from (("mistype", key, topology) for key, topology in mistypes.items() if key in numbers)
    for key in sorted(found.keys() | section(kind, "instead").keys()):
        yield "change", key, edited(kind, key)
    yield from (("mistype", key, topology) for key, topology in mistypes.items() if key not in numbers)
    for key, keys in {"role": {"role": "controlplane"}, **WORKER_EDITS[kind]}.items():
        yield "change", f"nodes.*.{key}", with_value(kind, ("nodes", -1), lambda node, keys=keys: node | keys)
    leaves = {location: key for key, location in found.items()}
    for location in {at[:length]: None for at in found.values() for length in range(1, len(at) + 1)}:
        yield "remove", leaves.get(location, ".".join(map(str, location))), with_value(kind, location, lambda _: None)


def distinct_edits(kind):
    """Yield each edit that gives another stack, with the smallest deployed stack that has its key."""
    seen, whole = [], every_key.stack(kind)
    for verb, key, topology in edits_of(kind):
        prepare = partial(reduced, has_volumes="volumes" in key)
        if prepare(topology) == prepare(whole):
            prepare = deployable
        old, new = prepare(whole), prepare(topology)
        if not ONLY_IN_CONFIG.search(key) and new != old and new not in seen:
            seen.append(new)
            yield verb, key, old, new


def cases():
    edits = [(kind, *edit) for kind in PLATFORMS for edit in distinct_edits(kind)]
    keys = dict.fromkeys((kind, key) for kind, _, key, _, _ in edits)
    chosen = {*one_platform_for_each(keys), *((kind, key) for kind, key in keys if OF_DISKS.match(key))}
    for kind, verb, key, old, new in edits:
        marks = () if (kind, key) in chosen else pytest.mark.search
        chosen.discard((kind, key))
        yield pytest.param(kind, old, new, id=f"{kind}: {verb} {key}", marks=marks)


def reset_nodes(stack):
    """Return the Memberships that the last preview would delete or replace."""
    names = []
    for urn, old in stack.state.items():
        if old["type"] == tokens.MEMBERSHIP:
            new = stack.planned.get(urn, {}).get("inputs", {})
            inputs = {key: UNKNOWN if value is values.UNKNOWN else value for key, value in new.items()}
            names += [urn] if not inputs or replacement_reasons(old["inputs"], inputs) else []
    return names


@pytest.mark.parametrize(
    "prepare",
    [
        pytest.param(partial(reduced, has_volumes=True), id="with volumes"),
        pytest.param(partial(reduced, has_volumes=False), id="without volumes"),
        pytest.param(deployable, id="whole"),
    ],
)
@pytest.mark.parametrize("kind", PLATFORMS)
def test_stack_with_every_key_is_accepted(running, kind, prepare):
    topology = prepare(every_key.stack(kind))
    stack = running(kind, topology)
    assert stack.preview(topology) == reset_nodes(stack) == []


@pytest.mark.parametrize(("kind", "deployed", "topology"), list(cases()))
def test_no_key_erases_anything_unless_it_is_retire(running, kind, deployed, topology):
    stack = running(kind, deployed)
    try:
        steps = stack.preview(topology)
    except pulumi.RunError, StepError:
        # Without a preview, the update would have taken the steps before the error.
        assert "'retire': True" not in str(topology) and not erased(stack.steps)
        return
    retires_node = any(node.get("retire") for node in topology["nodes"])
    deletes_volume = kind == "openstack" and "'retire': True" in str(topology)  # Elsewhere, its disk stays.
    assert bool(reset_nodes(stack)) is retires_node
    assert bool(erased(steps)) is (deletes_volume or (retires_node and kind != "bare-metal"))
