"""A configuration that Talos cannot render fails the gate, although the old processes stay healthy."""

from datetime import datetime

import pytest
from google.protobuf.json_format import ParseDict

from talos_stacks.clients.talos.gen import kubernetes_pb2, resources_pb2
from talos_stacks.clients.talos.models import Resource, Service
from talos_stacks.lifecycle.health import kubelet
from talos_stacks.lifecycle.health.static_pods import desired_pods

FAILED_AT = datetime.fromisoformat("2026-12-26T05:51:03.748Z").timestamp()
# Lines of `talosctl logs controller-runtime` on Talos v1.13.9, with the controller's name left open.
CONTEXT = '{{"component": "controller-runtime", "controller": "{0}"'
STARTING = f"2026-12-26T05:51:03.748Z \x1b[35mDEBUG\x1b[0m controller starting {CONTEXT}}}}}\n"
FAILED = (
    f'2026-12-26T05:51:03.748Z \x1b[31mERROR\x1b[0m controller failed {CONTEXT}, "error": "error creating kubelet'
    " configuration: error unmarshalling extra kubelet configuration:"
    ' time: unknown unit \\"d\\" in duration \\"7d\\""}}\n'
    f"2026-12-26T05:51:03.748Z \x1b[35mDEBUG\x1b[0m restarting controller in 1.606364517s {CONTEXT}}}}}\n"
)
KUBELET = Service("kubelet", "Running", True, "", started=FAILED_AT - 900)
OLD = FAILED_AT - 1000


class Machine:
    address = "192.0.2.11"

    def __init__(self, log, **resources):
        applied = max(resource.changed for listed in resources.values() for resource in listed)
        self.log, self.state = log, {**resources, "MachineConfigs": [Resource("v1alpha1", "2", applied, b"")]}
        self.now = FAILED_AT

    async def read(self, path):
        return {"/proc/stat": "btime 0", "/proc/uptime": str(self.now)}[path].encode()

    async def logs(self, name, *, tail):
        assert name == "controller-runtime"
        return self.log

    async def resources(self, namespace, kind):
        return {resource.id: resource for resource in self.state.get(kind.partition(".")[0], ())}


def worker(log, changed, controller="k8s.KubeletSpecController"):
    configs, specs = [Resource("kubelet", "2", changed, b"")], [Resource("kubelet", "1", OLD, b"")]
    return Machine(log.format(controller), KubeletConfigs=configs, KubeletSpecs=specs)


@pytest.mark.parametrize("controller", ["k8s.KubeletSpecController", "k8s.KubeletServiceController"])
async def test_unrenderable_kubelet_setting_fails_the_gate_immediately(controller):
    unmet = await kubelet.outdated(worker(STARTING + FAILED, FAILED_AT - 2, controller), KUBELET)
    assert unmet.final
    assert unmet.seen.startswith("Talos cannot render the kubelet's settings: error creating kubelet configuration")
    assert unmet.seen.endswith('unknown unit "d" in duration "7d"')


async def test_revert_waits_until_the_failed_controller_has_restarted():
    assert not (await kubelet.outdated(worker(FAILED, FAILED_AT + 5), KUBELET)).final
    assert await kubelet.outdated(worker(FAILED + STARTING, FAILED_AT + 5), KUBELET) is None


async def test_failed_controller_does_not_count_for_a_kubelet_whose_settings_are_those_of_the_boot():
    machine = worker(FAILED, FAILED_AT - 2)
    machine.state["KubeletConfigs"] = [Resource("kubelet", "1", OLD, b"")]
    assert await kubelet.outdated(machine, KUBELET) is None


async def test_change_without_effect_on_the_kubelet_spec_passes():
    log = FAILED.format("k8s.ManifestApplyController").replace("{", "{{").replace("}", "}}")
    assert await kubelet.outdated(worker(log, FAILED_AT - 2), KUBELET) is None


def control_plane(controller, changed_kind, changed_id, scheduler_version="1"):
    def pod(name):
        manifest = {
            "metadata": {
                "annotations": {"talos.dev/config-version": scheduler_version if "scheduler" in name else "1"}
            },
            "spec": {"containers": [{"image": "image"}]},
        }
        return Resource(
            name, "1", OLD, ParseDict({"pod": manifest}, kubernetes_pb2.StaticPodSpec()).SerializeToString()
        )

    api_server = resources_pb2.APIServerConfigSpec(image="image").SerializeToString()
    scheduler = resources_pb2.SchedulerConfigSpec(enabled=True, image="image").SerializeToString()
    specs = {
        "APIServerConfigs": {"kube-apiserver": api_server},
        "SchedulerConfigs": {"kube-scheduler": scheduler, "final-kube-scheduler": scheduler},
        "AuditPolicyConfigs": {"audit-policy": b""},
    }
    state = {
        kind: [
            Resource(name, *(("2", FAILED_AT - 2) if (kind, name) == (changed_kind, changed_id) else ("1", OLD)), spec)
            for name, spec in named.items()
        ]
        for kind, named in specs.items()
    }
    return Machine(FAILED.format(controller), StaticPods=[pod("kube-apiserver"), pod("kube-scheduler")], **state)


@pytest.mark.parametrize(
    ("controller", "kind", "name"),
    [
        ("k8s.ControlPlaneSchedulerFinalController", "SchedulerConfigs", "kube-scheduler"),
        ("k8s.ControlPlaneStaticPodController", "APIServerConfigs", "kube-apiserver"),
        ("k8s.RenderConfigsStaticPodController", "AuditPolicyConfigs", "audit-policy"),
    ],
)
async def test_unrenderable_control_plane_setting_fails_the_gate_immediately(controller, kind, name):
    unmet = await desired_pods(control_plane(controller, kind, name))
    assert unmet.final
    assert unmet.seen.startswith("Talos cannot render the configuration of the control plane: error")


async def test_pod_is_compared_with_the_final_resource_if_present():
    pods = await desired_pods(control_plane("k8s.OtherController", "SchedulerConfigs", "kube-scheduler"))
    assert [pod.name for pod in pods] == ["kube-apiserver", "kube-scheduler"]


@pytest.mark.parametrize("is_failing", [False, True])
async def test_new_scheduler_config_needs_its_file_but_no_new_api_server_pod(is_failing):
    controller = "k8s.RenderConfigsStaticPodController" if is_failing else "k8s.OtherController"
    result = await desired_pods(
        control_plane(controller, "SchedulerConfigs", "final-kube-scheduler", scheduler_version="2")
    )
    assert result.final if is_failing else [pod.name for pod in result] == ["kube-apiserver", "kube-scheduler"]


@pytest.mark.parametrize("kind", ["AuditPolicyConfigs", "KubernetesSecrets"])
async def test_release_that_renders_no_new_pod_for_an_input_only_delays_the_gate(kind):
    machine = control_plane("k8s.OtherController", "", "")
    machine.state[kind] = [Resource("input", "2", FAILED_AT, b"")]
    assert "has not rendered" in (await desired_pods(machine)).seen
    machine.now += 300
    assert len(await desired_pods(machine)) == 2


async def test_failure_during_a_boot_is_not_final():
    machine = control_plane("k8s.RenderSecretsStaticPodController", "", "")
    machine.state["MachineConfigs"] = [Resource("v1alpha1", "1", OLD, b"")]
    assert not (await desired_pods(machine)).final
