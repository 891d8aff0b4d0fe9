"""Clusters that encrypt at rest, and an operator who does what a rejection says."""

import base64
import hashlib
import json
import re
from collections.abc import Iterator
from typing import Any

from talos_stacks.migration.kubeadm.convert import Conversion
from tests.migration.kubeadm.clusters import arguments, configuration, converted

Entries = list[tuple[list[str], list[str]]]
"""The resources and the providers, such as "secretbox main", of each entry of a file."""
ENCRYPTED_CLUSTER = configuration(
    kubernetesVersion="v1.34.3", apiServer__extraArgs=arguments(encryption_provider_config="/etc/kubernetes/keys.yaml")
)


def parse_entries(text: str) -> Entries:
    """Return the entries in a text, which are written as in the steps: ``[secrets: secretbox main, identity]``."""
    return [(names.split(", "), keys.split(", ")) for names, keys in re.findall(r"\[([^:\]]+): ([^\]]+)\]", text)]


def encryption_file(entries: Entries) -> dict[str, Any]:
    """Return an EncryptionConfiguration. A key's secret follows from its provider and name."""
    resources = [{"resources": names, "providers": [*map(_provider, keys)]} for names, keys in entries]
    return {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": resources}


def _provider(key: str) -> dict[str, Any]:
    provider, _, name = key.partition(" ")
    if provider == "identity":
        return {provider: {}}
    if provider == "kms":
        return {provider: {"apiVersion": "v2", "name": name, "endpoint": "unix:///run/kms.sock"}}
    secret = base64.b64encode(hashlib.sha256(key.encode()).digest()).decode()
    return {provider: {"keys": [{"name": name, "secret": secret}]}}


def transcribed(entries: Entries, talos: str) -> Conversion:
    return converted(ENCRYPTED_CLUSTER, json.dumps(encryption_file(entries)), talos=talos)


def advice(entries: Entries, talos: str) -> Iterator[Entries | str]:
    """Yield the numbered steps of the rejection: a new file for every API server, or a shell command."""
    (rejection,) = transcribed(entries, talos).unsupported
    for step in re.split(r"\(\d\) ", rejection.hint)[1:]:
        yield parse_entries(step) or step.split("`")[1]
