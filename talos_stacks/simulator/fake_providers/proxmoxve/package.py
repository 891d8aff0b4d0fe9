"""The schemas of the simulated part of the ``proxmoxve`` package, read from the installed SDK."""

import pulumi_proxmoxve
from pulumi_proxmoxve import download
from pulumi_proxmoxve.hardware import mapping

from talos_stacks.simulator.fake_providers.sdk import NestedSecrets, plugin_version, resource_schema

#: The nested fields that the provider's schema marks as secret. The generated SDK lacks these flags.
SECRETS: NestedSecrets = frozenset(
    {
        ("ProviderSsh", "password"),
        ("ProviderSsh", "privateKey"),
        ("ProviderSsh", "socks5Password"),
        ("VmLegacyInitializationUserAccount", "password"),
    }
)

VERSION = plugin_version(pulumi_proxmoxve)
CONFIGURATION = resource_schema(pulumi_proxmoxve.Provider, pulumi_proxmoxve.ProviderArgs, SECRETS).inputs
VM = resource_schema(pulumi_proxmoxve.VmLegacy, pulumi_proxmoxve.VmLegacyArgs, SECRETS)
POOL = resource_schema(pulumi_proxmoxve.PoolLegacy, pulumi_proxmoxve.PoolLegacyArgs, SECRETS)
FILE = resource_schema(download.File, download.FileArgs, SECRETS)
FILE_LEGACY = resource_schema(download.FileLegacy, download.FileLegacyArgs, SECRETS)
PCI = resource_schema(mapping.Pci, mapping.PciArgs, SECRETS)
PCI_LEGACY = resource_schema(mapping.PciLegacy, mapping.PciLegacyArgs, SECRETS)
