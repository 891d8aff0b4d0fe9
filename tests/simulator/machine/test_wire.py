"""The minimal protobuf encoder is compatible with the protobuf library."""

from talos_stacks.clients.talos.gen.machine_pb2 import EtcdMember, EtcdMemberStatus, VersionInfo
from talos_stacks.simulator.machine.resources import base


def test_encoding_is_readable_by_protobuf() -> None:
    status = EtcdMemberStatus(protocol_version="3.6.5", db_size=300, is_learner=True, member_id=2**63 + 5)
    ours = base.message((1, "3.6.5"), (2, 300), (9, True), (10, 2**63 + 5))
    assert EtcdMemberStatus.FromString(ours) == status


def test_empty_fields_are_omitted() -> None:
    assert base.message((1, ""), (2, 0), (9, False)) == b""
    assert VersionInfo.FromString(base.message((1, "v"), (2, ""))) == VersionInfo(tag="v")


def test_bytes_field_is_encoded() -> None:
    assert EtcdMember.FromString(base.message((3, "a"), (4, b"https://x"))).peer_urls == ["https://x"]
