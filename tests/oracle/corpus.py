"""The oracle's test cases, from the recordings, the example stacks, YAML samples in tests, and random patches."""

import ast
import json
import os
from collections.abc import Iterator
from dataclasses import replace
from itertools import combinations_with_replacement, cycle
from pathlib import Path
from textwrap import dedent

from talos_stacks.machineconfig.final_config import generate_args as arguments_of
from talos_stacks.machinery import ConfigError, GenerateArgs, generate_configuration
from talos_stacks.machinery.contract import contract_of
from talos_stacks.machinery.pki import generate_secrets
from talos_stacks.machinery.releases.compatibility import LIBRARIES, NEWEST_TALOS, OLDEST_GENERATOR
from tests.machineconfig import golden as stacks
from tests.machineconfig.stacks import DUAL
from tests.machineconfig.stacks import stack as stack_of
from tests.machinery import golden, texts
from tests.oracle.compare import GenerateCase, ParseCase
from tests.oracle.library import COMPARED_RELEASES, query_library
from tests.oracle.patches import (
    LINES,
    NEWEST,
    PATCH_RELEASE,
    documents,
    overlapping_patches,
    patches,
    sample_values,
    scalar_templates,
    single_item_lists,
)
from tests.oracle.variations import variations
from tests.versions import DEFAULT

WANT = os.environ.get("WANT", "")
TESTS = Path(__file__).parents[1]
DOCUMENTS = Path(__file__).parent / "documents.yaml"
_GENERATORS = [talos for talos in LIBRARIES if talos >= OLDEST_GENERATOR]
_GENERATOR_PAIRS = [(str(old), str(LIBRARIES[new])) for old, new in combinations_with_replacement(_GENERATORS, 2)]
"""Each contract, with each release that can run it."""
_DOCUMENT_CONTRACTS = [str(talos) for talos in _GENERATORS[1:]]


def recorded_cases() -> list[GenerateCase | ParseCase]:
    """Return the cases recorded from the real provider, with each config also parsed by every release."""
    return with_parse_cases([GenerateCase(f"recorded {case['name']}", golden.arguments(case)) for case in golden.CASES])


def stack_cases() -> list[GenerateCase | ParseCase]:
    """Return every node of the example stacks and of two dual-stack ones, with its patches and fake secrets."""
    pairs = []
    newest = DEFAULT | {"talos": str(LIBRARIES[NEWEST_TALOS])}
    dual = {"dual-stack": stack_of(**DUAL), "dual-stack-1.14": stack_of(**DUAL, versions=newest)}
    for stack, topology in (stacks.stacks() | dual).items():
        for name, node_patches in stacks.patches_of(topology).items():
            # The library's generator has no encryption modes, so a separate set of cases covers them.
            args = replace(
                arguments_of(topology, topology.node(name), node_patches, golden.BUNDLE), encryption="", tolerant=False
            )
            # One patch release of each minor version is built.
            args = replace(args, runs=str(LIBRARIES.get(contract_of(args.runs), args.runs)))
            pairs.append(GenerateCase(f"{stack} {name}", args))
            pairs += [
                GenerateCase(f"{stack} {name} {patch.source}", replace(args, patches=(patch.text,)))
                for patch in node_patches
            ]
    return with_parse_cases(pairs)


def sample_cases() -> list[GenerateCase | ParseCase]:
    """Return every string in the tests that could be a patch, on both machine types, and every YAML file."""
    samples = {text: location for path in sorted(TESTS.rglob("*.py")) for location, text in _yaml_literals(path)}
    pairs = with_parse_cases([make for text, location in samples.items() for make in patch_cases(location, text)])
    pairs += [
        read for text, location in samples.items() for read in standalone_cases(location, texts.with_api_version(text))
    ]
    for path in sorted(TESTS.rglob("*.yaml")):
        pairs += parse_cases(str(path.relative_to(TESTS)), path.read_text(encoding="utf-8"))
    return pairs


def document_cases() -> list[GenerateCase | ParseCase]:
    """Return the newest library's own configs, extended with documents.yaml, and variations of them."""
    secrets = generate_secrets("v1.6")  # this contract's keys are fast to generate and parse
    pairs: list[GenerateCase | ParseCase] = []
    for kind, extra_documents in (("controlplane", DOCUMENTS.read_text(encoding="utf-8")), ("worker", "")):
        args = replace(texts.arguments(machine_type=kind, talos_version=str(NEWEST_TALOS)), machine_secrets=secrets)
        (answer,) = query_library(COMPARED_RELEASES[-1], [GenerateCase(kind, args).question])
        whole = answer["text"] + extra_documents
        pairs.append(ParseCase(kind, whole, COMPARED_RELEASES[-1]))
        pairs += [ParseCase(f"{kind} {change}", text, COMPARED_RELEASES[-1]) for change, text in variations(whole)]
    return pairs


def deletion_cases() -> list[GenerateCase | ParseCase]:
    """Return one-item lists, each followed by a patch that deletes the item by one of its scalar fields."""
    return [
        GenerateCase(
            f"{patch} without it",
            texts.arguments(patch, patch.replace("}]", ", $patch: delete}]"), talos_version=version),
        )
        for version, release in (("v1.13", PATCH_RELEASE), (str(NEWEST_TALOS), NEWEST))
        for patch in single_item_lists(release)
    ]


def encryption_cases() -> list[GenerateCase | ParseCase]:
    """Return control plane configs for each encryption-at-rest mode and format, parsed by every release."""
    secrets = generate_secrets("v1.6")
    pairs: list[GenerateCase | ParseCase] = []
    for mode in ("none", "reads", "writes"):
        for contract, runs in _GENERATOR_PAIRS:
            args = replace(texts.arguments(talos_version=contract), runs=runs, encryption=mode, machine_secrets=secrets)
            text = generate_configuration(args)
            pairs += parse_cases(f"{mode} {contract} {runs}", text)
    return pairs


def _yaml_literals(path: Path) -> Iterator[tuple[str, str]]:
    for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and _could_be_a_patch(node.value):
            yield f"{path.relative_to(TESTS)}:{node.lineno}", dedent(node.value)


def _could_be_a_patch(text: str) -> bool:
    return ":" in text and ("\n" in text or text.lstrip().startswith(("{", "["))) and len(text) < 1 << 16


def patch_cases(location: str, *patches: str) -> list[GenerateCase]:
    """Return cases that apply the patches to a control plane and a worker, before and from contract 1.14."""
    return [
        GenerateCase(
            f"{location} on {kind} {version}", texts.arguments(*patches, machine_type=kind, talos_version=version)
        )
        for kind, version in (
            ("controlplane", "v1.13"),
            ("worker", "v1.11"),
            *zip(cycle(("controlplane", "worker")), reversed(_DOCUMENT_CONTRACTS), strict=False),
        )
    ]


def with_parse_cases(makes: list[GenerateCase]) -> list[GenerateCase | ParseCase]:
    """Add cases that parse each successfully generated config with every release."""
    pairs: list[GenerateCase | ParseCase] = [*makes]
    for make in makes:
        text = _try_generate(make.args)
        if text is not None:
            pairs += parse_cases(make.name, text)
    return pairs


def _try_generate(args: GenerateArgs) -> str | None:
    try:
        return generate_configuration(args)
    except ConfigError:
        return None
    except Exception:  # the comparison reports the crash
        return None


def parse_cases(name: str, text: str) -> list[ParseCase]:
    """Return cases that parse a text with every release."""
    return [ParseCase(f"{name} read", text, release) for release in COMPARED_RELEASES]


def standalone_cases(name: str, text: str) -> list[ParseCase]:
    """Return cases that parse typed documents on their own, or no cases for any other text."""
    return parse_cases(f"{name} alone", text) if text.startswith(("apiVersion: ", "{apiVersion: ")) else []


def random_cases(seed: int, count: int) -> list[GenerateCase | ParseCase]:
    """Return cases for random patches, singly and in sequence, and for random documents."""
    pairs: list[GenerateCase | ParseCase] = []
    for number in range(count):
        variants = patches(seed, number)
        location = f"random {seed}/{number}"
        cases = patch_cases(location, *variants)
        pairs += with_parse_cases([cases[number % len(cases)]])
        pairs.append(ParseCase(f"{location} read", variants[0], COMPARED_RELEASES[-1]))
        pairs += parse_cases(f"{location} alone", documents(seed, number))
    return pairs


def merge_cases(seed: int, count: int) -> list[GenerateCase | ParseCase]:
    """Return cases that merge two variants of the same documents, with the newest release."""
    return [
        GenerateCase(
            f"merged {seed}/{number}",
            texts.arguments(*overlapping_patches(seed, number), talos_version=str(NEWEST_TALOS)),
        )
        for number in range(count)
    ]


def edge_cases(step: int) -> list[GenerateCase | ParseCase]:
    """Return every step-th edge case, from odd YAML in each position and each sample of each scalar type."""
    samples = [
        location.replace("@", word) + "\n" for location in LINES["places"] for word in (*LINES["odd"], *LINES["keys"])
    ]
    samples += [json.loads(f'"{head}"') + "machine: {token: a}\n" for head in LINES["heads"]]
    samples += _scalars(scalar_templates())
    newest = [*dict.fromkeys(_scalars(scalar_templates(NEWEST)))][::step]
    pairs = with_parse_cases(
        [make for text in [*dict.fromkeys(samples)][::step] for make in patch_cases(text, text)[:1]]
    )
    return pairs + [read for text in newest for read in standalone_cases(text, text)]


def _scalars(places: dict[str, list[str]]) -> Iterator[str]:
    for kind, variants in places.items():
        words = [json.dumps(line) for line in LINES["cel"]] if kind == "cel" else sample_values(kind)
        yield from (text.replace("@", word) for text in variants for word in words)
