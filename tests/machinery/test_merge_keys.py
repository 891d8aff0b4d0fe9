"""The YAML merge key `<<`. The Talos provider accepts it only with an alias, and only in a map of strings."""

import pytest

from talos_stacks.machinery import ConfigError
from tests.machinery.texts import generate_and_parse

ANCHOR = 'machine:\n  sysctls: &s {a: "1", b: "2"}\n'


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ('  sysfs: {<<: *s, b: "3"}\n', {"a": "1", "b": "3"}),
        ('  sysfs: {b: "3", <<: *s}\n', {"a": "1", "b": "3"}),
        ('  sysfs: {"<<": x}\n', {"<<": "x"}),
    ],
)
def test_alias_is_merged_into_map_of_strings(text: str, expected: dict[str, str]) -> None:
    assert generate_and_parse(ANCHOR + text, talos_version="v1.13").find("machine", "sysfs") == expected


def test_merge_keys_can_be_chained() -> None:
    configuration = generate_and_parse(
        ANCHOR + '  sysfs: &t {<<: *s, c: "3"}\n  env: {<<: *t, d: "4"}\n', talos_version="v1.13"
    )
    assert configuration.find("machine", "env") == {"a": "1", "b": "2", "c": "3", "d": "4"}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("  sysfs: {<<: {a: b}}\n", "machine.sysfs.<< must be an alias such as"),
        ("  sysfs: {<<: [*s]}\n", "machine.sysfs.<< must be an alias of a map"),
        ("  sysfs: {<<: x}\n", "machine.sysfs.<< must be an alias of a map"),
        ("  sysfs: {<<: ~}\n", "machine.sysfs.<< must be an alias of a map"),
        ("  sysfs: {<<: *s, <<: *s}\n", 'the key "<<" is already defined'),
        ("  kubelet: {<<: *s}\n", "machine.kubelet.<< is an unknown key"),
        ("  kubelet: {extraConfig: &k {a: {b: c}}}\n  sysfs: {<<: *k}\n", "machine.sysfs.a must be a single value"),
    ],
)
def test_other_uses_of_merge_key_are_rejected(text: str, message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        generate_and_parse(ANCHOR + text)
