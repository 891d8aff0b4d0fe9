"""The stack that a command uses when none is named."""

import shutil

import pytest

from talos_stacks.cli.options import Options, selected_stack_ref


@pytest.mark.parametrize(("stacks", "default"), [(["home"], "home"), (["home", "lab"], "lab")])
def test_only_stack_of_a_project_is_the_default(checkout, stacks, default):
    example = (checkout / "Pulumi.lab.yaml").rename(checkout / "example.yaml")
    for name in stacks:
        shutil.copy(example, checkout / f"Pulumi.{name}.yaml")
    assert selected_stack_ref(Options()).name == default


@pytest.mark.parametrize("command", [("destroy", "--yes"), ("etcd", "key", "--rotate")])
def test_unconfirmed_change_needs_the_name_of_the_stack(checkout, run, command):
    (checkout / "Pulumi.lab.yaml").rename(checkout / "Pulumi.home.yaml")
    error = f"error: {command[-1]} changes the stack without asking, so name it: --stack home\n"
    assert run(*command) == (1, "", error)
