"""A transform that would switch a guard off stops the update before its first change."""

import asyncio
import re
from functools import cache

import pulumi
import pytest
from talos_stacks.components.transforms import guard
from talos_stacks.components.transforms.samples import CLUSTER_OPTIONS, FOUNDATION_OPTIONS, Sample

from talos_stacks.core import tokens
from tests.checkout import ROOT
from tests.components.mocked import RecordingMonitor
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import KINDS, Site
from tests.components.transforms.support import (
    STACKS,
    TRANSFORM_ROUTES,
    TRANSFORMATION_ROUTES,
    adding,
    preview,
    program,
    result,
)
from tests.e2e.support.small import small_cluster
from tests.state_entries import machines_by_node

pytestmark = pytest.mark.slow

ROUTES = ("stack transform", "stack transformation")
FIELDS = {
    "additional_secret_outputs": "additionalSecretOutputs",
    "delete_before_replace": "deleteBeforeReplace",
    "deleted_with": "deletedWith",
    "depends_on": "dependencies",
    "hooks": "hooks",
    "ignore_changes": "ignoreChanges",
    "protect": "protect",
    "replace_with": "replace_with",
    "replacement_trigger": "replacement_trigger",
}


def of_type(*types):
    return lambda args: args.type_ in types


def setting(is_selected, **values):
    """Return a transform that overwrites options in place."""

    def overwrite(args):
        if not is_selected(args):
            return None
        vars(args.opts).update(values)
        return result(args)

    return overwrite


def fresh_options(args):
    if args.type_.startswith(("talos-stacks:", "company:")):
        return None
    return result(args, opts=pulumi.ResourceOptions(parent=args.opts.parent))


def rejection(stack, transform, route):
    """Return the error of a program, and the types of the custom resources that it has registered."""
    monitors = []
    with pytest.raises(Exception, match="switches a guard off") as error:
        preview(stack, program(transform, route), lambda mocks: monitors.append(mocks) or RecordingMonitor(mocks))
    return str(error.value), {request.type for request in monitors[0].requests.values() if request.custom}


@cache
def registrations(stack):
    return list(preview(stack, program()).values())


@pytest.mark.parametrize(
    ("stack", "route"),
    [
        *((stack, route) for stack in STACKS for route in ROUTES),
        *(("proxmox", route) for route in (*TRANSFORM_ROUTES[1:], *TRANSFORMATION_ROUTES[1:])),
    ],
)
def test_fresh_options_are_rejected_before_any_resource_is_registered(stack, route):
    error, registered = rejection(stack, fresh_options, route)
    assert not registered and "nothing was changed" in error
    if stack != "foundation":
        removed = "delete_before_replace, depends_on, hooks, provider and replace_with"
        author = "transformation" if "transformation" in route else "transform"
        assert (
            f"{tokens.MEMBERSHIP} small-controlplane and small-worker: the {author} fresh_options removes {removed}"
            in error
        )
        assert "ResourceOptions.merge(args.opts" in error and tokens.KUBECONFIG in error


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize(
    ("type_token", "option", "value", "verb"),
    [
        (tokens.MEMBERSHIP, "replace_with", None, "removes"),
        (tokens.MEMBERSHIP, "delete_before_replace", False, "changes"),
        (tokens.MEMBERSHIP, "retain_on_delete", True, "adds"),
        (tokens.MEMBERSHIP, "replacement_trigger", "now", "adds"),
        (tokens.RELEASE, "ignore_changes", ["*"], "adds"),
        (tokens.RELEASE, "depends_on", [], "removes"),
        (tokens.CONFIGURATION_APPLY, "hooks", pulumi.ResourceHookBinding(before_update=[print]), "changes"),
        (tokens.KUBECONFIG, "protect", False, "removes"),
        (tokens.PROXMOX_VM, "ignore_changes", ["tags"], "changes"),
        (tokens.PROXMOX_VM, "replacement_trigger", None, "removes"),
        (tokens.PROXMOX_VM, "provider", None, "removes"),
        (tokens.CLUSTER, "retain_on_delete", True, "adds"),
    ],
)
def test_one_weakened_option_is_rejected_before_any_resource_is_registered(type_token, option, value, verb, route):
    error, registered = rejection("proxmox", setting(of_type(type_token), **{option: value}), route)
    assert re.search(rf"{type_token} .*: the \w+ overwrite {verb} {option}\n", error) and not registered


@pytest.mark.parametrize("type_token", [tokens.CLUSTER, tokens.BRING_UP])
def test_transformation_cannot_hide_the_state(type_token):
    error, registered = rejection("bare-metal", setting(of_type(type_token), state_migrations=None), ROUTES[1])
    assert "removes state_migrations" in error and not registered


@pytest.mark.parametrize("option", ["deleted_with", "replace_with"])
def test_vm_cannot_follow_another_resource(option):
    def follow(args):
        other = [args.opts.parent] if option == "replace_with" else args.opts.parent
        return adding(of_type(tokens.PROXMOX_VM), **{option: other})(args)

    error, registered = rejection("proxmox", follow, ROUTES[0])
    assert f"the transform follow adds {option}" in error and not registered


def test_gates_cannot_run_twice():
    def repeat_hooks(args):
        return result(args, opts=args.opts.merge(pulumi.ResourceOptions(hooks=args.opts.hooks)))

    assert "changes hooks" in rejection("bare-metal", repeat_hooks, ROUTES[0])[0]


@pytest.mark.parametrize("route", ROUTES)
def test_transform_that_no_sample_matches_is_rejected_before_its_resource(route):
    """A new node has no inputs in the state, so its sample has none either."""
    transform = setting(lambda args: args.type_ == tokens.MEMBERSHIP and args.props, replace_with=None)
    error, registered = rejection("proxmox", transform, route)
    assert f"{tokens.MEMBERSHIP} small-" in error and "removes replace_with" in error
    assert "nothing was changed" not in error and not registered & {tokens.MEMBERSHIP, tokens.CONFIGURATION_APPLY}


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize("stack", ["openstack", "foundation"])
def test_harmless_additions_pass(stack, route):
    def declare():
        other = pulumi.CustomResource("company:index:Ticket", "ticket")
        add = adding(
            lambda args: True,
            custom_timeouts=pulumi.CustomTimeouts(create="1h"),
            depends_on=pulumi.Output.from_input([other]),
            ignore_changes=["tags"],
            protect=True,
            hooks=pulumi.ResourceHookBinding(after_create=[pulumi.ResourceHook("own", print)]),
        )
        program(add, route)()

    requests = [item for item in preview(stack, declare).values() if item.custom and item.name != "ticket"]
    assert len(requests) == len([item for item in registrations(stack) if item.custom])
    assert all(
        item.protect and item.customTimeouts.create == "1h" and "own" in item.hooks.after_create for item in requests
    )


def test_dependencies_stay_if_a_transformation_replaces_them_with_an_output():
    def replace(args):
        return setting(lambda _: True, depends_on=pulumi.Output.from_input([]))(args)

    requests = preview("bare-metal", program(replace, ROUTES[1])).values()
    expected = {(item.type, item.name): set(item.dependencies) for item in registrations("bare-metal")}
    assert {(item.type, item.name): set(item.dependencies) for item in requests} == expected


def test_samples_create_no_resource_and_fail_no_program():
    def watch(args):
        if args.type_ == tokens.KUBECONFIG:
            pulumi.Output.from_input(args.props).apply(lambda props: props["node"])
            pulumi.CustomResource("company:index:Alarm", f"alarm-{len(alarms)}")
            alarms.append(args.resource)

    alarms = []
    requests = preview("bare-metal", program(watch, ROUTES[1]))
    assert [name for kind, name in requests if kind == "Alarm"] == ["alarm-0"]


def test_transform_may_wait_for_something_that_follows_the_component(monkeypatch):
    monkeypatch.setattr(guard, "_SAMPLE_SECONDS", 0)

    def declare():
        async def wait(args):
            if args.type_ == tokens.KUBECONFIG:
                await is_declared.wait()

        is_declared = asyncio.Event()
        program(wait)()
        is_declared.set()

    assert ("Kubeconfig", "kubeconfig") in preview("bare-metal", declare)


def test_samples_have_the_options_of_the_real_resources():
    for stacks, table in ((STACKS[:-1], CLUSTER_OPTIONS), (STACKS[-1:], FOUNDATION_OPTIONS)):
        requests = [request for stack in stacks for request in registrations(stack)]
        for type_token in table.keys() & {request.type for request in requests}:
            fields = (request.ListFields() for request in requests if request.type == type_token)
            names = {field.name for listed in fields for field, value in listed if str(value)}
            real = {option for option, name in FIELDS.items() if name in names}
            # Dependencies also come from inputs, and Kubernetes has hooks only in some updates.
            occasional = {"hooks"} if type_token == tokens.KUBERNETES else set()
            assert real - {"depends_on"} <= set(table[type_token]) <= real | occasional, type_token


def test_sample_shows_no_secret_as_a_plain_value():
    def declare():
        secret = {"4dabf18193072939515e22adb298388d": "1b47061264138c4ac30d75fd1eb44270", "plaintext": '"key"'}
        props = Sample(tokens.RELEASE, "w-1", (), {"name": "w-1", "client": {"key": secret}}).transform_args().props
        assert props["name"] == "w-1" and isinstance(props["client"], pulumi.Output)

    preview("bare-metal", declare)


def test_manual_lists_the_guarded_options():
    section = (ROOT / "docs/how-to/library.md").read_text().partition("### Guarded options")[2].partition("\n#")[0]
    first_cells = " ".join(re.findall(r"^\| (`.*?) \|", section, re.MULTILINE))
    listed = {*guard.GUARDED, *guard.NOT_ADDED_TO_OPERATIONS, *guard.NOT_ADDED_TO_ANY}
    assert set(re.findall(r"`(\w+)`", first_cells)) == listed


@pytest.fixture(scope="module")
def deployments(tmp_path_factory):
    @cache
    def deploy(kind):
        deployment = Deployment(Site(kind, tmp_path_factory.mktemp(kind)))
        deployment.program = program()
        deployment.up(small_cluster(kind))
        return deployment

    return deploy


@pytest.fixture(params=KINDS)
def deployed(request, deployments):
    return deployments(request.param)


def copy_with(deployed, folder, transform, route="stack transform"):
    stack = deployed.copy(folder)
    stack.program = program(transform, route)
    return stack, small_cluster(stack.site.kind), machines_by_node(stack.state.values())["small-worker"]


@pytest.mark.parametrize("route", ROUTES)
def test_update_without_a_preview_replaces_no_vm_if_a_later_resource_would_lose_a_guard(deployed, tmp_path, route):
    def is_worker(args):
        return args.type_ == tokens.MEMBERSHIP and args.name == "small-worker" and args.props

    stack, cluster, vm = copy_with(deployed, tmp_path, setting(is_worker, replace_with=None), route)
    with pytest.raises(
        pulumi.RunError, match=r"nothing was changed\n.*Membership small-worker: .* removes replace_with"
    ):
        stack.up(cluster, replace=[vm["urn"]])
    assert stack.site.machines.calls == [] and stack.site.path.read_text() == deployed.site.path.read_text()


@pytest.mark.parametrize("deployed", ["proxmox"], indirect=True)
@pytest.mark.parametrize("route", ROUTES)
def test_vms_may_be_retained_and_own_children_of_the_cluster_get_any_options(deployed, tmp_path, route):
    def transform(args):
        if args.type_.startswith("company:"):
            return result(args, opts=pulumi.ResourceOptions(parent=args.opts.parent, replacement_trigger="now"))
        is_custom = args.custom if route == ROUTES[0] else isinstance(args.resource, pulumi.CustomResource)
        is_on_platform = is_custom and not args.type_.startswith(("talos:", "talos-lifecycle:"))
        return adding(lambda _: is_on_platform, retain_on_delete=True)(args)

    stack, cluster, vm = copy_with(deployed, tmp_path, transform, route)
    own = vm["urn"].replace(tokens.PROXMOX_VM, "company:index:Alarm")
    stack.state[own] = {"urn": own, "type": "company:index:Alarm"}
    assert stack.up(cluster) == [] and stack.state[vm["urn"]]["retainOnDelete"]


def test_running_vm_cannot_be_made_to_be_deleted_first(deployed, tmp_path):
    stack, cluster, _ = copy_with(deployed, tmp_path, adding(of_type(*tokens.MACHINES), delete_before_replace=True))
    with pytest.raises(pulumi.RunError, match=r"nothing was changed\n.* changes delete_before_replace"):
        stack.up(cluster)


def add_tag(args):
    if args.type_ in tokens.MACHINES:
        return result(args, {**args.props, "tags": [*(args.props.get("tags") or ()), "billing"]})
    return None


@pytest.mark.parametrize(
    ("deployed", "route"), [*((kind, ROUTES[0]) for kind in KINDS), ("proxmox", ROUTES[1])], indirect=["deployed"]
)
def test_transform_tags_running_vms_once_and_without_a_reboot(deployed, tmp_path, route):
    stack, cluster, _ = copy_with(deployed, tmp_path, add_tag, route)
    assert sorted((step.operation, step.name) for step in stack.up(cluster)) == [
        ("update", "small-controlplane"),
        ("update", "small-worker"),
    ]
    assert stack.preview(cluster) == [] and stack.site.machines.calls == []
    stack.refresh()
    assert all("billing" in vm["outputs"]["tags"] for vm in machines_by_node(stack.state.values()).values())
    assert stack.preview(cluster) == []


@pytest.mark.parametrize("deployed", ["proxmox", "scaleway"], indirect=True)
@pytest.mark.parametrize("route", ROUTES)
def test_transform_that_overwrites_our_tags_changes_no_vm(deployed, tmp_path, route):
    def overwrite_tags(args):
        return result(args, {**args.props, "tags": ["billing"]}) if args.type_ in tokens.MACHINES else None

    stack, cluster, _ = copy_with(deployed, tmp_path, overwrite_tags, route)
    with pytest.raises(Exception, match=r"overwrite_tags removes .*the tag talos"):
        stack.up(cluster)
    assert stack.site.path.read_text() == deployed.site.path.read_text()


@pytest.mark.parametrize("deployed", ["proxmox"], indirect=True)
def test_transform_may_replace_a_tag_that_it_has_added(deployed, tmp_path):
    team = "team-a"

    def set_team(args):
        if args.type_ not in tokens.MACHINES:
            return None
        others = [tag for tag in args.props["tags"] if not tag.startswith("team-")]
        return result(args, {**args.props, "tags": [*others, team]})

    stack, cluster, _ = copy_with(deployed, tmp_path, set_team)
    stack.up(cluster)
    team = "team-b"
    assert [step.operation for step in stack.up(cluster)] == ["update", "update"]


@pytest.mark.parametrize("deployed", ["proxmox"], indirect=True)
@pytest.mark.parametrize(("ignored", "steps"), [([], 2), (["description"], 0)])
def test_description_changes_unless_the_transform_ignores_it(deployed, tmp_path, ignored, steps):
    def describe(args):
        if args.type_ != tokens.PROXMOX_VM:
            return None
        opts = args.opts.merge(pulumi.ResourceOptions(ignore_changes=ignored))
        return result(args, {**args.props, "description": "Billing"}, opts)

    stack, cluster, _ = copy_with(deployed, tmp_path, describe)
    assert len(stack.up(cluster)) == steps and stack.preview(cluster) == []


@pytest.mark.parametrize(
    ("deployed", "request_by"),
    [("openstack", "taint"), ("proxmox", "Membership"), ("scaleway", "VM")],
    indirect=["deployed"],
)
def test_vm_is_replaced_only_after_an_update_has_linked_its_membership(deployed, tmp_path, request_by):
    stack, cluster, vm = copy_with(deployed, tmp_path, None)
    membership = stack.resource("Membership", "small-worker")
    membership["replaceWith"] = []
    vm["taint"] = request_by == "taint"
    targets = {"VM": [vm["urn"]], "Membership": [membership["urn"]], "taint": []}[request_by]
    with pytest.raises(pulumi.RunError, match="small-worker: cannot be replaced yet") as error:
        stack.up(cluster, replace=targets)
    assert stack.site.machines.calls == [] and ("state untaint" in str(error.value)) is (request_by == "taint")

    vm["taint"] = False
    assert stack.up(cluster) == []
    stack.up(cluster, replace=[vm["urn"]])
    assert [call[0] for call in stack.site.machines.calls if call[0] != "power"] == ["delete", "create"]
