"""Changing the contract, subnets, name or endpoint of a running cluster."""

import pytest

from tests.components.changes.support import (
    change_of,
    combined,
    errors_for,
    lab_plan,
    network,
    unchanged,
    versions,
    waive,
    warnings,
)
from tests.versions import CONTRACT, PREVIOUS_CONTRACT

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("edit", "message"),
    [
        (
            network(podSubnets=["10.200.0.0/16"]),
            "network.podSubnets: 10.200.0.0/16 is not what this cluster was created with",
        ),
        (
            network(serviceSubnets=["10.112.0.0/12"]),
            "network.serviceSubnets: 10.112.0.0/12 is not what this cluster was created with",
        ),
        (
            versions(contract=PREVIOUS_CONTRACT),
            f"versions.contract: {PREVIOUS_CONTRACT} is not the contract that this cluster was created with"
            f" ({CONTRACT})",
        ),
    ],
)
def test_immutable_setting_is_rejected_with_path_and_value(edit, message):
    (error,) = errors_for(edit)
    assert error.startswith(message)


def test_any_contract_is_accepted_if_the_state_has_none():
    assert errors_for(versions(contract=PREVIOUS_CONTRACT), contract=None) == []


def test_new_endpoint_warns_about_exported_kubeconfigs():
    (warning,) = warnings(change_of(network(vip="127.0.10.6")))
    assert warning.startswith(
        "endpoint: https://127.0.10.6:6443 is not the endpoint in the kubeconfig output (https://127.0.10.5"
    )
    assert "export it again" in warning and "state delete" not in warning


def test_new_cluster_name_warns_of_the_effect_on_the_platform():
    def rename(cluster):
        cluster["name"] = "other"

    assert warnings(change_of(rename)) == [
        "name: other is not the name that this cluster was created with (lab): its pool is another one; restore lab,"
        " unless this is intended"
    ]
    assert warnings(change_of(rename, bootstrapped=False)) == []


def test_firewall_cannot_cut_off_load_balancers_that_reach_the_nodes(patches):
    def firewall(**settings):
        return lambda cluster: cluster.update(firewall={"talosApi": ["127.0.0.0/8"], **settings})

    def errors_between(old, new):
        return errors_for(new, deployed=lab_plan(old, patches), patches=patches)

    closed, opened = firewall(), firewall(workloads={"load-balancers": {"tcp": ["node-ports"]}})
    assert errors_between(unchanged, closed) == []
    (patches / "all/90-cloud.yaml").write_text("cluster: {externalCloudProvider: {enabled: true}}\n")
    for old in (unchanged, opened):
        (error,) = errors_between(old, closed)
        assert "blocks NodePorts" in error and "tcp: [node-ports]" in error
    assert errors_between(unchanged, opened) == errors_between(closed, closed) == []
    assert errors_between(unchanged, combined(closed, waive("firewall-node-ports"))) == []
