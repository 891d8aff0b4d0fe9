"""The simulator's Scaleway API sends only what the real one sends, in the same types and formats."""

import json
import re
from collections.abc import Iterator
from typing import Any

import pytest

from talos_stacks.simulator.fake_providers.scaleway.cloud import TYPES
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import Site
from tests.contract.scaleway.recordings import GATEWAY_NETWORKS, IMAGE, NIC, PAT_RULE, find
from tests.e2e.support.small import small_cluster
from tests.simulator.scaleway_api import LabApi

INSTANCE, BLOCK, GATEWAY = (f"/{api}/zones/fr-par-1" for api in ("instance/v1", "block/v1", "vpc-gw/v2"))
_FORMATS = {"ID": r"[0-9a-f-]{36}", "CIDR": r"[\d.]+/\d+", "address": r"\d+(\.\d+){3}", "time": r"\d{4}-\d\d-\d\dT.*"}


def shape(value: Any, path: str = "") -> Iterator[tuple[str, str]]:
    """Yield the path and the type or format of each value. Slots and Instance types are keys without a meaning."""
    if isinstance(value, dict):
        for key, item in value.items():
            yield from shape(item, f"{path}.{'*' if re.fullmatch('[A-Z0-9-]+', key) else key}")
    elif isinstance(value, list):
        for item in value if not path.endswith(".tags") else ():
            yield from shape(item, f"{path}[]")
    formats = (name for name, pattern in _FORMATS.items() if isinstance(value, str) and re.fullmatch(pattern, value))
    yield path, next(formats, type(value).__name__)


def assert_like(simulated: Any, *recorded: Any) -> None:
    assert set(shape(simulated)) - {item for body in recorded for item in shape(body)} == set()


def bodies(name: str, method: str, pattern: str, status: int | None = None) -> list[Any]:
    return [item.body for item in find(name, method, pattern, status)]


@pytest.fixture(scope="module")
def stack(tmp_path_factory: pytest.TempPathFactory) -> Deployment:
    deployment, cluster = Deployment(Site("scaleway", tmp_path_factory.mktemp("site"))), small_cluster("scaleway")
    cluster["nodes"][1]["ephemeral"] = {"size": 50}
    deployment.up(cluster)
    return deployment


@pytest.fixture
def api(stack: Deployment) -> LabApi:
    return LabApi(stack.site.path.parent)


def id_of(stack: Deployment, kind: str, name: str) -> str:
    return str(stack.resource(kind, name)["id"].rpartition("/")[2])


@pytest.mark.parametrize(
    ("path", "name", "pattern"),
    [
        ("/ipam/v1/regions/fr-par/ips", NIC, "/ips"),
        (f"{INSTANCE}/products/servers", NIC, "products/servers"),
        (f"{INSTANCE}/servers/SERVER", NIC, "servers/ID"),
        (f"{INSTANCE}/servers/SERVER/private_nics", NIC, "private_nics"),
        (f"{GATEWAY}/gateway-networks?private_network_ids=NETWORK", GATEWAY_NETWORKS, "gateway-networks"),
    ],
)
async def test_response_has_the_recorded_shape(
    stack: Deployment, api: LabApi, path: str, name: str, pattern: str
) -> None:
    ids = {"SERVER": id_of(stack, "Server", "small-worker"), "NETWORK": id_of(stack, "PrivateNetwork", "network")}
    response = await api.send("GET", re.sub("SERVER|NETWORK", lambda match: ids[match[0]], path))
    assert all(response.json().values())
    assert_like(response.json(), *bodies(name, "GET", pattern))
    assert ("x-total-count" in response.headers) is bool(find(name, "GET", pattern)[0].total)


@pytest.mark.parametrize(
    ("api_path", "key", "name", "wrapper"),
    [
        (INSTANCE, "servers", NIC, "server"),
        (INSTANCE, "images", IMAGE, "image"),
        (BLOCK, "snapshots", IMAGE, None),
        (BLOCK, "volumes", IMAGE, None),
        (GATEWAY, "ips", PAT_RULE, None),
    ],
)
async def test_listed_object_has_the_recorded_shape(
    api: LabApi, api_path: str, key: str, name: str, wrapper: str | None
) -> None:
    listed = (await api.send("GET", f"{api_path}/{key}")).json()[key]
    recorded = bodies(name, "GET", f"{api_path}/{key}/ID")
    assert listed
    assert_like(listed, [body[wrapper] if wrapper else body for body in recorded])


async def test_port_forward_gets_the_recorded_responses(stack: Deployment, api: LabApi) -> None:
    (created,), (deleted,) = find(PAT_RULE, "POST", "pat-rules"), find(PAT_RULE, "DELETE", "pat-rules/ID")
    rule = created.sent | {"gateway_id": id_of(stack, "PublicGateway", "gateway")}
    response = await api.send("POST", created.url.path, json.dumps(rule).encode())
    assert_like(response.json(), created.body)
    path = f"{created.url.path}/{response.json()['id']}"
    assert (response.status, (await api.send("DELETE", path)).status) == (created.status, deleted.status)
    missing = await api.send("DELETE", path)
    assert missing.status == 404 and missing.json()["message"] == bodies(NIC, "GET", "servers/ID", 404)[0]["message"]


def test_instance_types_match_the_recorded_catalog() -> None:
    recorded = {
        name: offer for page in bodies(NIC, "GET", "products/servers") for name, offer in page["servers"].items()
    }
    families = {name.partition("-")[0] for name in TYPES}
    assert {
        name: (offer["ncpus"], offer["ram"] / 2**30, offer["volumes_constraint"]["max_size"] / 10**9, offer["arch"])
        for name, offer in recorded.items()
        if name.partition("-")[0] in families and not name.endswith("-WIN")
    } == TYPES
