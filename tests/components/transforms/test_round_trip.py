"""What a transform leaves alone reaches Pulumi as it would without the transform."""

import copy
from functools import cache

import pulumi
import pytest
from google.protobuf.json_format import MessageToDict, ParseDict
from pulumi.runtime import rpc, settings
from pulumi.runtime.proto import resource_pb2
from pulumi.runtime.proto.resource_pb2 import TransformRequest
from talos_stacks.components.transforms.guard import GuardedComponent

from talos_stacks.core import tokens
from tests.components.mocked import run_program
from tests.components.transforms.support import (
    STACKS,
    TRANSFORM_ROUTES,
    TRANSFORMATION_ROUTES,
    preview,
    program,
    result,
)

pytestmark = pytest.mark.slow


def unchanged(args):
    return result(args)


def merged(args):
    return result(args, dict(args.props), pulumi.ResourceOptions.merge(args.opts, pulumi.ResourceOptions()))


async def merged_later(args):
    return merged(args)


def comparable(requests):
    """Return the registrations without the callbacks, the places in the source and the order of sets."""
    plain = {key: MessageToDict(request) for key, request in requests.items()}
    for request in plain.values():
        for name in ("transforms", "stateMigrations"):
            request.pop(name, None)
        for urns in (
            request.get("dependencies"),
            *(d.get("urns") for d in request.get("propertyDependencies", {}).values()),
        ):
            (urns or []).sort()
    return plain


@cache
def without_transform(stack, has_parent):
    return comparable(preview(stack, program(route="transforms of a parent" if has_parent else "transforms")))


@pytest.mark.parametrize(
    ("stack", "route", "transform"),
    [
        *((stack, "stack transform", unchanged) for stack in STACKS),
        *((stack, "stack transformation", merged) for stack in STACKS),
        *(("proxmox", route, merged_later) for route in TRANSFORM_ROUTES),
        *(("proxmox", route, unchanged) for route in TRANSFORMATION_ROUTES),
        ("foundation", "transforms", merged),
    ],
)
def test_transform_that_returns_its_input_changes_no_registration(stack, route, transform):
    seen = set()

    def watched(args):
        seen.add((args.type_.rpartition(":")[2], args.name))
        return transform(args)

    requests = comparable(preview(stack, program(watched, route)))
    assert requests == without_transform(stack, route.endswith("parent"))
    assert seen >= {key for key in requests if key[0] != "Stack"}


SIGNATURE = "4dabf18193072939515e22adb298388d"
URN = f"urn:pulumi:lab::talos-stacks::{tokens.CLUSTER}::small"
PROVIDER = "urn:pulumi:lab::talos-stacks::pulumi:providers:proxmoxve::small::id"
SECRET = {SIGNATURE: "1b47061264138c4ac30d75fd1eb44270", "value": "password"}
OUTPUT = {SIGNATURE: "d0e6a833031e9bbcd3f4e8bde6ca49a4", "dependencies": [URN]}
PROPERTIES = {
    "name": "w-1",
    "nothing": None,
    "unknown": rpc.UNKNOWN,
    "secret": SECRET,
    "nested": {"plain": 1, "nothing": None, "secret": SECRET, "list": [SECRET, rpc.UNKNOWN, "plain"]},
    "output": OUTPUT | {"value": {"secret": SECRET, "plain": 1}},
    "unknownSecretOutput": OUTPUT | {"secret": True},
    "nullOutput": OUTPUT | {"value": None},
    "tags": ["talos"],
}
HOOKS = ("beforeCreate", "afterCreate", "beforeUpdate", "afterUpdate", "beforeDelete", "afterDelete", "onError")
OPTIONS = {
    "dependsOn": [URN, f"{URN}2", f"{URN}3"],
    "protect": False,
    "ignoreChanges": ["disks[0].ssd"],
    "replaceOnChanges": ["bios"],
    "version": "1.2.3",
    "aliases": [{"urn": URN}, {"spec": {"name": "old"}}, {"spec": {"noParent": True}}, {"spec": {"parentUrn": URN}}],
    "provider": PROVIDER,
    "customTimeouts": {"create": "1m", "update": "2m", "delete": "3m", "read": "4m"},
    "pluginDownloadUrl": "github://api.github.com/example",
    "retainOnDelete": False,
    "deletedWith": URN,
    "deleteBeforeReplace": False,
    "additionalSecretOutputs": ["key"],
    "providers": {"proxmoxve": PROVIDER},
    "pluginChecksums": {"linux-amd64": "AAEC"},
    "hooks": {kind: [f"{kind} 1", f"{kind} 2"] for kind in HOOKS},
    "import": "pve/121",
    "hideDiff": ["key"],
    "replaceWith": [URN],
    "replacementTrigger": "ovmf",
}


def call(transform, options=OPTIONS, type_token=tokens.PROXMOX_VM, *, is_preview=True):
    """Send a transform one request, as a Pulumi with output values would. Return the inputs and options afterward."""
    values = {"type": type_token, "name": "w-1", "custom": True, "parent": URN, "properties": PROPERTIES}
    request, responses = ParseDict(values | {"options": options}, TransformRequest()), []

    async def declare():
        servicer = await settings._get_callbacks()
        token = servicer.register_transform(transform).token  # before any component exists
        GuardedComponent(tokens.CLUSTER, "small", None)
        features = settings.SETTINGS.monitor_features
        settings.SETTINGS.monitor_features = {*features, resource_pb2.RESOURCE_MONITOR_FEATURE_OUTPUT_VALUES}
        responses.append(await servicer._callbacks[token](request.SerializeToString()))

    run_program(declare, preview=is_preview)
    response = MessageToDict(responses[0])
    return response.get("properties", PROPERTIES), response.get("options", options)


def test_request_of_these_tests_has_every_option():
    assert set(OPTIONS) == {field.json_name for field in resource_pb2.TransformResourceOptions.DESCRIPTOR.fields}


@pytest.mark.parametrize("is_preview", [True, False])
@pytest.mark.parametrize("trigger", ["ovmf", "", {"port": "", "zone": None}, SECRET, rpc.UNKNOWN, [SECRET, 1]])
def test_new_tag_and_timeout_leave_all_other_inputs_and_options_as_they_are(trigger, is_preview):
    def change(args):
        args.props["tags"].append("team")
        del args.props["name"]
        return result(args, opts=args.opts.merge(pulumi.ResourceOptions(custom_timeouts=pulumi.CustomTimeouts("1h"))))

    options = OPTIONS | {"replacementTrigger": trigger}
    expected = {name: value for name, value in PROPERTIES.items() if name != "name"} | {"tags": ["talos", "team"]}
    assert call(change, options, is_preview=is_preview) == (expected, options | {"customTimeouts": {"create": "1h"}})


def test_input_that_a_transform_derives_from_an_output_keeps_its_secrecy_and_its_dependencies():
    def derive(args):
        return result(args, {**args.props, "copy": args.props["unknownSecretOutput"].apply(str)})

    assert call(derive)[0]["copy"] == PROPERTIES["unknownSecretOutput"]


def test_options_that_the_sdk_would_drop_can_be_added():
    def add(args):
        added = {"hide_diffs": ["tags"], "delete_before_replace": False, "retain_on_delete": False}
        return result(args, opts=pulumi.ResourceOptions(**added))

    expected = {"hideDiff": ["tags"], "deleteBeforeReplace": False, "retainOnDelete": False}
    assert call(add, {})[1] == expected


def test_result_without_options_keeps_them():
    assert call(lambda args: pulumi.ResourceTransformResult(args.props, None)) == (PROPERTIES, OPTIONS)


def test_resource_of_the_program_itself_is_not_guarded():
    def unprotect(args):
        opts = copy.copy(args.opts)
        opts.protect = None
        return result(args, {}, opts)

    assert "protect" not in call(unprotect, {"protect": True}, "kubernetes:core/v1:Namespace")[1]
