"""The OpenStack client and the kubeadm removal, against the recorded responses of real services."""

import json
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

import pytest

from talos_stacks.clients.openstack import (
    Cloud,
    CloudError,
    Session,
    credential_auth,
    password_auth,
    require_success,
    server_fault,
)
from talos_stacks.clients.talos import NotReady
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.polling import Backoff, WaitOptions
from talos_stacks.lifecycle.kubeadm_removal.machine import ServerNetwork
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.platforms.openstack.kubeadm_servers import OpenStackServer
from tests.clients.talos.polls import ONE_POLL
from tests.contract.openstack.recordings import NAMES, Call, is_login, load, replay, response_of

A, B = ("ef915904-6423-400e-93e3-f22184261056", "10.30.0.21"), ("3a475000-b6dc-4e89-84e5-b214c783eef3", "10.30.0.22")
C, D = ("3423f589-8d80-454f-bce5-cb691e383230", "10.30.0.23"), ("3f95922e-4491-4c5a-a79b-79b41b0b7622", "10.30.0.24")
PORT_A, PORT_B = "dc44150b-0846-493e-8543-2051a1f4d405", "91bf7b32-3ed3-4463-a873-adae1ca9ecdf"
PORT_C, PORT_D = "69ab5ff8-4c70-4574-ad9a-725dc3a8ef95", "3e7058b8-7b62-48e0-a44f-8b4bc4b2a077"
SUBNET, POOL = "48e17fb9-c80d-4e5e-a137-d38796577695", "55307181-0049-447d-8b00-0a0eb6aae761"
CREDENTIAL = "1fc39b39dcfe4b25b2341997d959ab9a"
AUTH = credential_auth(CREDENTIAL, "<secret>")
CLOUD = {"auth_url": "https://127.0.0.1:5000/v3", "region": "RegionOne", "insecure": True, "auth": AUTH}
UNAUTHORIZED = "CloudError: OpenStack failed to log in: The request you have made requires authentication."
ACTIVE = "returned 'the server is ACTIVE'"


async def show(session: Session, case: Case) -> str:
    return await OpenStackServer(session, *case.server).running_evidence()


async def stop(session: Session, case: Case) -> None:
    await OpenStackServer(session, *case.server).stop()


async def stop_and_wait(session: Session, case: Case) -> str:
    await stop(session, case)
    await stop(session, case)
    return await show(session, case)


def network(session: Session, case: Case) -> ServerNetwork:
    server, address = case.server
    return ServerNetwork(session, NodeRef("old", address), server, WaitOptions(timeout=60, backoff=case.backoff))


async def free(session: Session, case: Case) -> None:
    await network(session, case).free_address()


async def leave(session: Session, case: Case) -> None:
    await network(session, case).leave_pool()


@dataclass
class Case:
    """An operation on a server (ID and address), a pattern for its outcome, and the settings of the cloud."""

    operation: Callable[[Session, Case], Awaitable[object]]
    server: tuple[str, str]
    outcome: str
    cloud: dict[str, Any] | None = None
    backoff: Backoff = Backoff(first=0.0)  # noqa: RUF009 - frozen


CASES = {
    "login-application-credential": Case(show, A, ACTIVE),
    "login-password": Case(show, A, ACTIVE, {"auth": password_auth("demo", "demo", "Default", "<password>")}),
    "login-url-without-v3": Case(show, A, ACTIVE, {"auth_url": "https://127.0.0.1:5000/"}),
    "login-unknown-credential": Case(
        show, A, "Could not find Application Credential", {"auth": credential_auth("0" * 32, "<secret>")}
    ),
    "login-wrong-password": Case(show, A, UNAUTHORIZED, {"auth": password_auth("demo", "demo", "Default", "no")}),
    "login-wrong-project": Case(
        show, A, UNAUTHORIZED, {"auth": password_auth("demo", "admin", "Default", "<password>")}
    ),
    "login-wrong-secret": Case(show, A, UNAUTHORIZED, {"auth": credential_auth(CREDENTIAL, "no")}),
    "login-wrong-region": Case(show, A, "no compute service in the region Two", {"region": "Two"}),
    "token-ended": Case(show, A, ACTIVE),
    "life-off-without-port": Case(show, A, "returned ''"),
    "life-shelved": Case(show, C, "returned ''"),
    "server-of-another-project": Case(show, A, "UnknownServerError: .* for this project"),
    "server-unknown": Case(show, ("8d1f3a50-7c46-4b0e-9d0e-0d6f5f0b7c21", A[1]), "UnknownServerError"),
    "server-other-address": Case(stop, (A[0], "10.30.0.99"), "OperationError: .* a different machine"),
    "stop": Case(stop_and_wait, A, "returned ''"),
    "stop-as-reader": Case(stop, A, "CloudError: .* doesn't allow os_compute_api:servers:stop"),
    "stop-locked": Case(stop, C, "CloudError: .* is locked"),
    "stop-paused": Case(stop, C, "CloudError: .* in vm_state paused"),
    "stop-suspended": Case(stop, C, "CloudError: .* in vm_state suspended"),
    "delete-port-made-by-nova": Case(free, B, "returned None"),
    "detach-own-port": Case(free, A, "returned None", {"ports": {A[1]: PORT_A}}),
    "detach-port-made-by-nova": Case(free, D, "OperationError: .* remove `port`", {"ports": {D[1]: PORT_D}}),
    "detach-locked": Case(free, C, "NotReady: .* is locked; unlock", {"ports": {C[1]: PORT_C}}, ONE_POLL),
    "detach-shelved": Case(free, C, "NotReady: .*shelved_offloaded; .*unshelve", {"ports": {C[1]: PORT_C}}, ONE_POLL),
    "port-of-another-project": Case(free, A, "returned None"),
    "leave-pool": Case(leave, ("", "10.21.0.3"), "returned None"),
    "leave-pool-password": Case(leave, ("", "10.21.0.31"), "returned None"),
    "leave-pool-as-reader": Case(leave, ("", "10.21.0.31"), "NotReady: .* Policy does not allow .*credentials"),
    "pool-unknown": Case(
        leave, D, r"NotReady: .* Pool \S+ not found.*loadBalancerPool", {"pool": "8d1f3a50-7c46-4b0e-9d0e-0d6f5f0b7c13"}
    ),
}


def calls_of(name: str) -> list[Call]:
    """Return a recording's calls, after a login if it starts with none."""
    calls = load(name)["calls"]
    if name == "delete-port-made-by-nova":  # It ends at Neutron's 403. Nova's part was recorded with another server.
        detach = json.dumps(load("detach-port-made-by-nova")["calls"][1:]).replace(D[0], B[0]).replace(PORT_D, PORT_B)
        request, empty_list = json.loads(detach)
        calls += [request, {**empty_list, "url": calls[0]["url"]}]
    return calls if calls and is_login(calls[0]) else [load("login-application-credential")["calls"][0], *calls]


@pytest.mark.parametrize("name", NAMES)
async def test_client_sends_recorded_requests_and_understands_responses(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    case, outstanding = CASES[name], replay(monkeypatch, calls_of(name))
    session = Session(Cloud(**{**CLOUD, "subnet": SUBNET, "pool": POOL, **(case.cloud or {})}))
    try:
        outcome = f"returned {await case.operation(session, case)!r}"
    except (CloudError, NotReady, OperationError) as error:
        outcome = f"{type(error).__name__}: {error}"
    assert re.search(case.outcome, outcome), outcome
    assert outstanding == []


@pytest.mark.parametrize("call", load("plugin-refusals"), ids=lambda call: f"{call['service']}-{call['status']}")
def test_every_recorded_failure_keeps_the_services_reason(call: Call) -> None:
    (body, *_) = call["answer"].values()
    if "server" in call["answer"]:
        assert server_fault(body) == body["fault"]["message"].strip()
        return
    reason = call["answer"].get("faultstring") or body["message"]
    with pytest.raises(CloudError, match=re.escape(reason)) as caught:
        require_success(response_of(call), "do it")
    assert caught.value.status == call["status"]


@pytest.mark.parametrize("answer", ["", {"versions": []}])
async def test_login_at_another_service_is_a_clear_error(answer: object, monkeypatch: pytest.MonkeyPatch) -> None:
    replay(monkeypatch, [{**load("login-application-credential")["calls"][0], "status": 200, "answer": answer}])
    with pytest.raises(CloudError, match=r"failed to log in: .* is not an? (JSON object|identity service)"):
        await Session(Cloud(**CLOUD)).log_in()
