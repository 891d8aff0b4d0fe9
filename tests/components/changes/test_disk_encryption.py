"""Disks that were made with other keys, or without any."""

from typing import Any

import pytest

from tests.components.changes.test_analysis import Edit, edits, plan, refused


def opened_by(**keys: Any) -> Edit:
    """Give the workers these keys; none takes the encryption away."""

    def edit(cluster: Any) -> None:
        for node in cluster["nodes"]:
            if node["role"] == "worker" and keys:
                node["diskEncryption"] = keys

    return edit


KMS, UUID = {"kms": "https://kms.example.net"}, {"nodeID": True}


@pytest.mark.parametrize(
    ("then", "now"), [({}, UUID), (UUID, {}), (UUID, KMS), (KMS, {"kms": "https://kms2.example.net"})]
)
def test_what_would_not_open_a_disk_any_more_is_refused(then: dict[str, Any], now: dict[str, Any]) -> None:
    first, second = refused(opened_by(**now), then=plan(opened_by(**then)))
    assert first.startswith(
        "nodes[3].diskEncryption: is not as the disks of lab-worker-01 were made (VolumeConfig/STATE:encryption"
    )
    assert "after its next boot it could not open them; put back what it was, or keep one of the old keys" in first
    assert second.startswith("nodes[4].diskEncryption: ")


@pytest.mark.parametrize("now", [UUID, KMS | UUID, UUID | {"passphrase": "disk"}])
def test_a_key_may_come_or_go_beside_one_that_stays(now: dict[str, Any]) -> None:
    then = plan(opened_by(**KMS, **UUID, passphrase="disk"))
    assert refused(opened_by(**now), then=then) == []


def test_a_new_machine_has_what_the_file_says_and_a_staged_change_is_left_to_who_stages_it() -> None:
    def staged(cluster: Any) -> None:
        opened_by(**UUID)(cluster)
        cluster["rollout"] = {"applyMode": "staged"}

    assert edits(opened_by(**UUID), then=plan(), bootstrapped=False).refused == []
    assert refused(staged) == []
