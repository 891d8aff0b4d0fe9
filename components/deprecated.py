"""The names and constructors that earlier releases had. ``talos_stacks.deprecated`` forwards to them."""

from collections.abc import Iterable, Sequence
from typing import Any, cast

import pulumi

from talos_stacks.clients.talos import ApplyMode, Code, Credentials, TalosError, address_map
from talos_stacks.clients.talos.errors import NO_RESPONSE
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.lifecycle.health.conditions import Unmet
from talos_stacks.lifecycle.health.polling import WaitOptions, poll_until
from talos_stacks.machineconfig import Patch, Schematic
from talos_stacks.machinery import Bundle, KeyPair, parse_configuration
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.topology import Node, Topology

from .images import BootImages, BootImagesArgs
from .inputs.project_folder import PROJECT
from .machine_config import MachineConfig, MachineConfigArgs
from .machine_secrets import MachineSecrets, MachineSecretsArgs
from .relay.recovery import Recovery
from .relay.server import Relay
from .relay.trust import NodeTrust
from .rollout.amendment import Amendment
from .rollout.upgrade_config import with_extensions
from .state.address_mapping import AddressMapping

PATCHES = PROJECT / "patches"
_NEEDS_REBOOT = "can't be applied in immediate mode"


class BootstrapRelay:
    """A relay without nodes, which therefore rejects every call but Bootstrap."""

    def __init__(
        self,
        topology: Topology,
        credentials: pulumi.Output[Credentials],
        authority: pulumi.Output[KeyPair],
        recovery: Recovery | None,
    ) -> None:
        self._relay = Relay(topology, credentials, authority, cast(NodeTrust, None), recovery)

    def endpoint(self) -> pulumi.Output[str]:
        """Start the relay and return its address, which is unknown in a preview."""
        endpoint: Any = pulumi.UNKNOWN if pulumi.runtime.is_dry_run() else self._relay.address()
        return pulumi.Output.from_input(endpoint)


class EndpointMigration(AddressMapping):
    """The address mapping. The endpoints in the state need no migration."""

    has_migrated = False
    migrate = AddressMapping.read


def check_proxy(topology: Topology) -> list[str]:
    """Return no errors: the Talos provider connects only to the local relay."""
    return []


def talos_endpoint(address: str) -> str | None:
    """Return the forwarded address of a node's Talos API, or None if the node is reached at its own address."""
    return address_map.lookup(address, TALOS_API_PORT)


async def configure_extensions(
    node: Node, desired: str, applied: str, credentials: Credentials, wait_options: WaitOptions
) -> None:
    """Add the extension service configs and kernel modules that are new in ``desired``, and change nothing else."""
    if any(keyword in desired for keyword in ("ExtensionServiceConfig", "KernelModuleConfig", "modules:")):
        new, old = parse_configuration(desired), parse_configuration(applied)
        amendment = Amendment(
            "the config of its extensions", lambda current: with_extensions(current, new, old), lambda current: current
        )
        await amendment.apply(node, credentials, wait_options)


async def check_configuration(
    node: Node, configuration: str, mode: ApplyMode, credentials: Credentials, wait_options: WaitOptions
) -> None:
    """Raise a TalosError without secrets if the node would reject the configuration in this mode.

    Raises NotReady if the node does not respond in time.
    """

    async def dry_run() -> Unmet | None:
        try:
            await (await client_pool.client(node)).apply(configuration, mode=mode, dry_run=True)
        except TalosError as error:
            if error.code in NO_RESPONSE:
                return Unmet(error.message, error.hint, "the node to check the configuration")
            if _NEEDS_REBOOT in error.message:
                hint = "set rollout.applyMode to auto or staged, or revert the change that needs a reboot"
                raise TalosError(node.name, error.code, f"this change {_NEEDS_REBOOT}", hint=hint) from None
            if error.code is Code.INVALID_ARGUMENT:
                raise
        return None

    async with wait_options.client_pool(credentials) as client_pool:
        await poll_until(node, dry_run, wait_options)


def init_boot_images(
    self: BootImages, schematics: Iterable[Schematic], provider: pulumi.ProviderResource, opts: pulumi.ResourceOptions
) -> None:
    """Initialize a ``BootImages`` from the arguments that it took before it had a name."""
    options = pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(provider=provider))
    BootImages.__init__(self, "boot-images", BootImagesArgs(schematics), options)


def init_machine_config(
    self: MachineConfig,
    topology: Topology,
    node: Node,
    bundle: pulumi.Output[Bundle],
    patches: pulumi.Input[Sequence[Patch]],
    opts: pulumi.ResourceOptions,
) -> None:
    """Initialize a ``MachineConfig`` from the arguments that it took before it had a name."""
    MachineConfig.__init__(self, node.name, MachineConfigArgs(topology, node, bundle, patches), opts)


def init_machine_secrets(
    self: MachineSecrets,
    topology: Topology,
    source: SecretsSource | None,
    provider: pulumi.ProviderResource,
    opts: pulumi.ResourceOptions,
) -> None:
    """Initialize a ``MachineSecrets`` from the arguments that it took before it had a name."""
    options = pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(provider=provider))
    MachineSecrets.__init__(self, "machine-secrets", MachineSecretsArgs.with_source(topology, source), options)
