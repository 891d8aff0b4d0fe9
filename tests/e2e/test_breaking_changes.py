"""The state remembers what a revert may restore, and what upgraded nodes keep. The tests share one cluster."""

import json
from collections.abc import Iterator

import pytest

from talos_stacks.core import tokens
from tests.e2e.support.certificates import export_state
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small_cluster
from tests.versions import CONTRACT_1_13, TALOS

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

NODE = "small-controlplane"
VOLUME = {"disk": "data", "minSize": "100GiB", "filesystem": "ext4", "roles": ["controlplane"]}


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    lab = Rehearsal(tmp_path_factory.mktemp("cluster"))
    lab.topology = small_cluster("bare-metal") | {"versions": dict(CONTRACT_1_13), "images": {}, "manifests": {}}
    lab.topology["nodes"] = [lab.node(NODE) | {"disks": {"data": {"serial": "D1"}}}]
    lab.topology["platform"]["volumes"] = {"local": dict(VOLUME)}
    lab.topology["network"]["dnsDomain"] = "corp.internal"
    lab.save()
    with lab.deployed():
        yield lab


def change(lab: Rehearsal, domain: str, filesystem: str, *waived: str) -> None:
    lab.topology["network"]["dnsDomain"] = domain
    lab.topology["platform"]["volumes"]["local"]["filesystem"] = filesystem
    lab.topology["waivers"] = [{"check": check, "reason": "planned"} for check in waived]
    lab.save()


def test_waived_changes_are_reverted_without_a_waiver(lab: Rehearsal) -> None:
    change(lab, "cluster.local", "xfs")
    assert "2 errors; nothing was changed" in lab.up(fails=True)
    change(lab, "cluster.local", "xfs", "breaking-change")
    lab.up()
    change(lab, "corp.internal", "ext4")
    lab.up()
    change(lab, "cluster.local", "xfs")
    assert "2 errors; nothing was changed" in lab.up(fails=True)
    change(lab, "corp.internal", "ext4")


def test_other_cluster_id_is_rejected(lab: Rehearsal) -> None:
    lab.patch("all/70-id.yaml", f"cluster: {{id: {'A' * 43}=}}\n")
    change(lab, "corp.internal", "ext4", "machine-secrets")
    output = lab.up(fails=True)
    (lab.project / "patches/all/70-id.yaml").unlink()
    change(lab, "corp.internal", "ext4")
    assert "cluster.id has changed: nodes with different values cannot discover each other" in output


def test_changes_of_a_release_without_the_record_are_reverted(lab: Rehearsal) -> None:
    change(lab, "other.internal", "xfs", "breaking-change")
    lab.up()
    state = json.loads(export_state(lab))
    (holder,) = (item for item in state["deployment"]["resources"] if item["type"] == tokens.MACHINE_SECRETS)
    del holder["outputs"]["earlierValues"], holder["outputs"]["knowsEarlierValues"]
    file = lab.run.folder / "state.json"
    file.write_text(json.dumps(state))
    lab.pulumi("stack", "import", "--file", str(file))
    change(lab, "cluster.local", "ext4")
    lab.up()


def test_upgraded_node_keeps_plain_ntp(lab: Rehearsal) -> None:
    lab.fault(NODE, "nts-blocked")
    lab.topology["versions"]["talos"] = TALOS
    lab.topology["waivers"] = [{"check": "volume-noexec", "reason": "it holds only data"}]
    lab.save()
    assert "waive time-server-nts for one update" in lab.up()
    assert lab.steps() == {}
    assert lab.cli_result("diff").returncode == 0
