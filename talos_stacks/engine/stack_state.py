"""Load the state of a stack for a command, only as far as the command needs it."""

from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from functools import cached_property

from talos_stacks.core import tokens
from talos_stacks.core.console.terminal import print_progress, warn
from talos_stacks.core.errors import CliError
from talos_stacks.core.formats.state import convert_cluster_outputs
from talos_stacks.engine import backend
lazy from talos_stacks.engine.backend import pulumi_executable
lazy from talos_stacks.engine.passphrase import ask_for_passphrase
lazy from talos_stacks.engine.stack import PulumiStack
lazy from talos_stacks.engine.stack_file import StackFile
lazy from talos_stacks.machinery import ConfigError
lazy from talos_stacks.migration.secrets_source import secrets_source
lazy from talos_stacks.project.release import describe_newer_state
lazy from talos_stacks.state import StateIndex
lazy from talos_stacks.state.deployed import DeployedState
lazy from talos_stacks.state.machine_secrets import DeployedSecrets
lazy from talos_stacks.state.own_program import cluster_urns, has_stored_topology, stored_patches, stored_topology
lazy from talos_stacks.state.resource import KINDS
lazy from talos_stacks.topology import Topology
lazy from talos_stacks.topology.node_ranges import mapping


def with_program_topology(
    stack: StackFile, export: Callable[[StackFile], backend.Resources] = backend.decrypted_resources
) -> StackFile:
    """Return the stack with the topology in its state, if that has one. Raises CliError.

    The standard program stores none, so its state is not read.
    """
    if not stack.has_own_program:
        return stack
    resources = export(stack)
    stack = replace(stack, exported=resources)
    state = StateIndex(resources).cluster
    cluster = stored_topology(state)
    return stack if cluster is None else stack.with_stored_cluster(cluster, stored_patches(state))


def export_if_possible(stack: StackFile) -> backend.Resources:
    """Return the decrypted state, or nothing, for a command that also works without one."""
    ask_for_passphrase(stack.name, stack.folder)
    return backend.decrypted_resources_if_available(stack)


class NotDeployedError(CliError):
    """A stack's state has no cluster."""


def read(stack: StackFile) -> DeployedState:
    """Read a stack's state. Raises CliError if it is missing or unreadable, or has no machine secrets."""
    ask_for_passphrase(stack.name, stack.folder)
    with ThreadPoolExecutor() as executor:  # each Pulumi command is slow, so run both at once
        config = executor.submit(backend.secret_config, stack) if stack.may_have_secrets else None
        resources = stack.exported or backend.decrypted_resources(stack)
        return from_resources(stack, resources, config.result() if config else {})


def read_imported_secrets(stack: StackFile, topology: Topology) -> DeployedState | None:
    """Return a state with only the secrets that the first update would import, or None. Raises CliError."""
    config = backend.secret_config(stack) if stack.may_have_secrets else {}
    source = secrets_source(topology, stack.folder, config)
    if source is None:
        return None
    if problems := (*source.errors, *source.missing):
        raise CliError(stack.format_findings(problems))
    if source.bundle is None:
        return None
    return DeployedState(secrets=DeployedSecrets.of_bundle(source.bundle), config=config)


def read_if_available(stack: StackFile) -> DeployedState | None:
    """Return the state of a complete cluster, or None if this computer cannot read one within seconds."""
    resources = backend.decrypted_resources_if_available(stack) if stack.exported is None else stack.exported
    if not StateIndex(resources).cluster.only(tokens.KUBECONFIG):
        return None
    try:
        return from_resources(stack, resources, backend.secret_config(stack) if stack.may_have_secrets else {})
    except CliError:
        return None


def from_resources(stack: StackFile, resources: backend.Resources, config: Mapping[str, str]) -> DeployedState:
    """Read decrypted resources. Raises CliError if they contain no machine secrets."""
    whole = StateIndex(resources)
    state = whole.cluster
    if not state.outputs(tokens.SECRETS):
        raise NotDeployedError(_describe_empty_state(stack))
    try:
        secrets = DeployedSecrets.of(state)
    except ConfigError, KeyError, TypeError, ValueError:
        raise CliError(f"the machine secrets in the state of {stack.name} cannot be read") from None
    kubeconfig = convert_cluster_outputs(state.outputs(tokens.CLUSTER), whole.outputs(tokens.STACK))["kubeconfig"]
    deployed = replace(DeployedState.of(whole), secrets=secrets, config=config, admin_kubeconfig=str(kubeconfig))
    if describe_newer_state(stack.name, deployed.written_by):
        warn(f"the state of {stack.name} is from a newer talos-stacks, so this release may overlook something in it")
    if deployed.rotating:
        kinds = ", ".join(deployed.rotating)
        print_progress(f"a rotation of {stack.name} is not complete ({kinds}); `up` will resume it")
    return deployed


def _describe_empty_state(stack: StackFile) -> str:
    up = f"run `talos-stacks up --stack {stack.name}` first"
    recover = f"the state was lost: rebuild it with `talos-stacks recover --stack {stack.name} --talosconfig FILE`"
    if mapping(mapping(stack.config.get("cluster")).get("secrets")).get("importFrom"):
        return f"stack {stack.name} has not taken over its cluster yet; {up}. If it has done so before, {recover}"
    return f"stack {stack.name} has no machine secrets yet; {up}. If its cluster already runs, {recover}"


def completed_rotations(stack: StackFile) -> dict[str, int]:
    """Return the number of completed rotations, by their key in the stack file. Raises CliError."""
    state = StateIndex(backend.resources(stack)).cluster
    if not state.recorded(tokens.CONFIGURATION_APPLY):
        raise CliError(f"the state of {stack.name} has no nodes; run `talos-stacks up --stack {stack.name}` first")
    completed = state.outputs(tokens.ROTATION)
    return {kind: int(completed.get(kind, 0)) for kind in KINDS}


def protected_urns(resources: StateIndex) -> list[str]:
    """Return the URNs that ``destroy`` may unprotect: the cluster's, and a foundation's registry, secrets and network.

    A network that stays for its database keeps its protection.
    """
    protected = [item for item in resources if item.is_protected and not item.is_superseded]
    types: tuple[str, ...] = (tokens.SCALEWAY_REGISTRY, tokens.SCALEWAY_SECRET)
    if not any(item.type == tokens.SCALEWAY_DATABASE and item.is_within(tokens.FOUNDATION) for item in protected):
        types += (tokens.SCALEWAY_NETWORK_PREFIX,)
    cluster = cluster_urns(resources)
    return [
        item.urn
        for item in protected
        if item.urn in cluster or (item.is_within(tokens.FOUNDATION) and item.type.startswith(types))
    ]


class StackState:
    """The state of a stack at one moment. To decrypt it, Pulumi starts twice and derives or fetches its key twice."""

    def __init__(self, stack: StackFile, resources: StateIndex | None = None) -> None:
        """``resources`` saves the export of the encrypted state."""
        self._stack = stack
        self._resources = resources

    def resources(self) -> StateIndex:
        """Return the resources, with their secrets encrypted. Raises CliError."""
        if self._resources is None:
            target = PulumiStack(pulumi_executable(), self._stack.name, self._stack.folder)
            self._resources = StateIndex.of_deployment(target.deployment())
        return self._resources

    def deployed_stack(self) -> StackFile:
        """Return the stack with the topology that its program has stored, if any. Raises CliError.

        That says where the nodes are. What the next update wants may differ.
        """
        if not (self._stack.has_own_program and has_stored_topology(self.resources().cluster)):
            return self._stack
        state = self.decrypt().resources.cluster
        return self._stack.with_stored_cluster(stored_topology(state) or {}, stored_patches(state))

    def decrypt(self) -> DeployedState:
        """Return the cluster with its secrets, which are masked from now on. Raises CliError."""
        if isinstance(self._decrypted, CliError):
            raise self._decrypted
        return self._decrypted

    def decrypt_if_possible(self) -> DeployedState | None:
        """Return None if the state has no cluster or is unreadable. What was readable is masked in any case."""
        with suppress(CliError):  # a new stack has no state, and Pulumi itself reports a wrong passphrase
            return self.decrypt()
        return None

    @cached_property
    def _decrypted(self) -> DeployedState | CliError:
        try:
            return read(self._stack)
        except CliError as error:
            return error
