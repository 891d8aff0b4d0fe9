"""Destroy the cluster in memory with the real checks and the real provider, in the order of Pulumi's deletions."""

import asyncio
import os
from unittest.mock import AsyncMock, Mock, patch

import psutil
from pulumi.provider.experimental.property_value import PropertyValue

from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.engine import invocation
from talos_stacks.engine.destroy.plain import check_destroy
from talos_stacks.engine.plugin import server
from talos_stacks.engine.plugin.resources import RESOURCES
from talos_stacks.engine.plugin.resources.nodes import MembershipResource
from talos_stacks.engine.plugin.server import Plugin
from talos_stacks.state import StateIndex
from tests.cli.destroy.support import CLUSTER, DESTROY
from tests.cli.states import secret
from tests.e2e.support.small import small_cluster
from tests.lifecycle.node_removal.in_memory import membership
from tests.state.entries import resource

PROVIDER = resource("pulumi:providers:talos-lifecycle", "machines", id="provider")
PLATFORM = resource(tokens.BARE_METAL_PLATFORM, "platform")
SECRETS = resource(tokens.SECRETS, "machine-secrets")


class BareMetalStack:
    """The state of the cluster in memory. ``is_plain`` runs `pulumi destroy` in place of our command.

    Attributes:
        before_resets: What happens in the next run, once the checks have passed and the configs are deleted.
        one_by_one: The order of the removals with `--parallel 1`. Otherwise they start together.
        output: The errors and warnings of the last run.
    """

    def __init__(self, memory, pulumi, run, monkeypatch, *, is_plain):
        self._memory = memory
        self._pulumi = pulumi
        self._run = run
        self._is_plain = is_plain
        self.before_resets = lambda: None
        self.one_by_one = []
        self.output = ""
        self.plugin = None
        command = invocation.Invocation(["destroy", "--stack", "lab"], None, pid=os.getpid())
        monkeypatch.setattr(invocation, "_invocations_of", lambda _: [command])
        monkeypatch.setattr(psutil.Process, "environ", lambda _: {})
        monkeypatch.setattr(server, "check_destroy", self._check_in_virtual_time)
        monkeypatch.setitem(RESOURCES, tokens.MEMBERSHIP, MembershipResource())
        pulumi.config["talos-stacks:cluster"] = {"objectValue": small_cluster("bare-metal")}
        pulumi.steps["destroy"] = lambda launch: self._run_pulumi(launch.environment)

    def deploy(self, *, reboot=True, configured=None, is_bootstrapped=True):
        """Give the state a Membership for each machine, and a config for the ``configured`` ones, by default all."""
        facts = {"bootstrap": "machine_bootstrap"} if is_bootstrapped else {}
        entries = [CLUSTER, PLATFORM, SECRETS, PROVIDER, resource(tokens.BRING_UP, "bring-up", outputs=facts)]
        for name, machine in self._memory.machines.items():
            roster = self._memory.credentials.roster.only([name])
            inputs = membership(self._memory, name, reboot=reboot, roster=roster).properties()
            entries.append(resource(tokens.MEMBERSHIP, name, inputs=inputs))
            if configured is None or name in configured:
                config = (
                    f"version: v1alpha1\nmachine: {{type: {machine.role}, network: {{hostname: {name}}}}}\n"
                    f"cluster: {{clusterName: {machine.cluster_name}}}\n"
                )
                inputs = {"node": machine.address, "machineConfigurationInput": secret(config)}
                entries.append(resource(tokens.CONFIGURATION_APPLY, name, inputs=inputs))
        self._pulumi.resources = entries

    def drop(self, kind, *names):
        """Remove the resources of one type from the state, or only those with these names."""
        state = StateIndex(self._pulumi.resources)
        self._pulumi.resources = state.without(lambda item: item.type == kind and (not names or item.name in names))

    @property
    def members(self):
        return sorted(StateIndex(self._pulumi.resources).recorded(tokens.MEMBERSHIP))

    @property
    def has_secrets(self):
        return SECRETS in self._pulumi.resources

    def destroy(self):
        """Return whether the destroy succeeds."""
        self.output = ""
        self._memory.clock.limit = self._memory.clock.now + 60
        if self._is_plain:
            return not self._run_pulumi(dict(os.environ))
        code, _, err = self._run(*DESTROY, "--yes")
        self.output += " ".join(err.split())
        return code == 0

    def _check_in_virtual_time(self, *arguments):
        self._memory.clock.include_thread()
        return check_destroy(*arguments)

    def _run_pulumi(self, environment):
        with patch.dict(os.environ, environment, clear=True):
            log = Mock(warn=AsyncMock())
            errors = asyncio.run(self._delete_all(log))
        self.output += " ".join([*(call.args[1] for call in log.method_calls), *errors])
        return "\n".join(errors)

    async def _delete_all(self, log):
        self.plugin = Plugin(log)
        credentials = {name: getattr(self._memory.credentials, name).decode() for name in ("ca", "crt", "key")}
        await self.plugin.configure(Mock(args=_properties(credentials)))
        memberships = StateIndex(self._pulumi.resources).recorded(tokens.MEMBERSHIP)
        try:
            await self.plugin.prepare_destroy(PROVIDER["urn"], PROVIDER["id"])
        except OperationError as error:
            return [str(error)]
        self.drop(tokens.CONFIGURATION_APPLY)
        before_resets, self.before_resets = self.before_resets, lambda: None
        before_resets()
        for names in [[name] for name in self.one_by_one if name in memberships] or [memberships]:
            results = await asyncio.gather(*(self._delete(memberships[name]) for name in names))
            if errors := [error for error in results if error]:
                return errors
        self._pulumi.resources = []
        return []

    async def _delete(self, item):
        try:
            await self.plugin.delete(Mock(urn=item.urn, properties=_properties(item.inputs)))
        except (OperationError, asyncio.CancelledError) as error:
            return repr(error)
        self.drop(tokens.MEMBERSHIP, item.name)
        return None


def _properties(values):
    return {name: _property(value) for name, value in values.items()}


def _property(value):
    if isinstance(value, dict):
        return PropertyValue(_properties(value))
    if isinstance(value, list):
        return PropertyValue([_property(item) for item in value])
    return PropertyValue(float(value) if type(value) is int else value)
