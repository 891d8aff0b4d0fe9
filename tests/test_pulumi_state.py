"""Decoding of URNs and secrets in the Pulumi state."""

import json

from talos_stacks.pulumi_state import SIGNATURE_KEY, of_type, resource_kind, resource_name, reveal, urn_type

APPLY = "talos:machine/configurationApply:ConfigurationApply"
RESOURCE = {"urn": f"urn:pulumi:lab::talos-stacks::talos-stacks:index:BringUp${APPLY}::cp-01", "type": APPLY}


def secret(**content):
    return {SIGNATURE_KEY: "1b47061264138c4ac30d75fd1eb44270", **content}


def test_name_and_type_exclude_the_parents():
    assert resource_name(RESOURCE) == "cp-01"
    assert urn_type(RESOURCE["urn"]) == APPLY
    assert resource_kind(RESOURCE) == "ConfigurationApply"


def test_of_type_matches_the_whole_token():
    assert list(of_type([{"type": "other:index:ConfigurationApply"}, RESOURCE, {}], APPLY)) == [RESOURCE]


def test_reveal_unwraps_nested_secrets():
    outer = secret(plaintext=json.dumps({"key": secret(plaintext='"value"')}))
    assert reveal({"items": [outer, 1]}) == {"items": [{"key": "value"}, 1]}


def test_reveal_never_returns_ciphertext():
    assert reveal({"key": secret(ciphertext="v1:abc")}) == {"key": None}
