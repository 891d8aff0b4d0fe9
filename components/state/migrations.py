"""The state migrations, which read the entries that the previous update left, and rewrite some of them."""

import base64
import copy
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Any

import pulumi
from pulumi.runtime import settings
from pulumi.runtime.proto.resource_pb2_grpc import ResourceMonitorStub

from talos_stacks.clients.talos import address_map
from talos_stacks.clients.talos.kubernetes import with_server
from talos_stacks.core import tokens
from talos_stacks.core.tokens import BARE_METAL_NODE, MACHINE_CONFIG
from talos_stacks.engine.invocation import UNKNOWN_COMMAND, invocations
from talos_stacks.lifecycle.node.task_inputs import use_routes
from talos_stacks.machineconfig.client_certificate import KUBERNETES_ADMIN, TALOS_ADMIN, renew_if_due
from talos_stacks.machinery import Bundle, client_certificate
from talos_stacks.machinery.clients import certificate_expiry
from talos_stacks.machinery.secrets import encode_pem, from_properties, normalize_keys, read_secrets_yaml, to_properties
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.state import Resource, StateIndex, StateResource, reveal, urn_name
from talos_stacks.state.report import ProgramReport, send
from talos_stacks.state.update_records import has_unfinished_update
from talos_stacks.topology import Node, Topology

from ..runtime.registry import current_program
from ..runtime.sdk import is_inline_program
from .guards import is_newer_state

_Pair = tuple[str, str]
"""A certificate and its key, in PEM format."""
_LEAST_VALIDITY = timedelta(days=31)
"""The Talos provider fetches a kubeconfig again 30 days before it expires, so a renewal waits no longer."""
_FROM_KUBEADM = ("k8s", "k8s_aggregator", "k8s_service_account", "etcd", "bootstrap_token")
Migration = Callable[[pulumi.StateMigrationArgs], pulumi.StateMigrationResult | None]


class AddressMapping:
    """Lets this process reach the nodes through the stack's public addresses, Talos endpoints or gateway ports."""

    def __init__(self, topology: Topology) -> None:
        self._deployed: set[IPv4Address | IPv6Address] = set()
        self._state: StateIndex | None = None
        self.use(topology)

    def use(self, topology: Topology) -> None:
        self._topology = topology
        use_routes(topology, self._deployed, state=self._state)

    def read(self, args: pulumi.StateMigrationArgs) -> None:
        """Also map the nodes that are only in the state, for their removal. This state migration changes nothing."""
        self._state = StateIndex(args.old_state)
        applies = (item for item in self._state if item.type == tokens.CONFIGURATION_APPLY)
        self._deployed = {ip_address(item.inputs["node"]) for item in applies}
        self.use(self._topology)

    def kubeconfig(self, kubeconfig: pulumi.Output[str]) -> pulumi.Output[str]:
        """Return the kubeconfig with a server URL that is reachable from this host."""
        endpoint = self._topology.endpoint
        if not address_map.lookup(endpoint.host, endpoint.port):
            return kubeconfig
        return kubeconfig.apply(lambda text: with_server(text, address_map.url(endpoint.host, endpoint.port)))


class CertRenewal:
    """A state migration of ``Cluster`` that replaces client certificates that expire soon.

    Every resource that calls a node has the certificate among its inputs. Pulumi compares inputs with the state only
    after migrations, so it finds no difference and touches no node. The certificate in the kubeconfig is renewed too,
    before the Talos provider would fetch a new kubeconfig.
    """

    renewed: Sequence[str] = ()
    """The new certificates, in base64."""

    def migrate(self, args: pulumi.StateMigrationArgs) -> pulumi.StateMigrationResult | None:
        """Return the state with renewed certificates, or None if no renewal is due."""
        state = StateIndex(args.old_state)
        replacements: dict[str, str] = {}
        for old, ca, subject in _client_certificates(state):
            try:
                if _can_wait(old[0], state):
                    continue
                new = renew_if_due(old[0], *ca, subject=subject)
            except ValueError:  # The resources that use the certificate report the problem.
                continue
            if new:
                replacements |= dict(zip(old, new, strict=True))
                self.renewed = [*self.renewed, encode_pem(new[0])]
        if not replacements:
            return None
        replacements |= {encode_pem(before): encode_pem(after) for before, after in replacements.items()}
        for outputs in _outputs(state, tokens.KUBECONFIG):
            replacements[outputs["kubeconfigRaw"]] = _replace_substrings(outputs["kubeconfigRaw"], replacements)
        return pulumi.StateMigrationResult(state.with_strings_replaced(replacements))


def _can_wait(certificate: str, state: StateIndex) -> bool:
    """An unfinished update may have left a resource to delete, and Pulumi then rejects any change by a migration."""
    return has_unfinished_update(state) and certificate_expiry(certificate) > datetime.now(UTC) + _LEAST_VALIDITY


def _client_certificates(state: StateIndex) -> Iterator[tuple[_Pair, _Pair, tuple[str, str]]]:
    """Yield each client certificate in the state, with its CA and its subject."""
    for secrets in _outputs(state, tokens.SECRETS):
        cas = secrets["machineSecrets"]["certs"]
        yield _client_pair(secrets["clientConfiguration"]), _ca_pair(cas["os"]), TALOS_ADMIN
        for kubeconfig in _outputs(state, tokens.KUBECONFIG):
            client = kubeconfig["kubernetesClientConfiguration"]
            if client["caCertificate"] == cas["k8s"]["cert"]:  # Otherwise the nodes have a different CA by now.
                yield _client_pair(client), _ca_pair(cas["k8s"]), KUBERNETES_ADMIN
    for rotated in _outputs(state, tokens.ROTATED_SECRETS):
        for kind, subject in (("talos", TALOS_ADMIN), ("kubernetes", KUBERNETES_ADMIN)):
            if client := rotated.get(f"{kind}Client"):
                ca = rotated[f"{kind}Pairs"][-1]
                yield (client["crt"], client["key"]), (ca["crt"], ca["key"]), subject


def _outputs(state: StateIndex, type_token: str) -> Iterator[Any]:
    return (reveal(resource.outputs) for resource in state if resource.type == type_token and resource.outputs)


def _client_pair(client: Mapping[str, str]) -> _Pair:
    return _decode(client["clientCertificate"]), _decode(client["clientKey"])


def _ca_pair(ca: Mapping[str, str]) -> _Pair:
    return _decode(ca["cert"]), _decode(ca["key"])


def _decode(text: str) -> str:
    return base64.b64decode(text).decode()


def _replace_substrings(text: str, replacements: Mapping[str, str]) -> str:
    for old, new in replacements.items():
        text = text.replace(old, new)
    return text


def has_disk_gaps(state: Sequence[Resource]) -> bool:
    """Return whether `remove_disk_gaps` changes a state. Pulumi then rejects a saved plan and --replace."""
    return remove_disk_gaps(pulumi.StateMigrationArgs("", [dict(resource) for resource in state])) is not None


def remove_disk_gaps(args: pulumi.StateMigrationArgs) -> pulumi.StateMigrationResult | None:
    """Remove the empty items that a refresh leaves in a VM's list of disks, for each disk that was detached.

    Pulumi passes an ignored list to the provider as the state has it, and an empty item is no valid input. The first
    item stays, so that a data disk never counts as the system disk.
    """
    state = list(args.old_state)
    has_changed = False
    for index, resource in enumerate(state):
        if resource["type"] != tokens.PROXMOX_VM:
            continue
        vm = copy.deepcopy(dict(resource))
        decoded = StateResource.of(vm)  # It shares its lists with the copy.
        for disks in (decoded.inputs.get("disks"), decoded.outputs.get("disks")):
            if isinstance(disks, list):
                disks[1:] = [disk for disk in disks[1:] if disk and disk.get("interface")]
        if vm != resource:
            state[index] = vm
            has_changed = True
    return pulumi.StateMigrationResult(state) if has_changed else None


def corrected_secrets(topology: Topology, source: SecretsSource | None, state: StateIndex) -> Bundle | None:
    """Return the secrets that take the place of the stored ones, or None if those stay.

    Secrets are imported only once. Without this, a stack that has stored another cluster's PKI could never migrate.
    """
    has_begun = state.recorded(tokens.CONFIGURATION_APPLY) or state.recorded(tokens.DEPARTURE)
    properties = state.outputs(tokens.SECRETS).get("machineSecrets")
    if not topology.migration or has_begun or not properties or source is None:
        return None
    given = source.bundle or (read_secrets_yaml(source.text) if source.text else None)
    if given is None:
        return None
    stored = from_properties(properties)
    if source.bundle and given.k8s.crt != stored.k8s.crt:
        return given
    # The Talos CA stays, because a killed update may have configured a node without recording that.
    corrected = replace(stored, **{name: getattr(given, name) for name in _FROM_KUBEADM})
    return None if corrected == stored else corrected


class SecretsCorrection:
    """A state migration of ``Cluster`` that puts the result of `corrected_secrets` into the state."""

    def __init__(self, topology: Topology, source: SecretsSource | None) -> None:
        self._topology = topology
        self._source = source
        self.secrets: Bundle | None = None
        """What the migration has put into the state, for the checks that follow it."""

    def migrate(self, args: pulumi.StateMigrationArgs) -> pulumi.StateMigrationResult | None:
        """Return the state with the corrected secrets, or None if there are none."""
        state = StateIndex(args.old_state)
        corrected = corrected_secrets(self._topology, self._source, state)
        if corrected is None:
            return None
        self.secrets = corrected
        outputs = state.outputs(tokens.SECRETS)
        stored = outputs["machineSecrets"]
        replacements = dict(_differences(normalize_keys(stored), normalize_keys(to_properties(corrected))))
        if corrected.os != from_properties(stored).os:
            old, new = outputs["clientConfiguration"], client_certificate(corrected.os)
            replacements[old["clientCertificate"]] = encode_pem(new.crt)
            replacements[old["clientKey"]] = encode_pem(new.key)
        return pulumi.StateMigrationResult(state.with_strings_replaced(replacements))


def _differences(old: Mapping[str, Any], new: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    for key in old.keys() & new.keys():
        if isinstance(old[key], Mapping):
            yield from _differences(old[key], new[key])
        elif old[key] and old[key] != new[key]:
            yield old[key], new[key]


def retain_components(
    state: Sequence[Resource], topology: Topology, *, cluster: pulumi.Resource, platform: pulumi.Resource
) -> list[pulumi.Resource]:
    """Register the empty components that earlier releases had for each node, unless the node has left the topology.

    New nodes get none, because every resource makes a file or bucket backend write the whole state twice. A deletion
    would cost the same, show up in the preview, and fail for a protected component.
    """
    index = StateIndex(state)
    retained: list[pulumi.Resource] = []
    for type_token, parent in ((BARE_METAL_NODE, platform), (MACHINE_CONFIG, cluster)):
        names = index.recorded(type_token)
        options = pulumi.ResourceOptions(parent=parent)
        retained += (
            pulumi.ComponentResource(type_token, node.name, None, options)
            for node in topology.nodes
            if node.name in names
        )
    return retained


def protected_retiring_nodes(topology: Topology, resources: Sequence[Resource]) -> list[Node]:
    """Return the retiring nodes that have a protected resource on the platform.

    An import leaves that protection, and so did the first update of earlier releases. Pulumi only lifts it from a
    resource that the program still registers, and a state migration may not change it. So the node leaves the cluster
    in this update, and its machine stays, unchanged and unprotected, until the next one.
    """
    protected = [resource for resource in StateIndex(resources) if resource.is_protected]
    return [node for node in topology.retiring if any(resource.is_part_of_node(node.name) for resource in protected)]


def keep_unchanged(args: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult:
    """Ignore all changes to a resource. They would bypass the health gates."""
    options = pulumi.ResourceOptions(ignore_changes=["*"] if isinstance(args.resource, pulumi.CustomResource) else [])
    return pulumi.ResourceTransformationResult(args.props, pulumi.ResourceOptions.merge(args.opts, options))


class StateReader:
    """The undecoded resources of a component and its children. ``StateIndex`` reads them."""

    resources: Sequence[Resource] = ()

    def __init__(self) -> None:
        current_program()  # Its first call lets Pulumi's mocks accept state migrations.

    def read(self, args: pulumi.StateMigrationArgs) -> None:
        """Store the state. This is a state migration that changes nothing."""
        self.resources = args.old_state

    @property
    def has_secrets(self) -> bool:
        return bool(StateIndex(self.resources).outputs(tokens.SECRETS))

    def read_during(self, migration: Migration, *later: Migration) -> Migration:
        """Return one migration that stores the state and then runs these, which must not rename resources.

        Pulumi would transfer and log the whole state for each migration that is registered separately.
        """

        def read_and_migrate(args: pulumi.StateMigrationArgs) -> pulumi.StateMigrationResult | None:
            self.read(args)
            if is_newer_state(self.resources):  # The program rejects it, and must leave it as it is.
                return None
            result = None
            for step in (migration, *later):
                current = pulumi.StateMigrationArgs(args.urn, result.new_state) if result else args
                result = step(current) or result
            return result

        return read_and_migrate


def require_state_migrations() -> None:
    """Raise ``pulumi.RunError`` if Pulumi's command is unknown, or is one that will run no migration."""
    commands = invocations(pulumi.get_stack())
    if is_inline_program():  # A Pulumi that has started its caller works on another stack.
        commands = [command for command in commands if command.client]
    if not commands and isinstance(settings.get_monitor(), ResourceMonitorStub):
        raise pulumi.RunError(UNKNOWN_COMMAND)
    for command in commands:
        if command.operation in ("refresh", "destroy"):
            raise pulumi.RunError(
                f"nothing was changed: `pulumi {command.operation} --run-program` does not show the state to the"
                " program, which would treat the stack as new; omit --run-program, and unset PULUMI_RUN_PROGRAM"
            )


def renamed_cluster_error(urn: str, old_name: str) -> pulumi.RunError:
    """Report a component whose VMs are in the state below its previous name, and return the error.

    Pulumi passes a component only its own state, and an alias would need the old name before any state can be read.
    """
    prefix, name = urn.removesuffix(urn_name(urn)), urn_name(urn)
    send(ProgramReport(renamed_to=name))
    command = shlex.join(["pulumi", "state", "rename", prefix + old_name, name])
    return pulumi.RunError(
        f"nothing was changed: the state has this cluster's VMs under another name than {name}, so their disks cannot"
        " be compared with the stack file; restore the previous name, use the command `talos-stacks up`, or first"
        f" run: {command}"
    )
