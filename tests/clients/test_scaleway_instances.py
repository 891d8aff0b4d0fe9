"""A change of a Scaleway volume succeeds only if the volume shows it."""

import httpx
import pytest

from talos_stacks.clients.scaleway import Client, ScalewayError, attach_volume, grow_volume
from tests.network import mock_http


@pytest.mark.parametrize(
    ("change", "arguments"), [(attach_volume, ("server", "data")), (grow_volume, ("data", 2))], ids=["attach", "grow"]
)
async def test_volume_that_disappears_was_not_changed(monkeypatch, change, arguments):
    writes = []

    def respond(request):
        if request.method != "GET":
            writes.append(request)
            return httpx.Response(200, json={})
        if writes or "/servers/" in request.url.path:
            return httpx.Response(404, json={})
        return httpx.Response(200, json={"size": 1, "status": "in_use"})

    mock_http(monkeypatch, respond)
    async with Client("key") as client:
        with pytest.raises(ScalewayError, match="the volume data does not exist in fr-par-1"):
            await change(client, "fr-par-1", *arguments)
