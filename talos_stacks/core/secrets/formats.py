"""What a secret looks like: its formats, and the names that it is given.

There are three degrees, and each includes the one before it:

- ``has_secret_format``, ``has_secret_line`` and ``assigns_*`` are certain, so `check` can reject what they find.
- ``may_have_secret`` and ``is_sensitive_name`` also accept a suspicion. They never make a text public.
- Whatever ``public.py`` does not accept is unknown. It is not shown to other people, and is stored encrypted.
"""

import base64
import re
from itertools import pairwise

BOOTSTRAP_TOKEN = re.compile(r"\b([a-z0-9]{6})\.([a-z0-9]{16})\b")
"""A Kubernetes bootstrap token or a trustd token. The groups are its ID and its secret."""
PEM_BLOCK = re.compile(r"-----BEGIN [^-]*-----.*?(?:-----END [^-]*-----|\Z)", re.DOTALL)
PRIVATE_KEY = re.compile(r"-----BEGIN [A-Z0-9 ]*PRIVATE KEY-----.*?(?:-----END(?: [A-Z0-9 ]*-----)?|\Z)", re.DOTALL)
"""A PEM block with a private key, even if the text ends before the block does."""
CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----([A-Za-z0-9+/=\s]+)-----END CERTIFICATE-----")
"""A PEM certificate, which is public. The group is its base64."""
URL_CREDENTIALS = r"https?://[^/@\s]+@|://[^/@\s:]+:[^/@\s]+@"
"""A regular expression for credentials in a URL."""
SWITCHES = frozenset(("true", "false", "1", "0", "yes", "no", "on", "off", "enabled", "disabled", ""))
"""Lowercase texts that only turn something on or off. No credential is one of them, whatever its source was."""
REDACTED = "[redacted]"

_AGE_IDENTITY = "AGE-SECRET-KEY-"
AGE_IDENTITY = re.compile(rf"{_AGE_IDENTITY}1[0-9A-Z]{{58}}")
_DIGEST = re.compile(r"\b[0-9a-f]{32,}\b")
_ENCODED = re.compile(r"[A-Za-z0-9+/_-]{32,}={0,2}")
_BEGIN_IN_BASE64 = "LS0tLS1CRUdJTi"
_PEM_IN_BASE64 = re.compile(rf"{_BEGIN_IN_BASE64}[A-Za-z0-9+/=]*")
_KEY_BODY = re.compile(r"[A-Za-z0-9+/]{64}")
_KEY_LINE = re.compile(r"^(\s*)(?:[A-Za-z0-9+/]{64}|[A-Za-z0-9+/]{2,63}={1,2})$")  # a line of a PEM body

_SECRET_WORD = r"(?<!by)pass(?:word|wd|phrase)?(?![a-z])|token|secret|(?:auth|api|private|access|secret)[-_.]?key"  # noqa: S105
"""The end of a name that is certain to be a secret's."""
_SENSITIVE_WORD = (
    rf"{_SECRET_WORD}|passwords|credential|preshared|_pwd(?![a-z])|(?<!public)(?-i:_KEY)(?![a-z_])"
    r"|(?:encryption|signing|license|master)[-_.]?key(?![a-z])"
)
"""A part of a name that may be a secret's."""
CREDENTIAL_WORD = rf"{_SECRET_WORD}|key|key-data"
"""The end of a name in a text that is secret as a whole. There, any key is a credential."""

_SENSITIVE_NAME = re.compile(_SENSITIVE_WORD, re.IGNORECASE)
_SECRET_NAME = re.compile(rf"(?:{_SECRET_WORD})$", re.IGNORECASE)
_PASSWORD_WORD = r"(?<!by)pass(?:word|wd|phrase)|token|(?:auth|api)[-_.]?key|client[-_.]?secret"  # noqa: S105
"""The end of a name whose value is the secret itself. A name that ends in Secret often refers to a Kubernetes one."""
_LITERAL = r"[\"']?(?!/|\$|file:|op://|ENC\[|(?:true|false|none|null|yes|no|on|off|[01])(?![^\s\"',]))[^\s\"'#]"
"""The start of a value that is no path, reference or boolean."""
_ARGUMENT = rf"(?![\"']?(?:[-<%{{`@\\]|\.\.?/|~/)){_LITERAL}"
"""The start of a literal that is no flag, placeholder, template or file either."""
_VARIABLE = re.compile(r"\$\([^)\n]*\)|\$\{[^}\n]*\}|\$[A-Z_][A-Z0-9_]*\b|\{\{[^}\n]*\}\}")
_SECRET_FORMAT = re.compile(
    rf"""
    -----BEGIN[ ][A-Z0-9 ]*PRIVATE[ ]KEY----- | {_AGE_IDENTITY}1
    | (?i: https?://(?![^/@\s]*\$VARIABLE)[^/@\s]+@ | ://[^/@\s:]*:(?!\$VARIABLE@)[^/@\s]+@  # a login in a URL
         | [?&](?:[a-z]+[-_])?(?:{_PASSWORD_WORD})={_ARGUMENT}
         | \bAuthorization["']?[ ]*[:=][ ]*["']?(?:Bearer|Basic|Token)[ ]+{_ARGUMENT}
         | \b(?:X-[a-z-]*|Private-)(?:{_PASSWORD_WORD}):[ ]*{_ARGUMENT}
         | (?<![\w-])--(?!no-|ask-)(?:[a-z]+[-.])*(?:{_PASSWORD_WORD})(?:=|[ ]+){_ARGUMENT} )
    | \bBearer[ ](?=[\w.+/=~-]*\d)[\w.+/=~-]{{16}}
    | \bcurl[ ][^\n|;]*?(?<![\w-])(?:-[a-zA-Z]*u|--user)[ =]*[^\s:]+:{_ARGUMENT}
    | hooks\.slack\.com/services/\w+/\w+/\w | discord(?:app)?\.com/api/webhooks/\d+/\w
    | api\.telegram\.org/bot\d+:\w | hc-ping\.com/[\w-]{{20}}
    | ;[ ]?(?i:password|pwd)={_ARGUMENT} | \bsshpass[ ]+-p[ ]*{_ARGUMENT}  # a connection string, an SSH password
    | \b(?:gh[oprsu]_|github_pat_|glpat-|xox[abp]-|tskey-)[\w-]{{20}}  # tokens that say who has issued them
    """,
    re.VERBOSE,
)
_ASSIGNMENT = r"^\s*(?:export )?[\"']?[\w.-]*(?:{name})[\"']?[ \t]*[:=][ \t]*{value}"
_SECRET_ASSIGNMENT = re.compile(_ASSIGNMENT.format(name=_SECRET_WORD, value=_LITERAL), re.IGNORECASE | re.MULTILINE)
_PASSWORD_ASSIGNMENT = re.compile(
    _ASSIGNMENT.format(name=_PASSWORD_WORD, value=_ARGUMENT), re.IGNORECASE | re.MULTILINE
)
_SECRET_LINE = re.compile(
    r"""
    ^[\s\#]*MONITOR[ \t]+\S+[ \t]+\d+[ \t]+\S+[ \t]+(?!\$)\S+[ \t]+\w
    | ^[\s\#]*CERTIDENT[ \t]+\S
    | (?:^[\s\#]*|[;{][ \t]*|\b(?:login|neighbor)[ \t]+\S+[ \t]+)
      (?:password|passwd|secret|requirepass|auth_pass|r[ow]community6?)[ \t]+(?:"[^"\n]+"|[^\s"=:$/]\S*[ \t]*(?:$|;))
    | ^[\s\#]*(?:psk|PresharedKey|PrivateKey)[ \t]*=[ \t]*[^\s$]
    | ^[\s\#]*\d+[ \t]+(?:MD5|SHA\d+|AES\d+)[ \t]+\S
    | \b(?:Bearer|Basic)[ ]+[\w.+/=~-]{16,}
    | \$(?:1|2[aby]|5|6|y|apr1|argon2id?)\$[\w./$=,+]{12,}
    | --(?:[a-z]+-)?(?:password|token|auth-?key)[ ]+[^\s$-]
    """,
    re.IGNORECASE | re.MULTILINE | re.VERBOSE,
)
"""A secret in a format that does not assign it with ``=`` or ``:`` to a telling name.

These are NUT's upsmon.conf, a keyword with its value (.netrc, BIRD, FRR, keepalived, Redis, SNMP), Wi-Fi and WireGuard
keys, NTP keys, HTTP credentials, password hashes and command-line flags."""
_CREDENTIAL_IN_VALUE = re.compile(
    rf"{_AGE_IDENTITY}|{URL_CREDENTIALS}|[?&][\w.-]*(?:{CREDENTIAL_WORD}|signature|sig)=", re.IGNORECASE
)
_SUSPICIONS = (
    _SECRET_FORMAT,
    _SECRET_LINE,
    _CREDENTIAL_IN_VALUE,
    BOOTSTRAP_TOKEN,
    re.compile(r"-----BEGIN |://[^/@\s]+@"),
    re.compile(rf"(?:{_SENSITIVE_WORD})[\w.-]*[\"']?(?:\s*=|(?:,?\s+[\"']?value[\"']?)?\s*:)\s*\S", re.IGNORECASE),
)
"""The last one is a value that is assigned to a sensitive name, also as the ``value`` of a ``name`` before it."""
_REFERENCE = re.compile(
    rf"(?:{_SENSITIVE_WORD})[\w.-]*?"
    r"(?:(?:ref|name|namespace)[\"']?\s*:|[\"']?\s*:[ \t]*(?:$|[{\[]|[\"']?(?:true|false)\b))",
    re.IGNORECASE | re.MULTILINE,
)
"""A key in a Kubernetes manifest that is not itself a secret: a Secret reference, a nested section or a boolean."""
REFERRING_FLAG = re.compile(r"--[\w-]+-(?:name|namespace|file|path|dir)=[\w./$()-]+(?!\S)")
"""A flag such as --secret-name=ca or --token-file=/run/token, which only says where a secret is."""
_SECRET_KIND = re.compile(r"""\bkind["']?\s*:\s*(?:[&!]\S*\s+)*["']?Secret(?:List)?\b""")
_SECRET_DATA = re.compile(r"""\b(?:data|stringData)["']?\s*:""")


def has_secret_format(text: str) -> bool:
    """Return whether a text has a private key, or a credential in a URL, a header or a flag. A variable is none."""
    return bool(_SECRET_FORMAT.search(_VARIABLE.sub("$VARIABLE", text)))


def has_secret_line(text: str) -> bool:
    """Return whether a config file has a secret in the syntax of a known program, in a line that is in effect."""
    return any(_SECRET_LINE.search(line) for line in text.splitlines() if not line.lstrip().startswith("#"))


def assigns_secret(text: str) -> bool:
    """Return whether a line assigns a value to a secret's name, unless it is a path, a reference or a boolean."""
    return bool(_SECRET_ASSIGNMENT.search(text))


def assigns_password(text: str) -> bool:
    """Return whether a line assigns a password or a token. Unlike ``assigns_secret``, it suits a chart's values."""
    return bool(_PASSWORD_ASSIGNMENT.search(text))


def is_secret_key(name: str) -> bool:
    """Return whether a name ends like that of a secret, such as ``clientSecret`` or ``TS_AUTHKEY``."""
    return bool(_SECRET_NAME.search(name))


def has_credential(value: str) -> bool:
    """Return whether a value has what `check` rejects as a secret, or a URL that may have a credential."""
    return has_secret_format(value) or assigns_password(value) or bool(_CREDENTIAL_IN_VALUE.search(value))


def is_sensitive_name(name: str) -> bool:
    return bool(_SENSITIVE_NAME.search(name))


def may_have_secret(text: str) -> bool:
    """Return whether anything in a text suggests a secret."""
    if has_secret_object(text) or any(pattern.search(text) for pattern in _SUSPICIONS):
        return True
    return any(_is_encoded(match[0]) for match in _ENCODED.finditer(_DIGEST.sub("", text)))


def manifest_may_have_secret(text: str) -> bool:
    """Return whether anything in a Kubernetes manifest suggests a secret. References to Secrets do not count."""
    return may_have_secret(_REFERENCE.sub("", text))


def value_may_be_secret(name: str, value: str) -> bool:
    """Return whether a value in a Kubernetes object, or its name, suggests a secret."""
    text = REFERRING_FLAG.sub("", without_certificates(value))
    # Without the quote, a password that starts with a bracket would count as a nested section.
    return bool(text.strip()) and (manifest_may_have_secret(text) or manifest_may_have_secret(f'{name}: "{text}'))


def has_secret_kind(text: str) -> bool:
    return bool(_SECRET_KIND.search(text))


def has_secret_object(text: str) -> bool:
    """Return whether a text may have a Kubernetes Secret with data, whose keys and values can look like any others."""
    return has_secret_kind(text) and bool(_SECRET_DATA.search(text))


def without_certificates(text: str) -> str:
    """Return a text without its certificates, which are public although they are encoded like keys."""
    return CERTIFICATE.sub("", text)


def replace_encoded(text: str, replacement: str) -> str:
    """Replace what seems to be base64. Paths, names, UUIDs and hexadecimal digests stay."""

    def replace(match: re.Match[str]) -> str:
        return replacement if not match[0].islower() and _is_encoded(_DIGEST.sub("", match[0])) else match[0]

    return _ENCODED.sub(replace, text)


def _is_encoded(run: str) -> bool:
    """Distinguish base64 from paths and names, which users need to see, by how often the character class changes."""
    kinds = ["0" if c.isdigit() else "A" if c.isupper() else "a" for c in run if c.isalnum()]
    return sum(left != right for left, right in pairwise(kinds)) > len(run) // 3


def redact_keys(line: str) -> str:
    """Remove private keys from one line of a program's output, even if the line is from the middle of a key."""
    return _KEY_LINE.sub(rf"\g<1>{REDACTED}", redact_private_keys(line))


def redact_private_keys(text: str) -> str:
    """Remove the private keys that begin in a text."""
    return _PEM_IN_BASE64.sub(
        lambda match: REDACTED if _is_private(match[0]) else match[0], PRIVATE_KEY.sub(REDACTED, text)
    )


PRIVATE_KEY_MARKERS = ("PRIVATE KEY-----", _AGE_IDENTITY, _BEGIN_IN_BASE64)
"""A text without any of these has no private key. Searching for them is fast."""


def private_keys(text: str) -> set[str]:
    """Return the private keys and age identities in a text, a PEM block as its lines. A header alone is no key."""
    in_pem = (body for block in PRIVATE_KEY.findall(text) for body in _KEY_BODY.findall(block))
    return {*in_pem, *AGE_IDENTITY.findall(text), *filter(_is_private, _PEM_IN_BASE64.findall(text))}


def _is_private(value: str) -> bool:
    value = value.partition("=")[0]
    return b"PRIVATE KEY" in base64.b64decode(value[: len(value) // 4 * 4])
