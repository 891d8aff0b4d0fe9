"""The client sends the recorded requests and reads every recorded answer correctly."""

import asyncio
import base64
import gzip
import itertools
import json
import re
from datetime import UTC, datetime

import pytest

from talos_stacks.clients.talos import ApplyMode, Code, TalosError, models
from talos_stacks.clients.talos.machine_config import KUBELET, STATIC_PODS
from talos_stacks.lifecycle.health.local_etcd import read_local_etcd
from tests.contract.calls import ADMIN, ANONYMOUS, CALLS, ETCD_SPECS, PLANS, Inputs
from tests.contract.recordings import CLOSED, HANG, METAL_STATES, STATES, UNTRUSTED, VM_STATE, find, load, outcome
from tests.contract.replay import CONFIGURATION, MANIFEST, content, replaying

pytestmark = pytest.mark.slow

TIMEOUT, HANG_TIMEOUT = 60.0, 0.2  # seconds
CODES = {HANG: Code.DEADLINE_EXCEEDED, UNTRUSTED: Code.UNAUTHENTICATED, CLOSED: Code.UNAVAILABLE}


def message(wire):
    return wire[-1]["answers"][0]["messages"][0]


def resources(wire):
    return [answer["resource"] for answer in wire[-1]["answers"]]


def spec(wire):
    return resources(wire)[0]["spec"]["_decoded"]


def data(exchange):
    return b"".join(map(content, exchange["answers"]))


def version(wire):
    if len(wire) > 1:  # the Version call was rejected, and the resource was read
        return models.Version(spec(wire)["version"], "", "", "", rbac=False)
    info, platform = message(wire)["version"], message(wire)["platform"]
    rbac = "rbac" in message(wire).get("features", {})
    return models.Version(info["tag"], info["arch"], platform["name"], platform["mode"], rbac)


def since_start(events):
    return itertools.takewhile(lambda event: event["state"] != "Starting", reversed(events))


def services(wire):
    def service(info):
        health = info["health"]
        healthy = None if health.get("unknown") else health.get("healthy", False)
        last_event = info["events"]["events"][-1]["msg"]
        text = re.sub(r"(?s)^Health check failed: | \(last log .*", "", last_event)
        has_crashed = any("going to restart" in event["msg"] for event in since_start(info["events"]["events"]))
        return models.Service(info["id"], info["state"], healthy, text, has_crashed=has_crashed)

    return {info["id"]: service(info) for info in message(wire)["services"]}


def disks(wire):
    return tuple(
        models.Disk(
            size=int(disk.get("size", 0)),
            **{key: disk.get(key, "") for key in ("device_name", "model", "serial", "wwid", "bus_path")},
            system_disk="system_disk" in disk,
            readonly="readonly" in disk or disk.get("type") == "CD",
        )
        for disk in message(wire).get("disks", ())
    )


def machine_status(wire):
    status = spec(wire)["status"]
    unmet = tuple((condition["name"], condition["reason"]) for condition in status.get("unmet_conditions", ()))
    stage = models.Stage[spec(wire)["stage"].removeprefix("MACHINE_STAGE_")]
    return models.MachineStatus(stage, "ready" in status, unmet)


def clock(wire):
    booted = int(re.search(rb"^btime (\d+)$", data(wire[0]), re.MULTILINE)[1])
    return datetime.fromtimestamp(booted + float(data(wire[1]).partition(b" ")[0]), UTC)


def schematic(wire):
    layers = (resource["spec"]["_decoded"]["metadata"] for resource in resources(wire))
    return next((layer["version"] for layer in layers if layer["name"] == "schematic"), "")


def component(wire):
    return models.ComponentImage(spec(wire)["image"], resources(wire)[0]["metadata"]["version"])


def kubeconfig(_):
    archive = load(find("kubeconfig-archive")[-1])
    return gzip.decompress(data(archive))[-archive["file_length"] :].decode()


def members(wire):
    return tuple(
        models.EtcdMember(
            int(member["id"]),
            member.get("hostname", ""),
            tuple(member["peer_urls"]),
            tuple(member.get("client_urls", ())),
            "is_learner" in member,
        )
        for member in message(wire)["members"]
    )


def etcd_status(wire):
    status = message(wire)["member_status"]
    numbers = ("member_id", "leader", "raft_index", "raft_term", "raft_applied_index", "db_size", "db_size_in_use")
    return models.EtcdStatus(
        **{key: int(status.get(key, 0)) for key in numbers},
        is_learner="is_learner" in status,
        errors=tuple(status.get("errors", ())),
        version=status["protocol_version"],
        storage_version=status.get("storage_version", ""),
    )


def membership(wire):
    status = spec(wire) if resources(wire) else {}
    phase = models.MembershipPhase[status.get("phase", "PREPARING")]
    return models.EtcdMembership(phase, status.get("member_id", ""), status.get("error", ""))


def specs(wire):
    return {it["metadata"]["id"]: base64.b64decode(it["spec"]["proto_spec"]) for it in resources(wire)}


def alarms(wire):
    raised = message(wire).get("member_alarms", ())
    return tuple(models.EtcdAlarm(int(alarm["member_id"]), alarm["alarm"]) for alarm in raised)


def applied(wire):
    answer = message(wire)
    mode = ApplyMode[answer.get("mode", "REBOOT")]
    return models.ApplyResult(mode, answer.get("mode_details", ""), tuple(answer.get("warnings", ())))


WITHOUT_RESULT = ("pull_ok", "pull_installer", "bootstrap", "bootstrap_recover", "defragment", "disarm", "forfeit")
RESULTS = {
    "version": version,
    "hostname": lambda wire: message(wire)["hostname"],
    "services": services,
    "disks": disks,
    "machine_status": machine_status,
    "time": lambda wire: "synced" in spec(wire),
    "config": lambda _: CONFIGURATION,
    "configs": lambda wire: {resource["metadata"]["id"]: CONFIGURATION for resource in resources(wire)},
    "boot_id": lambda wire: data(wire[0]).decode().removesuffix("\n"),
    "clock": clock,
    "has_db": lambda _: True,
    "schematic": schematic,
    **{pod.name: component for pod in (*STATIC_PODS, KUBELET)},
    "manifests": lambda wire: {resource["metadata"]["id"]: [MANIFEST] for resource in resources(wire)},
    "extensions": lambda _: (),
    "partitions": lambda _: frozenset(),
    "install_fails": lambda wire: models.InstallResult(1, (wire[0]["answers"][-2]["progress"]["message"].strip(),)),
    "kubeconfig": kubeconfig,
    "members": members,
    "members_local": members,
    "etcd_status": etcd_status,
    "membership": membership,
    **dict.fromkeys(ETCD_SPECS, specs),
    "alarms": alarms,
    "snapshot": lambda wire: len(data(wire[0])),
    **{name: applied for name in CALLS if name == "apply" or name.startswith("dry_")},
    **dict.fromkeys(WITHOUT_RESULT, lambda _: None),
}
"""What the client must return for a call that succeeded, from the recorded exchanges."""


def expected(call):
    """Return the result of a recorded call; for a failure, the code and the text of the machine without its diff."""
    code = outcome(call["wire"][-1])
    if code == "OK":
        return RESULTS[call["call"]](call["wire"])
    if call["call"] == "clock":
        return None
    if (call["call"], code) == ("has_db", "NOT_FOUND"):
        return False
    if code in CODES:
        return CODES[code], None
    return Code[code], " ".join(re.sub(r"(?s)--- a\n.*", "[redacted]", call["wire"][-1]["text"]).split())


def installer(call):
    requests = (exchange.get("request", {}) for exchange in call["wire"])
    images = (request.get("image_ref") or request.get("source", {}).get("image_name") for request in requests)
    return next(filter(None, images), "")


async def mismatches(call):
    code = outcome(call["wire"][-1])
    inputs = Inputs(CONFIGURATION, installer(call), HANG_TIMEOUT if code == HANG else TIMEOUT)
    async with replaying(call, inputs.timeout) as (client, replay):
        try:
            result = await CALLS[call["call"]](client, inputs)
        except TalosError as error:
            result = error.code, None if code in CODES else error.message
    problems = [f"unexpected request {request}" for request in replay.unexpected]
    if code not in CODES:
        problems += [f"did not call {exchange['method']}" for exchange in replay.pending]
    if result != expected(call):
        problems.append(f"returned {result!r}, expected {expected(call)!r}")
    return [f"{call['call']} as {call['as']}: {problem}" for problem in problems]


@pytest.mark.parametrize("name", [*STATES, *METAL_STATES, VM_STATE])
async def test_client_reads_the_recorded_answers(name):
    calls = {json.dumps([call["call"], call["as"] == ANONYMOUS, call["wire"]]): call for call in load(name)["calls"]}
    problems = [line for lines in await asyncio.gather(*map(mismatches, calls.values())) for line in lines]
    assert not problems, "\n".join(problems)


@pytest.mark.parametrize("name", find("controlplane-before-bootstrap"))
async def test_etcd_call_that_hangs_is_explained_by_the_service_list(name):
    calls = {call["call"]: call for call in load(name)["calls"]}
    both = {**calls["etcd_status"], "wire": [*calls["etcd_status"]["wire"], *calls["services"]["wire"]]}
    reason = "etcd has not started" if "membership" in calls else "etcd is Preparing: Running pre state"
    async with replaying(both, TIMEOUT) as (client, _):
        with pytest.raises(TalosError, match=reason):
            await client.etcd_status()


@pytest.mark.parametrize(
    ("name", "state"),
    [
        *((name, "awaits the bootstrap") for name in find("controlplane-before-bootstrap")),
        *((name, "has failed") for name in find("controlplane-bootstrap-recover-without-snapshot")),
        *((name, "runs") for kind in ("healthy", "learner", "quorum-lost") for name in find(f"controlplane-{kind}")),
    ],
)
async def test_local_etcd_is_read_alike_on_every_version(name, state):
    calls = {call["call"]: call for call in load(name)["calls"] if call["as"] == ADMIN}
    healthy = load(f"{name.partition('/')[0]}/controlplane-healthy")["calls"]
    calls["version"] = next(call for call in healthy if call["call"] == "version")
    wire = [exchange for it in ("services", "version", "membership") if it in calls for exchange in calls[it]["wire"]]
    async with replaying({"as": ADMIN, "wire": wire}, TIMEOUT) as (client, _):
        local = await read_local_etcd(client)
    seen = {
        "awaits the bootstrap": local.awaits_bootstrap,
        "has failed": "error verifying snapshot" in local.failure,
        "runs": local.running,
    }
    assert [it for it, applies in seen.items() if applies] == [state]


def test_every_recording_is_of_a_known_kind():
    others = {name.partition("/")[2] for name in find("*")} - PLANS.keys()
    assert others == {"kubeconfig-archive", "timeline-apiserver-bad-flag", "timeline-reboot", "timeline-reset-graceful"}
