"""Send the same requests to our machinery package and to Talos's Go library, and report the differences."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.machinery import ConfigError, GenerateArgs, generate_configuration, parse_configuration, validate
from talos_stacks.machinery.base import INSTALLER
from talos_stacks.machinery.secrets import write_secrets_yaml
from tests.oracle.library import Request, Response, query_library

MODES = ("metal", "cloud")
# Talos 1.14 single-quotes strings that YAML 1.1 reads as other types. Older releases and our port double-quote them.
_SINGLE_QUOTED_WORDS = re.compile(
    r"(^|  |- |: )'((?i:y|n|yes|no|on|off|<<)|[-+]?[0-9][0-9_]*(?::[0-5]?[0-9])+(?:\.[0-9_]*)?)'", re.MULTILINE
)
DISK = "/dev/sda"  # the default of `talosctl gen config`


@dataclass(frozen=True)
class GenerateCase:
    """A test case that generates a config from arguments and patches."""

    name: str
    args: GenerateArgs

    @property
    def release(self) -> str:
        """The library release to compare with."""
        return ".".join(map(str, self.args.release))

    @property
    def question(self) -> Request:
        """The request for the Go library."""
        args = self.args
        inputs = {
            "clusterName": args.cluster_name,
            "endpoint": args.cluster_endpoint,
            "kubernetes": args.kubernetes_version.removeprefix("v"),
            "contract": args.talos_version,
            "machineType": args.machine_type,
            "secrets": write_secrets_yaml(args.machine_secrets),
            "disk": DISK,
            "image": INSTALLER,
        }
        return {"make": inputs, "patches": list(args.patches)}

    def ours(self) -> Response:
        """Return our result, in the format of the Go library's response."""
        try:
            return {"text": generate_configuration(self.args)}
        except ConfigError as error:
            return {"error": str(error)}


@dataclass(frozen=True)
class ParseCase:
    """A test case that parses, serializes and validates a config as a given Talos release does."""

    name: str
    text: str
    release: str

    @property
    def question(self) -> Request:
        """The request for the Go library."""
        return {"read": self.text, "modes": MODES}

    def ours(self) -> Response:
        """Return our result, in the format of the Go library's response."""
        try:
            configuration = parse_configuration(self.text, f"v{self.release}")
            return {"text": configuration.text, "judgements": {mode: _validate(configuration, mode) for mode in MODES}}
        except ConfigError as error:
            return {"error": str(error)}


def _validate(configuration: Any, mode: str) -> dict[str, Any]:
    try:
        return {"warnings": list(validate(configuration, mode))}
    except ConfigError as error:
        return {"error": str(error)}


@dataclass(frozen=True)
class Difference:
    """A test case for which our result differs from the Go library's."""

    name: str
    description: str
    question: Request = field(repr=False)


def differences(pairs: Sequence[GenerateCase | ParseCase]) -> list[Difference]:
    """Return the cases that differ in acceptance, in the serialized text, or in validation in any mode."""
    result: list[Difference] = []
    for release in sorted({pair.release for pair in pairs}):
        cases = [pair for pair in pairs if pair.release == release]
        questions = [pair.question for pair in cases]
        for pair, question, theirs in zip(cases, questions, query_library(release, questions), strict=True):
            description = "; ".join(_compare_answers(_our_answer(pair), theirs))
            if description:
                result.append(Difference(pair.name, f"Talos {release}: {description}", question))
    return result


def _our_answer(pair: GenerateCase | ParseCase) -> Response:
    try:
        return pair.ours()
    except Exception as error:  # report a crash as a difference, and continue with the other cases
        return {"error": "", "crash": repr(error)}


def _compare_answers(ours: Response, theirs: Response) -> Iterable[str]:
    if "crash" in ours:
        yield f"machinery crashes with {ours['crash']}"
    elif ("error" in ours) != ("error" in theirs):
        yield _describe_disagreement("", ours, theirs)
    elif "error" not in ours:
        text = _SINGLE_QUOTED_WORDS.sub(r'\1"\2"', theirs["text"])
        if ours["text"] != text:
            yield "the text differs: " + first_difference(ours["text"], text)
        for mode, validation in ours.get("judgements", {}).items():
            other = theirs["judgements"][mode]
            if ("error" in validation) != ("error" in other):
                yield _describe_disagreement(f"{mode}: ", validation, other)
            elif "error" not in validation and len(validation["warnings"]) != len(other.get("warnings", ())):
                yield f"{mode}: machinery warns {validation['warnings']}, Talos {other.get('warnings', [])}"


def _describe_disagreement(prefix: str, ours: Response, theirs: Response) -> str:
    if "error" in ours:
        return f"{prefix}machinery rejects it, Talos accepts it: {ours['error']}"
    return f"{prefix}machinery accepts it, Talos rejects it: {theirs['error']}"


def first_difference(ours: str, theirs: str) -> str:
    """Describe the first lines that differ."""
    left, right = ours.splitlines(), theirs.splitlines()
    index = next((n for n, (a, b) in enumerate(zip(left, right, strict=False)) if a != b), min(len(left), len(right)))
    return f"line {index + 1}: {left[index : index + 2]} and {right[index : index + 2]}"
