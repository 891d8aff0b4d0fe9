"""Record the scenarios with a real control plane and kubectl: ``python -m tests.contract.rollouts.record``.

Only the kubelets are simulated. It takes about three minutes.
"""

import asyncio
import json
import tempfile
from pathlib import Path
from unittest.mock import patch

from talos_stacks.simulator.machine.api.lifecycle import admin_kubeconfig
from talos_stacks.simulator.machine.kubernetes.kubelet import ApiClients
from tests.contract.rollouts import RECORDING
from tests.contract.rollouts.scenarios import BROKEN, HEALTHY, OLD, WITH_DEAD_NODE
from tests.simulator.machine.lab import etcd, running, until

MACHINES = {"cp1": 11, "w1": 21, "w2": 22}
_SETTLED = "--timeout=20s"
"""A rollout that takes longer is stuck, because a simulated kubelet starts a pod within a second."""


class Recorder:
    def __init__(self, lab, folder):
        config = folder / "kubeconfig"
        config.write_text(admin_kubeconfig(lab.named("cp1").session.settings))
        self._command = [lab.simulation.kubernetes / "kubectl", "--kubeconfig", config, "--cache-dir", folder / "cache"]

    async def run(self, *arguments, stdin=b""):
        pipe = asyncio.subprocess.PIPE
        process = await asyncio.create_subprocess_exec(*self._command, *arguments, stdin=pipe, stdout=pipe, stderr=pipe)
        out, err = await process.communicate(stdin)
        return process.returncode, out.decode(), err.decode()

    async def read(self, *arguments, stdin=b""):
        code, out, err = await self.run(*arguments, stdin=stdin)
        assert code == 0, err
        return out

    async def roll_out(self, name, scenario, image):
        """Apply an image, and return the applied object and whether kubectl sees the rollout finish."""
        manifest = json.dumps(scenario.manifest(name, image)).encode()
        applied = await self.read("apply", "--server-side", "--filename=-", "--output=json", stdin=manifest)
        code, _, _ = await self.run("rollout", "status", scenario.kind, name, _SETTLED)
        return json.loads(applied), code == 0

    async def record(self, name, scenario):
        """Return every status that follows the last image, the pods at the end, and kubectl's verdict."""
        for image in scenario.images:
            applied, _ = await self.roll_out(name, scenario, image)
        query = f"fieldSelector=metadata.name={name}&resourceVersion={applied['metadata']['resourceVersion']}"
        path = f"/apis/apps/v1/namespaces/default/{scenario.kind.lower()}s?watch=1&timeoutSeconds=8&{query}"
        events = [json.loads(line)["object"] for line in (await self.read("get", "--raw", path)).splitlines()]
        # Only now does kubectl's verdict count, because it can take a StatefulSet's terminating pods for ready ones.
        code, _, _ = await self.run("rollout", "status", scenario.kind, name, "--timeout=5s")
        pods = json.loads(await self.read("get", "pods", f"--selector=app={name}", "--output=json"))["items"]
        spec = {key: value for key, value in applied["spec"].items() if key != "template"}
        metadata = _only(applied["metadata"], "name", "namespace", "generation")
        return {
            "workload": {"kind": scenario.kind, "metadata": metadata, "spec": spec},
            "statuses": [_without_times(item["status"]) for item in (applied, *events)],
            "pods": [_pod(pod) for pod in pods],
            "finishedForKubectl": code == 0,
        }

    async def create_all(self, scenarios):
        await asyncio.gather(*(self.roll_out(name, scenario, OLD) for name, scenario in scenarios.items()))

    async def record_all(self, scenarios):
        recorded = await asyncio.gather(*(self.record(name, scenario) for name, scenario in scenarios.items()))
        return dict(zip(scenarios, recorded, strict=True))


def _only(mapping, *keys):
    return {key: mapping[key] for key in keys if key in mapping}


def _without_times(status):
    conditions = [_only(condition, "type", "status", "reason") for condition in status.get("conditions", ())]
    return status | {"conditions": conditions} if conditions else status


def _pod(pod):
    return {
        "metadata": _only(pod["metadata"], "name", "namespace", "labels", "ownerReferences", "deletionTimestamp"),
        "spec": _only(pod["spec"], "nodeName"),
        "status": _without_times(_only(pod["status"], "phase", "conditions")),
    }


async def _broken_pods(_, pods):
    return {pod["metadata"]["uid"] for pod in pods if pod["spec"]["containers"][0]["image"] == BROKEN}


async def _record_in(lab, folder):
    lab.use_real_kubernetes()
    for name, octet in MACHINES.items():
        machine = await lab.in_maintenance(name, octet)
        await lab.apply(machine, lab.configuration(name, "controlplane" if name == "cp1" else "worker"))
    await lab.bootstrap(lab.named("cp1"))
    await until(lambda: len(lab.events("kubelet-joined")) == len(MACHINES), "three nodes")
    recorder = Recorder(lab, folder)
    await recorder.create_all(HEALTHY | WITH_DEAD_NODE)
    recorded = await recorder.record_all(HEALTHY)
    await lab.named("w2").power_off()
    await recorder.read("wait", "node/w2", "--for=condition=Ready=Unknown", "--timeout=90s")
    return recorded | await recorder.record_all(WITH_DEAD_NODE)


async def main():
    with tempfile.TemporaryDirectory() as name, patch.object(ApiClients, "failing", _broken_pods):
        async for lab in running(Path(name), etcd()):
            recorded = await _record_in(lab, Path(name))
            recorded["kubernetes"] = lab.kubernetes
    lines = (f"{json.dumps(key)}: {json.dumps(value)}" for key, value in recorded.items())
    RECORDING.write_text("{\n" + ",\n".join(lines) + "\n}\n")


if __name__ == "__main__":
    asyncio.run(main())
