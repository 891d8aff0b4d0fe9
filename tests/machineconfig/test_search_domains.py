"""An empty list of search domains reaches the node, or `check` says why not."""

import re

import pytest

from talos_stacks.machineconfig.version_changes.table import NO_SEARCH_DOMAINS
from tests.machineconfig.queries import findings_of
from tests.machineconfig.stacks import IN_FIELDS
from tests.versions import CONTRACT_1_13, DEFAULT


@pytest.mark.parametrize("versions", [CONTRACT_1_13, IN_FIELDS, DEFAULT], ids=["talos-1.13", "fields", "documents"])
def test_empty_field_has_a_warning_that_names_a_form_without_findings(tmp_path, versions):
    (warning,) = findings_of(tmp_path / "field", "machine: {network: {searchDomains: []}}", versions=versions)
    assert warning.startswith("warning: ") and "an empty list has no effect" in warning
    assert findings_of(tmp_path / "document", re.search("`(.*)`", warning)[1], versions=versions) == []


def test_release_that_drops_the_empty_list_of_the_document_has_a_warning(tmp_path):
    (warning,) = findings_of(tmp_path, NO_SEARCH_DOMAINS, versions=IN_FIELDS | {"talos": "v1.14.0"})
    assert "because Talos v1.14.0 drops it; use Talos v1.14.1 or newer [empty-search-domains]" in warning


def test_own_nameserver_field_still_conflicts_with_the_document(tmp_path):
    patch = f"machine: {{network: {{nameservers: [192.0.2.53]}}}}\n---\n{NO_SEARCH_DOMAINS}"
    findings = findings_of(tmp_path, patch, versions=IN_FIELDS)
    assert any(line.startswith("error: ") and line.endswith("[document-and-field]") for line in findings)
