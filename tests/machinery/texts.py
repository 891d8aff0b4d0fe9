"""Helpers that build machine configs for tests."""

import re
from collections.abc import Sequence
from textwrap import dedent
from typing import Any

from talos_stacks.machinery import Configuration, GenerateArgs, generate_configuration, parse_configuration
from talos_stacks.machinery.errors import ConfigProblem
from talos_stacks.machinery.structure import DOCUMENTS, V1ALPHA1, AnyMap, ListOf, MapOf, Struct, Type
from tests.machinery.golden import BUNDLE
from tests.versions import CONTRACT, CONTRACT_1_13, TALOS


def generate_text(*patches: str, machine_type: str = "controlplane", talos_version: str = CONTRACT) -> str:
    """Generate a config with the given patches, which may be indented."""
    return generate_configuration(arguments(*patches, machine_type=machine_type, talos_version=talos_version))


def with_api_version(text: str) -> str:
    """Add the apiVersion to each document that has only a kind."""
    return re.sub(r"(?<!v1alpha1\n)^kind: ", "apiVersion: v1alpha1\nkind: ", text, flags=re.MULTILINE)


def arguments(*patches: str, machine_type: str = "controlplane", talos_version: str = CONTRACT) -> GenerateArgs:
    """Return the generation arguments for a test cluster."""
    texts: Sequence[str] = [dedent(patch) for patch in patches]
    return GenerateArgs(
        cluster_name="demo",
        cluster_endpoint="https://192.168.1.120:6443",
        machine_type=machine_type,
        machine_secrets=BUNDLE,
        talos_version=talos_version,
        kubernetes_version="v1.33.0",
        patches=texts,
    )


def generate_and_parse(
    *patches: str, machine_type: str = "controlplane", talos_version: str = CONTRACT
) -> Configuration:
    """Generate a config and parse it with the default Talos release, or with Talos 1.13 for an older contract."""
    machine = TALOS if talos_version == CONTRACT else CONTRACT_1_13["talos"]
    return parse_configuration(generate_text(*patches, machine_type=machine_type, talos_version=talos_version), machine)


def document_values(configuration: Configuration, kind: str) -> dict[str, Any]:
    """Return the values of the only document of a kind."""
    (document,) = configuration.of_kind(kind)
    return document.values


def has_valid_path(problem: ConfigProblem) -> bool:
    """Return whether a problem has a location that exists in the Talos schema."""
    kind: Type | None = DOCUMENTS[problem.document.split("/")[0]] if problem.document else V1ALPHA1
    for part in problem.path:
        if isinstance(kind, ListOf | MapOf):
            kind = kind.item
        elif isinstance(kind, Struct):
            kind = next((field.type for field in kind.fields if field.name == part), None)
        elif not isinstance(kind, AnyMap):
            return False
    return kind is not None and bool(problem.path or problem.document)
