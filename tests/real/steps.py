"""The steps of the life cycle, in their order. Each can run again after a failure, and returns a line to print."""

import asyncio
import time
from contextlib import nullcontext
from dataclasses import replace
from ipaddress import ip_network

import yaml

from talos_stacks.clients import kubernetes as kubeapi
from talos_stacks.clients.talos import Client, Code, TalosError
from talos_stacks.clients.talos.errors import ignore_lost_connection
from talos_stacks.engine.cluster.running_configs import read_talosconfig
from talos_stacks.lifecycle.health.local_etcd import read_local_etcd
from tests.real.availability import describe_outages, probing
from tests.real.disks import failed_volume, wrong_install_disk
from tests.real.expectations import StepError, eventually, expect, expect_equal
from tests.real.recording import record_healthy, record_new_machine, record_quorum_lost
from tests.real.run import Run, name_steps
from tests.real.settings import CONTROL_PLANES, NODES, RETIRED, SURVIVOR, WIPED, WORKER, Settings
from tests.real.single_sign_on import end_single_sign_on, single_sign_on
from tests.real.workload import budget_until_cordon, web_service
from tools.programs import find_program

_WIPE_ATTEMPTS = 5
_BACKUPS = "backups"
_LABEL = "example.net/life-cycle"
_BEFORE_SNAPSHOT, _AFTER_SNAPSHOT = "life-cycle-before-snapshot", "life-cycle-after-snapshot"
_LABEL_PATCH = """\
{%% if facts.in_documents %%}
apiVersion: v1alpha1
kind: KubeNodeConfig
labels: { %(name)s: "%(value)s" }
{%% else %%}
machine:
  nodeLabels: { %(name)s: "%(value)s" }
{%% endif %%}
"""
_FLAG_PATCH = """\
{%% if facts.in_documents %%}
apiVersion: v1alpha1
kind: KubeAPIServerConfig
extraArgs: { %(name)s: "%(value)s" }
{%% else %%}
cluster:
  apiServer:
    extraArgs: { %(name)s: "%(value)s" }
{%% endif %%}
"""
_REBOOT_PATCH = """\
{%% if facts.in_documents %%}
apiVersion: v1alpha1
kind: EnvironmentConfig
variables: { LIFE_CYCLE: "%(value)s" }
{%% else %%}
machine:
  env: { LIFE_CYCLE: "%(value)s" }
{%% endif %%}
"""
_ROUTE_PATCH = """\
{%% if facts.in_documents %%}
apiVersion: v1alpha1
kind: LinkConfig
name: {{ facts.link.name }}
routes:
{%% for destination in %(destinations)s %%}
  - { destination: "{{ destination }}", gateway: "%(gateway)s" }
{%% endfor %%}
{%% else %%}
machine:
  network:
    interfaces:
      - interface: {{ facts.link.name }}
        routes:
{%% for destination in %(destinations)s %%}
          - { network: "{{ destination }}", gateway: "%(gateway)s" }
{%% endfor %%}
{%% endif %%}
"""


async def first_up(run: Run) -> str:
    await run.project.up()
    await run.project.save_credentials()
    await run.cluster.wait_until_healthy()
    await run.cluster.expect_talos(run.settings.cluster["versions"]["talos"])
    return "3 etcd voters, 3 API servers and 4 Nodes are ready"


async def second_up(run: Run) -> str:
    configurations = await run.cluster.query(Client.machine_configuration)
    await run.project.up("--refresh", "--expect-no-changes")
    expect_equal(await _reconfigured(run, configurations), [], "nodes with a new configuration")
    return (await run.project.talos_stacks("diff")).stdout.strip()


async def patch(run: Run) -> str:
    value, boot_ids = _unique_number(), await run.cluster.query(Client.boot_id)
    run.project.patch_file("all/97-label.yaml.j2").write_text(_LABEL_PATCH % {"name": _LABEL, "value": value})
    await run.project.up()

    async def check() -> None:
        async with run.cluster.kubernetes() as client:
            labeled = (await client.get("/api/v1/nodes", labelSelector=f"{_LABEL}={value}"))["items"]
        expect_equal({node["metadata"]["name"] for node in labeled}, set(NODES), "Nodes with the new label")

    await eventually(check, run.cluster.timeout)
    expect_equal(await run.cluster.query(Client.boot_id), boot_ids, "boot IDs")
    return "every Node has the new label, without a reboot"


async def good_flag(run: Run) -> str:
    """Set a flag that shows in every response, so that only a restarted API server passes the check."""
    flag = {"name": "strict-transport-security-directives", "value": f"max-age={_unique_number()}"}
    run.project.patch_file("controlplane/98-good-flag.yaml.j2").write_text(_FLAG_PATCH % flag)
    outages = await run.with_probes(run.project.up())
    for node in CONTROL_PLANES:
        header = await run.cluster.response_header(node, "strict-transport-security")
        expect_equal(header, flag["value"], f"Strict-Transport-Security header of {node} when `up` returned")
    await run.cluster.wait_until_healthy()
    return outages


async def bad_flag(run: Run) -> str:
    file = run.project.patch_file("controlplane/99-bad-flag.yaml.j2")
    if file.exists():  # An earlier attempt failed before it reverted the patch.
        file.unlink()
        await run.project.up()
    configurations = await run.cluster.query(Client.machine_configuration)
    file.write_text(_FLAG_PATCH % {"name": "event-ttl", "value": "2days"})
    async with probing(run.cluster) as results:
        failed = await run.project.up(check=False)
        expect(failed.code, "`up` succeeded with an invalid API server flag")
        changed = await _reconfigured(run, configurations)
        expect(len(changed) == 1, f"expected one control plane with the invalid flag, got {changed}")
        for text in (changed[0], "kube-apiserver", "--event-ttl"):
            expect(text in failed.output, f'the output of the failed `up` does not contain "{text}"')
        file.unlink()
        await run.project.up()
    expect(results[changed[0]].outages, f"the probes did not see the API server on {changed[0]} fail")
    for node in set(CONTROL_PLANES) - set(changed):
        expect_equal(results[node].failed[:3], [], f"failed probes of {node}")
    expect_equal(await _reconfigured(run, configurations), [], "nodes with another configuration after the revert")
    await run.cluster.wait_until_healthy()
    return f"stopped at {changed[0]}, repaired by the revert; {describe_outages(results)}"


async def config_reboot(run: Run) -> str:
    boot_ids = await run.cluster.query(Client.boot_id)
    run.project.patch_file("all/95-reboot.yaml.j2").write_text(_REBOOT_PATCH % {"value": _unique_number()})
    async with web_service(run) as requests, budget_until_cordon(run):
        outages = await run.with_probes(run.project.up())
        await run.cluster.wait_until_healthy()
    new_ids = await run.cluster.query(Client.boot_id)
    expect_equal([node for node in NODES if new_ids[node] == boot_ids[node]], [], "nodes that did not reboot")
    requests.expect_no_outage()
    return f"{requests}; {outages}"


async def bad_route(run: Run) -> str:
    """Cut the worker off the control planes, but not off this host, so that its Talos API reports no problem."""
    cluster, file = run.cluster, run.project.patch_file("worker/94-bad-route.yaml.j2")
    if file.exists():  # An earlier attempt failed before it reverted the patch.
        file.unlink()
        await run.project.up()
    configurations, boot_ids = await cluster.query(Client.machine_configuration), await cluster.query(Client.boot_id)
    addresses = [run.settings.cluster["network"]["vip"], *(cluster.addresses[node] for node in CONTROL_PLANES)]
    destinations = [str(ip_network(address)) for address in addresses]
    file.write_text(_ROUTE_PATCH % {"destinations": destinations, "gateway": run.settings.unused_address})
    async with web_service(run) as requests:
        failed = await run.project.up(check=False)
        expect(failed.code, f"`up` succeeded with routes that cut {WORKER} off the control planes")
        for text in (WORKER, file.name, "Lease", "Talos has reverted the change"):
            expect(text in failed.output, f'the output of the failed `up` does not contain "{text}"')
        expect_equal(await _reconfigured(run, configurations), [], "nodes with another configuration after the revert")
        await cluster.wait_until_healthy()
    expect_equal(await cluster.query(Client.boot_id), boot_ids, "boot IDs")
    file.unlink()
    await run.project.up()
    return f"`up` stopped at {WORKER}, and Talos reverted the routes; {requests}"


async def upgrade_kubernetes(run: Run) -> str:
    version = run.settings.kubernetes_upgrade
    await _enable_backup(run)
    with run.project.edit() as cluster:
        cluster["versions"]["kubernetes"] = version
    async with web_service(run) as requests:
        outages = await run.with_probes(run.project.up())
    requests.expect_no_outage()
    for node in CONTROL_PLANES:
        async with run.cluster.kubernetes(node) as client:
            expect_equal((await client.get("/version"))["gitVersion"], version, f"API server version on {node}")
    await run.cluster.wait_until_healthy()
    kubelets = {name: node.kubelet for name, node in (await run.cluster.nodes()).items()}
    expect_equal(kubelets, dict.fromkeys(NODES, version), "kubelet versions")
    expect(any((run.project.root / _BACKUPS).rglob("*.age")), "the upgrade took no etcd snapshot")
    return f"{version}; {requests}; {outages}"


async def status(run: Run) -> str:
    async def check() -> None:
        report = (await run.project.talos_stacks("status", "--output", "json")).json()
        roles = sorted(str(node["etcd"]) for node in report["nodes"])
        expect_equal(roles, ["leader", "none", "voter", "voter"], "etcd roles in `status`")
        members = (await run.project.talos_stacks("etcd", "status", "--output", "json")).json()["members"]
        expect_equal(sorted(member["member"] for member in members), list(CONTROL_PLANES), "rows of `etcd status`")

    await eventually(check, run.cluster.timeout)
    return "`status` and `etcd status` report a healthy cluster"


async def snapshot(run: Run) -> str:
    project, backup_role = run.project, str(run.project.folder / "talosconfig-backup")
    await _enable_backup(run)
    await project.talos_stacks("access", "--role", "os:etcd:backup", "--out", backup_role, "--force")
    await run.cluster.create_secret(_BEFORE_SNAPSHOT)
    await run.cluster.delete_secret(_AFTER_SNAPSHOT)
    run.snapshot.unlink(missing_ok=True)
    await project.talos_stacks("etcd", "snapshot", "--talosconfig", backup_role, "--out", str(run.snapshot))
    await run.cluster.create_secret(_AFTER_SNAPSHOT)
    return f"{run.snapshot.stat().st_size} bytes, taken as os:etcd:backup"


async def _wipe_two_members(run: Run) -> bool:
    """Wipe etcd's data on two control planes at once, and return whether that cost the quorum.

    If one is slow to stop, the other may rejoin in time, and the cluster then repairs itself.
    """
    boot_ids, is_lost = await run.cluster.query(Client.boot_id, WIPED), False

    async def wipe(client: Client) -> None:
        with ignore_lost_connection():
            await client.reset(graceful=False, reboot=True, labels=("EPHEMERAL",))

    async def check_settled() -> None:
        nonlocal is_lost
        new_ids = await run.cluster.query(Client.boot_id, WIPED)
        expect(all(new_ids[node] != boot_ids[node] for node in WIPED), "the wiped nodes have not rebooted")
        is_lost = not (await run.cluster.query(Client.etcd_status, [SURVIVOR]))[SURVIVOR].leader
        for node, etcd in (await run.cluster.query(read_local_etcd, WIPED)).items():
            expect(etcd.awaits_bootstrap if is_lost else etcd.running, f"on {node}, {etcd}")

    await run.cluster.query(wipe, WIPED)
    await eventually(check_settled, run.cluster.timeout)
    return is_lost


async def lose_quorum(run: Run) -> str:
    for _ in range(_WIPE_ATTEMPTS):
        if await _wipe_two_members(run):
            break
        await run.cluster.wait_until_healthy()
    else:
        raise StepError(f"the wiped control planes rejoined etcd {_WIPE_ATTEMPTS} times before quorum was lost")
    commands = (("status",), ("etcd", "status"))
    results = await asyncio.gather(*(run.project.talos_stacks(*command, check=False) for command in commands))
    for command, result in zip(map(" ".join, commands), results, strict=True):
        expect_equal(result.code, 2, f"exit code of `{command}`")
        expect("quorum" in result.stdout, f"`{command}` does not report the lost quorum:\n{result.output}")
        has_row = any(line.startswith(f"{SURVIVOR}  ") for line in result.stdout.splitlines())
        expect(has_row, f"`{command}` has no row for {SURVIVOR}:\n{result.output}")
    return "`status` and `etcd status` report the lost quorum"


async def restore(run: Run) -> str:
    await run.project.talos_stacks("etcd", "restore", str(run.snapshot), "--yes")
    await run.cluster.wait_until_healthy()
    expect(await run.cluster.has_secret(_BEFORE_SNAPSHOT), "the Secret from before the snapshot is missing")
    expect(not await run.cluster.has_secret(_AFTER_SNAPSHOT), "the Secret from after the snapshot still exists")
    return "the Secret from before the snapshot exists, the one from after it does not"


async def rotate_talos_ca(run: Run) -> str:
    old_credentials = read_talosconfig(run.project.talosconfig)
    outages = await run.with_probes(run.project.talos_stacks("rotate-ca", "talos", "--yes"))
    await run.project.save_credentials()
    await run.cluster.wait_until_healthy()
    # Trust the new CA, so that the rejection comes from the node.
    old_client = replace(old_credentials, ca=read_talosconfig(run.project.talosconfig).ca)
    for node, address in run.cluster.addresses.items():
        try:
            async with Client(address, old_client, name=node) as client:
                await client.version()
        except TalosError as error:
            expect(error.code in (Code.UNAUTHENTICATED, Code.UNAVAILABLE), f"unexpected error: {error}")
        else:
            raise StepError(f"{node} still accepts a client certificate of the old CA")
    await run.cluster.query(Client.version)
    return outages


async def rotate_kubernetes_ca(run: Run) -> str:
    old_identity = run.cluster.kubernetes_identity()
    outages = await run.with_probes(run.project.talos_stacks("rotate-ca", "kubernetes", "--yes"), follow_ca=True)
    await run.project.save_credentials()
    old_client = replace(old_identity, ca=run.cluster.kubernetes_identity().ca).context()
    for node in CONTROL_PLANES:
        async with run.cluster.kubernetes(node) as client:
            await client.get("/api/v1/nodes")
        try:
            async with kubeapi.Client(run.cluster.api_urls[node], old_client) as client:
                await client.get("/api/v1/nodes")
        except kubeapi.KubernetesError as error:
            expect(error.status in (None, 401), f"unexpected error: {error}")
        else:
            raise StepError(f"the API server on {node} still accepts a client certificate of the old CA")
    await run.cluster.wait_until_healthy()
    return outages


async def rotate_token(run: Run) -> str:
    old_ids = await _token_ids(run)
    await run.project.talos_stacks("rotate-token", "--yes")
    new_ids = await _token_ids(run)
    expect(len(new_ids) == 1 and new_ids != old_ids, "the nodes do not share one new bootstrap token")
    await run.cluster.wait_until_healthy()
    for token_id in old_ids | new_ids:
        exists = await run.cluster.has_secret(f"bootstrap-token-{token_id}")
        expect_equal(exists, token_id in new_ids, f"whether bootstrap token {token_id} has a Secret")
    return "every node has the new token, and the old token's Secret is gone"


async def retire(run: Run) -> str:
    with run.project.edit() as cluster:
        cluster["nodes"][NODES.index(RETIRED)]["retire"] = True
    async with web_service(run) as requests:
        outages = await run.with_probes(run.project.up())
    requests.expect_no_outage()
    await run.cluster.wait_for_maintenance([RETIRED])
    await run.cluster.wait_until_healthy([node for node in NODES if node != RETIRED])
    return f"{RETIRED} is in maintenance mode; {requests}; {outages}"


async def enable_firewall(run: Run) -> str:
    """Close etcd to the retired control plane, so that it rejoins as a new one. The APIs stay open to everyone."""
    others, retired = [node for node in NODES if node != RETIRED], ip_network(run.cluster.addresses[RETIRED])
    anywhere = str(retired.supernet(new_prefix=0))
    with run.project.edit() as cluster:
        cluster["nodes"] = [node for node in cluster["nodes"] if node["name"] in others]
        cluster.setdefault("firewall", {"talosApi": [anywhere], "kubernetesApi": [anywhere]})
    await run.project.up()
    for node, text in (await run.cluster.query(Client.machine_configuration, others)).items():
        expect("ingress: block" in text and str(retired) not in text, f"{node} does not block {RETIRED} from etcd")
    await run.cluster.wait_until_healthy(others)
    return f"the firewall blocks {RETIRED} from etcd"


async def rejoin(run: Run) -> str:
    with run.project.edit() as cluster:
        cluster["nodes"] = run.settings.cluster["nodes"]
    outages = await run.with_probes(run.project.up())
    await run.cluster.wait_until_healthy()
    return f"{RETIRED} votes again; {outages}"


async def upgrade_talos(run: Run) -> str:
    version = run.settings.talos_upgrade
    with run.project.edit() as cluster:
        cluster["versions"]["talos"] = version
    # A config that needs a reboot shares the upgrade's drain. Its value stays the same if the step runs again.
    run.project.patch_file("all/95-reboot.yaml.j2").write_text(_REBOOT_PATCH % {"value": version})
    is_worker_upgraded = (await run.cluster.query(Client.version, [WORKER]))[WORKER].tag == version
    async with nullcontext() if is_worker_upgraded else budget_until_cordon(run):
        outages = await run.with_probes(run.project.up())
    await run.cluster.expect_talos(version)
    await run.cluster.wait_until_healthy()
    return f"{version}; {outages}"


async def destroy(run: Run) -> str:
    await run.project.talos_stacks("destroy", "--yes")
    await run.cluster.wait_for_maintenance(NODES)
    return "all machines are in maintenance mode"


async def _enable_backup(run: Run) -> None:
    recipient = (await run.project.talos_stacks("etcd", "key")).stdout.strip()
    with run.project.edit() as cluster:
        cluster["backup"] = {"recipients": [recipient], "to": _BACKUPS}


async def _reconfigured(run: Run, before: dict[str, str]) -> list[str]:
    """Return the nodes whose configuration differs from ``before``. Configurations hold secrets: never print one."""
    current = await run.cluster.query(Client.machine_configuration)
    return [node for node in NODES if current[node] != before[node]]


async def _token_ids(run: Run) -> set[str]:
    """Return the public parts of the bootstrap tokens in the nodes' configurations."""
    configurations = (await run.cluster.query(Client.machine_configuration)).values()
    documents = [document for text in configurations for document in yaml.safe_load_all(text)]
    return {document["cluster"]["token"].partition(".")[0] for document in documents if "machine" in document}


def _unique_number() -> int:
    """Return a value that no earlier attempt of a step has used."""
    return int(time.time())


def skip_reason(step: str, settings: Settings) -> str:
    """Return why a step does not run with these settings, or an empty string."""
    if step == "upgrade-talos" and not settings.talos_upgrade:
        return "REAL_TALOS_UPGRADE is not set"
    if step == "bad-route" and not settings.unused_address:
        return "REAL_UNUSED_ADDRESS is not set"
    if step in ("single-sign-on", "end-single-sign-on") and not find_program("kubectl"):
        return "kubectl is not on PATH"
    if step.startswith("record-") and not settings.recordings:
        return "REAL_RECORD is not set"
    return ""


STEPS = name_steps(
    *(wrong_install_disk, first_up, second_up, record_healthy, patch, failed_volume),
    *(good_flag, bad_flag, config_reboot, bad_route, upgrade_kubernetes, status),
    *(snapshot, lose_quorum, record_quorum_lost, restore),
    *(single_sign_on, rotate_talos_ca, rotate_kubernetes_ca, rotate_token, end_single_sign_on),
    *(retire, enable_firewall, rejoin, upgrade_talos, destroy, record_new_machine),
)
