"""`doctor` compares a Cilium that another tool has installed with the stack file."""

import pytest

from talos_stacks.engine.doctor.cluster import diagnose_cilium
from talos_stacks.findings import Severity
from tests.machineconfig.cilium_stacks import FIREWALL, GENEVE, HUBBLE, IPSEC, cilium_config, plan_with_cilium
from tests.memory_cluster.errors import HttpError

pytestmark = pytest.mark.slow


@pytest.fixture
def diagnose(memory, tmp_path):
    addresses = {"nodes.0.address": memory["cp1"].address, "nodes.1.address": memory["w1"].address}
    network = {"network": {"nodes": "192.0.2.0/24", "gateway": "192.0.2.254", "interface": "eth0", "cni": "none"}}

    async def run(running, changes=(), planned=None):
        if running is not None:
            config = cilium_config(**running)
            config["metadata"]["namespace"] = "cilium"
            memory.kubernetes.add("configmaps", config)
        plan = plan_with_cilium(tmp_path, planned, network | addresses | FIREWALL | dict(changes))
        return await diagnose_cilium(plan, memory.credentials)

    return run


async def test_closed_port_is_reported_until_the_stack_file_opens_it(diagnose):
    (result,) = await diagnose(GENEVE)
    assert result.severity == Severity.WARNING and result.message.startswith("cp and w: Cilium needs 6081/udp (Geneve)")
    assert result.hint == "set `network.cniPorts: { tcp: [4240, 4244], udp: [8472, 6081] }`"
    (result,) = await diagnose(GENEVE, {"network.cniPorts": {"tcp": [4240, 4244], "udp": [8472, 6081]}})
    assert result.severity == Severity.PASSED


@pytest.mark.parametrize(
    ("running", "fix"),
    [
        (IPSEC, "wireguard"),
        ({"enable_bpf_masquerade": "true"}, "hostLegacyRouting"),
        ({"prometheus_serve_addr": ":9962"}, "`cilium-metrics: { tcp: [9962] }`"),
        (HUBBLE, "`hubble: { tcp: [4244] }`"),
    ],
)
async def test_running_settings_count_and_not_those_of_the_bootstrap(diagnose, running, fix):
    (result,) = await diagnose(running, {"manifests.bootstrapOnly": ["cilium"]}, planned={})
    assert fix in result.hint


async def test_waiver_applies_although_check_has_no_finding_for_it(diagnose):
    (result,) = await diagnose(IPSEC, {"waivers": [{"check": "cilium-ports", "reason": "accepted"}]})
    assert result.severity == Severity.PASSED


async def test_cluster_without_cilium_gets_no_line(diagnose):
    assert await diagnose(None) == []


async def test_settings_that_cannot_be_read_do_not_pass(diagnose, memory):
    memory.fail("list configmaps", HttpError(403))
    (result,) = await diagnose({})
    assert result.severity == Severity.WARNING and result.message.startswith("not checked")
