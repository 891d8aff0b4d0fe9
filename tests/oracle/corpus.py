"""What the library is asked about: the recorded cases, the repo's own stacks, every text of the tests."""

import ast
import json
import os
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from textwrap import dedent

from talos_stacks.machineconfig.generation import arguments as arguments_of
from talos_stacks.machinery import ConfigError, GenerateArgs, generate_configuration
from talos_stacks.machinery.pki import generate_secrets
from tests.machineconfig import golden as stacks
from tests.machineconfig.stacks import DUAL, IN_DOCUMENTS
from tests.machineconfig.stacks import stack as stack_of
from tests.machinery import golden, texts
from tests.oracle.compare import Make, Read
from tests.oracle.library import MACHINES, ask
from tests.oracle.patches import (
    LINES,
    NEWEST,
    OF_PATCHES,
    documents,
    lists_of_one,
    patches,
    places_of_scalars,
    words_of,
)
from tests.oracle.variations import variations

WANT = os.environ.get("WANT", "")
TESTS = Path(__file__).parents[1]
DOCUMENTS = Path(__file__).parent / "documents.yaml"


def recorded() -> list[Make | Read]:
    """The recorded answers of the real provider, and each configuration read by a machine of every release."""
    return with_readings([Make(f"recorded {case['name']}", golden.arguments(case)) for case in golden.CASES])


def of_stacks() -> list[Make | Read]:
    """Every node of every stack file of the repo, and of two with IPv6, with its patches; no secret is a real one."""
    pairs = []
    dual = {"dual-stack": stack_of(**DUAL), "dual-stack-1.14": stack_of(**DUAL, versions=IN_DOCUMENTS)}
    for stack, topology in (stacks.stacks() | dual).items():
        for name, given in stacks.patches_of(topology).items():
            # How Secrets are encrypted is not asked of the library's generator: see `of_encryption`.
            args = replace(
                arguments_of(topology, topology.node(name), given, golden.BUNDLE), encryption="", tolerant=False
            )
            pairs.append(Make(f"{stack} {name}", args))
            pairs += [Make(f"{stack} {name} {patch.source}", replace(args, patches=(patch.text,))) for patch in given]
    return with_readings(pairs)


def of_tests() -> list[Make | Read]:
    """Every text in the tests that could be a patch, on both machine types, and every file that is a configuration."""
    found = {text: place for path in sorted(TESTS.rglob("*.py")) for place, text in _texts(path)}
    pairs = with_readings([make for text, place in found.items() for make in patched(place, text)])
    pairs += [read for text, place in found.items() for read in alone(place, texts.whole(text))]
    for path in sorted(TESTS.rglob("*.yaml")):
        pairs += readings(str(path.relative_to(TESTS)), path.read_text(encoding="utf-8"))
    return pairs


def of_documents() -> list[Make | Read]:
    """What the newest library makes for its own contract, with what else there can be, and variations of it."""
    secrets = generate_secrets("v1.6")  # whose keys are quick to make and to read
    pairs: list[Make | Read] = []
    for kind, more in (("controlplane", DOCUMENTS.read_text(encoding="utf-8")), ("worker", "")):
        args = replace(texts.arguments(machine_type=kind, talos_version="v1.14"), machine_secrets=secrets)
        (answer,) = ask(MACHINES[-1], [Make(kind, args).question])
        whole = answer["text"] + more
        pairs.append(Read(kind, whole, MACHINES[-1]))
        pairs += [Read(f"{kind} {change}", text, MACHINES[-1]) for change, text in variations(whole)]
    return pairs


def of_deletions() -> list[Make | Read]:
    """Lists of one item, which the next patch deletes by each of its scalars."""
    return [
        Make(
            f"{made} without it", texts.arguments(made, made.replace("}]", ", $patch: delete}]"), talos_version=version)
        )
        for version, release in (("v1.13", OF_PATCHES), ("v1.14", NEWEST))
        for made in lists_of_one(release)
    ]


def of_encryption() -> list[Make | Read]:
    """Control planes with each word for encryption at rest, in fields and in documents, as all machines read them."""
    secrets = generate_secrets("v1.6")
    pairs: list[Make | Read] = []
    for word in ("none", "reads", "writes"):
        for contract, runs in (("v1.13", "v1.13.9"), ("v1.13", "v1.14.1"), ("v1.14", "v1.14.1")):
            args = replace(texts.arguments(talos_version=contract), runs=runs, encryption=word, machine_secrets=secrets)
            text = generate_configuration(args)
            pairs += readings(f"{word} {contract} {runs}", text)
    return pairs


def _texts(path: Path) -> Iterator[tuple[str, str]]:
    for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and _could_be_a_patch(node.value):
            yield f"{path.relative_to(TESTS)}:{node.lineno}", dedent(node.value)


def _could_be_a_patch(text: str) -> bool:
    return ":" in text and ("\n" in text or text.lstrip().startswith(("{", "["))) and len(text) < 1 << 16


def patched(place: str, *patches: str) -> list[Make]:
    """Return a control plane and a worker, with fields as before Talos 1.14, and in documents."""
    return [
        Make(f"{place} on {kind} {version}", texts.arguments(*patches, machine_type=kind, talos_version=version))
        for kind, version in (
            ("controlplane", "v1.13"),
            ("worker", "v1.11"),
            ("controlplane", "v1.14"),
            ("worker", "v1.14"),
        )
    ]


def with_readings(makes: list[Make]) -> list[Make | Read]:
    """Add what machines say to each configuration that can be made."""
    pairs: list[Make | Read] = [*makes]
    for make in makes:
        text = _made(make.args)
        if text is not None:
            pairs += readings(make.name, text)
    return pairs


def _made(args: GenerateArgs) -> str | None:
    try:
        return generate_configuration(args)
    except ConfigError:
        return None
    except Exception:  # the comparison says it
        return None


def readings(name: str, text: str) -> list[Read]:
    """Return a text as it is read by the machines of every release."""
    return [Read(f"{name} read", text, release) for release in MACHINES]


def alone(name: str, text: str) -> list[Read]:
    """Return documents of a kind as machines read them without any other; nothing for other texts."""
    return readings(f"{name} alone", text) if text.startswith(("apiVersion: ", "{apiVersion: ")) else []


def at_random(seed: int, count: int) -> list[Make | Read]:
    """Return random patches, alone and one after the other, random documents, and what machines make of the texts."""
    pairs: list[Make | Read] = []
    for number in range(count):
        texts_of_it = patches(seed, number)
        place = f"random {seed}/{number}"
        pairs += with_readings([patched(place, *texts_of_it)[number % 4]])
        pairs.append(Read(f"{place} read", texts_of_it[0], MACHINES[-1]))
        pairs += alone(place, documents(seed, number))
    return pairs


def of_oddities(step: int) -> list[Make | Read]:
    """Every so manyth of: each oddity in each place, each word of each kind of scalar, each expression everywhere."""
    found = [place.replace("@", word) + "\n" for place in LINES["places"] for word in (*LINES["odd"], *LINES["keys"])]
    found += [json.loads(f'"{head}"') + "machine: {token: a}\n" for head in LINES["heads"]]
    found += _scalars(places_of_scalars())
    newest = [*dict.fromkeys(_scalars(places_of_scalars(NEWEST)))][::step]
    pairs = with_readings([make for text in [*dict.fromkeys(found)][::step] for make in patched(text, text)[:1]])
    return pairs + [read for text in newest for read in alone(text, text)]


def _scalars(places: dict[str, list[str]]) -> Iterator[str]:
    for kind, texts_of_it in places.items():
        words = [json.dumps(line) for line in LINES["cel"]] if kind == "cel" else words_of(kind)
        yield from (text.replace("@", word) for text in texts_of_it for word in words)
