"""Run the static pods of a control plane whose components are simulated."""

import asyncio
from typing import Protocol

from talos_stacks.clients.talos.gen.common_pb2 import NS_CRI
from talos_stacks.clients.talos.kubernetes_images import tag
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import durations, pulls
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.flags import flag_error
from talos_stacks.simulator.machine.pods import Container, Pod
from talos_stacks.simulator.machine.resources.kubernetes import API_SERVER, STATIC_PODS


class _ApiServer(Protocol):
    """The server that the kube-apiserver pod starts and stops."""

    containers: dict[str, Container]

    async def listen(self) -> None:
        """Start serving."""

    async def stop(self) -> None:
        """Stop gracefully."""


async def run_pods(session: BootContext, api: _ApiServer) -> None:
    """Run each pod that the kubelet has polled, and replace it when it changes, until canceled."""
    await session.static_pods.start()
    try:
        async with asyncio.TaskGroup() as tasks:
            for name in STATIC_PODS:
                tasks.create_task(_supervise(session, api, name))
    finally:
        api.containers.clear()


async def _supervise(session: BootContext, api: _ApiServer, name: str) -> None:
    pods = session.static_pods
    while True:
        pod = pods.polled.get(name)
        starting = session.spawn(_start(session, api, pod)) if pod else None
        try:
            await pods.replaced(name, pod)
        finally:
            if starting:
                starting.cancel()
        if name == API_SERVER:
            session.record(JournalEvent.APISERVER_RESTART)
            await api.stop()
        api.containers.pop(name, None)


async def _pull(session: BootContext, pod: Pod) -> None:
    """Retry until the machine has the pod's image. Meanwhile, the pod has a status and no container."""
    errors = session.static_pods.pull_errors
    try:
        while (NS_CRI, pod.image) not in session.machine.images:
            try:
                await pulls.pull_once(session, pod.image)
                session.machine.images.add((NS_CRI, pod.image))
            except pulls.PullError as error:
                errors[pod.name] = str(error).replace("failed to pull image", "failed to pull and unpack image")
                await session.clock.sleep(durations.PULL_BACKOFF, at_least=0.5)
    finally:
        errors.pop(pod.name, None)


async def _start(session: BootContext, api: _ApiServer, pod: Pod) -> None:
    await _pull(session, pod)
    container = api.containers[pod.name] = Container(pod)
    clock = session.clock
    if error := flag_error(pod.name, tag(pod.image), pod.flags):
        await clock.sleep(durations.FLAG_PARSING)
        container.running, container.log = False, lambda: f"Error: {error}"
        session.record(JournalEvent.COMPONENT_FAILED, component=pod.name)
        return
    await clock.sleep(durations.API_SERVER)
    if pod.name == API_SERVER:
        await api.listen()
    container.ready = True
