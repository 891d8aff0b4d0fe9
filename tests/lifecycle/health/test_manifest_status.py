"""A manifest counts only once Talos has loaded its current content, and errors are quoted without secrets."""

from pathlib import Path

import pytest
from talos_stacks.components.rollout.gates import wait_for_first_manifests

from talos_stacks.clients.talos import Client, NotReady
from talos_stacks.lifecycle.health import propagation
from talos_stacks.lifecycle.health.manifest_status import (
    is_permanent,
    manifest_faults,
    quotable_part,
    unloaded_manifests,
)
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.manifests.desired import read_desired_manifests
from talos_stacks.lifecycle.manifests.spec import Manifests
from talos_stacks.lifecycle.node.spec import NodeRef
from tests.documents import document
from tests.simulator.machine.lab import running, until
from tests.versions import CONTRACT_1_14, CONTRACT_1_15, DEFAULT

pytestmark = pytest.mark.slow

WAIT_OPTIONS = WaitOptions(timeout=30)
URL = "cluster: {extraManifests: ['https://m.example/hunter2/a.yaml']}"
"""A manifest that is named by its URL, which only the v1alpha1 field can declare."""
APPLIER = "k8s.ManifestApplyController"
INVALID = 'error creating /v1/Secret/a: Secret "a" is invalid: type: Invalid value: "hunter2": field is immutable'


def external(version):
    return f"{{apiVersion: v1alpha1, kind: KubeExternalManifestConfig, name: own, url: 'https://m.example/{version}'}}"


def inline(value, kind="ConfigMap"):
    text = f"{{kind: {kind}, metadata: {{name: a, labels: null}}, data: {{a: {value}, 53: 2026-01-01}}}}"
    return document("KubeInlineManifestConfig", name="own", manifest=text)


class Node:
    def __init__(self, lab, simulated):
        self.lab, self.simulated, self.machine = lab, simulated, NodeRef("cp1", simulated.hardware.address)

    async def apply(self, *patches):
        await self.lab.apply(self.simulated, self.lab.configuration("cp1", "controlplane", *patches))

    async def read(self):
        async with WAIT_OPTIONS.client_pool(self.lab.credentials()) as client_pool:
            spec = Manifests((self.machine,), {"own": ""}, WAIT_OPTIONS.timeout)
            return (await read_desired_manifests(spec, client_pool, WAIT_OPTIONS)).manifests

    async def problems(self, query=unloaded_manifests):
        async with Client(self.machine.address, self.lab.credentials()) as client:
            return [unmet.seen for unmet in await query(client)]

    async def passes_first_gate(self):
        await wait_for_first_manifests([self.machine], (), self.lab.credentials(), WAIT_OPTIONS)


@pytest.fixture
async def node(request, tmp_path):
    """A control plane that lists manifests. It is never bootstrapped, so it needs no Kubernetes programs."""
    async for lab in running(tmp_path):
        lab.use(getattr(request, "param", DEFAULT))
        node = Node(lab, await lab.in_maintenance("cp1", 11, platform="nocloud"))
        await node.apply()
        await until(lambda machine=node.simulated: machine.session and machine.session.etcd, "the node to boot")
        lab.simulation.kubernetes = Path("unused")
        yield node


@pytest.mark.parametrize(
    ("node", "name"),
    [(CONTRACT_1_14, "https://me:x@m.example/a?v=2"), (CONTRACT_1_15, "https://REDACTED@m.example/a?v=REDACTED (2)")],
    indirect=["node"],
)
async def test_manifests_that_are_named_by_urls_with_secrets_are_found_and_not_shown(node, name):
    await node.apply("cluster: {extraManifests: ['https://me:x@m.example/a?v=1', 'https://me:x@m.example/a?v=2']}")
    async with WAIT_OPTIONS.client_pool(node.lab.credentials()) as client_pool:
        desired = await read_desired_manifests(Manifests((node.machine,), {}, 30), client_pool, WAIT_OPTIONS)
    assert f"99-{name}" in desired.manifests
    assert "m.example" not in desired.display_name(f"99-{name}")
    assert await node.problems() == []


async def test_failed_download_under_the_same_name_fails_until_reverted(node):
    await node.apply(external("v1"))
    await node.read()
    node.lab.faults.set("cp1", "manifest-missing")
    await node.apply(external("mistyped"))
    with pytest.raises(NotReady, match="current content of manifest own: error downloading: bad response code: 404"):
        await node.read()
    node.lab.faults.clear("cp1")
    await node.apply(external("v1"))
    assert "99-own" in await node.read()


@pytest.mark.parametrize(
    ("patches", "problem", "values"),
    [
        ([inline("new")], "has not loaded the current content of manifest own", ["new"]),
        ([], "still lists a removed manifest", []),
    ],
)
async def test_slow_download_delays_the_change_of_an_inline_manifest(node, patches, problem, values):
    await node.apply(URL, inline("old"))
    await node.read()
    with node.lab.clock.paused():
        await node.apply(URL, *patches)
        assert await node.problems() == [f"Talos {problem}"]
    assert [item["data"]["a"] for item in (await node.read()).get("99-own", ())] == values


async def test_inline_manifest_with_the_same_objects_passes_at_once(node):
    await node.apply(URL, inline("old"))
    await node.read()
    with node.lab.clock.paused():
        await node.apply(URL, inline("'old'"))
        assert await node.problems() == []


async def test_unchanged_download_passes_without_a_log_line_after_a_quiet_period(node, monkeypatch):
    for version in ("v1", "v1-mirror"):
        await node.apply(external(version))
        await node.read()
    node.simulated.session.controller_log.lines.clear()
    assert await node.problems()
    monkeypatch.setattr(propagation, "_MAX_CONTROLLER_DELAY", -1)
    assert await node.problems() == []


@pytest.mark.parametrize(("patch", "error"), [(URL, "code: 404"), (inline("hunter2", "''"), "'Kind' is missing")])
async def test_new_cluster_fails_for_a_manifest_that_talos_cannot_load(node, patch, error):
    node.lab.faults.set("cp1", "manifest-missing")
    await node.apply(patch)
    with pytest.raises(NotReady, match=error) as failure:
        await node.passes_first_gate()
    assert "hunter2" not in f"{failure.value} {await node.problems(manifest_faults)}"


async def test_new_cluster_fails_until_talos_has_applied_its_manifests(node):
    session, listed = node.simulated.session, await node.read()
    assert await node.problems(manifest_faults) == ["Talos has not applied its manifests"]
    session.controller_log.fail(APPLIER, [INVALID])
    with pytest.raises(NotReady, match="error creating /v1/Secret/a: is invalid: type: Invalid value;"):
        await node.passes_first_gate()
    session.controller_log.start(APPLIER)
    session.extra_manifests.applied = list(listed)
    await node.passes_first_gate()


@pytest.mark.parametrize(
    ("error", "quote"),
    [
        ('error downloading "https://hunter2": lookup hunter2: no such host', "error downloading: no such host"),
        ('error downloading "https://hunter2": bad response code: 429', "error downloading: bad response code: 429"),
        ('error creating mapping for object a.io/v1/B/c: no matches for kind "B" in version "a.io/v1"',) * 2,
        ("an unknown error about hunter2", ""),
    ],
)
def test_error_that_a_retry_may_fix_is_quoted_and_not_permanent(error, quote):
    assert quotable_part(error) == quote and not is_permanent(quote)
