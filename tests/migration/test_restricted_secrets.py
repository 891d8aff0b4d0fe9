"""When a use of a secret in a pull request counts as one that the target branch already has."""

from dataclasses import replace
from functools import cache

import pytest

from talos_stacks.engine.pull_request.guard import check_secret_uses
from talos_stacks.machineconfig import Patch
from talos_stacks.machineconfig.placeholder import placeholder
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.migration.restricted_secrets import credential_warnings, restricted_uses
from talos_stacks.topology import load
from tests.checkout import ROOT
from tests.e2e.support.small import small_cluster

COPY = "- {op: copy, from: /machine/env/A, path: /machine/env/B}"


@cache
def base_plan():
    return unchecked_plan(load(small_cluster("bare-metal")), ROOT / "patches")[0]


def plan_with(text, names=("password",)):
    """Return a plan whose only patch has called ``secret()`` with these names."""
    patch = Patch("all/70-own.yaml.j2", text.replace("SECRET", placeholder("password")), frozenset(names))
    return replace(base_plan(), patches={"small-worker": (patch,)})


def needs_review(request, target=""):
    return bool(check_secret_uses({"prod": [plan_with(target)]}, {"prod": [request]}, {}))


@pytest.mark.parametrize(
    ("target", "changed", "expected"),
    [
        (COPY, COPY, False),
        (COPY, COPY.replace("env/B", "install/disk"), True),
        (COPY, COPY.replace("env/A", "token"), True),
        ("machine: {install: {disk: SECRET}}", "machine: {install: {disk: a-SECRET}}", True),
        ("machine: {nodeLabels: {SECRET: a}}", "machine: {nodeLabels: {SECRET: b}}", False),
        ("machine: {certSANs: [SECRET]}", "machine: {certSANs: [a, SECRET]}", False),
    ],
)
def test_reviewed_use_covers_only_the_same_text_in_the_same_field(target, changed, expected):
    assert needs_review(plan_with(changed), target) is expected


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("machine: {from: a}", False),
        ("- {op: add, path: /machine/env, value: {from: a}}", False),
        ("- {op: copy, from: /machine/token}", True),
        ("kind: OfALaterRelease\npassword: SECRET", False),
        ("kind: KubeNodeConfig\nannotations: {password: SECRET}", False),
    ],
)
def test_copy_needs_review_but_a_key_named_from_or_password_does_not(text, expected):
    assert needs_review(plan_with(text)) is expected


def test_copy_needs_no_review_in_a_stack_without_secrets():
    assert not needs_review(plan_with(COPY, names=()))


def test_placeholder_that_no_value_will_replace_needs_no_review():
    assert not needs_review(plan_with("machine: {install: {disk: SECRET}}", names=["other"]))


def test_only_a_credential_of_the_program_gets_a_warning():
    (warning,) = credential_warnings(plan_with("", names=["password", "snapshotIdentity"]))
    assert "snapshotIdentity" in str(warning)


def test_credential_in_a_patch_that_is_no_yaml_still_counts():
    plan = plan_with("machine: {env: [SECRET")
    assert [use.secret for use in restricted_uses(plan, ["password"])] == ["password"]
