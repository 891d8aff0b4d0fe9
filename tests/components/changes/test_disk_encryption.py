"""Changing the disk encryption keys of existing nodes."""

import pytest

from tests.components.changes.support import Edit, combined, errors_for, lab_plan

pytestmark = pytest.mark.slow

KMS, NODE_ID = {"kms": "https://kms.example.net"}, {"nodeID": True}


def with_keys(**keys) -> Edit:
    """Encrypt the disks of the workers with these keys. Without keys, the disks are not encrypted."""

    def edit(cluster):
        for node in cluster["nodes"]:
            if node["role"] == "worker" and keys:
                node["diskEncryption"] = keys

    return edit


@pytest.mark.parametrize(
    ("old", "new"), [({}, NODE_ID), (NODE_ID, {}), (NODE_ID, KMS), (KMS, {"kms": "https://kms2.example.net"})]
)
def test_keys_that_cannot_open_existing_disks_are_rejected(old, new):
    first, second = errors_for(with_keys(**new), deployed=lab_plan(with_keys(**old)))
    assert first.startswith(
        "nodes[3].diskEncryption: does not match how the disks of lab-worker-01 were created"
        " (VolumeConfig/STATE:encryption"
    )
    assert "not open them after its next boot; restore the previous settings, or keep one of the old keys" in first
    assert second.startswith("nodes[4].diskEncryption: ")


@pytest.mark.parametrize("new", [NODE_ID, KMS | NODE_ID, NODE_ID | {"passphrase": "disk"}])
def test_keys_may_change_if_one_old_key_remains(new):
    assert errors_for(with_keys(**new), deployed=lab_plan(with_keys(**KMS, **NODE_ID, passphrase="disk"))) == []


def test_new_cluster_and_staged_apply_accept_any_keys():
    staged = combined(with_keys(**NODE_ID), lambda cluster: cluster.update(rollout={"applyMode": "staged"}))
    assert errors_for(with_keys(**NODE_ID), bootstrapped=False) == []
    assert errors_for(staged) == []
