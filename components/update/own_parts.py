"""Check the secrets and the boot images that a program has created itself."""

from collections.abc import Iterator
from dataclasses import replace

from talos_stacks.core import tokens
from talos_stacks.findings import join_names
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.machine_secrets import DeployedSecrets

from ..images import BootImages
from ..inputs.plan import Plan, validation_error
from ..machine_secrets import MachineSecrets
from ..state.previous import StateReader


def check_own_parts(plan: Plan, secrets: MachineSecrets | None, images: BootImages | None) -> None:
    """Raise ``pulumi.RunError`` unless the parts were made for this topology."""
    errors = [*(_check_secrets(plan, secrets) if secrets else ()), *(_check_images(plan, images) if images else ())]
    if errors:
        raise validation_error(errors)


def with_own_parts(plan: Plan, secrets: MachineSecrets | None, images: BootImages | None) -> Plan:
    """Check the parts. Return the plan with the secrets' source, which may be a PKI that no topology names."""
    check_own_parts(plan, secrets, images)
    return replace(plan, secrets_source=secrets._args.source) if secrets else plan


def _check_secrets(plan: Plan, secrets: MachineSecrets) -> Iterator[str]:
    fix = "create them with MachineSecretsArgs.from_topology(topology)"
    wanted, given = plan.secrets_source, secrets._args.source
    if wanted and not given:
        yield f"MachineSecrets: are generated, but the topology has secrets.importFrom; remove that key, or {fix}"
    # The guards of an import follow the topology, and a Talos CA that they do not know of may be a running cluster's.
    elif given and not (given.path == wanted.path if wanted else given.is_pki):
        yield f"MachineSecrets: are imported from a source that secrets.importFrom does not name; {fix}"
    if plan.topology.migration and not secrets._args.kubeadm_access:
        yield f"MachineSecrets: give no access to the machines in the section `kubeadm`; {fix}"


def _check_images(plan: Plan, images: BootImages) -> Iterator[str]:
    topology, fix = plan.topology, "create them with BootImagesArgs.from_topology(topology)"
    if images.image_factory != topology.image_factory:
        yield f"BootImages: are from {images.image_factory}, but imageFactory is {topology.image_factory}; {fix}"
    lacking = {topology.node(name).image for name, it in plan.schematics.items() if it.id not in images.registered}
    if lacking:
        yield f"BootImages: lack the topology's image {join_names(sorted(lacking))}; {fix}"


def require_same_secrets(
    source: SecretsSource | None, cluster: StateReader, own: StateReader | None, deployed: DeployedState
) -> None:
    """Raise ``pulumi.RunError`` if deployed nodes would get other secrets, which they reject.

    ``own`` is the state of the secrets that the program has passed in.
    """
    if own is None:
        # A cluster that was renamed has no state. The change rules compare imported secrets with the deployed ones.
        has_state = any(item.type == tokens.CLUSTER for item in StateIndex(cluster.resources))
        if deployed.nodes and has_state and not (cluster.has_secrets or source):
            fix = "pass the MachineSecrets that it was created with as ClusterArgs(secrets=...)"
            raise validation_error([f"the cluster is deployed, but would get new machine secrets; {fix}"])
    elif cluster.has_secrets:
        raise validation_error(
            ["ClusterArgs.secrets: the cluster has created machine secrets of its own, and keeps them; omit `secrets`"]
        )
    elif deployed.nodes and not _has_issued(own, deployed):
        fix = "pass the MachineSecrets that the cluster was created with, under their old name"
        raise validation_error([f"ClusterArgs.secrets: are not the secrets of the deployed nodes; {fix}"])


def _has_issued(secrets: StateReader, deployed: DeployedState) -> bool:
    if not secrets.has_secrets:
        return False
    first = DeployedSecrets.of(StateIndex(secrets.resources)).bundle.os.crt
    rotated = {authority.crt for authority in deployed.rotated_talos_cas}
    return first in rotated or any(encode_pem(first) in node.ca_certificates for node in deployed.nodes.values())
