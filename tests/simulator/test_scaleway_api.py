"""The fake Scaleway API serves the fake provider's inventory."""

from http import HTTPStatus
from pathlib import Path

from talos_stacks.simulator.fake_providers.store import Store
from tests.simulator.scaleway_api import LabApi

INVENTORY = {
    "fr-par-1/s1": {"kind": "snapshot", "name": "talos", "uses": [], "tags": ["stack=staging"]},
    "fr-par-1/i1": {"kind": "image", "name": "talos", "uses": ["fr-par-1/s1"], "tags": ["stack=staging"]},
    "fr-par-2/i2": {"kind": "image", "name": "talos", "uses": [], "tags": []},
}


async def test_resource_with_dependents_cannot_be_deleted(tmp_path: Path) -> None:
    with Store("scaleway", ("things",), tmp_path / "scaleway.json").transaction() as state:
        state["things"] |= INVENTORY
    send = LabApi(tmp_path).send
    images, snapshots = "/instance/v1/zones/fr-par-1/images", "/block/v1/zones/fr-par-1/snapshots"
    listed = (await send("GET", f"{images}?name=talos")).json()
    assert listed == {"images": [{"id": "i1", "name": "talos", "tags": ["stack=staging"]}]}
    assert (await send("GET", f"{images}?name=another")).json()["images"] == []
    assert (await send("DELETE", f"{snapshots}/s1")).status == HTTPStatus.PRECONDITION_FAILED
    assert (await send("DELETE", f"{images}/i1")).status == HTTPStatus.NO_CONTENT
    assert (await send("DELETE", f"{snapshots}/s1")).status == HTTPStatus.NO_CONTENT
    assert (await send("DELETE", f"{snapshots}/s1")).status == HTTPStatus.NOT_FOUND


async def test_types_of_unknown_families_in_the_stack_are_offered(tmp_path: Path) -> None:
    cluster = {"nodes": [{"type": "COPARM1-2C-8G", "rootVolume": {"type": "l_ssd"}}, {"type": "PRO2-XXL"}]}
    response = await LabApi(tmp_path, cluster).send("GET", "/instance/v1/zones/fr-par-2/products/servers?per_page=100")
    offers = response.json()["servers"]
    assert offers["COPARM1-2C-8G"]["arch"] == "arm64" and not {"PRO2-XXL", "l_ssd"} & offers.keys()
