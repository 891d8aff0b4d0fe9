"""A stack file needs no key that follows from other keys, and one that has such a key means the same."""

import pytest
import yaml

from talos_stacks.topology import TopologyError, load
from talos_stacks.topology.claims import duplicate_claims
from tests.checkout import ROOT


def example(name):
    return yaml.safe_load((ROOT / f"Pulumi.{name}.yaml").read_text())["config"]["talos-stacks:cluster"]


def errors(cluster):
    with pytest.raises(TopologyError) as raised:
        load(cluster)
    return [str(finding) for finding in raised.value.findings]


def test_secrets_are_generated_by_default():
    cluster = example("lab")
    assert "secrets" not in cluster
    assert load(cluster) == load(cluster | {"secrets": {"generate": True}})


def test_pci_device_needs_no_list_of_mappings():
    cluster = example("homelab")
    assert "pciMappings" not in cluster["platform"]
    derived = load(cluster)
    cluster["platform"]["pciMappings"] = ["gpu0"]
    assert (derived.nodes, derived.warnings) == (load(cluster).nodes, ())


def test_endpoint_defaults_to_the_only_load_balancer():
    cluster = example("staging")
    assert "endpoint" not in cluster
    assert load(cluster).endpoint.url == "https://172.16.20.5:6443"


def test_two_stacks_claim_the_same_default_endpoint():
    findings = duplicate_claims(*(load(example("staging"), stack=stack) for stack in ("one", "two")))
    assert any(str(finding).startswith("endpoint: 172.16.20.5:6443") for finding in findings)


def test_load_balancer_beside_a_vip_needs_an_endpoint():
    (error,) = errors(example("homelab") | {"apiServer": {"loadBalancers": ["192.168.1.10"]}})
    assert error.startswith("endpoint: is required because apiServer.loadBalancers and network.vip are both set")


def test_invalid_load_balancer_is_the_only_error():
    (error,) = errors(example("staging") | {"apiServer": {"loadBalancers": ["172.16.20.500"]}})
    assert error.startswith("apiServer.loadBalancers[0]: ")


def test_kubeadm_migration_does_not_guess_the_endpoint_of_its_clients():
    cluster = example("takeover")
    del cluster["endpoint"]
    (error,) = errors(cluster)
    assert error.startswith("endpoint: is required because the kubeconfigs of the kubeadm cluster already use one")
