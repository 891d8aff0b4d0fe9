"""Find the nodes that an upgrade has left unready, and that the files no longer ask to run that installation.

An update installs Talos only on a ready node. So the other boot entry of a node that runs what an update has installed
last is one that has worked. Talos does not report what that entry holds, so no other node is ever rolled back.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.lifecycle.address_move.locate import Location
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.conditions import is_api_server_failing
from talos_stacks.lifecycle.health.polling import retry_unknown
from talos_stacks.lifecycle.health.probes import QUICK_PROBE
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.node.annotations import Marker
from talos_stacks.lifecycle.talos_upgrade.spec import is_installed
from talos_stacks.lifecycle.talos_upgrade.steps import is_ready
from talos_stacks.lifecycle.updates.found_work import with_talos, with_unbooted
from talos_stacks.lifecycle.updates.pending import PendingChanges
from talos_stacks.machineconfig.config_images import ConfigImages
from talos_stacks.machineconfig.schematic import FactoryInstaller
from talos_stacks.machinery import ConfigError, parse_configuration
from talos_stacks.machinery.releases.versions import Contract, ImageRef, parse_tag, release_of
from talos_stacks.state.deployed import DeployedState, InstalledTalos
from talos_stacks.topology import Node, Topology


def talos_in(installer: str) -> InstalledTalos:
    """Return what an installer image installs. The schematic is empty unless the image is from an Image Factory."""
    from_factory = FactoryInstaller.parse(installer)
    return InstalledTalos(release_of(ImageRef.parse(installer).tag), from_factory.schematic_id if from_factory else "")


async def with_rollbacks(
    stored: DeployedState,
    caught_up: DeployedState,
    topology: Topology,
    found: Mapping[str, tuple[Location, Marker | None]],
    credentials: Credentials,
) -> DeployedState:
    """Return the state with the nodes to roll back. ``found`` has the marker of each node, if it could be read."""
    pending, state = PendingChanges(topology, caught_up), caught_up

    async def find_previous(name: str) -> InstalledTalos | None:
        location, marker = found[name]
        if not pending.talos_upgrade(topology.node(name)):
            return None
        previous = _previous_talos(stored, caught_up, location, marker)
        query = partial(_is_ready, client_pool, topology.node(name), location, marker)
        return previous if previous and await retry_unknown(query, QUICK_PROBE) is False else None

    async with QUICK_PROBE.client_pool(credentials) as client_pool:
        for name, previous in zip(found, await asyncio.gather(*map(find_previous, found)), strict=True):
            if previous:
                state = with_unbooted(with_talos(state, name, state.releases[name]), name, previous)
                state = replace(state, ahead=replace(state.ahead, rollbacks=state.ahead.rollbacks | {name}))
        if any(topology.node(name).is_controlplane for name in state.ahead.rollbacks):
            state = replace(state, ahead=replace(state.ahead, etcd=await _read_etcd_version(client_pool, topology)))
    return state


def _previous_talos(
    stored: DeployedState, caught_up: DeployedState, location: Location, marker: Marker | None
) -> InstalledTalos | None:
    """Return what a node ran before its last upgrade, or None unless it is known to run the result of that upgrade."""
    name = location.machine.name
    running = caught_up.releases[name]
    # Unlike the Release, the config is stored only after the gates of the upgrade, and no refresh changes it.
    previous = talos_in(stored.nodes[name].images.installer)
    if marker:
        installer, has_booted = marker.image, marker.boot != location.boot
        previous = previous._replace(version=release_of(marker.previous) or previous.version)
    else:  # Kubernetes is down with this node, or the node was ready for a moment.
        installer = ConfigImages.of(stored.begun.targets[name].configs[-1]).installer
        has_booted = name not in caught_up.ahead.components  # Kubernetes is upgraded only after those gates.
    if not has_booted or not is_installed(talos_in(installer), running) or is_installed(previous, running):
        return None
    try:
        parse_configuration(location.configs.get("persistent", location.configs["v1alpha1"]), previous.version)
    except ConfigError:  # It has got a config for the new version, with which the old one would not boot.
        return None
    return previous


async def _is_ready(client_pool: ClientPool, node: Node, location: Location, marker: Marker | None) -> bool | Unknown:
    """Talos can report a control plane as ready although its API server fails, which an installation needs."""
    if node.is_controlplane and await is_api_server_failing(client_pool, location.machine) is True:
        return False
    try:
        return is_ready(await (await client_pool.client(location.machine)).machine_status(), marker)
    except TalosError as error:
        return Unknown.from_error(error)


async def _read_etcd_version(client_pool: ClientPool, topology: Topology) -> Contract | None:
    """Return the oldest etcd that a member is seen to accept. The storage version stays old until all have upgraded."""
    statuses = filter(None, (view.status for view in await etcd.views(client_pool, topology.controlplanes)))
    versions = (parse_tag(text) for status in statuses for text in (status.version, status.storage_version))
    return min((version.contract for version in versions if version), default=None)
