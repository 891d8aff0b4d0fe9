"""Values reach the final config exactly as written in a patch, following YAML 1.2 rather than YAML 1.1."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st
from ruamel.yaml import YAML

from talos_stacks.machineconfig import Patch
from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.placeholder import placeholder_bundle
from talos_stacks.machinery import ConfigError, generate_configuration, parse_configuration
from tests.machineconfig.stacks import rendered, stack
from tests.versions import CONTRACT_1_13, CONTRACT_1_14, CONTRACT_1_15

pytestmark = pytest.mark.slow

TOPOLOGY = stack()
PATCHES = rendered(TOPOLOGY, "w1")
# Words that a YAML 1.1 parser reads as base-60 numbers, booleans, octal numbers or dates.
WORDS = ["52:54:00:12:34:56", "12:34:56", "off", "on", "yes", "No", "y", "010", "0o10", "1_000", "2024-01-01", "1.10"]
WORDS += ["0x1f", "1e3", "+5", ".5", "=", "<<", "2024-01-01T00:00:00Z", "0b1", "true", "1.0", "190:20:30"]
DATES = ["2024-01-01", "2024-01-01T00:00:00Z"]


def configuration(text: str) -> str:
    patches = (*PATCHES, Patch("node/w1/70-x.yaml", text))
    return generate_configuration(generate_args(TOPOLOGY, TOPOLOGY.node("w1"), patches, placeholder_bundle()))


def label(text: str) -> object:
    """Read the test label from a config with an independent YAML 1.2 parser."""
    documents = list(YAML(typ="safe", pure=True).load_all(text))
    return documents[0]["machine"]["nodeLabels"]["x"]


@pytest.mark.parametrize("word", [word for word in WORDS if word not in DATES])
def test_unquoted_word_in_a_string_field_is_preserved(word: str) -> None:
    text = configuration(f"machine:\n  nodeLabels:\n    x: {word}\n")
    assert label(text) == word
    assert parse_configuration(text).find("machine", "nodeLabels", "x") == word


@pytest.mark.parametrize("date", DATES)
def test_unquoted_date_in_a_string_field_is_rejected_only_by_talos_1_14(date: str) -> None:
    patches = [Patch("node/w1/70-x.yaml", f"machine:\n  nodeLabels:\n    x: {date}\n")]

    def generate(versions: dict[str, str]) -> str:
        topology = stack(versions=versions)
        return generate_configuration(generate_args(topology, topology.node("w1"), patches, placeholder_bundle()))

    with pytest.raises(ConfigError, match="quote the date"):
        generate(CONTRACT_1_14)
    assert label(generate(CONTRACT_1_13)) == label(generate(CONTRACT_1_15)) == date


@pytest.mark.parametrize("word", WORDS)
def test_quoted_word_in_a_free_form_map_stays_a_string(word: str) -> None:
    text = configuration(f'machine:\n  kubelet:\n    extraConfig:\n      x: "{word}"\n')
    (document, *_) = YAML(typ="safe", pure=True).load_all(text)
    assert document["machine"]["kubelet"]["extraConfig"]["x"] == word
    assert parse_configuration(text).find("machine", "kubelet", "extraConfig", "x") == word


@pytest.mark.parametrize("word", ["off", "on", "yes", "no", "y", "52:54:00:12:34:56", "12:34:56"])
def test_yaml_1_1_word_in_a_free_form_map_stays_a_string(word: str) -> None:
    text = configuration(f"machine:\n  kubelet:\n    extraConfig:\n      x: {word}\n")
    assert parse_configuration(text).find("machine", "kubelet", "extraConfig", "x") == word


# ruamel.yaml reads `+_` (which has no digit) and `.0_` as numbers, or fails on them.
_TEXT = st.from_regex(r"[0-9a-fA-FoxeEyYnN:._+-]{1,12}", fullmatch=True)


@given(_TEXT.filter(lambda word: word.strip("+-_") and not re.match(r"\.[0-9]*_", word)))
def test_any_quoted_string_is_preserved(word: str) -> None:
    assert label(configuration(f'machine:\n  nodeLabels:\n    x: "{word}"\n')) == word


def test_hostname_document_keeps_off_as_a_string() -> None:
    (document,) = parse_configuration(configuration("machine: {sysctls: {a: b}}\n")).of_kind("HostnameConfig")
    assert document.values["auto"] == "off"
