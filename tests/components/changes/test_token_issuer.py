"""Changing the issuer or the audiences of service account tokens in a running cluster."""

import pytest
from talos_stacks.components.changes.secrets import check_new_issuer, check_tokens_stay_valid

from tests.components.changes.small_stacks import Small, assert_reports
from tests.components.changes.support import (
    change_of,
    combined,
    edit_node,
    errors_for,
    lab_plan,
    network,
    unchanged,
    waive,
    warnings,
    warnings_for,
)
from tests.docs.outputs import assert_documented
from tests.documents import document
from tests.versions import CONTRACT_1_13, DEFAULT

pytestmark = pytest.mark.slow

OLD, NEW = "https://127.0.10.5:6443", "https://tokens.example.net"
NEW_VIP = network(vip="127.0.10.6")


def write_flags(patches, flags):
    (patches / "controlplane/90-issuer.yaml").write_text(f"cluster: {{apiServer: {{extraArgs: {{{flags}}}}}}}\n")


def write_document(patches, **values):
    (patches / "controlplane/90-issuer.yaml").write_text(document("KubeServiceAccountConfig", **values))


@pytest.fixture(params=[DEFAULT, CONTRACT_1_13], ids=["document", "flags"])
def start(request):
    return request.param


@pytest.fixture
def write_issuers(patches, start):
    """A function that writes the accepted issuers, of which the first one signs, in the form of the contract."""

    def write(*issuers):
        if start == CONTRACT_1_13:
            write_flags(patches, f"service-account-issuer: {list(issuers)}, api-audiences: '{OLD},vault'")
        else:
            accepted = {"issuers": list(issuers[1:]), "audiences": [OLD, "vault"]}
            write_document(patches, issuer={"issuerURL": issuers[0]}, accepted=accepted)

    return write


def test_new_endpoint_is_rejected_with_a_document_that_works(patches):
    (error,) = errors_for(NEW_VIP)
    assert error.startswith(f"endpoint: https://127.0.10.6:6443 replaces {OLD} as the issuer and audience of tokens")
    assert f'a KubeServiceAccountConfig with issuer: {{issuerURL: "{OLD}"}}' in error
    assert_documented("endpoint-change-rejected", error)
    write_document(patches, issuer={"issuerURL": OLD})
    assert errors_for(NEW_VIP, patches=patches) == []


def test_new_endpoint_is_rejected_with_flags_that_work_with_contract_1_13(patches):
    (error,) = errors_for(NEW_VIP, start=CONTRACT_1_13)
    assert error.startswith(f"endpoint: https://127.0.10.6:6443 replaces {OLD} as the issuer and audience of tokens")
    patch = error.partition("control plane patch: ")[2].partition(" (docs/")[0]
    (patches / "controlplane/90-issuer.yaml").write_text(patch)
    assert errors_for(NEW_VIP, patches=patches, start=CONTRACT_1_13) == []


def assert_rejected_both_ways(patches, start, line, part):
    (added,) = errors_for(unchanged, patches=patches, start=start)
    assert added.startswith(f"patches/controlplane/90-issuer.yaml:{line} (lab-controlplane-01, ")
    (removed,) = errors_for(unchanged, deployed=lab_plan(unchanged, patches, start), start=start)
    assert all(f"no longer accepts the {part}" in error for error in (added, removed))


@pytest.mark.parametrize(
    ("values", "line", "part"),
    [({"issuer": {"issuerURL": NEW}}, 4, "issuer"), ({"accepted": {"audiences": ["vault"]}}, 5, "audiences")],
)
def test_document_that_invalidates_tokens_is_rejected_both_ways(patches, values, line, part):
    write_document(patches, **values)
    assert_rejected_both_ways(patches, DEFAULT, line, part)


@pytest.mark.parametrize(
    ("flags", "part"), [(f"service-account-issuer: '{NEW}'", "issuer"), ("api-audiences: vault", "audiences")]
)
def test_flag_that_invalidates_tokens_is_rejected_both_ways(patches, flags, part):
    write_flags(patches, flags)
    assert_rejected_both_ways(patches, CONTRACT_1_13, 1, part)


def test_held_control_plane_blocks_only_the_step_whose_tokens_it_would_reject(patches, start, write_issuers):
    hold = edit_node(0, hold=True)
    write_issuers(OLD, NEW)
    assert errors_for(hold, patches=patches, start=start) == []
    write_issuers(NEW, OLD)
    errors = errors_for(hold, patches=patches, start=start)
    assert "out of the change of the service account issuer" in "\n".join(errors)


def test_issuer_changes_in_steps_without_a_finding(patches, start, write_issuers):
    deployed = lab_plan(start=start)
    for issuers in ([OLD, NEW], [NEW, OLD], [NEW]):
        write_issuers(*issuers)
        assert warnings_for(unchanged, deployed=deployed, patches=patches, start=start) == []
        deployed = lab_plan(unchanged, patches, start)


def test_issuer_that_others_do_not_accept_yet_warns(patches, start, write_issuers):
    write_issuers(NEW, OLD)
    (warning,) = warnings_for(unchanged, patches=patches, start=start)
    assert "some API servers reject the tokens of the new issuer" in warning


def test_waiver_accepts_the_change_and_warns_afterward():
    assert errors_for(combined(NEW_VIP, waive("token-issuer"))) == []
    assert warnings(change_of(waive("token-issuer"))) == [
        "waivers[0].check: token-issuer matches no finding; remove the waiver"
    ]


def with_issuer(issuer, keys=frozendict(), names="cp1", accepted=()):
    patch = f"apiVersion: v1alpha1\nkind: KubeServiceAccountConfig\nissuer:\n  issuerURL: {issuer}\n"
    patch += f"accepted: {{issuers: {list(accepted)}, audiences: {list(accepted)}}}" if accepted else ""
    return Small(names, keys, {"controlplane/70-issuer.yaml.j2": patch})


def test_lost_issuer_of_a_patch_is_not_blamed_on_a_new_endpoint(between):
    change = between(with_issuer(NEW), Small("cp1", {"network.vip": "10.30.0.6"}))
    assert_reports(check_tokens_stay_valid(change), "no longer accepts the issuer that it uses now")


def test_issuer_that_is_a_secret_is_not_compared_with_its_placeholder(between):
    def flag(value):
        patch = f"cluster:\n  apiServer:\n    extraArgs:\n      service-account-issuer: {value}"
        return Small("cp1", {"versions": CONTRACT_1_13}, {"controlplane/70-issuer.yaml.j2": patch})

    assert_reports(check_tokens_stay_valid(between(flag(NEW), flag('{{ secret("issuer") }}'))))


def test_only_control_plane_changes_its_issuer_in_one_step(between):
    change = between(with_issuer(OLD), with_issuer(NEW, accepted=[OLD]))
    assert_reports([*check_tokens_stay_valid(change), *check_new_issuer(change)])
