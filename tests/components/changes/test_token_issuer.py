"""Changing the issuer or the audiences of service account tokens in a running cluster."""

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
    warnings_for,
)

OLD, NEW = "https://127.0.10.5:6443", "https://tokens.example.net"
NEW_VIP = network(vip="127.0.10.6")
DOCUMENTS = versions(talos="v1.14.1", contract="v1.14")


def write_flags(patches, flags):
    (patches / "controlplane/90-issuer.yaml").write_text(f"cluster: {{apiServer: {{extraArgs: {{{flags}}}}}}}\n")


def test_new_endpoint_is_rejected_with_a_patch_that_works(patches):
    (error,) = errors_for(NEW_VIP)
    assert error.startswith(f"endpoint: https://127.0.10.6:6443 replaces {OLD} as the issuer and audience of tokens")
    patch = error.partition("control plane patch: ")[2].partition(" (docs/")[0]
    (patches / "controlplane/90-issuer.yaml").write_text(patch)
    assert errors_for(NEW_VIP, patches=patches) == []


def test_document_keeps_the_issuer_with_contract_1_14(patches):
    options = {"deployed": lab_plan(DOCUMENTS), "contract": "v1.14", "talos": "v1.14.1"}
    (error,) = errors_for(combined(DOCUMENTS, NEW_VIP), **options)
    assert f'a KubeServiceAccountConfig with issuer: {{issuerURL: "{OLD}"}}' in error
    (patches / "controlplane/90-issuer.yaml").write_text(
        f'apiVersion: v1alpha1\nkind: KubeServiceAccountConfig\nissuer: {{issuerURL: "{OLD}"}}\n'
    )
    assert errors_for(combined(DOCUMENTS, NEW_VIP), patches=patches, **options) == []


@pytest.mark.parametrize(
    ("flags", "part"), [(f"service-account-issuer: '{NEW}'", "issuer"), ("api-audiences: vault", "audiences")]
)
def test_flag_that_invalidates_tokens_is_rejected_both_ways(patches, flags, part):
    write_flags(patches, flags)
    (added,) = errors_for(unchanged, patches=patches)
    assert added.startswith("patches/controlplane/90-issuer.yaml:1 (lab-controlplane-01, ")
    (removed,) = errors_for(unchanged, deployed=lab_plan(unchanged, patches))
    assert all(f"no longer accepts the {part}" in error for error in (added, removed))


def test_held_control_plane_blocks_only_the_step_whose_tokens_it_would_reject(patches):
    def hold(cluster):
        cluster["nodes"][0]["hold"] = True

    write_flags(patches, f"service-account-issuer: {[OLD, NEW]}")
    assert errors_for(hold, patches=patches) == []
    write_flags(patches, f"service-account-issuer: {[NEW, OLD]}")
    assert "out of the change of the service account issuer" in "\n".join(errors_for(hold, patches=patches))


def test_issuer_changes_in_steps_without_a_finding(patches):
    deployed = lab_plan()
    for issuers in ([OLD, NEW], [NEW, OLD], [NEW]):
        write_flags(patches, f"service-account-issuer: {issuers}, api-audiences: '{OLD},vault'")
        assert warnings_for(unchanged, deployed=deployed, patches=patches) == []
        deployed = lab_plan(unchanged, patches)


def test_issuer_that_others_do_not_accept_yet_warns(patches):
    write_flags(patches, f"service-account-issuer: {[NEW, OLD]}")
    (warning,) = warnings_for(unchanged, patches=patches)
    assert "some API servers reject the tokens of the new issuer" in warning


def test_waiver_accepts_the_change_and_warns_afterward():
    assert errors_for(combined(NEW_VIP, waive("token-issuer"))) == []
    assert warnings(change_of(waive("token-issuer"))) == [
        "waivers[0].check: token-issuer matches no finding; remove the waiver"
    ]
