"""A program with transforms, on the real engine."""

import json

import pytest

from talos_stacks.core import tokens
from tests.e2e.support.rehearsal import first_json
from tests.e2e.support.small import small_cluster
from tests.state_entries import machines_by_node

pytestmark = pytest.mark.stack

PROGRAM = """
import pulumi
from pulumi import ResourceOptions, ResourceTransformResult

async def transform(args):
    {body}

pulumi.runtime.register_resource_transform(transform)

from talos_stacks import Cluster, ClusterArgs

Cluster("small", ClusterArgs.from_config())
"""
UNUSED = "return None"
UNCHANGED = "return ResourceTransformResult(args.props, ResourceOptions.merge(args.opts, ResourceOptions()))"
TAGGED = f"""tags = {{"tags": [*args.props.get("tags", []), "billing"]}} if args.type_ in {tokens.MACHINES} else {{}}
    return ResourceTransformResult({{**args.props, **tags}}, args.opts)"""
UNGUARDED = f"""if args.type_ == "{tokens.MEMBERSHIP}":
        return ResourceTransformResult(args.props, ResourceOptions())"""


def use(rehearsal, body):
    (rehearsal.project / "__main__.py").write_text(PROGRAM.format(body=body))


def state_of(rehearsal):
    """Return the state by URN, without what differs between any two updates."""
    state = {item["urn"]: item for item in rehearsal.state(show_secrets=True)}
    for item in state.values():
        for key in ("modified", "sourcePosition", "stackTrace"):
            item.pop(key, None)
        if not item["custom"]:  # Components store the ID of the update.
            item.pop("outputs", None)
        for urns in (item.get("dependencies"), *item.get("propertyDependencies", {}).values()):
            (urns or []).sort()
    return state


def unlink_memberships(rehearsal):
    """Leave the state as an earlier release has written it under a transform."""
    exported, file = first_json(rehearsal.pulumi("stack", "export")), rehearsal.project / "state.json"
    for item in exported["deployment"]["resources"]:
        item.pop("replaceWith", None)
    file.write_text(json.dumps(exported))
    rehearsal.pulumi("stack", "import", "--file", str(file))


def test_transforms_keep_the_state_and_the_guards(rehearsal):
    rehearsal.topology = small_cluster("proxmox")
    rehearsal.save()
    use(rehearsal, UNUSED)
    rehearsal.start()
    rehearsal.up()
    rehearsal.up()  # The guards of running machines have other options than those of new ones.
    before, since = state_of(rehearsal), len(rehearsal.journal())
    vm = machines_by_node(before.values())["small-worker"]["urn"]

    use(rehearsal, UNGUARDED)
    assert "removes delete_before_replace, depends_on, hooks" in rehearsal.up("--replace", vm, fails=True)

    use(rehearsal, UNCHANGED)
    unlink_memberships(rehearsal)
    assert "small-worker: cannot be replaced yet" in rehearsal.up("--replace", vm, fails=True)
    rehearsal.wrapped_pulumi("up", "--yes", "--expect-no-changes")
    assert state_of(rehearsal) == before and not rehearsal.machines_with("deleted", since)

    use(rehearsal, TAGGED)
    rehearsal.up("--replace", vm)
    assert rehearsal.machines_with("node-cordoned", since) == rehearsal.machines_with("deleted", since)
    assert rehearsal.machines_with("configuration", since) == ["small-worker"]
    assert all("billing" in item["outputs"]["tags"] for item in machines_by_node(rehearsal.state()).values())
    assert rehearsal.steps("--refresh") == {}
