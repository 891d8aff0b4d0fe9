"""Run the static pods of a control plane whose components are simulated."""

import asyncio
from typing import TYPE_CHECKING

from talos_stacks.clients.talos.kubernetes_images import tag
from talos_stacks.simulator.machine import durations
from talos_stacks.simulator.machine.flags import flag_error
from talos_stacks.simulator.machine.resources.kubernetes import API_SERVER, STATIC_PODS
from talos_stacks.simulator.machine.services.pods import Container, Pod

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session
    from talos_stacks.simulator.machine.mini_apiserver.server import KubeApi


async def run_pods(session: "Session", api: "KubeApi") -> None:
    """Start each pod that the kubelet has, and replace it when the kubelet gets another one; until cancelled."""
    await session.static_pods.start()
    try:
        async with asyncio.TaskGroup() as tasks:
            for name in STATIC_PODS:
                tasks.create_task(_supervise(session, api, name))
    finally:
        api.containers.clear()


async def _supervise(session: "Session", api: "KubeApi", name: str) -> None:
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
            session.machine.record("apiserver-restart")
            await api.stop()
        api.containers.pop(name, None)


async def _start(session: "Session", api: "KubeApi", pod: Pod) -> None:
    container = api.containers[pod.name] = Container(pod)
    clock = session.machine.world.clock
    if error := flag_error(pod.name, tag(pod.image), pod.flags):
        await clock.sleep(durations.FLAG_PARSING)
        container.running, container.log = False, lambda: f"Error: {error}"
        session.machine.record("component-failed", component=pod.name)
        return
    await clock.sleep(durations.API_SERVER)
    if pod.name == API_SERVER:
        await api.listen()
    container.ready = True
