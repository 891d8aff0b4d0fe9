"""Compare with every recorded result of the real Talos provider and of talosctl validate."""

import json
import re
from typing import Any

import pytest

from talos_stacks.machinery import ConfigError, generate_configuration, parse_configuration, validate
from tests.machinery.golden import CASES, NAMES, arguments, documents
from tests.shared import shared

ACCEPTED_BY_NEWER_TALOS = "extra-args-list-value"
"""A case that the provider's bundled library rejects, but Talos accepts since 1.13.6."""
GENERATED = [case for case in CASES if "documents" in case]
GENERATION_ERRORS = {
    "empty-patch": "patch 0.*no such file",
    "comment-only-patch": "JSON patch cannot be applied to a multi-document config",
    "json-patch": "JSON patch cannot be applied to a multi-document config",
    "error-unknown-key": r"line 3: machine.network.hostnam is an unknown key",
    "error-wrong-type": r"line 3: machine.install.wipe must be true or false",
    "error-list-for-map": r"line 3: machine.sysctls must be a map",
    "error-unknown-kind": "unknown document kind NoSuchConfig",
    "error-bad-yaml": "invalid YAML",
    "error-duplicate-key": 'line 4: the key "wipe" is already defined at line 3',
    "error-tab-indent": "invalid YAML.*cannot start any token",
    "error-cluster-endpoint-without-scheme": r"no scheme.*https://192\.168\.1\.120:6443",
}
VALIDATION_ERRORS = {
    "inline-manifests-merge-by-name": 'the name "cilium" is defined twice',
    "multi-document-user-volume": "minSize or maxSize is missing",
    "documents-merge-by-kind-and-name": "diskSelector.match is missing",
    "hostname-document-without-auto-off": "auto and hostname are mutually exclusive",
    "hostname-v1alpha1-on-1.13": "machine.network.hostname is also set",
    "hostname-document-on-1.11": "machine.features.stableHostname is also set",
}


def test_recording_matches_the_shared_copy() -> None:
    copy = shared("golden/machine-configuration.json").read_text(encoding="utf-8")
    assert json.loads(copy) == CASES


@pytest.mark.parametrize("case", CASES, ids=NAMES)
def test_generated_config_matches_the_provider(case: dict[str, Any]) -> None:
    if "documents" in case:
        assert documents(generate_configuration(arguments(case))) == case["documents"]
    elif case["name"] == ACCEPTED_BY_NEWER_TALOS:
        assert "- A\n" in generate_configuration(arguments(case))
    else:
        with pytest.raises(ConfigError) as caught:
            generate_configuration(arguments(case))
        assert re.search(GENERATION_ERRORS[case["name"]], str(caught.value))


@pytest.mark.parametrize("case", GENERATED, ids=[case["name"] for case in GENERATED])
def test_validation_result_matches_talosctl(case: dict[str, Any]) -> None:
    configuration = parse_configuration(generate_configuration(arguments(case)))
    if case["talosctl_validate"] == "ok":
        validate(configuration)
    else:
        with pytest.raises(ConfigError) as caught:
            validate(configuration)
        assert VALIDATION_ERRORS[case["name"]] in str(caught.value)
        assert len(caught.value.problems) == 1
