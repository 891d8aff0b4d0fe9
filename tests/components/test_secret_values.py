"""Each component marks its own secrets, whether or not its arguments were marked."""

import pulumi
import pytest
from talos_stacks.components.resources.cluster import ManifestSecrets
from talos_stacks.components.resources.node import LifecycleProvider

from talos_stacks import MachineConfig, MachineConfigArgs, MachineSecrets, MachineSecretsArgs
from talos_stacks.clients.talos import Credentials, address_map
from talos_stacks.machineconfig.placeholder import placeholder_bundle
from tests.canaries.stack import ENCRYPTED, unencrypted
from tests.components.mocked import run_program
from tests.e2e.support.small import small_cluster

unmarked = pulumi.Output.from_input


@pytest.mark.parametrize("kubeadm_access", [False, True])
def test_machine_secrets_are_secret_and_protected(kubeadm_access):
    async def program():
        secrets = MachineSecrets("own", MachineSecretsArgs("v1.13", kubeadm_access=kubeadm_access))
        for output in (secrets.bundle, secrets.credentials, secrets.client_configuration["client_key"]):
            assert await output.is_secret()
        assert bool((await secrets.credentials.future()).kubeadm) is kubeadm_access

    request = run_program(program, preview=True).requests["Secrets", "own"]
    assert request.protect and request.ignoreChanges == ["talosVersion"]


@pytest.mark.parametrize("namespace", ["talos-stacks", "own"])
def test_machine_config_has_the_secrets_of_its_namespace_and_is_secret(namespace):
    cluster = small_cluster("bare-metal")
    cluster["nodes"] = [cluster["nodes"][0] | {"diskEncryption": {"nodeID": True, "passphrase": "diskKey"}}]

    async def program():
        config = pulumi.Config("own") if namespace == "own" else None
        (args,) = MachineConfigArgs.for_nodes(cluster, unmarked(placeholder_bundle()), config).values()
        text = MachineConfig("own", args).text
        assert await text.is_secret() and "canary-0f3c9a7b" in await text.future()

    mocks = run_program(program, secrets={f"{namespace}:diskKey": "canary-0f3c9a7b"}, preview=True)
    assert ("MachineConfig", "own") in mocks.requests


def test_provider_encrypts_its_credentials_and_the_ports_of_the_nodes():
    address_map.use({"192.0.2.11:50000": "203.0.113.10:40001"})

    def program():
        LifecycleProvider("own", unmarked(Credentials(b"ca", b"crt", b"key")), cloud=unmarked("password"))

    inputs = unencrypted(run_program(program, preview=True).requests["talos-lifecycle", "own"].object)
    assert inputs == dict.fromkeys(("ca", "crt", "key", "cloud", "ways"), ENCRYPTED)


def test_kubernetes_secrets_and_their_namespaces_are_encrypted():
    def program():
        secrets = {"app/key": unmarked({"stringData": {"password": "canary"}})}
        ManifestSecrets(secrets, unmarked("version: v1alpha1\n"), (), 60, pulumi.ResourceOptions())

    inputs = unencrypted(run_program(program, preview=True).requests["ManifestSecrets", "manifest-secrets"].object)
    assert inputs["secrets"]["app/key"] == inputs["namespaces"] == ENCRYPTED
