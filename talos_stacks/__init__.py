"""Build and operate Talos Linux Kubernetes clusters with Pulumi.

Existing projects call the functions below. Never add a submodule with one of their names: importing it would replace
the function.
"""

import runpy

from talos_stacks import deprecated

deprecated.install()


def program() -> None:
    """Run the Pulumi program for the current stack."""
    from talos_stacks.components import run_program

    run_program()


def command() -> None:
    """Run ``talos-stacks``."""
    runpy.run_module("talos_stacks.cli", run_name="__main__")


def lab() -> None:
    """Run ``talos-stacks-lab``."""
    runpy.run_module("talos_stacks.simulator", run_name="__main__")


def pulumi() -> None:
    """Run ``talos-stacks-pulumi``."""
    runpy.run_module("talos_stacks.pulumi_cli", run_name="__main__")


def provider() -> None:
    """Serve the talos-lifecycle provider. Pulumi starts it through provider/pulumi-resource-talos-lifecycle."""
    runpy.run_module("talos_stacks.lifecycle.provider", run_name="__main__")
