"""Check the secrets and the boot images that a program has created itself."""

from collections.abc import Iterator
from dataclasses import replace

from talos_stacks.findings import join_names

from ..images import BootImages
from ..inputs.plan import RenderedStack, validation_error
from ..machine_secrets import MachineSecrets


def check_own_parts(plan: RenderedStack, secrets: MachineSecrets | None, images: BootImages | None) -> None:
    """Raise ``pulumi.RunError`` unless the parts were made for this topology."""
    errors = [*(_check_secrets(plan, secrets) if secrets else ()), *(_check_images(plan, images) if images else ())]
    if errors:
        raise validation_error(errors)


def with_own_parts(plan: RenderedStack, secrets: MachineSecrets | None, images: BootImages | None) -> RenderedStack:
    """Check the parts. Return the plan with the secrets' source, which may be a PKI that no topology names."""
    check_own_parts(plan, secrets, images)
    return replace(plan, secrets_source=secrets._args.source) if secrets else plan


def _check_secrets(plan: RenderedStack, secrets: MachineSecrets) -> Iterator[str]:
    fix = "create them with MachineSecretsArgs.from_topology(topology)"
    wanted, given = plan.secrets_source, secrets._args.source
    if wanted and not given:
        yield f"MachineSecrets: are generated, but the topology has secrets.importFrom; remove that key, or {fix}"
    # The guards of an import follow the topology, and a Talos CA that they do not know of may be a running cluster's.
    elif given and not (given.path == wanted.path if wanted else given.is_pki):
        yield f"MachineSecrets: are imported from a source that secrets.importFrom does not name; {fix}"
    if plan.topology.migration and not secrets._args.kubeadm_access:
        yield f"MachineSecrets: give no access to the machines in the section `kubeadm`; {fix}"


def _check_images(plan: RenderedStack, images: BootImages) -> Iterator[str]:
    topology, fix = plan.topology, "create them with BootImagesArgs.from_topology(topology)"
    if images.image_factory != topology.image_factory:
        yield f"BootImages: are from {images.image_factory}, but imageFactory is {topology.image_factory}; {fix}"
    lacking = {topology.node(name).image for name, it in plan.schematics.items() if it.id not in images.registered}
    if lacking:
        yield f"BootImages: lack the topology's image {join_names(sorted(lacking))}; {fix}"
