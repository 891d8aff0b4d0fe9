"""Join an existing etcd cluster as Talos does, whether Talos or kubeadm created it."""

from collections.abc import Callable

from talos_stacks.simulator.machine.etcd_client import EtcdClient, EtcdError

_URL_EXISTS = "Peer URLs already exists"


async def join(client: EtcdClient, name: str, url: str, on_removed: Callable[[int], None]) -> int:
    """Add a learner at ``url`` and return its ID. Raises EtcdError, for example if there already is a learner.

    A member with the same name is removed first, even a healthy one, and its ID is passed to ``on_removed``.
    """
    for member in await client.members():
        if member.name == name:
            await client.remove(member.id)
            on_removed(member.id)
    try:
        return await client.add_learner(url)
    except EtcdError as error:
        if _URL_EXISTS not in str(error):
            raise
        for member in await client.members():  # an earlier response may have been lost; never adopt another member
            if member.is_learner and not member.name and member.peer_urls == (url,):
                return member.id
        raise


async def initial_cluster(client: EtcdClient, name: str, learner: int) -> dict[str, str]:
    """Return the initial cluster arguments with which etcd starts as that learner."""
    members = await client.members()
    names = {member.id: member.name for member in members} | {learner: name}
    urls = [f"{names[member.id]}={url}" for member in members for url in member.peer_urls]
    return {"initial-cluster": ",".join(urls), "initial-cluster-state": "existing"}
