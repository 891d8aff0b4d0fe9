"""``download.File``: an image that Proxmox VE downloads. The fake reads only its first bytes.

It rejects what would leave a VM unable to boot: a compression that Proxmox VE cannot unpack, a file extension that the
content type does not allow, and content that does not match the extension.
"""

import asyncio
import re
from typing import override
from urllib.parse import urlsplit

from talos_stacks.simulator.fake_providers import machines
from talos_stacks.simulator.fake_providers.proxmoxve import power, site
from talos_stacks.simulator.fake_providers.proxmoxve.session import ProxmoxResource
from talos_stacks.simulator.fake_providers.resource import ProviderError, warn
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

_DEFAULTS: Properties = {"overwrite": True, "overwriteUnmanaged": False, "uploadTimeout": 600, "verify": True}
_EXTENSIONS = {"iso": (".iso", ".img"), "import": (".qcow2", ".raw", ".vmdk", ".ova"), "vztmpl": (".tar.gz", ".tar.xz")}
_DECOMPRESSED = ("gz", "lzo", "zst", "bz2")
_METADATA_SECONDS = 180
"""The default timeout of LWP::UserAgent, with which ``query_url_metadata`` in pve-manager sends HEAD."""
_FORWARDING_SECONDS = 30
"""How long ``proxy_request`` in pve-http-server waits for the host to which it has forwarded a call."""


class File(ProxmoxResource):
    """A downloaded file. Its id is ``DATASTORE:CONTENT/NAME``."""

    replaced_by = frozenset(
        {"contentType", "datastoreId", "nodeName", "url", "checksum", "checksumAlgorithm", "fileName", "size"}
        | {"decompressionAlgorithm"}
    )

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Reject what the provider and Proxmox VE reject before downloading the file."""
        failures = [Failure(key, reason) for key, reason in _input_errors(inputs).items()]
        if ("checksum" in inputs) != ("checksumAlgorithm" in inputs):
            failures.append(Failure("checksum", "checksum and checksumAlgorithm must be set together"))
        return failures

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Derive the file name from the URL. The size is computed."""
        url = inputs["url"]
        name = UNKNOWN if url is UNKNOWN else urlsplit(url).path.rsplit("/", 1)[-1]
        computed: Properties = {"size": UNKNOWN}
        if state:
            computed = {key: state[key] for key in ("fileName", "size") if key in state}
        return {"fileName": name, **_DEFAULTS, **computed, **inputs}

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Download and check the first bytes, and add the file to the datastore."""
        self._session.reach(planned["nodeName"])
        site.check_datastore(planned["nodeName"], planned["datastoreId"], planned["contentType"], "the file")
        await self._query_metadata(planned)
        head, size = await asyncio.to_thread(
            machines.fetch, planned["url"], verify=planned["verify"], timeout=planned["uploadTimeout"]
        )
        _check_content(planned, head)
        metadata = await asyncio.to_thread(machines.read_metadata, planned["url"])
        resource_id = f"{planned['datastoreId']}:{planned['contentType']}/{planned['fileName']}"
        key = _key(resource_id, planned)
        with self._session.store.transaction() as state:
            if key in state["files"] and not planned["overwriteUnmanaged"]:
                raise ProviderError(
                    f"file already exists in the datastore: {resource_id} on {planned['nodeName']}; it was created "
                    "outside of this program or is managed by another resource"
                )
            state["files"][key] = {**metadata, "size": size, "node": planned["nodeName"]}
        return resource_id, {**planned, "size": size}

    async def _query_metadata(self, planned: Properties) -> None:
        """Have the host send HEAD, as the provider does before each download. It does not repeat that call."""
        waited = await asyncio.to_thread(
            machines.time_head_request, planned["url"], verify=planned["verify"], timeout=planned["uploadTimeout"]
        )
        is_forwarded = not power.has_endpoint(self._session.store.read(), planned["nodeName"])
        if is_forwarded and waited > _FORWARDING_SECONDS:
            answer = "HTTP 596 response - Reason: Connection timed out"
        elif waited > _METADATA_SECONDS:
            answer = "HTTP 500 response - Reason: invalid server response: '500 read timeout'"
        else:
            return
        raise ProviderError(f"Could not get file metadata, unexpected error: received an {answer}")

    @override
    async def read(self, resource_id: str, state: Properties) -> Properties | None:
        """Return the state if the file still exists. The provider takes a host that is down for a missing file."""
        self._session.authorize()
        if not power.is_online(self._session.store.read(), state["nodeName"]):
            await warn(f"{resource_id} counts as deleted, because listing its datastore failed: {power.NO_ROUTE}")
            return None
        file = self._session.store.read()["files"].get(_key(resource_id, state))
        return {**state, "size": file["size"]} if file else None

    @override
    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        """Import a file by ``HOST/DATASTORE:CONTENT/NAME``. Its URL is not known."""
        host, _, file_id = resource_id.partition("/")
        datastore, _, path = file_id.partition(":")
        content, _, name = path.partition("/")
        state = {"nodeName": host, "datastoreId": datastore, "contentType": content, "fileName": name}
        if (found := await self.read(file_id, state)) is None:
            raise ProviderError(f"the file {file_id} does not exist on {host}")
        return file_id, found

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Store the new settings without downloading again."""
        self._session.reach(state["nodeName"])
        return planned

    @override
    async def delete(self, resource_id: str, state: Properties) -> None:
        self._session.reach(state["nodeName"])
        with self._session.store.transaction() as changed:
            changed["files"].pop(_key(resource_id, state), None)


def _key(resource_id: str, file: Properties) -> str:
    return f"{site.storage_scope(file['nodeName'], file['datastoreId'])}/{resource_id}"


def _input_errors(inputs: Properties) -> dict[str, str]:
    errors: dict[str, str] = {}
    content, url = inputs["contentType"], inputs["url"]
    algorithm = inputs.get("decompressionAlgorithm")
    if content not in (UNKNOWN, *_EXTENSIONS):
        errors["contentType"] = f"contentType must be one of iso, vztmpl, import, not {content}"
    if algorithm not in (None, UNKNOWN, *_DECOMPRESSED):
        supported = ", ".join(_DECOMPRESSED)
        errors["decompressionAlgorithm"] = f"Proxmox VE unpacks {supported}, not {algorithm}"
    if url is UNKNOWN:
        return errors
    if not re.match(r"https?://", url):
        errors["url"] = "url must be an http or https address"
    elif urlsplit(url).path.endswith(".xz"):
        supported = ", ".join(_DECOMPRESSED)
        errors["url"] = f"Proxmox VE cannot unpack .xz (it supports {supported}); use the qcow2 or raw.zst image"
    name = inputs.get("fileName") or urlsplit(url).path.rsplit("/", 1)[-1]
    extensions = _EXTENSIONS.get(content, ())
    if name is not UNKNOWN and extensions and not str(name).endswith(extensions):
        errors["fileName"] = f"wrong file extension: content type {content} takes {', '.join(extensions)}, not {name}"
    return errors


def _check_content(planned: Properties, head: bytes) -> None:
    compression = machines.detect_compression(head)
    algorithm = planned.get("decompressionAlgorithm")
    name = str(planned["fileName"])
    if compression != algorithm:
        setting = f"decompressionAlgorithm is {algorithm}" if algorithm else "no decompressionAlgorithm is given"
        raise ProviderError(f"{name}: the file is {compression or 'not packed'}, but {setting}")
    if compression:
        return
    extension = name.rpartition(".")[2]
    if not machines.has_signature(extension, head):
        raise ProviderError(f"{name}: the file does not begin like a .{extension} file")
