"""Apply the filter for users' text to a log, whose lines can quote any of it.

Plain words, numbers and addresses stay. The value of a field stays only if its name is known or its form is public.
"""

import re
from collections.abc import Collection
from functools import lru_cache

from talos_stacks.core.secrets.formats import REDACTED, redact_private_keys
from talos_stacks.core.secrets.public import (
    has_last_word,
    has_random_word,
    is_public_text,
    is_technical_word,
    may_name_secret,
)

_FIELD_NAMES = """actor by caller cause code condition container controller desc detail duration endpoint err error
    event expected from id index item link logger member message mode module msg name namespace next node object
    op operation peer phase pod prefix reason reflector request resource result sequence status step task term time to
    took total ts uid url version volume"""
_FIELDS = frozenset(_FIELD_NAMES.split())
"""The last words of the fields in which Talos, etcd, containerd and the kubelet describe their own work."""
_MAX_LINE = 2000
_QUOTE = r"""(?:\\x5c|\\)*["']"""
"""A quote at any depth of escaping. The kernel's log writes a backslash in hexadecimal."""
_QUOTED_INPUT = re.compile(
    rf"""
    &\w+\{{ | \b(?:EnvVar|Container|ExecAction|HTTPHeader)\{{  # Go prints a whole object, with its variables
    | (?i:(?:\b|(?<=[a-z]))(?:args|argv|body|cmd|cmdline|command|envs?|headers?
          |output|stderr|stdout)(?:{_QUOTE})?(?:[ ]?=|:[ ]?(?=[\[{{"'\\])|[ ](?=[\["'\\])))
    | \b(?i:probe[ ](?:failed|errored|warning):|command[ ](?:line|timed[ ]out):)
    | \b(?i:authorization(?:{_QUOTE})?[:=]|bearer[ ])
    | (?<![\w-])(?:-[apu](?=[ ]?[^\s-])|--user\b)  # the flags of a password and of a login
    """,
    re.VERBOSE,
)
"""Where a program starts to quote a command, its variables or its output. Nothing says where that ends."""
_NAMED = re.compile(
    rf"(?<![\w.-])(?:(?P<flag>--[\w.-]+)[ =]+|(?P<name>[\w.-]+)(?:{_QUOTE})?[ ]?[:=](?!//)[ ]*)(?=[^ ])",
)
_FIELD = re.compile(
    rf"""
    (?<![\w.-])(?P<name>[A-Za-z_-][\w.-]*)(?:=|{_QUOTE}:[ ]?(?=[\d"'\\]))
    (?=(?P<quote>{_QUOTE})(?P<quoted>.*?)(?:(?<!\\)(?P=quote)|$)
       |(?P<bare>[^\s"'\\{{\[]\S*?)(?:,["\\]|[,)}}\]]*(?:\s|$)))
    """,
    re.VERBOSE,
)
"""A field of JSON or logfmt, a variable or a flag. The match ends before the value, which can have further fields."""
_URL = re.compile(r"(?P<scheme>\b[a-z][a-z0-9+]*://)(?P<login>[^\s\"\\]*@)?(?P<host>[\w.:\[\]-]*)(?P<rest>[^\s\"\\]*)")
_OWN_HOST = re.compile(r"(?:localhost|[\d.]+|\[[0-9a-f:]+\])(?::\d+)?")
_API_PATH = re.compile(r"/(?:api/v1|apis|healthz|livez|readyz|version)(?:/[\w./-]*)?(?=\?|$)")
_LOGIN_OR_PASSWORD = re.compile(r"""(?<![^\s"'=])[^\s"'=]*?(?::[^\s"'=/]*@(?!sha256:)|\w[!#$%^&*~?]+\w)[^\s"']*""")
_TOKEN = re.compile(r"[\w+/.-]*\w[\w+/.-]*=*")
_PART = re.compile(r"[^\W_]+")
_NUMBERED = re.compile(
    r"""
    \d{1,20}(?:[µnmu]?s|[hmdZ]|[kKMGT]?i?[Bb]?(?:it|ps)?|[kMG]?Hz)  # a number, with a unit
    | \d+T\d+Z? | 0x[0-9a-f]{1,16}
    | (?:[A-Za-z]{1,4}|amd|bond|cgroup|containerd|dummy|overlay|worker)\d{1,4}[a-z]?(?:[A-Z][a-z]{2,})*  # a name
    | [0-9a-f]{1,4} | [a-z]{1,2}\d[a-z]{1,6}  # a part of an address, an abbreviation
    """,
    re.VERBOSE,
)


def public_log(text: str, names: Collection[str] = ()) -> str:
    """Return a log with a placeholder for whatever is not clearly public. ``names`` are public, such as a node's."""
    words = frozenset(word for name in names for word in _PART.findall(name))
    lines: list[str] = []
    is_cut = False
    for line in redact_private_keys(text).split("\n"):
        if is_cut and line[:1].isspace():  # It continues the record before it.
            continue
        end = _public_length(line)
        is_cut = end < len(line)
        lines.append(_public_line(line[:end], words) + (REDACTED if is_cut else ""))
    return "\n".join(lines)


def _public_length(line: str) -> int:
    """A secret's value can have spaces and quotes, so its name ends the line."""
    line = line[:_MAX_LINE]
    ends = [match.end() for match in _NAMED.finditer(line) if _names_secret(match["flag"] or match["name"])]
    if match := _QUOTED_INPUT.search(line):
        ends.append(match.end())
    return min(ends, default=len(line))


@lru_cache(maxsize=4096)
def _names_secret(name: str) -> bool:
    """In a log, ``code`` is an error's status. A file's name ends in its suffix."""
    return name != "code" and may_name_secret(name.rpartition(".")[2])


def _public_line(line: str, words: frozenset[str]) -> str:
    line = _LOGIN_OR_PASSWORD.sub(REDACTED, _public_fields(_URL.sub(_public_url, line), words))
    return _TOKEN.sub(lambda token: _public_token(token[0], words), line)


def _public_fields(line: str, words: frozenset[str]) -> str:
    pieces, position = [], 0
    for field in _FIELD.finditer(line):
        start, end = field.span("bare" if field["quoted"] is None else "quoted")
        value = line[start:end]
        if start >= position and value not in words and not _is_public_field(field["name"], value):
            pieces += [line[position:start], REDACTED]
            position = end
    return "".join([*pieces, line[position:]])


@lru_cache(maxsize=4096)
def _is_public_field(name: str, value: str) -> bool:
    is_variable = name.isupper() or name.startswith("-")
    if not is_variable and (has_last_word(name, _FIELDS) or re.fullmatch(r"[\d.:+TZ-]+", value)):
        return True
    return is_public_text(name, value.removesuffix(f"/{REDACTED}"))


def _public_url(url: re.Match[str]) -> str:
    """Keep a path only if it is the Kubernetes API's. That of a webhook or a download can be a credential."""
    rest = url["rest"].rstrip("/.,:;)'`")
    ending = url["rest"].removeprefix(rest)
    path = _API_PATH.match(rest) if _OWN_HOST.fullmatch(url["host"]) else None
    if rest and url["scheme"] not in ("file://", "unix://"):
        rest = path[0] if path else f"/{REDACTED}"
    return f"{url['scheme']}{url['host']}{rest}{ending}"


@lru_cache(maxsize=65536)
def _public_token(token: str, words: frozenset[str]) -> str:
    """Keep the plain words at the start, as in a pod's name. The short parts of a random token could look plain."""
    parts = list(_PART.finditer(token))
    private = next((part for part in parts if part[0] not in words and not _is_public_word(part[0])), None)
    if private is None:
        return token
    start = re.match(r"/?(?:[a-z]{2,}[/._-]+)*", token[: private.start()])
    return f"{start[0] if start else ''}{REDACTED}"


def _is_public_word(word: str) -> bool:
    if word.isalpha():
        return not has_random_word(word)
    return is_technical_word(word) or bool(_NUMBERED.fullmatch(word))
