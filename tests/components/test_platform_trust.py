"""A platform's credential goes only to a URL that the state has, or that the environment confirms."""

from typing import Any
from unittest.mock import Mock

import pulumi
import pytest
from talos_stacks.components.state.migrations import StateReader

from talos_stacks.core import tokens
from talos_stacks.core.internal_variables import CHECK_DELETION
from talos_stacks.platforms.trust import TRUST_PLATFORM, PlatformApi, check_platform_trust
from talos_stacks.topology import load
from tests.cli.doctor_platforms.support import diagnose, problems
from tests.components.mocked import requests
from tests.components.platforms.sites import SECRETS
from tests.components.stored_state import reading
from tests.e2e.support.small import small_cluster

OLD, NEW = "https://old.example.net", "https://new.example.net"
PROVIDERS = {"proxmox": ("proxmoxve", "endpoint"), "openstack": ("openstack", "authUrl")}
pytestmark = pytest.mark.parametrize("kind", PROVIDERS)


def cluster(kind: str, url: str, *, insecure: bool = False) -> Any:
    raw = small_cluster(kind)
    return raw | {"platform": raw["platform"] | {PROVIDERS[kind][1]: url, "insecure": insecure}}


def state(kind: str, insecure: str = "false") -> list[Any]:
    package, key = PROVIDERS[kind]
    token = f"pulumi:providers:{package}"
    return [{"urn": f"urn:pulumi:a::b::{token}::c", "type": token, "inputs": {key: OLD, "insecure": insecure}}]


@pytest.mark.parametrize(
    ("was_insecure", "url", "insecure", "confirmed", "needed"),
    [
        ("false", f"{OLD}/", False, "", None),
        ("true", OLD, True, "", None),
        ("true", OLD, False, "", None),
        ("false", NEW, False, f"{OLD} {NEW}/", None),
        ("false", NEW, True, f"insecure:{NEW}", None),
        ("false", NEW, False, "yes", NEW),
        ("false", OLD, True, OLD, f"insecure:{OLD}"),
        ("true", NEW, True, NEW, f"insecure:{NEW}"),
    ],
)
def test_confirmation_names_the_url_and_the_missing_verification(
    *, kind: str, was_insecure: str, url: str, insecure: bool, confirmed: str, needed: str | None
) -> None:
    topology = load(cluster(kind, url, insecure=insecure))
    findings = check_platform_trust(topology, state(kind, was_insecure), {TRUST_PLATFORM: confirmed})
    assert [f"{TRUST_PLATFORM}={needed} " in finding.hint for finding in findings] == ([True] if needed else [])


def test_another_platform_needs_confirmation_but_a_new_stack_does_not(kind: str) -> None:
    topology = load(cluster(kind, NEW))
    assert not list(check_platform_trust(topology, [], {}))
    assert list(check_platform_trust(topology, [{"type": tokens.MEMBERSHIP}], {}))


def test_program_stops_before_it_creates_a_provider(kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(StateReader, "read_during", reading(state(kind)))
    monkeypatch.setattr("talos_stacks.components.cluster.secrets_args", Mock(side_effect=AssertionError))
    with pytest.raises(
        pulumi.RunError, match=f"{NEW} would receive the platform's credential, but the state has {OLD}"
    ):
        requests(cluster(kind, NEW), secrets=SECRETS, preview=True)


def test_deletion_check_of_destroy_uses_the_settings_in_the_state(kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(CHECK_DELETION, "yes")
    monkeypatch.setattr(StateReader, "read_during", reading(state(kind)))
    monkeypatch.setattr("talos_stacks.components.cluster.secrets_args", shared := Mock(side_effect=pulumi.RunError))
    with pytest.raises(pulumi.RunError):
        requests(cluster(kind, NEW, insecure=True), secrets=SECRETS, preview=True)
    assert PlatformApi.of_topology(shared.call_args.args[0].plan.topology) == PlatformApi(kind, OLD, insecure=False)


def test_doctor_sends_nothing_to_a_changed_url(kind: str) -> None:
    (message,) = problems(diagnose(Mock(side_effect=AssertionError), cluster(kind, NEW), state(kind)))
    assert f"platform.{PROVIDERS[kind][1]}: {NEW} would receive" in message
