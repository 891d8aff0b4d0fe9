"""Replay calls recorded from the real Talos plugin: fill in their placeholders and compare the results."""

import base64
import json
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Any

from google.protobuf.struct_pb2 import Struct, Value

from talos_stacks.machinery import Bundle, GenerateArgs, generate_configuration, generate_secrets
from talos_stacks.simulator.fake_providers.talos import client as bundle

SIGNATURE, UNKNOWN = "4dabf18193072939515e22adb298388d", "04da6b54-80e4-46f7-96ec-b56ff0331ba9"


@cache
def recorded() -> list[dict[str, Any]]:
    calls: list[dict[str, Any]] = json.loads(Path(__file__).with_name("talos-provider.json").read_text())
    return calls


@cache
def secrets() -> Bundle:
    return generate_secrets("v1.6")  # the contract whose keys are fastest to generate


@cache
def client() -> dict[str, str]:
    credentials: dict[str, str] = bundle.client_configuration(secrets())
    return credentials


@cache
def configuration() -> str:
    return generate_configuration(GenerateArgs("demo", "https://192.168.1.120:6443", "controlplane", secrets()))


def fill_placeholders(value: Any, key: str = "") -> Any:
    """Replace the recording's placeholders with real values."""
    if isinstance(value, dict):
        if "<secret>" in value:
            return fill_placeholders(value["<secret>"], key)
        return {name: fill_placeholders(item, name) for name, item in value.items()}
    if isinstance(value, list):
        return [fill_placeholders(item) for item in value]
    return {"<base64 PEM>": client().get(key), "<machine configuration>": configuration()}.get(value, value)


def as_recorded(struct: Struct) -> dict[str, Any]:
    """Convert a struct to the recording's format, including its secret marks."""
    return {name: _as_recorded(value) for name, value in struct.fields.items()}


def _as_recorded(value: Value) -> Any:
    kind = value.WhichOneof("kind")
    if kind == "struct_value":
        inner = as_recorded(value.struct_value)
        return {"<secret>": inner["value"]} if SIGNATURE in inner else inner
    if kind == "list_value":
        return [_as_recorded(item) for item in value.list_value.values]
    return None if kind == "null_value" else getattr(value, str(kind))


def matches_recording(actual: Any, expected: Any) -> bool:
    """Compare with a recorded value. A placeholder in angle brackets matches any value of its kind."""
    if isinstance(expected, dict):
        same = isinstance(actual, dict) and actual.keys() == expected.keys()
        return same and all(matches_recording(actual[name], item) for name, item in expected.items())
    if isinstance(expected, str) and expected in PLACEHOLDERS:
        return PLACEHOLDERS[expected](actual)
    return bool(actual == expected)


PLACEHOLDERS: dict[str, Callable[[Any], bool]] = {
    "<base64 PEM>": lambda value: base64.b64decode(value).startswith(b"-----BEGIN "),
    "<machine configuration>": lambda value: "\nmachine:" in value,
    "<string>": lambda value: isinstance(value, str) and bool(value),
    "<kubeconfig>": lambda value: "current-context: admin@demo" in value,
    "<talosconfig>": lambda value: "context: demo" in value,
    "<uuid, a placeholder in preview>": lambda value: bool(value == UNKNOWN),
}
