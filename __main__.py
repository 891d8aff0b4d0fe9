"""The Pulumi program: deploy the foundation, the cluster or both, as the stack file describes them."""

import sys

if sys.version_info < (3, 15):  # noqa: UP036 - `pulumi install` takes any Python, and an older one cannot parse the package
    sys.exit("talos-stacks needs Python 3.15 or newer, but .venv has an older one; create it again with Python 3.15")

import pulumi

import talos_stacks

talos_stacks.tune_process()
stack = talos_stacks.load_stack()

if stack.foundation:
    foundation = talos_stacks.Foundation(stack.foundation.name, stack.foundation)
    pulumi.export("foundation", foundation.outputs)

if stack.cluster:
    cluster = talos_stacks.Cluster(stack.cluster.name, stack.cluster)
    for name, value in cluster.outputs.items():
        pulumi.export(name, value)
