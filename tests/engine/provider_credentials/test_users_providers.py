"""Before a destroy, the login of a provider that a user's program has passed is tried, if the state has all of it."""

import httpx
import pytest

from talos_stacks.core import tokens
from talos_stacks.engine.credential_access import find_access_problem
from talos_stacks.state import StateIndex
from tests.network import mock_http
from tests.state.entries import resource
from tests.state.replacement import entry

SCALEWAY = {"zone": "fr-par-1", "projectId": "project", "secretKey": "key"}
PROXMOX = {"endpoint": "https://pve.example.net:8006", "apiToken": "me@pve!talos=key"}
MACHINES = {
    "scaleway": resource(tokens.SCALEWAY_SERVER, "w-1", tokens.SCALEWAY_NODE, id="fr-par-1/1"),
    "proxmoxve": resource(tokens.PROXMOX_VM, "w-1", tokens.PROXMOX_NODE, id="121", inputs={"vmId": 121}),
}


@pytest.mark.parametrize(
    ("package", "inputs", "status", "must_delete", "is_asked", "stops"),
    [
        pytest.param("scaleway", SCALEWAY, 401, True, True, True, id="rejected"),
        pytest.param("scaleway", SCALEWAY, 401, False, False, False, id="no destroy"),
        pytest.param("scaleway", SCALEWAY, 500, True, True, False, id="no answer, and no option to waive the check"),
        pytest.param("proxmoxve", PROXMOX, 500, True, True, True, id="no answer from Proxmox VE"),
        pytest.param("scaleway", SCALEWAY | {"apiUrl": "https://own.example.net"}, 401, True, False, False, id="URL"),
    ],
)
async def test_users_provider_stops_a_destroy_only_if_the_user_has_a_way_out(
    virtual_clock, monkeypatch, package, inputs, status, must_delete, is_asked, stops
):
    requests = []
    mock_http(monkeypatch, lambda request: requests.append(request) or httpx.Response(status, json={}))
    provider = entry(tokens.PROVIDER_PREFIX + package, name="own", id="1", inputs=inputs)
    state = StateIndex([provider, MACHINES[package] | {"provider": f"{provider['urn']}::1"}])
    problem = await (find_access_problem(state, must_delete=True) if must_delete else find_access_problem(state))
    assert (bool(requests), problem is not None) == (is_asked, stops)
