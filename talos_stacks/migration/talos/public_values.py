"""Decide which texts an import may write to a file. It encrypts every text that is not clearly public, under any key.

The tables list only what is public, so a key that they lack costs readability and never leaks a secret.
"""

import json
import re
from collections.abc import Collection
from contextlib import suppress

from talos_stacks.core.limits import parse_nested
from talos_stacks.core.secrets.formats import has_last_word, is_clearly_public, may_name_secret, without_certificates
from talos_stacks.core.trees import is_within
from talos_stacks.findings import Path
from talos_stacks.machineconfig.paths import leaves, setting_of, without_indexes
from talos_stacks.machineconfig.redaction import is_hidden, is_public
from talos_stacks.machinery.structure import Struct
from talos_stacks.migration.talos.derive_patches import type_at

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
_SETTING_WORDS = """alg arp audience blacklist bootloader cipher config console cpu expression governor hard id ip iommu
    isolcpus lsm machine memory mitigation network node option owner pci pid plugin pstate rack reserved retention
    scheduler security server soft storage suite taint team video"""
"""The last words of flags, kernel arguments and annotations that are settings."""
_OPAQUE = frozenset(_OPAQUE_FIELDS.split())
_NAMING = frozenset(_NAMING_FIELDS.split())
_SECTIONS = tuple(tuple(section.split(".")) for section in _NAMING_SECTIONS.split())
_SETTINGS = frozenset(_SETTING_WORDS.split())
_FREE_TEXT = frozenset(("annotations", "args", "command", "env", "staticPodURLHeader"))
"""The keys in those sections whose values go to another program."""
_SELECTING_KEYS = ("key", "topologyKey")
"""These name a label or a taint, unless ``is_hidden`` has found otherwise."""

_LOGIN_OR_COMMAND = re.compile(r"://|\S:\S+@(?!sha256:)|\b(?:RUN|PROGRAM|IMPORT)\b")
"""What a name or a condition does not have: a URL, a login, or the command of a udev rule."""
_URL = re.compile(r"(?!.*hook)[a-z+]+://(?:[\w.-]+|\[[0-9a-f:]+\])(?::\d+)?(?:/[\w.+~-]*)*", re.IGNORECASE)
_ASSIGNMENT = re.compile(r"-{0,2}([A-Za-z][\w./-]*)=(.+)")
_FURTHER_ASSIGNMENT = re.compile(r" -{0,2}([A-Za-z][\w./-]*)=(\S+)")
"""An assignment after the first word of a line. The name before it says nothing about its value."""
_KERNEL_FLAG = re.compile(r"-?[a-z][a-z0-9._-]*")
_PUBLIC_DIGEST = re.compile(
    r"""
    sha256:[0-9a-f]{64} | installer[\w-]*/[0-9a-f]{64} | /dev/disk/by-\S+
    | //(?:github|raw\.githubusercontent)\.com/[\w.-]+/[\w.-]+/(?:blob/|commit/|raw/|tree/)?[0-9a-f]{40}
    """,
    re.VERBOSE,
)
"""The digest of an image, the ID of a schematic, the path of a disk, and a commit on GitHub."""
_TECHNICAL_WORD = re.compile(
    r"""
    (?:en|wl|ib|nvme|mmcblk)(?:[a-zP]{0,2}\d{1,4})+ | enx[0-9a-f]{12}  # a device
    | (?:\d+(?:[hms]|[nmu]s))+ | v\d+(?:alpha|beta)\d+  # a duration, an API version
    """,
    re.VERBOSE,
)
_ABBREVIATION = re.compile(r"IPv[46]|[kK][38]s")
_WORD = re.compile(r"[A-Za-z0-9]{6,}")
_SYLLABLE = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])|\d+")
_UNREADABLE = re.compile(
    r"""
    [a-z]{25} | [A-Z]{25} | \d{21}  # too long for a word or a number
    | ^(?=.{16}).*\d[a-z]  # a long word that continues after a digit
    | (?=[a-z]{12})[a-z]{0,12}[b-df-hj-np-tv-xz]{6}  # a long word that cannot be pronounced
    """,
    re.VERBOSE,
)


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
        return not _LOGIN_OR_COMMAND.search(text)
    if has_random_word(text):
        return False
    is_name = name in _NAMING if is_field else in_section and (name in _SELECTING_KEYS or not may_name_secret(name))
    if is_name:
        return bool(_URL.fullmatch(text)) or not _LOGIN_OR_COMMAND.search(text)
    if name == "extraKernelArgs":
        return all(_KERNEL_FLAG.fullmatch(word) or _is_public_text("", word) for word in text.split())
    is_program = path[-2:] in (("command", 0), ("entrypoint", 0)) and " " not in text
    return _is_public_text("name" if is_program else name, text)


def has_random_word(text: str) -> bool:
    """Return whether a text has a word that looks generated, as a token does. No key makes such a word public."""
    words = _WORD.findall(_ABBREVIATION.sub(" ", _PUBLIC_DIGEST.sub(" ", without_certificates(text))))
    return any(map(_is_random, set(words)))


def _is_random(word: str) -> bool:
    if _TECHNICAL_WORD.fullmatch(word):
        return False
    syllables = _SYLLABLE.findall(word)
    numbers = sum(map(str.isdigit, syllables))
    usual_length = 3 if len(word) < 16 else 4  # A short name may consist of abbreviations.
    is_choppy = len(syllables) >= 4 and (numbers >= 2 or len(word) < usual_length * len(syllables))
    return is_choppy or bool(_UNREADABLE.search(word))


def _is_public_text(name: str, text: str) -> bool:
    """Judge a text for another program, such as a flag, a variable or a file, by its name and its form."""
    is_line = "\n" not in text
    further = _FURTHER_ASSIGNMENT.findall(text) if is_line else ()
    if not all(_is_public_text(own, value.strip("\"'")) for own, value in further):
        return False
    if is_clearly_public(name, text):
        return True
    if may_name_secret(name):
        return False
    if _URL.fullmatch(text):
        return True
    if text.startswith(("{", "[")):
        with suppress(ValueError):
            return _is_public_json(name, text)
    if is_line and has_last_word(name, _SETTINGS) and not _LOGIN_OR_COMMAND.search(text):
        return True
    assignment = _ASSIGNMENT.fullmatch(text)
    return assignment is not None and _is_public_text(assignment[1], assignment[2])


def _is_public_json(name: str, text: str) -> bool:
    """Raises ValueError if the text is no JSON."""
    for path, value in leaves({name: parse_nested(json.loads, text)}):
        keys = [part for part in path if isinstance(part, str)]
        if isinstance(value, str) and not _is_public_text(keys[-1], value):
            return False
        if type(value) is int and may_name_secret(keys[-1]):
            return False
    return True
