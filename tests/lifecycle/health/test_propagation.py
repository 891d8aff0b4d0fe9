"""A change holds a gate until Talos has acted on it, and ends it if Talos has failed on it."""

import time

import pytest
from google.protobuf.empty_pb2 import Empty

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.gen.kubernetes_pb2 import ExtraManifestsConfigSpec, ManifestStatusSpec
from talos_stacks.clients.talos.gen.resources_pb2 import EtcdPKIStatusSpec, EtcdServiceSpecSpec
from talos_stacks.lifecycle.health import propagation
from talos_stacks.lifecycle.health.conditions import ETCD_SETTINGS, KUBELET
from talos_stacks.lifecycle.health.manifest_status import unapplied_manifests, unloaded_manifests
from tests.lifecycle.health.queries import ask, check, controller_line, seen, set_log
from tests.memory_cluster.errors import RpcError
from tests.memory_cluster.etcd_spec import service_specs

LOG = "controller-runtime"
LOADER, APPLIER = "k8s.ExtraManifestController", "k8s.ManifestApplyController"
URL = "https://m.example/a.yaml"
MISSING = f'error downloading "{URL}": bad response code: 404'
INVALID = "error creating /v1/Secret/a: is invalid"
STARTING = "controller starting"
LOG_ROUNDING = 0.001
"""A change that is this much later than a line of the log may still have preceded it."""


@pytest.mark.parametrize(("age", "is_recent"), [(-3, False), (-2, True), (120, True), (121, False)])
async def test_change_is_recent_for_two_minutes_on_the_clock_of_the_node(memory, age, is_recent):
    assert await ask(memory, propagation.is_recent, time.time() - age) is is_recent


async def test_change_is_recent_while_the_clock_cannot_be_read(memory):
    memory.fail("Read", RpcError(Code.INTERNAL))
    assert await ask(memory, propagation.is_recent, 0)


@pytest.mark.parametrize(
    ("config", "final"), [((-LOG_ROUNDING,), True), ((-1,), False), ((5, "1"), False), (None, False)]
)
async def test_failure_of_a_controller_is_final_only_after_the_last_apply(memory, dated, config, final):
    set_log(memory, LOG, controller_line("a.B", 0, error="bad token abcdef.0123456789abcdef"))
    if config:
        dated("MachineConfigs", *config)
    else:
        memory["cp1"].resources["MachineConfigs"] = {}
    unmet = await ask(memory, propagation.failure, r"a\.B", "it")
    assert (unmet.seen, unmet.final) == ("Talos cannot render it: bad token [redacted]", final)
    assert [request.tail_lines for request in memory.requests("Logs")] == [3000]


@pytest.mark.parametrize("kind", ["KubeletSpecs", "KubeletSecrets"])
@pytest.mark.parametrize(("age", "waits"), [(9, True), (10, False)])
async def test_healthy_kubelet_must_have_started_after_its_last_change(memory, dated, kind, age, waits):
    events = {"events": [{"state": "Starting", "ts": {"seconds": int(time.time()) - 10}}]}
    service = {"id": "kubelet", "state": "Running", "health": {"healthy": True}, "events": events}
    memory.handlers["ServiceList"] = lambda *_: {"services": [service]}
    memory["cp1"].resources["KubeletSecrets"] = {"kubelet": Empty()}
    dated(kind, age)
    assert bool(await check(memory, KUBELET)) is waits


@pytest.mark.parametrize(("age", "started", "waits"), [(5, 6, True), (5, 4, False), (500, 600, False)])
async def test_flag_that_etcd_has_left_over_counts_only_after_a_recent_change(memory, dated, age, started, waits):
    memory["cp1"].version = "v1.15.0"
    memory["cp1"].resources["EtcdServiceSpecs"] = specs = service_specs(memory["cp1"])
    dated("EtcdSpecs", age)
    dated("EtcdServiceSpecs", started)
    assert await check(memory, ETCD_SETTINGS) is None
    specs["etcd"].args.append("--snapshot-count=1")
    assert seen(await check(memory, ETCD_SETTINGS)) == ("etcd still runs with its old arguments" if waits else None)


@pytest.mark.parametrize(
    ("resources", "outdated"),
    [
        ({"EtcdSpecs": {}}, None),
        ({"EtcdServiceSpecs": {}}, None),
        ({"PKIStatuses": {}}, None),
        ({"PKIStatuses": {"etcd": EtcdPKIStatusSpec(ca_fingerprint="new")}}, "CAs"),
        ({"EtcdServiceSpecs": {"etcd": EtcdServiceSpecSpec(image="registry.k8s.io/etcd:v3.7.5")}}, "listen addresses"),
    ],
)
async def test_etcd_is_compared_only_with_the_settings_that_talos_has_derived(memory, resources, outdated):
    memory["cp1"].version, memory["cp1"].resources = "v1.15.0", resources
    assert seen(await check(memory, ETCD_SETTINGS)) == (outdated and f"etcd still runs with its old {outdated}")


async def test_talos_without_a_release_is_not_expected_to_restart_etcd(memory):
    memory.handlers["Version"] = lambda *_: {"version": {"tag": "dev"}}
    assert await check(memory, ETCD_SETTINGS) is None


def declare(memory, dated, listed, age=10, **urls):
    """Let cp1's config declare manifests from URLs. Talos has listed the others since before that change."""
    manifests = [{"name": name, "url": url, "priority": "99"} for name, url in urls.items()]
    memory["cp1"].resources["ExtraManifestsConfigs"] = {"extra": ExtraManifestsConfigSpec(extra_manifests=manifests)}
    memory["cp1"].resources["Manifests"] = dict.fromkeys(listed, Empty())
    dated("ExtraManifestsConfigs", age)
    dated("Manifests", age + 1)


@pytest.mark.parametrize(
    ("lines", "problem"),
    [
        ([], ""),
        ([(9, f'downloaded "{URL}"')], None),
        ([(11, f'downloaded "{URL}"')], ""),
        ([(9, 'downloaded "https://m.example/b.yaml"')], ""),
        ([(11, "controller failed", MISSING)], ""),
        (
            [(9, f'processing "{URL}"'), (9, "controller failed", MISSING)],
            ": error downloading: bad response code: 404",
        ),
        ([(9, "controller failed", MISSING.replace("a.yaml", "b.yaml"))], ""),
        ([(9, "controller failed", MISSING), (8, f'downloaded "{URL}"')], None),
    ],
)
async def test_download_under_an_old_name_counts_once_it_is_logged_after_the_last_failure(
    memory, dated, lines, problem
):
    declare(memory, dated, ["00-built-in", "99-own"], own=URL)
    others = controller_line(APPLIER, 1, f'applied "{URL}"')
    set_log(memory, LOG, *(controller_line(LOADER, *line) for line in lines), others)
    expected = [] if problem is None else [f"Talos has not loaded the current content of manifest own{problem}"]
    assert list(map(seen, await ask(memory, unloaded_manifests))) == expected


@pytest.mark.parametrize(
    ("controller", "seconds", "is_pending"), [("a.B", 120, True), ("a.B", 121, False), (LOADER, 121, True)]
)
async def test_role_that_cannot_read_the_clock_sees_from_the_log_that_the_loader_is_quiet(
    memory, dated, controller, seconds, is_pending
):
    declare(memory, dated, ["99-own"], age=3000 - LOG_ROUNDING, own=URL)
    memory.fail("Read", RpcError(Code.PERMISSION_DENIED))
    set_log(memory, LOG, controller_line(controller, 3000 - seconds, STARTING))
    assert bool(await ask(memory, unloaded_manifests)) is is_pending


async def test_manifest_that_fails_for_good_is_named_first_and_holds_a_removed_one(memory, dated):
    declare(memory, dated, ["99-removed"], slow="https://m.example/b.yaml", own=URL)
    set_log(memory, LOG, controller_line(LOADER, 9, f'processing "{URL}"'), controller_line(LOADER, 9, error=MISSING))
    assert [(unmet.seen, unmet.final) for unmet in await ask(memory, unloaded_manifests, {"own"})] == [
        ("Talos has not loaded manifest own: error downloading: bad response code: 404", True),
        ("Talos still lists a removed manifest: error downloading: bad response code: 404", True),
        ("Talos has not loaded a manifest whose name is a secret", False),
    ]


async def test_manifest_that_is_named_by_its_url_is_current_as_soon_as_it_is_listed(memory, dated):
    declare(memory, dated, [f"99-{URL}"], **{URL: URL})
    assert await ask(memory, unloaded_manifests) == []
    assert not memory.requests("Logs")


@pytest.mark.parametrize(
    ("applied", "lines", "final", "hint"),
    [
        ("ab", [], None, ""),
        ("ab", [(9, "controller failed", INVALID)], True, "correct it"),
        ("ab", [(10, "controller failed", INVALID)], True, "correct it"),
        ("ab", [(11, "controller failed", INVALID)], None, ""),
        ("ab", [(9, "controller failed", INVALID), (8, STARTING)], None, ""),
        ("ab", [(9, "controller failed", "connection refused")], None, ""),
        ("a", [], False, "correct it"),
        ("a", [(9, "controller failed", INVALID), (8, STARTING)], False, "correct it"),
        ("", [(9, "controller failed", "connection refused")], False, "correct it"),
        ("", [], False, "once etcd and the API server run"),
    ],
)
async def test_manifest_is_unapplied_until_it_is_in_the_status_and_no_longer_fails(
    memory, dated, applied, lines, final, hint
):
    statuses = {"manifests": ManifestStatusSpec(manifests_applied=list(applied))}
    memory["cp1"].resources = {"Manifests": dict.fromkeys("ab", Empty()), "ManifestStatuses": statuses}
    dated("Manifests", 10 - LOG_ROUNDING)
    set_log(memory, LOG, *(controller_line(APPLIER, *line) for line in lines))
    faults = await ask(memory, unapplied_manifests)
    assert [(unmet.final, hint in unmet.hint) for unmet in faults] == ([] if final is None else [(final, True)])


async def test_node_that_lists_no_manifests_has_none_to_apply(memory):
    memory["cp1"].resources["ManifestStatuses"] = {}
    assert await ask(memory, unapplied_manifests) == []
