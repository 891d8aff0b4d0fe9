"""The warning that the stack's firewall would block the host that runs Pulumi."""

from ipaddress import IPv4Address

import pytest
from talos_stacks.components.changes import network
from talos_stacks.components.changes.network import check_firewall_lockout, source_address

from tests.machineconfig.stacks import stack

FIREWALL = {"talosApi": "10.1.0.0/16"}


def run_from(monkeypatch, address: str | None) -> None:
    monkeypatch.setattr(network, "source_address", lambda _: IPv4Address(address) if address else None)


def test_blocked_source_address_gets_a_warning(monkeypatch):
    run_from(monkeypatch, "10.2.0.5")
    (warning,) = check_firewall_lockout(stack(firewall=FIREWALL))
    assert warning.startswith("firewall.talosApi: does not include 10.2.0.5, this host's address toward cp1: once the")


@pytest.mark.parametrize("address", ["10.1.0.5", "192.168.1.7", None])
def test_allowed_or_unknown_source_address_gets_no_warning(address, monkeypatch):
    run_from(monkeypatch, address)
    assert check_firewall_lockout(stack(firewall=FIREWALL)) == []


def test_stack_without_a_firewall_gets_no_warning(monkeypatch):
    run_from(monkeypatch, "10.2.0.5")
    assert check_firewall_lockout(stack()) == []


def test_source_address_comes_from_the_route():
    assert source_address(IPv4Address("127.0.0.1")) == IPv4Address("127.0.0.1")
