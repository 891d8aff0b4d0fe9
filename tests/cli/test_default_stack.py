"""The stack and the project that a command uses when none is named."""

import shutil

import pytest

from talos_stacks.cli.options import Options, selected_stack_ref


def test_only_stack_of_a_project_is_the_default(checkout):
    (checkout / "Pulumi.lab.yaml").rename(checkout / "Pulumi.home.yaml")
    assert selected_stack_ref(Options()).name == "home"


@pytest.mark.parametrize("command", ["destroy --yes", "status", "rehearse", "lab down", "kubectl get nodes"])
def test_no_name_makes_one_of_several_stacks_the_default(checkout, run, command):
    shutil.copy(checkout / "Pulumi.lab.yaml", checkout / "Pulumi.prod.yaml")
    error = "error: the project has several stacks, so name one with --stack: lab, prod\n"
    assert run(*command.split()) == (1, "", error)


def test_project_without_a_stack_has_no_default(checkout, run):
    (checkout / "Pulumi.lab.yaml").unlink()
    code, _, error = run("lab", "start")
    assert code == 1 and "there is no stack file in" in error


@pytest.mark.parametrize("command", [("destroy", "--yes"), ("etcd", "key", "--rotate")])
def test_unconfirmed_change_needs_the_name_of_the_stack(checkout, run, command):
    error = f"error: {command[-1]} changes the stack without asking, so name it: --stack lab\n"
    assert run(*command) == (1, "", error)


@pytest.mark.parametrize("command", ["check", "status --stack prod", "lab down --all", "new --from prod copy"])
def test_checkout_of_the_installation_is_no_default_project(tmp_path, monkeypatch, run, command):
    monkeypatch.chdir(tmp_path)
    code, _, error = run(*command.split())
    assert code == 1 and "there is no project in" in error
