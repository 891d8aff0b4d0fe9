"""Changes of a cluster whose own patches choose the installer, or leave out a default."""

from dataclasses import replace

import pytest
from talos_stacks.components.changes.change import Observations
from talos_stacks.components.changes.kubernetes_version import check_talos_platform_kept
from talos_stacks.components.changes.read_once import check_breaking_changes

from tests.components.changes.small_stacks import Small, assert_reports, waivers
from tests.documents import document
from tests.versions import TALOS

PINNED_INSTALLER = (
    document("UnattendedInstallConfig", installer={"image": f"factory.talos.dev/hcloud-installer/{'4' * 64}:{TALOS}"})
    + "provisioning: { diskSelector: { match: {{ facts.install_expression | flow }} } }\n"
)


def test_installer_of_another_platform_is_rejected_only_once_it_is_unpinned(between):
    pinned = Small("cp1", waivers("installer"), {"all/70-own.yaml.j2": PINNED_INSTALLER})
    assert_reports(check_talos_platform_kept(between(pinned, pinned)))
    assert_reports(check_talos_platform_kept(between(pinned, Small("cp1"))), "metal differs from hcloud")


@pytest.mark.parametrize(
    ("keys", "error"),
    [({}, "network.dnsDomain: cluster.local is not"), (waivers("breaking-change", value="cluster.local"), "")],
)
def test_omitted_dns_domain_is_named_and_waived_as_the_default(between, keys, error):
    change = between(Small("cp1", {"network.dnsDomain": "corp.internal"}), Small("cp1", keys))
    lines = change.state.nodes["cp1"].text.splitlines(keepends=True)
    omitted = "".join(line for line in lines if "dnsDomain:" not in line)
    change = replace(change, observed=Observations(configs_with_secrets={"cp1": omitted}))
    assert_reports(check_breaking_changes(change), error)
