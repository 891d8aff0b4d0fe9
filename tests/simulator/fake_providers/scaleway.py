"""Inputs and storage for the fake Scaleway provider."""

from typing import Any

from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.image_factory.images import FORMATS, build_image
from tests.simulator.fake_providers.plugin import Plugin
from tests.simulator.fake_providers.proxmox import SCHEMATIC

PROJECT = "2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40"
CONFIGURATION = {
    "accessKey": "SCWXXXXXXXXXXXXXXXXX",
    "secretKey": "11111111-1111-1111-1111-111111111111",
    "projectId": PROJECT,
    "region": "nl-ams",
    "zone": "nl-ams-2",
}
ADDRESS, BUCKET = "scaleway:ipam/ip:Ip", "scaleway:object/bucket:Bucket"
PRIVATE, VPC = "scaleway:network/privateNetwork:PrivateNetwork", "scaleway:network/vpc:Vpc"


class MemoryStorage:
    """In-memory object storage."""

    def __init__(self) -> None:
        good = build_image("scaleway-amd64.qcow2", SCHEMATIC, "v1.13.9") or b""
        self.files = {"good": good, "raw": FORMATS["raw"]()}

    def open(self, access_key: str, secret_key: str, region: str) -> None:
        assert access_key == f"{CONFIGURATION['accessKey']}@{PROJECT}"

    async def create(self, bucket: str) -> None: ...

    async def delete(self, bucket: str, *, force: bool) -> None: ...

    async def read(self, bucket: str, key: str) -> bytes:
        if key not in self.files:
            raise ProviderError(f"object {key} was not found in bucket {bucket}")
        return self.files[key]


async def create(scaleway: Plugin, kind: str, **inputs: Any) -> str:
    assert (await scaleway.check(kind, inputs))[1] == []
    return str((await scaleway.create(kind, inputs))[0])
