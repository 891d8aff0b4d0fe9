"""Programs with transforms, and the ways to register one."""

import pulumi
from talos_stacks.components.cluster import Cluster
from talos_stacks.components.foundation import Foundation
from talos_stacks.components.stack import load_stack

from tests.components.mocked import run_program
from tests.components.platforms.sites import KINDS, SECRETS
from tests.components.scaleway import outputs
from tests.e2e.support.small import small_cluster
from tests.topology.samples import staging

STACKS = ("bare-metal", *KINDS, "foundation")
TRANSFORM_ROUTES = ("stack transform", "transforms", "transforms of a parent")
TRANSFORMATION_ROUTES = ("stack transformation", "transformations", "transformations of a parent")


def result(args, props=None, opts=None):
    """Return the result of a transform or of a transformation. By default, it has the arguments."""
    is_transform = isinstance(args, pulumi.ResourceTransformArgs)
    kind = pulumi.ResourceTransformResult if is_transform else pulumi.ResourceTransformationResult
    return kind(args.props if props is None else props, opts or args.opts)


def adding(is_selected, **options):
    """Return a transform that merges options into those of the types that it selects."""

    def add(args):
        return result(args, opts=args.opts.merge(pulumi.ResourceOptions(**options))) if is_selected(args) else None

    return add


def program(transform=None, route="stack transform"):
    """Return a program that declares the stack file's cluster or foundation under a transform."""

    def declare():
        option, _, owner = route.partition(" of ")
        opts = pulumi.ResourceOptions()
        if transform and route == "stack transform":
            pulumi.runtime.register_resource_transform(transform)
        elif transform and route == "stack transformation":
            pulumi.runtime.register_stack_transformation(transform)
        elif transform:
            opts = pulumi.ResourceOptions(**{option: [transform]})
        if owner:
            opts = pulumi.ResourceOptions(parent=pulumi.ComponentResource("company:index:Platform", "own", None, opts))
        stack = load_stack(pulumi.Config())
        if stack.foundation:
            Foundation("small", stack.foundation, opts, config=pulumi.Config())
        else:
            Cluster("small", stack.cluster, opts)

    return declare


def preview(stack, declare, engine=None):
    """Return the registrations of the first preview of a foundation, or of the small cluster on a platform."""
    config = {"foundation": staging()} if stack == "foundation" else {"cluster": small_cluster(stack)}
    if stack == "bare-metal":
        config["cluster"]["network"]["interface"] = "eth0"
    return run_program(
        declare,
        config={f"talos-stacks:{key}": value for key, value in config.items()},
        secrets={f"talos-stacks:{key}": value for key, value in SECRETS.items()},
        outputs=outputs,
        stack="small",
        preview=True,
        engine=engine,
    ).requests
