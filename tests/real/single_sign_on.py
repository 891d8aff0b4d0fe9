"""The steps for ``talosAccess``. People are Kubernetes client certificates, so the machines need no OpenID provider."""

import json
from collections.abc import Awaitable, Callable

from talos_stacks.clients.talos import Client, Code, TalosError
from talos_stacks.engine.cluster.running_configs import read_talosconfig
from talos_stacks.machinery import KeyPair
from talos_stacks.machinery.clients import kubeconfig_of
from talos_stacks.machinery.pki import CLIENT_AUTH
from talos_stacks.simulator.machine.configuration import parse_config
from talos_stacks.simulator.machine.kubernetes.arguments import LOG_ON_TALOS
from tests.real.cluster import ENDPOINT
from tests.real.expectations import StepError, eventually, expect, expect_equal
from tests.real.project import Result
from tests.real.run import Run
from tests.real.settings import CONTROL_PLANES

_READERS, _OPERATORS, _OUTSIDERS = "life-cycle-readers", "life-cycle-operators", "life-cycle-outsiders"
_NAMESPACE = "talos-access"


async def single_sign_on(run: Run) -> str:
    with run.project.edit() as cluster:
        cluster["talosAccess"] = {_READERS: "os:reader", _OPERATORS: "os:operator"}
    await run.with_probes(run.project.up())
    await _expect_role(run, _READERS, "os:reader")
    await _expect_denied(run, _READERS, Client.reboot)
    await _expect_denied(run, _READERS, Client.etcd_disarm)
    await _expect_role(run, _OPERATORS, "os:operator")
    async with _talos(run, _OPERATORS, CONTROL_PLANES[0]) as client:
        await client.etcd_disarm()  # It needs the same role as a reboot, which containers cannot do.
    await _expect_denied(run, _OPERATORS, Client.machine_configuration)
    await _expect_no_role(run, _OUTSIDERS)
    return f"each group has only its own role; {await _check_audit_log(run)}"


async def end_single_sign_on(run: Run) -> str:
    """Log in after the CA rotations, then remove one group, and then the key."""
    await eventually(lambda: _expect_role(run, _OPERATORS, "os:operator"), run.cluster.timeout)
    with run.project.edit() as cluster:
        cluster["talosAccess"] = {_OPERATORS: "os:operator"}
    await run.with_probes(run.project.up())
    await _expect_no_role(run, _READERS)
    await _expect_role(run, _OPERATORS, "os:operator")
    with run.project.edit() as cluster:
        del cluster["talosAccess"]
    await run.with_probes(run.project.up())
    await _expect_no_role(run, _OPERATORS)
    return "login works with the new CAs, and fails once the group or the key is removed"


async def _login(run: Run, group: str, *, check: bool = True) -> Result:
    """Log in as a user who has the name of their only group."""
    (text,) = (await run.cluster.query(Client.machine_configuration, CONTROL_PLANES[:1])).values()
    ca = parse_config(text).kubernetes_ca
    prefix = run.project.cluster().get("apiServer", {}).get("oidc", {}).get("groupsPrefix", "")
    pair = ca.issue(group, [CLIENT_AUTH], organization=prefix + group)
    client = KeyPair(pair.crt.decode(), pair.key.decode())
    kubeconfig = run.project.folder / f"kubeconfig-{group}"
    kubeconfig.touch(mode=0o600)
    kubeconfig.write_text(kubeconfig_of(group, run.cluster.api_urls[ENDPOINT], ca.crt.decode(), client))
    return await run.project.login(kubeconfig, run.project.folder / f"talosconfig-{group}", check=check)


def _talos(run: Run, group: str, node: str) -> Client:
    credentials = read_talosconfig(run.project.folder / f"talosconfig-{group}")
    return Client(run.cluster.addresses[node], credentials, name=node)


async def _expect_role(run: Run, group: str, role: str) -> None:
    expect_equal((await _login(run, group)).json()["role"], role, f"role of {group}")
    for node in run.cluster.addresses:
        async with _talos(run, group, node) as client:
            await client.services()


async def _expect_no_role(run: Run, group: str) -> None:
    result = await _login(run, group, check=False)
    expect(result.code and "in no group that has" in result.stderr, f"{group} should get no role:\n{result.output}")


async def _expect_denied(run: Run, group: str, call: Callable[[Client], Awaitable[object]]) -> None:
    try:
        async with _talos(run, group, CONTROL_PLANES[0]) as client:
            await call(client)
    except TalosError as error:
        expect_equal(error.code, Code.PERMISSION_DENIED, f"result of {call.__name__} for {group}")
    else:
        raise StepError(f"Talos allows {call.__name__} for {group}")


async def _check_audit_log(run: Run) -> str:
    async def read_log(client: Client) -> bytes:
        return await client.read(LOG_ON_TALOS) if await client.has(LOG_ON_TALOS) else b""

    logs = (await run.cluster.query(read_log, CONTROL_PLANES)).values()
    if not any(logs):  # The lab's mini API server writes none, and a patch can send it elsewhere.
        return f"NOT CHECKED: no control plane has {LOG_ON_TALOS}"
    lines = (line for log in logs for line in log.split(b"\n")[:-1])  # The last line may be incomplete.
    events = [json.loads(line) for line in lines if f"/namespaces/{_NAMESPACE}/secrets".encode() in line]
    events = [event for event in events if event.get("objectRef", {}).get("resource") == "secrets"]
    expect_equal({event["level"] for event in events}, {"Metadata"}, "audit levels of the Secrets")
    reads = {(event["user"]["username"], event["objectRef"].get("name")) for event in events}
    expect({(_READERS, "reader"), (_OPERATORS, "operator")} <= reads, "the audit log does not name both users")
    return "the audit log names them, without the Secrets' content"
