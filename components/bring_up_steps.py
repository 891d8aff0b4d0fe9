"""The children of ``BringUp``: they apply the configs, bootstrap etcd once, and fetch the kubeconfig."""

from collections.abc import Iterable, Mapping, Sequence, Set
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any

import pulumi
import pulumiverse_talos as talos
from pulumi.resource import DependencyResource
from pulumiverse_talos import cluster, machine

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.kubernetes import with_server
from talos_stacks.core.formats.state import CONTRACT
from talos_stacks.core.machine_identity import Roster
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.task_inputs import ControlPlanes
from talos_stacks.machineconfig.provenance.lookup import SourceLookup
from talos_stacks.machinery import KeyPair, talosconfig
from talos_stacks.machinery.sections import parse_shared
from talos_stacks.state.deployed import IS_NEW, MIGRATED, STOP_FOR_EARLIER_RELEASES, DeployedState
from talos_stacks.topology import KubeadmNode, Node, Topology
from talos_stacks.topology.port_forwards import talosctl_endpoints

from .changes.config_impact import ConfigImpactReporter, ConfigValues, bootstrap_hooks, manifest_hooks, secret_hooks
from .changes.nodes import replacement_hooks
from .inputs.plan import RenderedStack, filled_bootstrap_manifests
from .nodes.base import ProvisionedNode, SecretInputs
from .relay.bootstrap import Recovery
from .relay.endpoints import RelayEndpoints
from .relay.server import Relay
from .relay.trust import NodeTrust, may_find_running_nodes
from .resources.cluster import (
    BootstrapManifests,
    Kubernetes,
    Manifests,
    ManifestSecrets,
    TalosAccess,
    public_images,
    secret_origins,
    visible_manifests,
)
from .resources.node import LifecycleProvider, Membership, Release, machine_input
from .rollout.dependencies import Dependencies, NodeOrder
from .rollout.etcd_backup import kubernetes_snapshot_gate
from .rollout.gates import wait_for_first_manifests
from .rollout.hooks import Rollout
from .rollout.migration_order import MigrationOrder
from .runtime.registry import current_program
from .runtime.unknown import hide_substitutes
from .talos_resources import BootstrapArgs, ConfigApplyArgs, apply_config, bootstrap_etcd

_merge_hooks = pulumi.ResourceHookBinding.merge


@dataclass(frozen=True)
class StepArgs:
    """The arguments of ``BringUpSteps``. Mappings are keyed by node name."""

    plan: RenderedStack
    client_configuration: machine.ClientConfigurationArgsDict
    """The os:admin credentials for the Talos provider."""
    credentials: pulumi.Output[Credentials]
    """The os:admin credentials for this project's clients."""
    authority: pulumi.Output[KeyPair]
    """The Talos CA."""
    machines: Mapping[str, ProvisionedNode]
    configurations: Mapping[str, pulumi.Output[str]]
    schematics: Mapping[str, str]
    """The schematic ID of each node."""
    leaving: Sequence[Node | KubeadmNode]
    """The control planes that are still etcd members, but are retiring or being migrated from kubeadm."""
    order: NodeOrder | MigrationOrder
    rollout: Rollout
    causes: SourceLookup
    """Finds the patch or stack file key that sets a config field."""
    recovery: Recovery | None
    """The etcd snapshot to bootstrap from, if there is one."""
    provider: talos.Provider
    lifecycle_provider: LifecycleProvider
    protected_components: Sequence[pulumi.Resource]
    """All other components of the cluster. The protected kubeconfig depends on them, which protects them too."""
    secrets: SecretInputs
    """The Secrets to write through the Kubernetes API."""
    irreversible_steps: Sequence[str]
    """The steps of this update that an etcd snapshot must precede."""
    roster: Roster
    """What the machines must report before they are changed."""
    deployed: DeployedState
    """What the nodes have, including the work of an unfinished update."""
    config_values: ConfigValues
    """Shows the changed values of the configs in a preview."""

    @property
    def topology(self) -> Topology:
        """The topology of the plan."""
        return self.plan.topology


class BringUpSteps:
    """Each node's Membership, Release and config apply, then the bootstrap and the manifests, then the kubeconfig.

    In a new cluster, each machine is configured as soon as it exists. Later changes pass the gates of the ``Rollout``.
    A cluster that comes from kubeadm is never bootstrapped.
    """

    kubeconfig: pulumi.Output[str]
    """The secret admin kubeconfig."""
    talosconfig: pulumi.Output[str]
    """The secret admin talosconfig."""

    def __init__(self, parent: pulumi.ComponentResource, args: StepArgs, depends_on: Any = None) -> None:
        """Register the children of the ``BringUp`` component. ``depends_on`` is that component's option."""
        self._parent = parent
        self._inherited = pulumi.ResourceOptions(depends_on=depends_on)
        self._args = args
        self._deployed = args.deployed
        self._order = args.order
        self._migration = args.order if isinstance(args.order, MigrationOrder) else None
        self._registry = args.rollout.registry
        self._changing = args.topology.without_held_nodes()
        self._create_relay_and_hooks()
        self.kubeconfig = self._add_children()
        self.talosconfig = self._build_talosconfig()
        self._registry.is_complete.set()

    def _create_relay_and_hooks(self) -> None:
        args = self._args
        topology = args.topology
        trust = NodeTrust(topology, self._deployed)
        relay = Relay(topology, args.credentials, args.authority, trust, args.recovery)
        self._reporter = ConfigImpactReporter(topology, args.causes, args.config_values)
        self._endpoints = RelayEndpoints(relay, trust, self._deployed)
        self._servers = args.rollout.server_gate(trust, args.plan.config)
        import_gate = self._import_gate()
        self._arrival_hooks = _merge_hooks(import_gate, self._servers.announce())
        self._apply_hooks = _merge_hooks(
            _merge_hooks(self._arrival_hooks, self._endpoints.apply_hooks),
            args.rollout.configuration_gates(self._reporter.hook),
        )
        self._membership_hooks = _merge_hooks(
            _merge_hooks(import_gate, self._endpoints.replacement_hooks),
            replacement_hooks(topology, self._deployed.memberships - self._deployed.never_joined),
        )

    def _import_gate(self) -> pulumi.ResourceHookBinding:
        args = self._args
        if not may_find_running_nodes(args.topology, self._deployed):
            return pulumi.ResourceHookBinding()
        from .rollout.import_gate import ImportGate  # not needed after the first update

        return ImportGate(args.topology, self._deployed, args.rollout, args.credentials).hooks

    def _add_children(self) -> pulumi.Output[str]:
        """Register all children, and return the kubeconfig, which comes last."""
        args = self._args
        topology = args.topology
        deployed = self._deployed
        registry = self._registry
        registry.machines.update(args.machines)
        registry.configs.update(args.configurations)
        for node in topology.nodes:
            self._add_membership(node)
        order = self._order
        resources = self._add_migrating_nodes(order) if isinstance(order, MigrationOrder) else self._add_nodes(order)
        self._reporter.summarize_after(registry.applies.values())
        bootstrap_id = registry.applies[topology.controlplanes[0].name].id.apply(lambda _: MIGRATED)
        is_new: pulumi.Input[bool] = False
        # During a migration the manifests are not synced, because kubeadm's objects have the same names as Talos's.
        if self._migration is None:
            bootstraps = [] if deployed.is_migrated else [self._add_bootstrap()]
            bootstrap_id = bootstraps[0].id if bootstraps else bootstrap_id
            control_planes = [registry.applies[node.name] for node in topology.controlplanes]
            # The Secrets wait for one control plane only, because the others may need them to become healthy.
            current = [machine_input(args.machines[node.name]) for node in self._changing.controlplanes]
            is_new = self._is_new_cluster(bootstrap_id) if topology.manifests.bootstrap_only else False
            texts = {} if is_new is False else filled_bootstrap_manifests(args.plan)
            # Neither waits for the other, because an object may need a webhook whose pod needs a Secret.
            secrets = self._add_secrets(current, list(texts.values()), depends_on=bootstraps or control_planes[:1])
            created = self._add_bootstrap_manifests(texts, is_new, after=bootstraps)
            manifests = self._add_manifests(after=[*bootstraps, *control_planes, *secrets, *created])
            resources += [*bootstraps, *secrets, *created, manifests]
            if topology.talos_access:
                resources.append(self._add_talos_access(manifests))
        kubeconfig = self._add_kubeconfig([*resources, *registry.applies.values(), *registry.memberships.values()])
        # The next update reads these facts, which are in no machine config. See DeployedState.
        self._parent.register_outputs(
            {
                **STOP_FOR_EARLIER_RELEASES,
                CONTRACT: str(topology.versions.contract),
                "bootstrap": MIGRATED if deployed.is_migrated else bootstrap_id,  # known even if an apply fails
                **({} if is_new is False else {IS_NEW: is_new}),
                "recoverFrom": args.recovery.source if args.recovery else "",
                "importFrom": topology.secrets.import_from or "",
                "architecture": (deployed.is_bootstrapped and deployed.architecture) or topology.architecture,
            }
        )
        return kubeconfig

    def _add_nodes(self, order: NodeOrder) -> list[pulumi.Resource]:
        """Register the Releases and applies, and return the Kubernetes resource.

        In a running cluster, Kubernetes comes before the applies, which would otherwise upgrade it node by node. In a
        new cluster the applies install it.
        """
        topology, registry = self._args.topology, self._registry
        nodes = (*topology.controlplanes, *topology.workers)
        for node in nodes:
            self._add_release(node)
        if self._deployed.is_bootstrapped:
            registry.kubernetes = self._add_kubernetes(after=order.kubernetes_dependencies())
        for node in nodes:
            self._add_apply(node)
        return [registry.kubernetes or self._add_kubernetes(after=order.kubernetes_dependencies())]

    def _add_migrating_nodes(self, order: MigrationOrder) -> list[pulumi.Resource]:
        """Register the nodes in migration order, and return the Kubernetes resource and the kubeadm node removals."""
        args, rollout = self._args, self._args.rollout
        # Already the first Talos node may need the Secrets, so a kubeadm control plane takes them.
        secrets = self._add_secrets((*args.leaving, *args.topology.controlplanes), hooks=rollout.migration_start_gate())
        for node in order.nodes_in_order(self._lifecycle_options(hooks=rollout.kubeadm_removal_gate()), *secrets):
            self._add_release(node)
            order.add_apply(node, self._add_apply(node))
        return [self._add_kubernetes(after=list(self._registry.applies.values())), *order.removals]

    def _add_membership(self, node: Node) -> None:
        """A Membership depends only on its machine, so that a node leaves the cluster before its machine is deleted."""
        provisioned, migration = self._args.machines[node.name], self._args.topology.migration
        options = self._lifecycle_options(
            replace_with=list(provisioned.resources),
            depends_on=self._order.membership_dependencies(node, *provisioned.dependencies),
            delete_before_replace=True,
            hooks=self._membership_hooks,
        )
        control_planes = [*self._control_planes, *(migration.control_planes if migration else self._old_machines)]
        roster = self._args.roster.only([node.name, *(self._departing if node.is_controlplane else ())])
        if self._inherited.depends_on is not None:
            options = options.merge(self._inherited)
        membership = Membership(self._args.topology, provisioned, control_planes, options, roster)
        self._registry.memberships[node.name] = membership

    @cached_property
    def _old_machines(self) -> Sequence[Node]:
        return self._deployed.old_control_planes(self._args.topology)

    @cached_property
    def _departing(self) -> Set[str]:
        """The nodes whose Memberships this update deletes."""
        return self._deployed.memberships - {node.name for node in self._args.topology.nodes}

    @cached_property
    def _control_planes(self) -> ControlPlanes:
        machines = (self._args.machines[node.name] for node in self._args.topology.controlplanes)
        return [machine_input(provisioned) for provisioned in machines]

    def _add_release(self, node: Node) -> None:
        """A Release precedes the apply, because a node accepts a config for a newer Talos only once it runs that."""
        args = self._args
        if not args.topology.installs(node) or (node.hold and node.name not in self._deployed.releases):
            return
        provisioned, membership = args.machines[node.name], self._registry.memberships[node.name]
        control_planes = [*self._control_planes, *args.leaving]
        # An earlier update may have stopped before the node joined. Only a new Release accepts maintenance mode.
        has_yet_to_join = self._deployed.kubeconfig is not None and node.name not in self._deployed.nodes
        options = self._lifecycle_options(
            replace_with=[membership],
            # An interrupted update must not leave the old entry beside the new one, and must leave the node's
            # ConfigurationApply marked as deleted. `talos_stacks.state.leftovers` explains why.
            delete_before_replace=True,
            ignore_changes=["version", "schematic", "image"] if node.hold else None,
            replace_on_changes=["version", "schematic"] if has_yet_to_join else None,
            depends_on=self._order.release_dependencies(node, *provisioned.dependencies, membership),
            hooks=_merge_hooks(
                _merge_hooks(self._arrival_hooks, self._endpoints.replacement_hooks), args.rollout.release_gates
            ),
        )
        deployed, topology = self._deployed, args.topology
        may_run = deployed.has_cluster(topology) or deployed.is_import(topology)
        self._registry.releases[node.name] = Release(
            topology,
            provisioned,
            args.schematics[node.name],
            control_planes,
            options,
            repeat=node.name in deployed.ahead.releases,
            is_before_bootstrap=node.name in deployed.releases and not may_run,
        )

    def _add_apply(self, node: Node) -> machine.ConfigurationApply:
        args = self._args
        provisioned = args.machines[node.name]
        predecessors = [self._registry.memberships[node.name]]
        if node.name in self._registry.releases:
            predecessors.append(self._registry.releases[node.name])
        apply_args = ConfigApplyArgs(
            topology=args.topology,
            node=node,
            address=provisioned.address,
            config=args.configurations[node.name],
            client_configuration=args.client_configuration,
            deployed=self._deployed,
            endpoints=self._endpoints,
            predecessors=predecessors,
        )
        dependencies = self._order.apply_dependencies(node, *provisioned.dependencies, *predecessors)
        apply = apply_config(apply_args, self._talos_options(depends_on=dependencies, hooks=self._apply_hooks))
        self._registry.applies[node.name] = apply
        return apply

    def _add_kubernetes(self, *, after: Dependencies) -> Kubernetes:
        args = self._args
        gate = kubernetes_snapshot_gate(args.irreversible_steps, args.topology, self._deployed, args.credentials)
        options = self._lifecycle_options(depends_on=after, hooks=_merge_hooks(args.rollout.kubernetes_gates(), gate))
        deployed = self._deployed
        return Kubernetes(
            args.topology,
            args.machines,
            args.configurations,
            deployed.is_bootstrapped,
            options,
            repeat=deployed.ahead.has_kubernetes,
            public=public_images(args.plan, deployed),
        )

    def _add_manifests(self, *, after: Sequence[pulumi.Resource]) -> Manifests:
        """The manifests follow the applies of the control planes, whose configs declare them."""
        held = [node.name for node in self._args.topology.held if node.is_controlplane]
        hooks = _merge_hooks(manifest_hooks(held), self._args.rollout.manifest_gate())
        ignored = ["talos"] if self._changing.bootstrap.hold else None  # No control plane gets the new version yet.
        args, options = self._args, self._lifecycle_options(depends_on=list(after), hooks=hooks, ignore_changes=ignored)
        deployed = self._deployed
        changed = [node.name for node in self._changing.controlplanes if node.name in deployed.begun.targets]
        begun = [deployed.nodes[name].text for name in changed if name in deployed.nodes]
        return Manifests(
            args.plan,
            args.machines,
            args.configurations,
            deployed.is_bootstrapped,
            options,
            secrets=args.secrets,
            begun=begun,
        )

    def _is_new_cluster(self, bootstrap_id: pulumi.Output[str]) -> pulumi.Input[bool]:
        """Return whether the cluster starts with an empty etcd, and its first update has not finished."""
        args, deployed = self._args, self._deployed
        if deployed.kubeconfig or deployed.is_migrated or deployed.recover_from or args.recovery:
            return False
        if not deployed.is_import(args.topology):
            return True
        if deployed.is_bootstrapped:  # The nodes can no longer tell whether this stack has started their etcd.
            return deployed.is_new

        async def has_started_etcd(_: str) -> bool:
            return not await args.rollout.etcd_exists()

        # The ID is unknown in a preview, which therefore contacts no node for this.
        return bootstrap_id.apply(has_started_etcd)

    def _add_bootstrap_manifests(
        self, texts: Mapping[str, pulumi.Output[str]], is_new: pulumi.Input[bool], *, after: Sequence[pulumi.Resource]
    ) -> list[BootstrapManifests]:
        """They wait only for the bootstrap, because the nodes may need a CNI from them to become healthy."""
        topology = self._args.topology
        if not topology.manifests.bootstrap_only:
            return []
        control_plane = machine_input(self._args.machines[self._changing.bootstrap.name])
        options = self._lifecycle_options(depends_on=list(after), hooks=bootstrap_hooks())
        return [BootstrapManifests(topology, control_plane, texts, is_new, options)]

    def _add_secrets(
        self, control_planes: ControlPlanes, unlisted: Sequence[pulumi.Output[str]] = (), **options: Any
    ) -> list[ManifestSecrets]:
        """A stack without Secrets has no such resource."""
        args = self._args
        if not args.secrets:
            return []
        config, timeout = args.configurations[self._changing.controlplanes[0].name], args.topology.rollout.timeout
        reports = secret_hooks(is_new_cluster=not self._deployed.is_bootstrapped)
        hooks = _merge_hooks(options.pop("hooks", None), reports)
        opts = self._lifecycle_options(hooks=hooks, **options)
        # During a migration, there may be no Talos control plane yet to list the manifests.
        origins = {} if self._migration else secret_origins(args.plan)
        return [
            ManifestSecrets(args.secrets, config, control_planes, timeout, opts, origins=origins, unlisted=unlisted)
        ]

    def _add_talos_access(self, manifests: Manifests) -> TalosAccess:
        """It needs the CRD from the manifests. A destroy deletes those too, and then does not wait for the cluster."""
        options = self._lifecycle_options(depends_on=[manifests], deleted_with=manifests)
        return TalosAccess(self._args.topology, self._control_planes, bool(self._args.leaving), options)

    def _add_bootstrap(self) -> machine.Bootstrap:
        args = BootstrapArgs(
            topology=self._args.topology,
            resources=self._registry,
            client_configuration=self._args.client_configuration,
            endpoints=self._endpoints,
            deployed=self._deployed,
        )
        return bootstrap_etcd(args, self._talos_options(hooks=self._args.rollout.bootstrap_gate()))

    def _add_kubeconfig(self, after: list[pulumi.Resource]) -> pulumi.Output[str]:
        node, components = self._changing.bootstrap, self._args.protected_components
        timeout = f"{self._args.topology.rollout.timeout}s"
        kubeconfig = cluster.Kubeconfig(
            "kubeconfig",
            node=self._args.machines[node.name].address,
            endpoint=self._endpoints.for_kubeconfig(node, self._args.machines[node.name].address),
            client_configuration=self._args.client_configuration,
            timeouts=cluster.KubeconfigTimeoutsArgs(create=timeout, update=timeout),
            opts=self._talos_options(
                # Pulumi destroys nothing that a protected resource depends on (ADR 22). A component in this
                # list stands only for its children, so each one is also listed by its URN.
                depends_on=self._servers.after_cleanup(
                    [*after, *components, *(component.urn.apply(DependencyResource) for component in components)]
                ),
                protect=True,
                hooks=_merge_hooks(
                    self._endpoints.kubeconfig_hooks, self._args.rollout.cluster_gate(self._wait_until_usable)
                ),
                ignore_changes=["timeouts"],
            ),
        )
        texts = pulumi.Output.all(kubeconfig.kubeconfig_raw, self._args.configurations[node.name])
        return pulumi.Output.secret(texts.apply(lambda pair: self._with_current_endpoint(*pair)))

    def _with_current_endpoint(self, kubeconfig: str, config: str) -> str:
        """The provider fetches the kubeconfig once, and keeps the endpoint of that time."""
        _, fetched = self._deployed.kubeconfig or ("", "")
        if not fetched:
            return kubeconfig
        endpoint = parse_shared(config, lenient=True).endpoint
        return kubeconfig if endpoint == fetched else with_server(kubeconfig, endpoint)

    async def _wait_until_usable(self, credentials: Credentials, wait_options: WaitOptions) -> None:
        """A cluster that is imported or migrated already runs, so what fails there does not block."""
        from talos_stacks.lifecycle.manifests.run import record_new_cluster  # these are slow to import
        from talos_stacks.lifecycle.rollout import usable_cluster

        args = self._args
        if self._migration:
            return
        is_first = not self._deployed.kubeconfig
        if self._deployed.is_import(args.topology) and await args.rollout.etcd_exists():
            if is_first and self._deployed.is_bootstrapped:  # An unfinished update may have created the cluster.
                await usable_cluster.warn_unless_usable(self._changing, credentials, wait_options)
            return
        shown = visible_manifests(args.plan)
        await wait_for_first_manifests(args.topology.controlplanes, shown, credentials, wait_options)
        if is_first and self._deployed.is_from_pki and not args.recovery:  # A snapshot brings its own bindings.
            from .rollout.kubeadm_admins import bind_kubeadm_admins

            await bind_kubeadm_admins(self._changing, credentials, wait_options)
        if is_first:
            unlisted = [item for objects in args.plan.bootstrap_objects.values() for item in objects]
            await usable_cluster.wait_until_usable(self._changing, credentials, wait_options, unlisted)
            if not args.recovery:  # A snapshot brings its own record.
                has_entries = await record_new_cluster(self._changing, credentials, wait_options, unlisted)
                current_program().has_first_workloads = has_entries

    def _build_talosconfig(self) -> pulumi.Output[str]:
        topology = self._args.topology
        nodes = self._addresses((*topology.controlplanes, *topology.workers))
        values = pulumi.Output.all(
            self._args.credentials, hide_substitutes(topology, talosctl_endpoints(topology)), nodes
        )
        return pulumi.Output.secret(values.apply(partial(_render_talosconfig, topology.name)))

    def _addresses(self, nodes: Iterable[Node]) -> pulumi.Output[list[str]]:
        return pulumi.Output.all(*(self._args.machines[node.name].address for node in nodes))

    def _talos_options(self, hooks: pulumi.ResourceHookBinding, **options: Any) -> pulumi.ResourceOptions:
        hooks = _merge_hooks(hooks, self._endpoints.call_hooks)
        return pulumi.ResourceOptions(parent=self._parent, provider=self._args.provider, hooks=hooks, **options)

    def _lifecycle_options(self, **options: Any) -> pulumi.ResourceOptions:
        return pulumi.ResourceOptions(parent=self._parent, provider=self._args.lifecycle_provider, **options)


def _render_talosconfig(name: str, values: tuple[Credentials, list[str], list[str]]) -> str:
    admin, endpoints, nodes = values
    return talosconfig(name, admin.ca.decode(), KeyPair(admin.crt.decode(), admin.key.decode()), endpoints, nodes)
