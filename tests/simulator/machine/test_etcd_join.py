"""A Talos machine joins an existing etcd as a learner, and replaces only a member with its own name."""

import pytest

from talos_stacks.simulator.machine.etcd_client import EtcdClient, EtcdError, Member
from talos_stacks.simulator.machine.services.etcd_member import initial_cluster, join

URL = "https://10.0.0.31:2380"


class FakeEtcd(EtcdClient):
    """An in-memory member list that rejects a duplicate peer URL, as etcd does."""

    def __init__(self, *members: Member) -> None:
        self.current = list(members)

    async def members(self, *, local: bool = False) -> tuple[Member, ...]:
        return tuple(self.current)

    async def remove(self, member: int) -> None:
        self.current = [existing for existing in self.current if existing.id != member]

    async def add_learner(self, peer_url: str) -> int:
        if any(peer_url in existing.peer_urls for existing in self.current):
            raise EtcdError("etcdserver: Peer URLs already exists")
        self.current.append(Member(99, "", (peer_url,), (), is_learner=True))
        return 99


def existing_member(number: int, name: str, url: str = "", *, learner: bool = False) -> Member:
    return Member(number, name, (url or f"https://10.0.0.{number}:2380",), (), is_learner=learner)


async def test_machine_joins_as_learner() -> None:
    etcd, removed = FakeEtcd(existing_member(11, "old-1"), existing_member(12, "old-2")), list[int]()
    assert await join(etcd, "new-1", URL, removed.append) == 99
    assert removed == []
    assert await initial_cluster(etcd, "new-1", 99) == {
        "initial-cluster": f"old-1=https://10.0.0.11:2380,old-2=https://10.0.0.12:2380,new-1={URL}",
        "initial-cluster-state": "existing",
    }


async def test_member_with_same_name_is_removed_first() -> None:
    etcd, removed = FakeEtcd(existing_member(11, "cp-1", URL), existing_member(12, "cp-2")), list[int]()
    await join(etcd, "cp-1", URL, removed.append)
    assert removed == [11]
    assert [member.id for member in etcd.current] == [12, 99]


async def test_join_resumes_after_lost_response() -> None:
    etcd = FakeEtcd(existing_member(11, "old-1"), existing_member(77, "", URL, learner=True))
    assert await join(etcd, "new-1", URL, lambda _: None) == 77


async def test_other_member_at_same_address_blocks_the_join() -> None:
    etcd = FakeEtcd(existing_member(11, "old-1", URL))
    with pytest.raises(EtcdError, match="Peer URLs already exists"):
        await join(etcd, "new-1", URL, lambda _: None)
    assert [member.id for member in etcd.current] == [11]
