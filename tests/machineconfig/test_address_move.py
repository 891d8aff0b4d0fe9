"""The config with which etcd advertises a moving node's old and new address."""

import pytest

from talos_stacks.machineconfig.link_settings import link_settings
from talos_stacks.machineconfig.network_changes import has_static_address, with_etcd_at
from talos_stacks.machinery import parse_configuration

MAIN = """version: v1alpha1
machine: {type: controlplane, network: {interfaces: [{interface: eth0, addresses: [%s]}%s]}}
cluster: {etcd: {%s}}
"""
LOOPBACK_DOCUMENT = "---\napiVersion: v1alpha1\nkind: LinkConfig\nname: lo\naddresses: [{address: 192.0.2.1/32}]\n"


def advertising(*addresses, own="10.0.0.1/24", interfaces="", etcd="advertisedSubnets: [10.0.0.0/24]", documents=""):
    config = parse_configuration(MAIN % (own, interfaces, etcd) + documents)
    return parse_configuration(with_etcd_at(config, addresses).text)


def on_loopback(config):
    return [[str(address) for address in link.addresses] for link in link_settings(config) if link.name == "lo"]


def test_only_the_address_that_no_link_has_goes_on_the_loopback_link():
    config = advertising("10.0.0.1", "10.1.0.1")
    assert on_loopback(config) == [["10.1.0.1/32"]] and has_static_address(config, "10.0.0.1")
    assert config.find("cluster", "etcd", "advertisedSubnets") == ["10.0.0.0/24", "10.0.0.1/32", "10.1.0.1/32"]
    assert not config.of_kind("LinkConfig") and not config.find("cluster", "etcd", "listenSubnets")


@pytest.mark.parametrize(
    "existing", [{"documents": LOOPBACK_DOCUMENT}, {"interfaces": ", {interface: lo, addresses: [192.0.2.1/32]}"}]
)
def test_configured_loopback_link_is_extended(existing):
    assert on_loopback(advertising("10.1.0.1", **existing)) == [["192.0.2.1/32", "10.1.0.1/32"]]


def test_own_listen_subnets_also_select_the_address():
    etcd = "advertisedSubnets: ['fd00::/64'], listenSubnets: ['fd00::/64']"
    config = advertising("fd01::1", own="'fd00::1/64'", etcd=etcd)
    assert config.find("cluster", "etcd", "listenSubnets") == ["fd00::/64", "fd01::1/128"]
