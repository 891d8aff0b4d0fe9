"""Secrets from elsewhere: read with care, brought into the form that Talos reads, refused where they cannot serve."""

import base64
import binascii
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from itertools import combinations
from typing import Any

from talos_stacks.findings import Finding, FindingsError, Place
from talos_stacks.machinery.authority import are_the_same, authority_problems, ends_soon
from talos_stacks.machinery.errors import ConfigError, NotYamlError
from talos_stacks.machinery.pem import PemError, converted_certificate, converted_key, header
from talos_stacks.machinery.problems import Problem
from talos_stacks.machinery.secrets import KEY_ALONE, PAIRS, TEXTS, Bundle, KeyPair, read_tree, secrets_document

PLACES: Mapping[str, str] = {
    **{attribute: ".".join(path) for attribute, path in TEXTS.items()},
    **{f"{attribute}.{part}": f"certs.{name}.{part}" for attribute, name in PAIRS.items() for part in ("crt", "key")},
}
"""Where a secrets.yaml has each part of a bundle, such as ``k8s.crt``."""
_MAKE = "make the file with `talosctl gen secrets`"
_TOKEN = re.compile(r"[a-z0-9]{6}\.[a-z0-9]{16}")
_BYTES = 32
"""Behind the base64 of the cluster's secret and of the key for encryption at rest."""


class RefusedSecrets(FindingsError):  # noqa: N818 - the secrets are what is refused
    """Secrets that cannot be imported, with everything that is wrong with them and without any of their values."""


@dataclass(frozen=True)
class Imported:
    """Secrets that can be imported."""

    bundle: Bundle = field(repr=False)
    is_converted: bool
    """Whether the file has anything in a form that Talos does not read."""
    warnings: tuple[Finding, ...]
    """The CAs that end within a year, and those that are one for two purposes."""


def import_secrets_yaml(text: str, now: datetime | None = None) -> Imported:
    """Return the secrets of a secrets.yaml of any origin; raise RefusedSecrets with every fault."""
    try:
        document = secrets_document(text)
    except NotYamlError as error:  # the parser's words can quote the text
        line = error.problems[0].line
        raise RefusedSecrets(
            [refusal("", f"this is not YAML{'' if line is None else f' (line {line})'}", _MAKE)]
        ) from None
    except ConfigError as error:
        raise RefusedSecrets(refusal("", str(each), _MAKE) for each in error.problems) from None
    if "sops" in document:
        raise RefusedSecrets([refusal("", "is encrypted by SOPS", "decrypt it: `sops decrypt`")])
    problems: list[Problem] = []
    given = read_tree(document, problems)
    return examined(given, PLACES, [refusal("", each.message, _MAKE) for each in problems], now)


def examined(
    given: Bundle, places: Mapping[str, str], refusals: Sequence[Finding] = (), now: datetime | None = None
) -> Imported:
    """Return secrets of any origin in the form that Talos reads; raise RefusedSecrets with every fault.

    Each CA is one, signed itself, is in date and fits its key, and that of Talos is for Talos alone; keys are strong
    enough and not encrypted; tokens have their form. ``places`` are named in messages, like those of a secrets.yaml;
    ``refusals`` are what is known to be wrong already. What is empty is not looked at.
    """
    found = list(refusals)
    pairs: dict[str, Any] = {name: _pair(name, getattr(given, name), places, found) for name in PAIRS}
    bundle = replace(given, **pairs)
    found += _text_refusals(bundle, places)
    for attribute in PAIRS:
        found += _pair_refusals(attribute, getattr(bundle, attribute), places, now)
    authorities = {name: pair for name in PAIRS if (pair := getattr(bundle, name)).crt}
    found += _of_talos_and_others(authorities, places)
    if found:
        raise RefusedSecrets(found)
    warnings = (*_ending(authorities, places, now), *_of_two_purposes(authorities, places))
    return Imported(bundle, bundle != given, warnings)


def refusal(place: str, message: str, cure: str) -> Finding:
    """Return what is wrong at a place such as `certs.k8s.key`, or with the file as a whole."""
    return Finding(Place(), f"{place} {message}".strip(), cure)


def _pair(attribute: str, given: KeyPair, places: Mapping[str, str], refusals: list[Finding]) -> KeyPair:
    def taken(part: str, convert: Callable[[str], str]) -> str:
        text: str = getattr(given, part)
        try:
            return convert(text) if text else ""
        except PemError as error:
            refusals.append(refusal(places[f"{attribute}.{part}"], str(error), error.cure))
            return ""

    return KeyPair(taken("crt", converted_certificate), taken("key", converted_key))


def _pair_refusals(attribute: str, pair: KeyPair, places: Mapping[str, str], now: datetime | None) -> Iterator[Finding]:
    if pair.crt:
        where = places[f"{attribute}.crt"]
        yield from (refusal(where, problem, cure) for problem, cure in authority_problems(pair, now))
    # Reading a long RSA key again would double the time.
    elif attribute == KEY_ALONE and header(pair.key).startswith("ED25519"):
        cure = "take the key that signs the tokens of the cluster, sa.key"
        yield refusal(places[f"{attribute}.key"], "is an Ed25519 key, with which Kubernetes signs no tokens", cure)


def _ending(authorities: Mapping[str, KeyPair], places: Mapping[str, str], now: datetime | None) -> Iterator[Finding]:
    for name, pair in authorities.items():
        if end := ends_soon(pair, now):
            message = f"ends on {end:%Y-%m-%d}, within a year"
            yield refusal(places[f"{name}.crt"], message, "plan the rotation of this CA")


def _of_talos_and_others(authorities: Mapping[str, KeyPair], places: Mapping[str, str]) -> Iterator[Finding]:
    """Whoever Kubernetes gives a certificate could rule the machines."""
    for name, pair in authorities.items():
        if name != "os" and "os" in authorities and are_the_same(pair, authorities["os"]):
            message = f"is the CA of {places[f'{name}.crt']} too, whose clients the machines would let in"
            cure = "take another CA for Talos; where it is in use, run `talosctl rotate-ca` first"
            yield refusal(places["os.crt"], message, cure)


def _of_two_purposes(authorities: Mapping[str, KeyPair], places: Mapping[str, str]) -> Iterator[Finding]:
    """Some clusters of kubeadm were given one CA for all, and run."""
    for one, other in combinations(authorities, 2):
        if are_the_same(authorities[one], authorities[other]):
            message = f"is the CA of {places[f'{other}.crt']} too: each lets in the clients of the other"
            yield refusal(places[f"{one}.crt"], message, "take a CA for each; where it is in use, rotate it")


def _text_refusals(bundle: Bundle, places: Mapping[str, str]) -> Iterator[Finding]:
    if bundle.bootstrap_token and not _TOKEN.fullmatch(bundle.bootstrap_token):
        message = "is no bootstrap token: six characters, a dot and sixteen more, all of a-z and 0-9"
        cure = "take the one that the cluster has, or for a new one `kubeadm token generate`"
        yield refusal(places["bootstrap_token"], message, cure)
    for attribute in ("cluster_secret", "secretbox_encryption_secret"):
        if (value := getattr(bundle, attribute)) and not _is_long_enough(value):
            message, cure = f"is not base64 of {_BYTES} bytes", "copy it as it is where it is in use"
            yield refusal(places[attribute], message, cure)
    if bundle.secretbox_encryption_secret and bundle.aescbc_encryption_secret:
        message = "is given as well as secrets.secretboxencryptionsecret, and Talos takes one of the two"
        yield refusal(places["aescbc_encryption_secret"], message, _MIGRATE)
    elif bundle.aescbc_encryption_secret:
        message = "is the only key for encryption at rest, and Talos writes none of its kind into a configuration"
        yield refusal(places["aescbc_encryption_secret"], message, _MIGRATE)
    elif not bundle.secretbox_encryption_secret:
        cure = "make one with `head -c 32 /dev/urandom | base64`"
        yield refusal(places["secretbox_encryption_secret"], "is missing", cure)


_MIGRATE = (
    "put a secretboxencryptionsecret in its place, and give the API servers the old key, by which they read what is"
    ' encrypted with it, in a patch: cluster.aescbcEncryptionSecret: {{ secret("...") | flow }}'
)


def _is_long_enough(text: str) -> bool:
    try:
        return len(base64.b64decode(text, validate=True)) == _BYTES
    except (binascii.Error, ValueError):
        return False
