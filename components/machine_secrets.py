"""The machine secrets of a cluster."""

import base64
import os
from dataclasses import replace
from functools import partial

import pulumi
import pulumiverse_talos as talos
from pulumiverse_talos import machine

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.kubeadm import Access
from talos_stacks.machinery import Bundle
from talos_stacks.machinery.secrets import from_properties
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.topology import Topology

IN_MEMORY = hasattr(os, "memfd_create")
"""Whether this system has files that end with the process: what is secret goes into no other."""


class MachineSecrets(pulumi.ComponentResource):
    """Owns the one secrets bundle of a cluster: generated once or imported, protected from destroy, never replaced.

    What is on record stays, whatever the stack file says later: an older version contract, for which the provider plans
    a replacement, is ignored, and so is another file to import, for which the engine does (docs/adr/0006).
    """

    bundle: pulumi.Output[Bundle]
    client_configuration: machine.ClientConfigurationArgsDict
    """The os:admin identity, for the resources that talk to a machine."""
    credentials: pulumi.Output[Credentials]
    """The same identity, for the machine API."""

    def __init__(
        self, topology: Topology, source: SecretsSource | None, provider: talos.Provider, opts: pulumi.ResourceOptions
    ) -> None:
        """Create the bundle, or import it from a ``source``.

        The credentials also open the control planes of a kubeadm cluster that is taken over, as the secrets are its.
        """
        name = "machine-secrets"
        super().__init__("talos-stacks:index:MachineSecrets", name, None, opts)
        import_from = _path(source) if source else None
        secrets = machine.Secrets(
            name,
            talos_version=str(topology.versions.contract),
            opts=pulumi.ResourceOptions(
                parent=self,
                provider=provider,
                protect=True,
                import_=import_from,
                ignore_changes=["talosVersion"],
                state_migrations=[partial(_keep, import_from)],
            ),
        )
        client = secrets.client_configuration
        self.bundle = pulumi.Output.secret(secrets.machine_secrets.apply(from_properties))
        self.client_configuration = {
            "ca_certificate": client.ca_certificate,
            "client_certificate": client.client_certificate,
            "client_key": pulumi.Output.secret(client.client_key),
        }
        credentials = client.apply(_credentials)
        if topology.move:
            access = self.bundle.apply(_access)
            credentials = credentials.apply(lambda own: access.apply(lambda known: replace(own, kubeadm=known)))
        self.credentials = pulumi.Output.secret(credentials)
        self.register_outputs({})


def not_importable(source: SecretsSource) -> list[str]:
    """Return why a new cluster cannot get its secrets from there, on this system."""
    if source.text and not IN_MEMORY:
        return [
            f"secrets.importFrom: {source.path.name} is not in the form that Talos reads; the program converts it on"
            " Linux: run the first `pulumi up` there"
        ]
    return [str(each) for each in source.missing]


def _path(source: SecretsSource) -> str:
    """Return where the provider reads the secrets: in a file that was there before, or in this process's memory."""
    if not (source.text and IN_MEMORY):
        return str(source.path)
    descriptor = os.memfd_create(source.path.name)
    with os.fdopen(descriptor, "w", closefd=False) as memory:
        memory.write(source.text)
    return f"/proc/{os.getpid()}/fd/{descriptor}"


def _keep(import_from: str | None, args: pulumi.StateMigrationArgs) -> pulumi.StateMigrationResult | None:
    """Let the engine find the recorded secrets imported from the file that the stack names now, so it imports nothing.

    The callback sees the secrets in clear; it passes them on and looks at nothing but the import id.
    """
    recorded, *rest = args.old_state
    if import_from is None or recorded.get("importID") == import_from:
        return None
    return pulumi.StateMigrationResult([{**recorded, "importID": import_from}, *rest])


def _credentials(client: machine.outputs.ClientConfiguration) -> Credentials:
    decoded = (client.ca_certificate, client.client_certificate, client.client_key)
    return Credentials(*(base64.b64decode(pem) for pem in decoded))


def _access(bundle: Bundle) -> Access:
    pems = (pem.encode() for pair in (bundle.etcd, bundle.k8s) for pem in (pair.crt, pair.key))
    return Access.of(*pems, token=bundle.bootstrap_token.partition(".")[0])
