"""A Talos machine joins an etcd that is there: as a learner, in the place of a member of its name, and of no other."""

import pytest

from talos_stacks.simulator.machine.services.etcd_client import EtcdError, Gateway, Member
from talos_stacks.simulator.machine.services.etcd_join import initial_cluster, join

URL = "https://10.0.0.31:2380"


class FakeEtcd(Gateway):
    """Members in a list, and etcd's refusal of a peer URL that is taken."""

    def __init__(self, *members: Member) -> None:
        self.there = list(members)

    async def members(self, *, local: bool = False) -> tuple[Member, ...]:
        return tuple(self.there)

    async def remove(self, member: int) -> None:
        self.there = [each for each in self.there if each.id != member]

    async def add_learner(self, peer_url: str) -> int:
        if any(peer_url in each.peer_urls for each in self.there):
            raise EtcdError("etcdserver: Peer URLs already exists", 9)
        self.there.append(Member(99, "", (peer_url,), (), is_learner=True))
        return 99


def old(number: int, name: str, url: str = "", *, learner: bool = False) -> Member:
    return Member(number, name, (url or f"https://10.0.0.{number}:2380",), (), is_learner=learner)


async def test_it_becomes_a_learner_beside_the_members() -> None:
    etcd, removed = FakeEtcd(old(11, "old-1"), old(12, "old-2")), list[int]()
    assert await join(etcd, "new-1", URL, removed.append) == 99
    assert removed == []
    assert await initial_cluster(etcd, "new-1", 99) == {
        "initial-cluster": f"old-1=https://10.0.0.11:2380,old-2=https://10.0.0.12:2380,new-1={URL}",
        "initial-cluster-state": "existing",
    }


async def test_a_member_of_its_name_makes_way_first() -> None:
    etcd, removed = FakeEtcd(old(11, "cp-1", URL), old(12, "cp-2")), list[int]()
    await join(etcd, "cp-1", URL, removed.append)
    assert removed == [11]
    assert [member.id for member in etcd.there] == [12, 99]


async def test_an_attempt_whose_answer_was_lost_goes_on() -> None:
    etcd = FakeEtcd(old(11, "old-1"), old(77, "", URL, learner=True))
    assert await join(etcd, "new-1", URL, lambda _: None) == 77


async def test_a_member_of_another_name_at_its_address_stays_and_is_in_the_way() -> None:
    etcd = FakeEtcd(old(11, "old-1", URL))
    with pytest.raises(EtcdError, match="Peer URLs already exists"):
        await join(etcd, "new-1", URL, lambda _: None)
    assert [member.id for member in etcd.there] == [11]
