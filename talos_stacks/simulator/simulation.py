"""The world of one run: machines, the Image Factory and the control socket, in one process that ends with the lab.

``python -m talos_stacks.simulator.simulation STACK`` is started by ``lab up``, never by hand. What it was asked to be stands in the run's
``run.json``; it adds ``ready`` when everything listens.
"""

import asyncio
import contextlib
import gc
import os
import signal
import socket
import sys
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from talos_stacks.simulator import external_network as outside
from talos_stacks.simulator import namespace
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import FACTORY_ADDRESS, SCALEWAY, StackError, StackFile, read

if TYPE_CHECKING:
    from talos_stacks.simulator.registry import Registry
    from talos_stacks.simulator.server import World


def hosts_file(stack: StackFile) -> str:
    """Return what /etc/hosts says inside: this machine, the Image Factory and the stack's own names."""
    lines = ["127.0.0.1 localhost", "::1 localhost", f"127.0.1.1 {socket.gethostname()}"]
    lines += [f"{address} {host}" for host, addresses in stack.names().items() for address in addresses]
    return "\n".join(lines) + "\n"


def seal(run: Run, stack: StackFile) -> None:
    """Move this process into a sealed namespace in which the stack's names lead where the lab wants them."""
    run.hosts.write_text(hosts_file(stack))
    order = run.folder / "nsswitch.conf"
    order.write_text("passwd: files\ngroup: files\nhosts: files\n")
    resolver = run.folder / "resolv.conf"
    resolver.write_text("nameserver 127.0.0.1\noptions timeout:1 attempts:1\n")
    targets = {"/etc/hosts": run.hosts, "/etc/nsswitch.conf": order, "/etc/resolv.conf": resolver}
    namespace.seal({Path(target): source for target, source in targets.items()})


def certify(run: Run, stack: StackFile) -> Path:
    """Return the certificate, with its key, of what answers in place of the world outside."""
    from talos_stacks.simulator.authority import issue

    services = (urlsplit(url).hostname for url in (stack.factory, stack.identity_service))
    return issue(run.folder, *filter(None, (*services, stack.object_storage, SCALEWAY)))[1]


def start_factory(stack: StackFile, record: Any, registry: "Registry", certificate: Path, sealed: bool) -> str | None:
    """Listen where the stack's Image Factory URL leads; return the URL, or None where that is not possible."""
    from talos_stacks.simulator.factory import Factory, serve

    url = urlsplit(stack.factory)
    host = url.hostname or ""
    literal = host.replace(".", "").isdigit()
    if not sealed and not literal:
        return None
    secure = url.scheme != "http"
    where = host if literal else FACTORY_ADDRESS
    serve(Factory(record, registry), where, stack.factory_port, certificate if secure else None)
    return stack.factory


async def begin_with_kubeadm(world: "World", stack: StackFile, settings: dict[str, Any]) -> None:
    """Bring the kubeadm cluster of a stack up: it is older than the stack's own machines."""
    from talos_stacks.simulator.kubeadm.cluster import Cluster
    from talos_stacks.simulator.kubeadm.reading import description
    from talos_stacks.simulator.kubeadm.site import Site
    from talos_stacks.simulator.openstack.api import serve
    from talos_stacks.simulator.tools.kubernetes import version_in

    described = description(stack, version_in(Path(settings["kubernetes"])), settings["kubeadm"])
    shared = "" if stack.load_balancers else next(iter(stack.vips), "")
    names = [str(entry["name"]) for entry in stack.nodes]
    site = Site(described, world.surroundings, Path(settings["kubernetes"]), Path(settings["kubeadm_etcd"]))
    world.kubeadm = Cluster(site, shared, names)
    await world.kubeadm.start()
    world.kubeadm.hand_over(world.run.folder / "kubeadm")
    await serve(world.run, stack, world.kubeadm, partial(world.power, state="off"))


async def live(run: Run, stack: StackFile, settings: dict[str, Any]) -> None:
    """Be the world until someone asks it to end."""
    from talos_stacks.simulator import scaleway
    from talos_stacks.simulator.loadbalancer import balance
    from talos_stacks.simulator.objectstorage import serve
    from talos_stacks.simulator.server import World, listen

    kubernetes = Path(settings["kubernetes"]) if settings["kubernetes"] else None
    world = World(run, Path(settings["etcd"]), Path(settings["etcdutl"]), kubernetes, float(settings["speed"]))
    loop, storage = asyncio.get_running_loop(), None

    def record(event: str, **fields: Any) -> None:
        loop.call_soon_threadsafe(partial(world.journal.record, event, "image factory", **fields))

    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, world.over.set)
    try:
        certificate = certify(run, stack)
        world.factory = start_factory(stack, record, world.registry, certificate, bool(settings["sealed"]))
        world.registry.complete = world.factory is not None
        if settings["object_storage"]:
            storage = await serve(run, stack, Path(settings["object_storage"]), certificate)
        if "outside" in settings:
            await scaleway.serve(run, stack, settings["outside"], world.journal)
        balancer = await balance(stack, world.is_ready)
        server = await listen(world, run.socket)
        if stack.kubeadm:
            await begin_with_kubeadm(world, stack, settings)
        for hardware in stack.hardware():
            await world.place(hardware)
        run.save(ready=True)
        await world.over.wait()
        server.close()
        balancer.close()
    finally:
        if storage and storage.returncode is None:
            storage.terminate()
        await world.end()


def main(arguments: list[str]) -> int:
    """Seal the network first, while this process has one thread; then live."""
    run = Run(arguments[0])
    settings = run.settings()
    os.umask(0o077)
    gc.set_threshold(50_000)  # all machines stand still while Python looks for cycles
    try:
        stack = read(run.stack, Path(settings["root"]))
        if settings["sealed"]:
            seal(run, stack)
        if settings["sealed"] and stack.platform == "scaleway":
            settings["outside"] = outside.begin()
            run.save(outside=settings["outside"])
        with contextlib.suppress(KeyboardInterrupt):
            asyncio.run(live(run, stack, settings))
    except (LabError, StackError, namespace.NamespaceError, OSError) as error:
        sys.stderr.write(f"the lab's world cannot start: {error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
