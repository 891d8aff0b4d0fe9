"""Lenient parsing drops invalid keys and values, so that the rest of a config can be checked."""

from dataclasses import replace
from typing import Any

import pytest

from talos_stacks.machinery import ConfigError, generate_configuration, parse_configuration
from tests.machinery.texts import arguments

PATCH = (
    "machine:\n  install: {wipe: maybe, disk: /dev/vda}\n  nothing: 1\n  nodeLabels: {a: {b: c}, d: e}\n  type: [x]\n"
)


def test_invalid_keys_and_values_are_dropped() -> None:
    args = arguments(PATCH, talos_version="v1.13")
    with pytest.raises(ConfigError):
        generate_configuration(args)
    configuration = parse_configuration(generate_configuration(replace(args, lenient=True)))
    machine: dict[str, Any] = {
        name: configuration.find("machine", name) for name in ("install", "nothing", "nodeLabels", "type")
    }
    assert machine["install"]["disk"] == "/dev/vda" and not machine["install"].get("wipe")
    assert machine["nodeLabels"]["d"] == "e"
    assert (machine["nothing"], machine["type"]) == (None, "controlplane")


def test_keys_from_newer_releases_are_dropped() -> None:
    text = "machine: {install: {grubUseUKICmdline: true, disk: /dev/vda}}\n"
    assert parse_configuration(text, "v1.11.6", lenient=True).find("machine", "install") == {"disk": "/dev/vda"}


def test_text_that_is_not_a_config_is_still_rejected() -> None:
    for text in ("a: [", "- a\n", "apiVersion: v1alpha1\nkind: Nothing\n", ""):
        with pytest.raises(ConfigError):
            parse_configuration(text, lenient=True)
