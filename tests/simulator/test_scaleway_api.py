"""The fake Scaleway API serves the fake provider's inventory."""

from http import HTTPStatus
from pathlib import Path

from talos_stacks.simulator.external_network import ExternalNetwork
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.gateways import Gateways
from talos_stacks.simulator.journal import Journal
from talos_stacks.simulator.machine.http import Request, Response
from talos_stacks.simulator.objectstorage import scaleway_keys
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.scaleway import Api

INVENTORY = {
    "fr-par-1/s1": {"kind": "snapshot", "name": "talos", "uses": [], "tags": ["stack=staging"]},
    "fr-par-1/i1": {"kind": "image", "name": "talos", "uses": ["fr-par-1/s1"], "tags": ["stack=staging"]},
    "fr-par-2/i2": {"kind": "image", "name": "talos", "uses": [], "tags": []},
}


async def test_resource_with_dependents_cannot_be_deleted(tmp_path: Path) -> None:
    run = Run("staging", tmp_path)
    run.folder.mkdir()
    run.passphrase.write_text("x")
    with Store("scaleway", ("things",), run.folder / "scaleway.json").transaction() as state:
        state["things"] |= INVENTORY
    api = Api(run, Gateways(run, ExternalNetwork(0), Journal(run.journal)))

    async def send(method: str, path: str) -> Response:
        headers = {"x-auth-token": scaleway_keys(run)["scalewaySecretKey"]}
        return await api.answer(Request(method, path, headers))

    images, snapshots = "/instance/v1/zones/fr-par-1/images", "/block/v1/zones/fr-par-1/snapshots"
    listed = (await send("GET", f"{images}?name=talos")).json()
    assert listed == {"images": [{"id": "i1", "name": "talos", "tags": ["stack=staging"]}], "total_count": 1}
    assert (await send("GET", f"{images}?name=another")).json()["images"] == []
    assert (await send("DELETE", f"{snapshots}/s1")).status == HTTPStatus.PRECONDITION_FAILED
    assert (await send("DELETE", f"{images}/i1")).status == HTTPStatus.NO_CONTENT
    assert (await send("DELETE", f"{snapshots}/s1")).status == HTTPStatus.NO_CONTENT
    assert (await send("DELETE", f"{snapshots}/s1")).status == HTTPStatus.NOT_FOUND
