"""Deploy the standard program to a fake platform, with a state that lasts from one update to the next."""

import copy
import json
import os
import shutil
from collections.abc import Collection
from contextlib import nullcontext
from functools import lru_cache
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, patch

import pulumi
from talos_stacks.components.nodes.machine_reports import MachineReport
from talos_stacks.components.state.migrations import StateReader, remove_disk_gaps

from talos_stacks.clients.image_factory import ImageFactory
from talos_stacks.lifecycle.node import direct_route
from talos_stacks.machineconfig import Plan, make_plan
from talos_stacks.migration import validation
from talos_stacks.simulator.fake_providers.proxmoxve.power import is_online
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.topology.unknown_values import UnknownValues
from tests.checkout import ROOT
from tests.components.mocked import adopted_server, run_program, standard_program
from tests.components.platforms.cloud_api import cloud_api
from tests.components.platforms.engine import Engine, Resource, Step
from tests.components.platforms.plugin import LocalPlugin
from tests.components.platforms.sites import SECRETS, Site
from tests.components.stored_state import reading
from tests.simulator.proxmox_api import proxmox_api
from tests.state_entries import resource_kind, resource_name


class Deployment:
    """One stack on a site. The program sees its machines and disks in the state, but by default no configured node.

    The program and its hooks raise ``pulumi.RunError``, and a provider raises ``StepError``.
    """

    def __init__(self, site: Site, name: str = "small") -> None:
        self.site, self.name = site, name
        self.state: dict[str, Resource] = {}
        self.secrets = dict(SECRETS)
        self.program = standard_program
        self.plugin = LocalPlugin(site.provider())
        self.reports: dict[str, MachineReport] = {}
        """What nodes report instead of the machine that they should run on, by name."""
        self.applied: list[Resource] = []
        """What the program sees of the configured nodes. Only a preview can have any, as it contacts no node."""
        self.planned: dict[str, Resource] = {}
        """The state that the last preview has planned."""
        self.steps: list[Step] = []
        """The steps of the last preview or update, even if it has failed."""
        self.build_image = AsyncMock()
        """What the program calls in place of ``ImageFactory.build``."""

    def copy(self, folder: Path) -> Deployment:
        """Return an independent copy of the stack and its site, which is cheaper than another first update."""
        site = Site(self.site.kind, folder, *self.site.clusters)
        if self.site.path.exists():  # Bare metal leaves nothing on its site.
            shutil.copy(self.site.path, site.path)
        site.buckets.names |= self.site.buckets.names
        other = Deployment(site, self.name)
        other.state = copy.deepcopy(self.state)
        return other

    def up(self, cluster: Any, replace: Collection[str] = ()) -> list[Step]:
        """Run an update without a preview, and return its steps. ``replace`` has the URNs to replace."""
        return self._run(cluster, self.state, replace, preview=False)

    def preview(self, cluster: Any, replace: Collection[str] = ()) -> list[Step]:
        """Return the steps that an update would take."""
        self.planned = dict(self.state)
        return self._run(cluster, self.planned, replace, preview=True)

    def refresh(self) -> None:
        """Update the state from the site."""
        self._configured_engine().refresh()

    def destroy(self) -> None:
        """Delete all resources."""
        self._configured_engine().delete_obsolete()

    def resource(self, kind: str, name: str) -> Resource:
        """Return a resource in the state by its kind, such as ``Server``, and its name."""
        return next(item for item in self.state.values() if (resource_kind(item), resource_name(item)) == (kind, name))

    def _report(self, node: Any) -> MachineReport:
        """On Proxmox VE, a node runs on the VM whose ID is the last part of its address."""
        if node.name in self.reports:
            return self.reports[node.name]
        if self.site.kind != "proxmox":
            return adopted_server(node)
        proxmox = Store(self.site.path).read()
        vm = proxmox["vms"].get(str(node.address.packed[-1]))
        if vm is None or not is_online(proxmox, vm["node"]):
            return MachineReport(error="no response")
        return MachineReport(vm["uuid"])

    def _configured_engine(self) -> Engine:
        engine = Engine(self.site, self.plugin, self.state, preview=False)
        engine.configure_from_state()
        return engine

    def _run(self, cluster: Any, state: dict[str, Resource], replace: Collection[str], *, preview: bool) -> list[Step]:
        previous = list(state.values())  # The program reads the state before it migrates it.
        if migrated := remove_disk_gaps(pulumi.StateMigrationArgs("", previous)):
            state.update({resource["urn"]: dict(resource) for resource in migrated.new_state})
        engine = Engine(self.site, self.plugin, state, preview=preview, replace=replace)
        self.steps = engine.steps
        with (
            patch.dict(os.environ, PULUMI_OPTION_REPLACE=",".join(replace)),
            proxmox_api(self.site.path, cluster, self.site.machines),
            cloud_api(self.site),
            patch.object(validation, "make_plan", _plan_once),
            patch.object(direct_route, "_probe", AsyncMock(return_value=direct_route.PortState.OPEN)),
            patch.object(ImageFactory, "build", self.build_image),
            patch.object(StateReader, "read_during", reading(previous)),
            patch.object(StateReader, "resources", self.applied) if self.applied else nullcontext(),
        ):
            run_program(
                self.program,
                config={"talos-stacks:cluster": cluster},
                secrets={f"talos-stacks:{key}": value for key, value in self.secrets.items()},
                stack=self.name,
                preview=preview,
                engine=engine.monitor,
                talos=self._report,
            )
        engine.delete_obsolete()
        return engine.steps


def _plan_once(cluster: Any, *, patches: Path, program_patches: Any, stack: str, unknown: UnknownValues) -> Plan:
    """Most runs repeat the stack file of an earlier one, and no test changes this repository's patches."""
    if unknown or program_patches or patches != ROOT / "patches":
        return make_plan(cluster, patches=patches, program_patches=program_patches, stack=stack, unknown=unknown)
    return _plan_of(json.dumps(cluster), stack)


@lru_cache(maxsize=16)
def _plan_of(cluster: str, stack: str) -> Plan:
    return make_plan(json.loads(cluster), patches=ROOT / "patches", stack=stack)
