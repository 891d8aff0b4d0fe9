"""Changing the contract, subnets, name or endpoint of a running cluster."""

import pytest

from tests.components.changes.support import change_of, errors_for, network, versions, warnings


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
            versions(contract="v1.12"),
            "versions.contract: v1.12 is not the contract that this cluster was created with (v1.13)",
        ),
    ],
)
def test_immutable_setting_is_rejected_with_path_and_value(edit, message):
    (error,) = errors_for(edit)
    assert error.startswith(message)


def test_any_contract_is_accepted_if_the_state_has_none():
    assert errors_for(versions(contract="v1.12"), contract=None) == []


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
