"""Decide which texts of a machine config are clearly public. An import encrypts the others, and a plan hides them.

The tables list only what is public, so a key that they lack costs readability and never leaks a secret.
"""

import re
from collections.abc import Collection

from talos_stacks.core.secrets.public import has_login_or_command, is_public_name, is_public_text, may_name_secret
from talos_stacks.core.trees import is_within
from talos_stacks.findings import Path
from talos_stacks.machineconfig.paths import setting_of, type_at, without_indexes
from talos_stacks.machineconfig.redaction import is_hidden, is_public
from talos_stacks.machinery.structure import Struct
from talos_stacks.machinery.yaml.entries import parse_entries

_OPAQUE_FIELDS = "device devices digest duidv6 hardwareAddr image match modalias model permanentAddr serial uuid wwid"
"""The fields of Talos that identify hardware or an image. Their values look random, and are public."""
_NAMING_FIELDS = """adActorSystem adSelect add advertise aliases allowedIPs arpValidate audiences certExtraSANs certSANs
    cgroupRankingExpression cipher clusterDNS containers cpu cpus destination drop emulator endpoint endpoints
    energyPerformancePreference excludeAdvertisedNetworks failOverMac fallback gateway governor ip library link links
    machine master memory mountpoint network networks nodes op options parent pciID peerEndpoints pool primary
    primaryReselect rules server servers slice subject subjectRegex swap triggerExpression volume vrf"""
"""The fields of Talos that hold a name, an address, a choice or a condition."""
_NAMING_SECTIONS = """machine.baseRuntimeSpecOverrides machine.kubelet.credentialProviderConfig
    machine.kubelet.extraConfig machine.nodeLabels machine.nodeTaints machine.pods machine.seccompProfiles
    machine.sysctls machine.sysfs cluster.apiServer.admissionControl cluster.apiServer.auditPolicy
    cluster.apiServer.authorizationConfig cluster.scheduler.config KubeAdmissionControlConfig KubeAuditPolicyConfig
    KubeAuthenticationConfig KubeAuthorizerConfig KubeEtcdEncryptionConfig KubeFlannelCNIConfig.backendExtraConfig
    KubeProxyConfig.config KubeStaticPodConfig SeccompProfileConfig"""
"""The sections whose keys the kernel or Kubernetes defines, and whose values are of the same kind."""
_OPAQUE = frozenset(_OPAQUE_FIELDS.split())
_NAMING = frozenset(_NAMING_FIELDS.split())
_SECTIONS = tuple(tuple(section.split(".")) for section in _NAMING_SECTIONS.split())
_FREE_TEXT = frozenset(("annotations", "args", "command", "env", "staticPodURLHeader"))
"""The keys in those sections whose values go to another program."""
_SELECTING_KEYS = ("key", "topologyKey")
"""These name a label or a taint, unless ``is_hidden`` has found otherwise."""

_KERNEL_FLAG = re.compile(r"-?[a-z][a-z0-9._-]*")


def is_public_value(title: str, path: Path, text: str, names: Collection[str] = ()) -> bool:
    """Return whether the text at a path of a machine config clearly has no secret.

    ``names`` are public anyway, such as those of the nodes. As secrets, they would be masked in all output.
    """
    if is_hidden(title, path, text):
        return False
    if text in names or is_public(title, without_indexes(path)):
        return True
    depth = max(index for index, part in enumerate(path) if isinstance(part, str))
    name = str(path[depth])
    is_field = isinstance(type_at(title, path[:depth]), Struct)
    in_section = _FREE_TEXT.isdisjoint(path) and any(
        is_within(setting, *_SECTIONS) for setting in (setting_of(title, path), (title.partition("/")[0], *path))
    )
    if name in _OPAQUE and (is_field or (in_section and name == "image")):
        return not has_login_or_command(text)
    is_name = name in _NAMING if is_field else in_section and (name in _SELECTING_KEYS or not may_name_secret(name))
    if is_name:
        return is_public_name(text)
    if name == "extraKernelArgs":
        return _is_public_kernel_argument(text)
    is_program = path[-2:] in (("command", 0), ("entrypoint", 0)) and " " not in text
    return is_public_text("name" if is_program else name, text)


def is_public_schematic(text: str) -> bool:
    """Return whether the kernel arguments, META values and overlay options of a schematic clearly have no secret."""
    for entry in (entry for root in parse_entries(text) for entry in root.walk() if entry.text):
        name = next(part for part in reversed(entry.path) if isinstance(part, str))
        if name == "extraKernelArgs":
            is_shown = _is_public_kernel_argument(entry.text)
        elif name == "value" or "options" in entry.path:
            is_shown = is_public_text(name, entry.text)
        else:
            is_shown = is_public_name(entry.text)
        if not is_shown:
            return False
    return True


def _is_public_kernel_argument(text: str) -> bool:
    words = text.split()
    return all(is_public_name(word) if _KERNEL_FLAG.fullmatch(word) else is_public_text("", word) for word in words)
