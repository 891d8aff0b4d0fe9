"""How Talos joins an etcd cluster that is there, whoever made it."""

from collections.abc import Callable

from talos_stacks.simulator.machine.services.etcd_client import EtcdError, Gateway

_KNOWN = "Peer URLs already exists"


async def join(gateway: Gateway, name: str, url: str, removed: Callable[[int], None]) -> int:
    """Become a learner at ``url``; returns its id, or raises EtcdError: there is room for one learner at a time.

    A member of the same name makes way first, also one that lives; ``removed`` is told its id.
    """
    for member in await gateway.members():
        if member.name == name:
            await gateway.remove(member.id)
            removed(member.id)
    try:
        return await gateway.add_learner(url)
    except EtcdError as error:
        if _KNOWN not in str(error):
            raise
        for member in await gateway.members():  # an attempt whose answer was lost; anybody else's member stays
            if member.is_learner and not member.name and member.peer_urls == (url,):
                return member.id
        raise


async def initial_cluster(gateway: Gateway, name: str, learner: int) -> dict[str, str]:
    """Return what etcd is told when it starts as that learner."""
    members = await gateway.members()
    names = {member.id: member.name for member in members} | {learner: name}
    urls = [f"{names[member.id]}={url}" for member in members for url in member.peer_urls]
    return {"initial-cluster": ",".join(urls), "initial-cluster-state": "existing"}
