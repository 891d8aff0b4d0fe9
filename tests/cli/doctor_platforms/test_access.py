"""When `doctor` contacts a platform, and what it reports if it cannot."""

import json
import shutil
from unittest.mock import Mock

import httpx
import pytest

from talos_stacks.findings import Severity
from tests.cli.doctor_platforms.support import diagnose, problems
from tests.cli.support import ROOT
from tests.components.platforms.sites import KINDS, SECRETS
from tests.e2e.support.small import small_cluster

SECRET_OF = {"openstack": "openstackSecret", "proxmox": "proxmoxApiToken", "scaleway": "scalewaySecretKey"}


@pytest.mark.parametrize("stack", ["homelab", "openstack", "staging", "staging-foundation"])
def test_example_stack_without_secrets_contacts_no_platform(stack, checkout, run, monkeypatch):
    shutil.copytree(ROOT / "patches", checkout / "patches", dirs_exist_ok=True)
    for file in ROOT.glob("Pulumi.*.yaml"):
        shutil.copy(file, checkout)
    monkeypatch.setattr("talos_stacks.engine.doctor.backend.find_tool", lambda _: None)
    monkeypatch.setattr(httpx.HTTPTransport, "handle_request", Mock(side_effect=OSError))
    monkeypatch.setattr(httpx, "AsyncClient", None)
    last = json.loads(run("doctor", "--stack", stack, "--output", "json")[1])[-1]
    assert last["state"] == "notice" and last["message"].startswith("not checked: the stack has no ")


def test_lab_does_not_contact_the_real_platform(monkeypatch):
    monkeypatch.setenv("LAB_STACK", "small")
    results = diagnose(Mock(side_effect=AssertionError), small_cluster("proxmox"))
    assert problems(results, Severity.WARNING) == ["not checked: the lab only simulates the platform"]


@pytest.mark.parametrize("kind", KINDS)
def test_unreachable_platform_is_one_failure_with_a_fix(kind):
    (result,) = diagnose(Mock(side_effect=httpx.ConnectError("no route")), small_cluster(kind))
    assert result.severity == Severity.ERROR and result.message.endswith("no route; nothing else was checked")
    assert "network path" in result.hint


@pytest.mark.parametrize("kind", KINDS)
def test_rejected_secret_is_named_but_never_shown(kind):
    key = SECRET_OF[kind]
    secret = "correct horse" if kind == "openstack" else SECRETS[key]
    body = {"error": {"message": f"bad {secret}"}, "message": f"bad {secret}"}
    (result,) = diagnose(lambda _: httpx.Response(401, json=body), small_cluster(kind), **{key: secret})
    assert result.severity == Severity.ERROR and f"config set --secret {key} --stack small" in result.hint
    assert secret.rpartition("=")[2] not in result.message


@pytest.mark.parametrize("kind", ["proxmox", "scaleway"])
@pytest.mark.parametrize("value", ["hunter2", "root@pam!a=hunter2\n", "hünter2"])
def test_malformed_secret_is_not_sent_or_shown(kind, value):
    (message,) = problems(diagnose(Mock(side_effect=AssertionError), small_cluster(kind), **{SECRET_OF[kind]: value}))
    assert message.startswith(f"{SECRET_OF[kind]} is not ") and "nter2" not in message


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("body", ["<html>", "{}", '{"data": 1, "token": {}}'])
def test_another_web_server_causes_no_traceback(kind, body):
    results = diagnose(lambda _: httpx.Response(200, text=body), small_cluster(kind))
    assert problems(results) or problems(results, Severity.WARNING)
