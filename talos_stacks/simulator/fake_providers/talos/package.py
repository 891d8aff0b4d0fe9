"""The schemas of the simulated part of the ``talos`` package, read from the installed SDK."""

import pulumiverse_talos
from pulumiverse_talos import cluster, imagefactory, machine

from talos_stacks.simulator.fake_providers.sdk import NestedSecrets, plugin_version, resource_schema

_WRITE_ONLY = ("BootstrapClientConfigurationWo", "ConfigurationApplyClientConfigurationWo")
#: The nested fields that the provider's schema marks as secret. The generated SDK lacks these flags.
SECRETS: NestedSecrets = frozenset(
    {
        ("ClientConfiguration", "clientKey"),
        ("KubeconfigClientConfiguration", "clientKey"),
        ("KubeconfigKubernetesClientConfiguration", "clientKey"),
        ("Certificate", "key"),
        ("Key", "key"),
        ("Cluster", "secret"),
        ("KubernetesSecrets", "bootstrapToken"),
        ("KubernetesSecrets", "secretboxEncryptionSecret"),
        ("KubernetesSecrets", "aescbcEncryptionSecret"),
        ("TrustdInfo", "token"),
        *((name, field) for name in _WRITE_ONLY for field in ("caCertificate", "clientCertificate", "clientKey")),
    }
)

VERSION = plugin_version(pulumiverse_talos)
CONFIGURATION = resource_schema(pulumiverse_talos.Provider, pulumiverse_talos.ProviderArgs).inputs
MACHINE_SECRETS = resource_schema(machine.Secrets, machine.SecretsArgs, SECRETS)
CONFIGURATION_APPLY = resource_schema(machine.ConfigurationApply, machine.ConfigurationApplyArgs, SECRETS)
BOOTSTRAP = resource_schema(machine.Bootstrap, machine.BootstrapArgs, SECRETS)
KUBECONFIG = resource_schema(cluster.Kubeconfig, cluster.KubeconfigArgs, SECRETS)
SCHEMATIC = resource_schema(imagefactory.Schematic, imagefactory.SchematicArgs, SECRETS)
