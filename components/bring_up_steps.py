"""The children of ``BringUp``: they apply the configs, bootstrap etcd once, and fetch the kubeconfig."""

from collections.abc import Mapping, Sequence, Set
from functools import cached_property, partial
from typing import Any

import pulumi
from pulumi.resource import DependencyResource
from pulumiverse_talos import cluster, machine

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.kubernetes import with_server
from talos_stacks.core.formats.state import CONTRACT
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.task_inputs import ControlPlanes
from talos_stacks.machineconfig.provenance.lookup import SourceLookup
from talos_stacks.machinery import KeyPair, talosconfig
from talos_stacks.machinery.sections import parse_shared
from talos_stacks.state.deployed import IS_NEW, MIGRATED, STOP_FOR_EARLIER_RELEASES
from talos_stacks.topology import Node
from talos_stacks.topology.port_forwards import talosctl_endpoints
lazy from talos_stacks.lifecycle.manifests.run import record_new_cluster
lazy from talos_stacks.lifecycle.rollout import usable_cluster

from .changes.config_impact import ConfigImpactReporter, ConfigValues, bootstrap_hooks, manifest_hooks, secret_hooks
from .changes.nodes import replacement_hooks
from .inputs.plan import filled_bootstrap_manifests, filled_secrets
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
from .resources.node import Membership, Release, machine_input
from .rollout.dependencies import Dependencies, NodeOrder
from .rollout.etcd_backup import kubernetes_snapshot_gate
from .rollout.gates import wait_for_first_manifests
from .rollout.migration_order import MigrationOrder
from .runtime.registry import current_program
from .runtime.unknown import hide_substitutes
from .talos_resources import TalosResources
from .update.checks import CheckedChange
from .update.machines import Machines
from .update.shared import SharedResources
lazy from .rollout.import_gate import ImportGate
lazy from .rollout.kubeadm_admins import bind_kubeadm_admins

_merge_hooks = pulumi.ResourceHookBinding.merge


class BringUpSteps:
    """Each node's Membership, Release and config apply, then the bootstrap and the manifests, then the kubeconfig.

    In a new cluster, each machine is configured as soon as it exists. Later changes pass the gates of the ``Rollout``.
    A cluster that comes from kubeadm is never bootstrapped.
    """

    kubeconfig: pulumi.Output[str]
    talosconfig: pulumi.Output[str]

    def __init__(
        self,
        parent: pulumi.ComponentResource,
        change: CheckedChange,
        shared: SharedResources,
        machines: Machines,
        depends_on: Any = None,
    ) -> None:
        """Register the children of the ``BringUp`` component. ``depends_on`` is that component's option."""
        self._parent = parent
        self._inherited = pulumi.ResourceOptions(depends_on=depends_on)
        self._change = change
        self._plan = change.plan
        self._topology = change.plan.topology
        self._changing = self._topology.without_held_nodes()
        self._deployed = change.deployed
        self._leaving = change.leaving
        self._shared = shared
        self._secrets = {**change.module.kubernetes_secrets(shared.platform), **filled_secrets(change.plan)}
        self._machines = machines.provisioned
        self._configs = machines.configs
        self._retained = machines.retained
        self._order = machines.order
        self._migration = machines.order if isinstance(machines.order, MigrationOrder) else None
        self._rollout = machines.rollout
        self._registry = machines.rollout.registry
        self._create_relay_and_hooks()
        self.kubeconfig = self._add_children()
        self.talosconfig = self._build_talosconfig()
        self._registry.is_complete.set()

    def _create_relay_and_hooks(self) -> None:
        topology, secrets = self._topology, self._shared.secrets
        trust = NodeTrust(topology, self._deployed)
        authority = secrets.bundle.apply(lambda bundle: bundle.os)
        relay = Relay(topology, self._shared.credentials, authority, trust, self._change.recovery)
        causes = SourceLookup(self._plan, pulumi.get_stack(), current_program().origins)
        self._reporter = ConfigImpactReporter(topology, causes, ConfigValues(self._plan, secrets.bundle, causes))
        self._endpoints = RelayEndpoints(relay, trust, self._deployed)
        self._talos = TalosResources(
            topology,
            deployed=self._deployed,
            registry=self._registry,
            endpoints=self._endpoints,
            client=secrets.client_configuration,
        )
        self._servers = self._rollout.server_gate(trust, self._plan.config)
        import_gate = self._import_gate()
        self._arrival_hooks = _merge_hooks(import_gate, self._servers.announce())
        self._apply_hooks = _merge_hooks(
            _merge_hooks(self._arrival_hooks, self._endpoints.apply_hooks),
            self._rollout.configuration_gates(self._reporter.hook),
        )
        self._membership_hooks = _merge_hooks(
            _merge_hooks(import_gate, self._endpoints.replacement_hooks),
            replacement_hooks(topology, self._deployed.memberships - self._deployed.never_joined),
        )

    def _import_gate(self) -> pulumi.ResourceHookBinding:
        if not may_find_running_nodes(self._topology, self._deployed):
            return pulumi.ResourceHookBinding()
        return ImportGate(self._topology, self._deployed, self._rollout, self._shared.credentials).hooks

    def _add_children(self) -> pulumi.Output[str]:
        topology = self._topology
        deployed = self._deployed
        registry = self._registry
        registry.machines.update(self._machines)
        registry.configs.update(self._configs)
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
            current = [machine_input(self._machines[node.name]) for node in self._changing.controlplanes]
            is_new = self._is_new_cluster(bootstrap_id) if topology.manifests.bootstrap_only else False
            texts = {} if is_new is False else filled_bootstrap_manifests(self._plan)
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
                "recoverFrom": self._change.recovery.source if self._change.recovery else "",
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
        topology, registry = self._topology, self._registry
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
        rollout = self._rollout
        # Already the first Talos node may need the Secrets, so a kubeadm control plane takes them.
        secrets = self._add_secrets(
            (*self._leaving, *self._topology.controlplanes), hooks=rollout.migration_start_gate()
        )
        for node in order.nodes_in_order(self._lifecycle_options(hooks=rollout.kubeadm_removal_gate()), *secrets):
            self._add_release(node)
            order.add_apply(node, self._add_apply(node))
        return [self._add_kubernetes(after=list(self._registry.applies.values())), *order.removals]

    def _add_membership(self, node: Node) -> None:
        """A Membership depends only on its machine, so that a node leaves the cluster before its machine is deleted."""
        provisioned, migration = self._machines[node.name], self._topology.migration
        options = self._lifecycle_options(
            replace_with=list(provisioned.resources),
            depends_on=self._order.membership_dependencies(node, *provisioned.dependencies),
            delete_before_replace=True,
            hooks=self._membership_hooks,
        )
        control_planes = [*self._control_planes, *(migration.control_planes if migration else self._old_machines)]
        roster = self._change.roster.only([node.name, *(self._departing if node.is_controlplane else ())])
        if self._inherited.depends_on is not None:
            options = options.merge(self._inherited)
        membership = Membership(self._topology, provisioned, control_planes, options, roster)
        self._registry.memberships[node.name] = membership

    @cached_property
    def _old_machines(self) -> Sequence[Node]:
        return self._deployed.old_control_planes(self._topology)

    @cached_property
    def _departing(self) -> Set[str]:
        """The nodes whose Memberships this update deletes."""
        return self._deployed.memberships - {node.name for node in self._topology.nodes}

    @cached_property
    def _control_planes(self) -> ControlPlanes:
        machines = (self._machines[node.name] for node in self._topology.controlplanes)
        return [machine_input(provisioned) for provisioned in machines]

    def _add_release(self, node: Node) -> None:
        """A Release precedes the apply, because a node accepts a config for a newer Talos only once it runs that."""
        if not self._topology.installs(node) or (node.hold and node.name not in self._deployed.releases):
            return
        provisioned, membership = self._machines[node.name], self._registry.memberships[node.name]
        control_planes = [*self._control_planes, *self._leaving]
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
                _merge_hooks(self._arrival_hooks, self._endpoints.replacement_hooks), self._rollout.release_gates
            ),
        )
        deployed, topology = self._deployed, self._topology
        may_run = deployed.has_cluster(topology) or deployed.is_import(topology)
        self._registry.releases[node.name] = Release(
            topology,
            provisioned,
            self._change.schematic_ids[node.name],
            control_planes,
            options,
            repeat=node.name in deployed.ahead.releases,
            is_before_bootstrap=node.name in deployed.releases and not may_run,
        )

    def _add_apply(self, node: Node) -> machine.ConfigurationApply:
        provisioned = self._machines[node.name]
        predecessors = [self._registry.memberships[node.name]]
        if node.name in self._registry.releases:
            predecessors.append(self._registry.releases[node.name])
        dependencies = self._order.apply_dependencies(node, *provisioned.dependencies, *predecessors)
        options = self._talos_options(depends_on=dependencies, hooks=self._apply_hooks)
        apply = self._talos.apply_config(node, predecessors, options)
        self._registry.applies[node.name] = apply
        return apply

    def _add_kubernetes(self, *, after: Dependencies) -> Kubernetes:
        gate = kubernetes_snapshot_gate(
            self._change.irreversible_steps, self._topology, self._deployed, self._shared.credentials
        )
        options = self._lifecycle_options(depends_on=after, hooks=_merge_hooks(self._rollout.kubernetes_gates(), gate))
        deployed = self._deployed
        return Kubernetes(
            self._topology,
            self._machines,
            self._configs,
            deployed.is_bootstrapped,
            options,
            repeat=deployed.ahead.has_kubernetes,
            public=public_images(self._plan, deployed),
        )

    def _add_manifests(self, *, after: Sequence[pulumi.Resource]) -> Manifests:
        """The manifests follow the applies of the control planes, whose configs declare them."""
        held = [node.name for node in self._topology.held if node.is_controlplane]
        hooks = _merge_hooks(manifest_hooks(held), self._rollout.manifest_gate())
        ignored = ["talos"] if self._changing.bootstrap.hold else None  # No control plane gets the new version yet.
        options = self._lifecycle_options(depends_on=list(after), hooks=hooks, ignore_changes=ignored)
        deployed = self._deployed
        changed = [node.name for node in self._changing.controlplanes if node.name in deployed.begun.targets]
        begun = [deployed.nodes[name].text for name in changed if name in deployed.nodes]
        return Manifests(
            self._plan,
            self._machines,
            self._configs,
            deployed.is_bootstrapped,
            options,
            secrets=self._secrets,
            begun=begun,
        )

    def _is_new_cluster(self, bootstrap_id: pulumi.Output[str]) -> pulumi.Input[bool]:
        """Return whether the cluster starts with an empty etcd, and its first update has not finished."""
        deployed = self._deployed
        if deployed.kubeconfig or deployed.is_migrated or deployed.recover_from or self._change.recovery:
            return False
        if not deployed.is_import(self._topology):
            return True
        if deployed.is_bootstrapped:  # The nodes can no longer tell whether this stack has started their etcd.
            return deployed.is_new

        async def has_started_etcd(_: str) -> bool:
            return not await self._rollout.etcd_exists()

        # The ID is unknown in a preview, which therefore contacts no node for this.
        return bootstrap_id.apply(has_started_etcd)

    def _add_bootstrap_manifests(
        self, texts: Mapping[str, pulumi.Output[str]], is_new: pulumi.Input[bool], *, after: Sequence[pulumi.Resource]
    ) -> list[BootstrapManifests]:
        """They wait only for the bootstrap, because the nodes may need a CNI from them to become healthy."""
        topology = self._topology
        if not topology.manifests.bootstrap_only:
            return []
        control_plane = machine_input(self._machines[self._changing.bootstrap.name])
        options = self._lifecycle_options(depends_on=list(after), hooks=bootstrap_hooks())
        return [BootstrapManifests(topology, control_plane, texts, is_new, options)]

    def _add_secrets(
        self, control_planes: ControlPlanes, unlisted: Sequence[pulumi.Output[str]] = (), **options: Any
    ) -> list[ManifestSecrets]:
        """A stack without Secrets has no such resource."""
        if not self._secrets:
            return []
        config, timeout = self._configs[self._changing.controlplanes[0].name], self._topology.rollout.timeout
        reports = secret_hooks(is_new_cluster=not self._deployed.is_bootstrapped)
        hooks = _merge_hooks(options.pop("hooks", None), reports)
        opts = self._lifecycle_options(hooks=hooks, **options)
        # During a migration, there may be no Talos control plane yet to list the manifests.
        origins = {} if self._migration else secret_origins(self._plan)
        return [
            ManifestSecrets(self._secrets, config, control_planes, timeout, opts, origins=origins, unlisted=unlisted)
        ]

    def _add_talos_access(self, manifests: Manifests) -> TalosAccess:
        """It needs the CRD from the manifests. A destroy deletes those too, and then does not wait for the cluster."""
        options = self._lifecycle_options(depends_on=[manifests], deleted_with=manifests)
        return TalosAccess(self._topology, self._control_planes, bool(self._leaving), options)

    def _add_bootstrap(self) -> machine.Bootstrap:
        return self._talos.bootstrap_etcd(self._talos_options(hooks=self._rollout.bootstrap_gate()))

    def _add_kubeconfig(self, after: list[pulumi.Resource]) -> pulumi.Output[str]:
        node = self._changing.bootstrap
        of_machines = (component for provisioned in self._machines.values() for component in provisioned.dependencies)
        components = [self._shared.images, self._shared.platform, *of_machines, *self._retained]
        timeout = f"{self._topology.rollout.timeout}s"
        kubeconfig = cluster.Kubeconfig(
            "kubeconfig",
            node=self._machines[node.name].address,
            endpoint=self._endpoints.for_kubeconfig(node, self._machines[node.name].address),
            client_configuration=self._shared.secrets.client_configuration,
            timeouts=cluster.KubeconfigTimeoutsArgs(create=timeout, update=timeout),
            opts=self._talos_options(
                # Pulumi destroys nothing that a protected resource depends on. A component in this
                # list stands only for its children, so each one is also listed by its URN.
                depends_on=self._servers.after_cleanup(
                    [*after, *components, *(component.urn.apply(DependencyResource) for component in components)]
                ),
                protect=True,
                hooks=_merge_hooks(
                    self._endpoints.kubeconfig_hooks, self._rollout.cluster_gate(self._wait_until_usable)
                ),
                ignore_changes=["timeouts"],
            ),
        )
        texts = pulumi.Output.all(kubeconfig.kubeconfig_raw, self._configs[node.name])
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
        if self._migration:
            return
        is_first = not self._deployed.kubeconfig
        if self._deployed.is_import(self._topology) and await self._rollout.etcd_exists():
            if is_first and self._deployed.is_bootstrapped:  # An unfinished update may have created the cluster.
                await usable_cluster.warn_unless_usable(self._changing, credentials, wait_options)
            return
        shown = visible_manifests(self._plan)
        await wait_for_first_manifests(self._topology.controlplanes, shown, credentials, wait_options)
        if is_first and self._deployed.is_from_pki and not self._change.recovery:  # A snapshot brings its own bindings.
            await bind_kubeadm_admins(self._changing, credentials, wait_options)
        if is_first:
            unlisted = [item for objects in self._plan.bootstrap_objects.values() for item in objects]
            await usable_cluster.wait_until_usable(self._changing, credentials, wait_options, unlisted)
            if not self._change.recovery:  # A snapshot brings its own record.
                has_entries = await record_new_cluster(self._changing, credentials, wait_options, unlisted)
                current_program().has_first_workloads = has_entries

    def _build_talosconfig(self) -> pulumi.Output[str]:
        topology = self._topology
        nodes = [self._machines[node.name].address for node in (*topology.controlplanes, *topology.workers)]
        values = pulumi.Output.all(
            self._shared.credentials,
            hide_substitutes(topology, talosctl_endpoints(topology)),
            pulumi.Output.all(*nodes),
        )
        return pulumi.Output.secret(values.apply(partial(_render_talosconfig, topology.name)))

    def _talos_options(self, hooks: pulumi.ResourceHookBinding, **options: Any) -> pulumi.ResourceOptions:
        hooks = _merge_hooks(hooks, self._endpoints.call_hooks)
        return pulumi.ResourceOptions(parent=self._parent, provider=self._shared.talos_provider, hooks=hooks, **options)

    def _lifecycle_options(self, **options: Any) -> pulumi.ResourceOptions:
        return pulumi.ResourceOptions(parent=self._parent, provider=self._shared.lifecycle_provider, **options)


def _render_talosconfig(name: str, values: tuple[Credentials, list[str], list[str]]) -> str:
    admin, endpoints, nodes = values
    return talosconfig(name, admin.ca.decode(), KeyPair(admin.crt.decode(), admin.key.decode()), endpoints, nodes)
