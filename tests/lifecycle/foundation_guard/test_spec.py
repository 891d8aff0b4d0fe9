"""A foundation is not deleted while a cluster stands on it; and passwords are what Scaleway takes."""

from collections.abc import Callable

import httpx
import pytest

from talos_stacks.clients.scaleway import Client
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.foundation_guard import check as foundation
from talos_stacks.lifecycle.foundation_guard.spec import marks_of
from talos_stacks.lifecycle.provider.resources.base import Call
from talos_stacks.lifecycle.provider.resources.guard import GuardResource
from talos_stacks.lifecycle.provider.resources.password import new_password

NETWORK = "fr-par/6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01"
Answers = Callable[[Callable[[httpx.Request], httpx.Response]], None]


@pytest.fixture
def answers(monkeypatch: pytest.MonkeyPatch) -> Answers:
    """Let Scaleway's API answer like this."""

    def give(answer: Callable[[httpx.Request], httpx.Response]) -> None:
        def client(secret_key: str) -> Client:
            made = Client(secret_key)
            made._http = httpx.AsyncClient(transport=httpx.MockTransport(answer), base_url="https://api.scaleway.com")
            return made

        monkeypatch.setattr(foundation, "Client", client)

    return give


async def test_a_cluster_is_known_by_the_addresses_that_it_has_marked(answers: Answers) -> None:
    asked: list[httpx.URL] = []

    def answer(request: httpx.Request) -> httpx.Response:
        asked.append(request.url)
        found = [{"tags": list(marks_of(stack))} for stack in ("shop", "blog", "shop")]
        return httpx.Response(200, json={"ips": found, "total_count": 3})

    answers(answer)
    with pytest.raises(Refused) as caught:
        await foundation.nobody_stands_on(NETWORK, {"secretKey": "not-to-be-shown"})
    assert str(caught.value) == (
        f"a cluster stands on the private network {NETWORK} (addresses there: 1 of blog, 2 of shop); nothing was"
        " deleted. End it first: `talos-stacks destroy --stack blog`"
    )
    (url,) = asked
    assert url.path == "/ipam/v1/regions/fr-par/ips"
    assert (url.params["private_network_id"], url.params["tags"]) == (NETWORK.partition("/")[2], "talos-stacks")


async def test_an_empty_network_is_nobodys(answers: Answers) -> None:
    answers(lambda _: httpx.Response(200, json={"ips": [], "total_count": 0}))
    await foundation.nobody_stands_on(NETWORK, {"secretKey": "k"})


async def test_a_way_out_is_taken_only_from_an_empty_network_and_given_to_any(answers: Answers) -> None:
    there = [{"tags": list(marks_of("shop"))}]
    answers(lambda _: httpx.Response(200, json={"ips": there, "total_count": len(there)}))
    guard, call = GuardResource(), Call(lambda: None, lambda _: None, {"secretKey": "k"})  # type: ignore[arg-type,return-value]
    without, with_one = {"network": NETWORK}, {"network": NETWORK, "gateway": "fr-par-1/g"}
    assert guard.diff(with_one, without).diffs == ["gateway"] and not guard.diff(with_one, with_one).changes
    await guard.update(without, with_one, call)
    with pytest.raises(Refused, match="a cluster stands on the private network"):
        await guard.update(with_one, without, call)
    there.clear()
    await guard.update(with_one, without, call)


async def test_where_nobody_says_who_stands_there_nothing_is_deleted(answers: Answers) -> None:
    answers(lambda _: httpx.Response(403, json={"message": "insufficient permissions"}))
    with pytest.raises(Refused, match=r"^whether a cluster stands on the foundation is not known: Scaleway: insuff"):
        await foundation.nobody_stands_on(NETWORK, {"secretKey": "k"})


def test_a_password_has_one_character_of_each_kind_and_is_another_one_each_time() -> None:
    made = {new_password() for _ in range(100)}
    assert len(made) == 100 and {len(each) for each in made} == {32}
    for kind in (str.islower, str.isupper, str.isdigit, lambda character: character in "!*"):
        assert all(any(kind(character) for character in each) for each in made)
