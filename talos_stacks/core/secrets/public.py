"""The one filter for users' text that other people may read, or that is stored unencrypted.

The tables list only what is public, so whatever they lack costs readability and never leaks a secret.
"""

import re
from collections.abc import Sequence
from contextlib import suppress
from itertools import pairwise, starmap
lazy import json

from talos_stacks.core.secrets.formats import (
    REDACTED,
    REFERRING_FLAG,
    SWITCHES,
    is_sensitive_name,
    manifest_may_have_secret,
    without_certificates,
)
from talos_stacks.core.trees import walk
lazy from talos_stacks.core.limits import parse_nested

_NAME_WORDS = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])")
_REFERRING_NAMES = frozenset(("dir", "file", "name", "namespace", "path", "ref"))
"""The last words of names whose values only say where a secret is."""
_UNCLEAR_NAMES = frozenset(("auth", "code", "key", "pin", "psk", "pw", "pwd", "salt", "seed"))
"""The last words of names under which even a short value may be a secret."""
_USER_NAMES = frozenset(("user", "username"))
"""The last words of names whose value can be a whole login, with the password after a colon."""
_SETTING_NAMES = """action addr address algorithm annotation arch backend branch burst bytes chart checksum cidr claim
    class cluster component controller count database device directory dispatch domain driver effect email encoding
    engine env environment feature filter format fstype gate group host hostname image instance interface interval ipam
    issuer kind label lang level limit locale max method metric min mode model operator period platform policy port
    prefix profile protocol provider proxy range region release replacement repo repository resource revision role
    runtime schedule scheme scope second selector service size source state strategy subnet suffix tag target threshold
    tier timeout timezone tunnel type tz user username verb version zone"""
_SETTING_WORDS = """agent all allow always any apply auto bash block check cluster console controller crd create debug
    default deny development disable drop enable error exec fatal global high host http https info install ipv4 ipv6
    json kube-system kubernetes linux local localhost manager medium native never none null production proxy serve
    server sleep staging start status stderr stdout strict text trace tunnel version vxlan warn warning worker yaml"""
_PUBLIC_NAMES = _REFERRING_NAMES.union(_SETTING_NAMES.split())
"""The last words of names that are known to be settings."""
_PUBLIC_WORDS = SWITCHES.union(_SETTING_WORDS.split())
_EXPANSION = r"\$\(\w+\)|\$\{[A-Z_][A-Z0-9_]*\}"
_VARIABLE = rf"{_EXPANSION}|\$[A-Z_]+|\{{\{{[\s\w.$|-]*\}}\}}"
_LOCATION = re.compile(rf"{_VARIABLE}|(?:/[a-z0-9_.-]+){{2,}}\.(?:conf|crt|json|key|pem|ya?ml)")
"""A variable or a file, which says where a value is, even under the name of a secret."""
_FLAG = re.compile(r"--([\w.-]+)=(.*)")
_HOST = r"[a-z0-9-]+(?:\.[a-z0-9-]+)*"
_PUBLIC_FORM = re.compile(
    rf"""
    [A-Za-z0-9]{{1,3}} | [\[\]{{}}()*/.|&;%\\-]{{1,2}} | {_VARIABLE}
    | -?\d{{1,4}}(?:\.\d{{1,4}})? | (?:\d{{1,5}}(?:\.\d+)?(?:[nmu]?s|[mhd%]|[kKMGT]i?B?))+  # a number, with a unit
    | v?\d{{1,3}}(?:\.\d{{1,3}}){{1,3}}(?:[:/]\d{{1,5}})? | :\d{{1,5}}  # a version, an address
    | (?=.*::|(?:\w+:){{5}})\[?[0-9a-f]{{0,4}}(?::[0-9a-f]{{0,4}}){{2,7}}\]?(?:[:/]\d{{1,5}})?
    | \*?\.{_HOST} | {_HOST}(?::\d{{2,5}}|\.(?:com|net|org|io|dev|local|internal|lan|svc|example))  # a host
    | (?:unix://)?(?:/(?:\d{{0,2}}[a-z_.-]{{1,32}}\d{{0,2}}|v\d[\d.]*))+/?  # a path
    | (?!.*hook)[a-z+]+://(?:{_HOST}|\[[0-9a-f:]+\])(?::\d+)?(?:/(?:[a-z_.-]{{1,24}}|v\d[\d.]*))*/?  # a URL
    | --[a-z][a-z0-9.-]* | -(?!p[a-z]{{4}})[A-Za-z][a-z-]*  # a flag, but not -pPASSWORD
    """,
    re.VERBOSE,
)
_WORD_OF_SETTING = re.compile(r"[\w./:@=+*-]+")
_ASSIGNMENT = re.compile(r"""(?:export |- )?["']?(?P<name>[\w./-]+)["']?(?: *= *|: +|:$)(?!=*$(?<==))(?P<value>.*)""")
_SECTION = re.compile(r"""\[[\w ."'/:\[\]-]+\]|---""")
_SEPARATORS = re.compile(rf"""[\s,"']+|{_EXPANSION}""")
_LINE_SETTING_NAMES = """alg arp audience blacklist bootloader cipher config console cpu datastore expression flavor
    governor hard id ip iommu isolcpus lsm machine memory mitigation network node option owner pci pid plugin pool
    pstate rack reserved retention scheduler security server soft storage suite taint team video"""
"""The last words of flags, kernel arguments and annotations that are settings."""
_LINE_SETTINGS = frozenset(_LINE_SETTING_NAMES.split())
_LOGIN_OR_COMMAND = re.compile(r"://|\S:\S+@(?!sha256:)|\b(?:RUN|PROGRAM|IMPORT)\b")
"""What a name or a condition does not have: a URL, a login, or the command of a udev rule."""
_URL = re.compile(r"(?!.*hook)[a-z+]+://(?:[\w.-]+|\[[0-9a-f:]+\])(?::\d+)?(?:/[\w.+~-]*)*", re.IGNORECASE)
_ARGUMENT = re.compile(r"-{0,2}([A-Za-z][\w./-]*)=(.+)")
_FURTHER_ASSIGNMENT = re.compile(r" -{0,2}([A-Za-z][\w./-]*)=(\S+)")
"""An assignment after the first word of a line. The name before it says nothing about its value."""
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
_UUID = re.compile(r"\b[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\b", re.IGNORECASE)
_RARE_PAIR = re.compile(
    r"(?=q[a-tv-z]|[jvz][b-df-hj-np-tv-x]|[cfghkmpstvwx][jxz]|[b-df-hj-np-rtv-z]q|[fhkm][gkvw]|[wx][bdfgkmvw])"
)
"""Two letters that seldom follow each other in a word."""
_UNREADABLE = re.compile(
    r"""
    [a-z]{25} | [A-Z]{25} | \d{21}  # too long for a word or a number
    | ^(?=.{16}).*\d[a-z]  # a long word that continues after a digit
    | (?=[a-z]{12})[a-z]{0,12}[b-df-hj-np-tv-xz]{6}  # a long word that cannot be pronounced
    """,
    re.VERBOSE,
)

_COMMAND_VOCABULARY = """add add-noout after alert alerts amtool annotate apply argocd authorization backup basic bearer
    before begin begins call cat ceph cluster cordon curl daemonset daemonsets delete deployment deployments describe
    done down drain echo end ended ends etcd evict exit expire failed finish finished flux get health hello helm json
    jobs kubectl label list logs maintenance migrate mute node nodes noout norebalance notify osd patch pause ping pod
    pods post printf put python python3 query reboot reconcile remove restart restore resume rm-noout rollout run scale
    send set set-group silence snapshot started starts statefulset statefulsets stop succeeded suspend sync talosctl
    test uncordon unmute unset unset-group up update upgrade velero wait"""
_COMMAND_WORDS = _PUBLIC_WORDS.union(_COMMAND_VOCABULARY.split())
"""Subcommands and the words of a notice. Any other word could be a password."""
_PROGRAM = re.compile(r"[\w./+-]+")
_OPTION = re.compile(r"--(?:[a-z][a-z0-9.-]*)?|-(?![ap].)[A-Za-z]{1,4}")
"""A flag without a value. Database clients take a password right after -a or -p."""
_HOOK_FUNCTION = re.compile(r"-m talos_stacks\.hooks|talos_stacks\.hooks [\w.]+:\w+")
"""Two words of the command that calls a Python function."""
_OPERAND = re.compile(
    rf"""
    [\w./-]+\.(?:json|py|sh|ya?ml) | (?:daemonset|deploy|deployment|ds|job|node|pod|statefulset|sts|svc)/[a-z0-9-]*
    | https?://{_HOST}(?::\d+)?/?
    """,
    re.VERBOSE,
)
"""A file, a Kubernetes object, or a URL without a path. The path of a webhook is its credential."""


def is_public_text(name: str, text: str) -> bool:
    """Return whether a text for another program, such as a flag, a variable or a file, clearly has no secret."""
    return not has_random_word(text) and _is_public_text(name, text)


def is_public_name(text: str) -> bool:
    """Return whether a text that is known to be a name, an address, a choice or a condition clearly has no secret."""
    return not has_random_word(text) and (bool(_URL.fullmatch(text)) or not has_login_or_command(text))


def without_url_tokens(message: str) -> str:
    """Return a message about a URL without the random parts of its path. The rest shows what is wrong with it."""

    def replace(path: re.Match[str]) -> str:
        parts = (REDACTED if has_random_word(part) else part for part in path[2].split("/"))
        return path[1] + "/".join(parts) if has_random_word(path[0]) else path[0]

    return re.sub(r"(://[^\s/]+)(/[^\s,;]+)", replace, message)


def has_login_or_command(text: str) -> bool:
    return bool(_LOGIN_OR_COMMAND.search(text))


def public_command(arguments: Sequence[str]) -> list[str]:
    """Return a command with a placeholder for each argument that is not clearly public."""
    shown = [
        program if _PROGRAM.fullmatch(program) and is_public_name(program) else REDACTED for program in arguments[:1]
    ]
    previous = ""
    for argument in arguments[1:]:
        words = [previous, *(re.sub(_VARIABLE, "", word) for word in argument.split())]
        shown.append(argument if all(starmap(_is_public_argument, pairwise(words))) else REDACTED)
        previous = words[-1]
    return shown


def _is_public_argument(previous: str, word: str) -> bool:
    """Judge one word of a command, without its variables. The word before it may be its flag."""
    word = word.strip("\"';,").removesuffix(":")
    name = "namespace" if previous == "-n" else previous.strip("-:\"'")
    if not word:
        return True
    if has_random_word(word) or ("=" not in name and may_name_secret(name)):
        return False
    if assignment := re.fullmatch(r"(-{0,2}[A-Za-z][\w./-]*)=(.*)", word):
        return _is_public_argument(assignment[1], assignment[2])
    if word.startswith("-"):
        return bool(_OPTION.fullmatch(word))
    if word.lower() in _COMMAND_WORDS or _OPERAND.fullmatch(word) or _HOOK_FUNCTION.fullmatch(f"{previous} {word}"):
        return True
    is_flag = previous.startswith("-") and "=" not in previous
    if "://" in word or (is_flag and len(name) == 1):  # A letter does not say what its value is.
        return False
    return is_clearly_public(name if is_flag and ":" not in word else "", word)


def is_referring_name(name: str) -> bool:
    """Return whether a name, such as ``secretName`` or ``TOKEN_FILE``, is for the location of a secret."""
    return has_last_word(name, _REFERRING_NAMES)


def may_name_secret(name: str) -> bool:
    """Return whether even a short or ordinary value may be a secret under this name."""
    return (is_sensitive_name(name) or has_last_word(name, _UNCLEAR_NAMES)) and not is_referring_name(name)


def is_public_entry(name: str, value: str) -> bool:
    """Return whether an entry of a Kubernetes Secret is a certificate, or a setting such as ``type`` or ``url``."""
    is_setting = has_last_word(name, _PUBLIC_NAMES | {"url"}) and is_clearly_public(name, value)
    return is_setting or without_certificates(value).strip().lower() in SWITCHES


def is_clearly_public(name: str, value: str) -> bool:
    """Return whether free text, such as a variable, an argument or a config file, evidently has no secret.

    It has none if each word has a form that secrets do not have, or belongs to a name that is known to be a setting.
    """
    text = without_certificates(value).strip()
    if text.lower() in SWITCHES or _LOCATION.fullmatch(text):
        return True
    if may_name_secret(name) or (":" in text and has_last_word(name, _USER_NAMES) and not text.startswith("system:")):
        return False
    if flag := _FLAG.fullmatch(text):
        return is_clearly_public(flag[1], flag[2])
    if manifest_may_have_secret(REFERRING_FLAG.sub("", text)):
        return False
    if "\n" in text:
        lines = map(str.strip, text.splitlines())
        return all(line.startswith("#") or _SECTION.fullmatch(line) or _has_public_words("", line) for line in lines)
    return _has_public_words(name, text)


def _has_public_words(name: str, line: str) -> bool:
    is_setting = has_last_word(name, _PUBLIC_NAMES)
    if not is_setting and (assignment := _ASSIGNMENT.fullmatch(line)):
        return is_clearly_public(assignment["name"], assignment["value"].strip("\"',[] "))
    return all(
        word.lower() in _PUBLIC_WORDS or _PUBLIC_FORM.fullmatch(word) or (is_setting and _is_word_of_setting(word))
        for word in _SEPARATORS.split(line)
    )


def _is_word_of_setting(word: str) -> bool:
    """A URL has a form of its own, because a token can be a part of its path. So can a login be before an @."""
    return bool(_WORD_OF_SETTING.fullmatch(word)) and not re.search(r"://|:.*@(?!sha256:)", word)


def has_last_word(name: str, words: frozenset[str]) -> bool:
    """Return whether the last word of a name is one of these, or the plural of one."""
    last = "".join(_NAME_WORDS.findall(name)[-1:]).lower()
    return not words.isdisjoint((last, last.removesuffix("s"), last.removesuffix("es")))


def has_random_word(text: str) -> bool:
    """Return whether a text has a word that looks generated, as a token does. No key makes such a word public."""
    rest = _ABBREVIATION.sub(" ", _PUBLIC_DIGEST.sub(" ", without_certificates(text)))
    return bool(_UUID.search(rest)) or any(map(_is_random, set(_WORD.findall(rest))))


def is_technical_word(word: str) -> bool:
    """Return whether a word is the name of a device, a duration or an API version."""
    return bool(_TECHNICAL_WORD.fullmatch(word))


def _is_random(word: str) -> bool:
    if is_technical_word(word):
        return False
    syllables = _SYLLABLE.findall(word)
    numbers = sum(map(str.isdigit, syllables))
    usual_length = 3 if len(word) < 16 else 4  # A short name may consist of abbreviations.
    is_choppy = len(syllables) >= 4 and (numbers >= 2 or len(word) < usual_length * len(syllables))
    letters = " ".join(syllables).lower() if len(word) >= 20 else word  # So may the capitals of a longer one.
    is_odd = len(word) >= 10 and len(_RARE_PAIR.findall(letters)) >= 2
    return is_choppy or is_odd or bool(_UNREADABLE.search(word))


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
    if is_line and has_last_word(name, _LINE_SETTINGS) and not _LOGIN_OR_COMMAND.search(text):
        return True
    assignment = _ARGUMENT.fullmatch(text)
    return assignment is not None and _is_public_text(assignment[1], assignment[2])


def _is_public_json(name: str, text: str) -> bool:
    """Raises ValueError if the text is no JSON."""
    for path, value in walk({name: parse_nested(json.loads, text)}):
        keys = [part for part in path if isinstance(part, str)]
        if isinstance(value, str) and not _is_public_text(keys[-1], value):
            return False
        if type(value) is int and may_name_secret(keys[-1]):
            return False
    return True
