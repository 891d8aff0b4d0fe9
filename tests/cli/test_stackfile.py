import json
import subprocess
from pathlib import Path

import pytest

from talos_stacks.core.errors import CliError
from talos_stacks.engine.stack_file import read
from talos_stacks.engine.tools import PULUMI, ensure_tool
from talos_stacks.findings import NOTHING, Finding, parse_path
from talos_stacks.topology.stackfile import StackFileError
from talos_stacks.topology.stackfile import names as stacks

CLUSTER = "config:\n  talos-stacks:cluster:\n    name: a\n    flag: off\n"
# The values as `pulumi config --json` prints them.
AS_WRITTEN = {"off": "off", "No": "No", "y": "y", "12:34:56": "12:34:56", "52:54:00:12:34:56": "52:54:00:12:34:56"}
AS_WRITTEN |= {"=": "=", "v1.13": "v1.13", "1.1.1.1": "1.1.1.1", "'010'": "010", '"2024-01-02"': "2024-01-02"}
AS_MEANT = {"0": 0, "-7": -7, "0o10": 8, "0x1f": 31, "1e3": 1000, "+5": 5, ".5": 0.5, "1.25": 1.25, "~": None}
AS_MEANT |= {"True": True, "false": False, "null": None, "9007199254740992": 9007199254740992}
MISREAD = {
    "010": "8",
    "-010": "-8",
    "0755": "493",
    "08": "8",
    "0b11": "3",
    "1_000": "1000",
    "1.10": "1.1",
    "1.0": "1",
}
MISREAD |= {"9007199254740993": "9007199254740992", "123456789012345678901": "123456789012345683968"}


def write_stack(folder: Path, text: str) -> Path:
    (folder / "Pulumi.a.yaml").write_text(text)
    return folder


def value(folder: Path, text: str) -> object:
    return read("a", write_stack(folder, f"{CLUSTER}    x: {text}\n")).cluster["x"]


@pytest.mark.parametrize(("text", "expected"), [*AS_WRITTEN.items(), *AS_MEANT.items()])
def test_value_is_parsed_as_pulumi_parses_it(tmp_path: Path, text: str, expected: object) -> None:
    parsed = value(tmp_path, text)
    assert parsed == expected and type(parsed) is type(expected)


@pytest.mark.parametrize(("text", "number"), MISREAD.items())
def test_value_that_pulumi_misreads_is_rejected_with_its_line(tmp_path: Path, text: str, number: str) -> None:
    with pytest.raises(CliError) as caught:
        value(tmp_path, text)
    is_padded = text.lstrip("+-").isdecimal() and text.lstrip("+-").startswith("0")
    fix = f"remove the leading zero: {int(text)}, or write" if is_padded else f"use {number}, or"
    assert str(caught.value) == (
        f'Pulumi.a.yaml:5: x: {text} is read by Pulumi as {number}; {fix} "{text}" in quotes if it is a string'
    )


@pytest.mark.parametrize(("text", "fix"), [("{vlan: 020}", "leading zero: 20,"), ("{fileMode: 0644}", "use 420,")])
def test_leading_zero_means_octal_only_in_a_file_mode(tmp_path, text, fix):
    with pytest.raises(CliError, match=fix):
        value(tmp_path, text)


@pytest.mark.parametrize("text", ["2024-01-02", "2024-1-2", "2024-01-02T00:00:00Z", "2024-01-02 10:00:00"])
def test_date_is_rejected(tmp_path: Path, text: str) -> None:
    with pytest.raises(CliError, match="is read by Pulumi as a date, and gains a time of day; put it in quotes"):
        value(tmp_path, text)


def test_infinity_and_numeric_keys_are_rejected(tmp_path: Path) -> None:
    with pytest.raises(CliError) as caught:
        value(tmp_path, ".inf\n    010: {a: 1}")
    assert str(caught.value).splitlines() == [
        "Pulumi.a.yaml:5: x: .inf is a number that Pulumi cannot store; put it in quotes if it is a string",
        "Pulumi.a.yaml:6: 010: 010 is a key that Pulumi does not read as a string; put it in quotes",
    ]


@pytest.mark.slow
def test_real_pulumi_parses_values_as_the_tables_expect(tmp_path: Path) -> None:
    words = [*AS_WRITTEN, *AS_MEANT, *MISREAD, "2024-01-02"]
    text = "config:\n  talos-stacks:cluster:\n" + "".join(f"    k{at}: {word}\n" for at, word in enumerate(words))
    (tmp_path / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: yaml\n")
    settings = {
        "PULUMI_BACKEND_URL": f"file://{tmp_path}",
        "PULUMI_HOME": str(tmp_path / "home"),
        "HOME": str(tmp_path),
    }
    environment = settings | {"PULUMI_CONFIG_PASSPHRASE": "x", "PULUMI_SKIP_UPDATE_CHECK": "true"}

    def pulumi(*arguments: str) -> str:
        command = [str(ensure_tool(PULUMI)), *arguments, "--non-interactive"]
        return subprocess.run(command, cwd=tmp_path, env=environment, check=True, capture_output=True, text=True).stdout

    pulumi("stack", "init", "a")
    with (tmp_path / "Pulumi.a.yaml").open("a") as file:
        file.write(text)
    read_by_pulumi = json.loads(pulumi("config", "--json", "--stack", "a"))["talos-stacks:cluster"]["objectValue"]
    *parsed, date = (read_by_pulumi[f"k{at}"] for at in range(len(words)))
    assert parsed[: -len(MISREAD)] == [*AS_WRITTEN.values(), *AS_MEANT.values()]
    assert list(map(float, parsed[-len(MISREAD) :])) == list(map(float, MISREAD.values()))
    assert date == "2024-01-02 00:00:00 +0000 UTC"


def test_merge_keys_are_supported(tmp_path: Path) -> None:
    parsed = value(tmp_path, "{a: &a {p: 1, q: 2}, b: {<<: *a, q: 3}, c: {<<: [*a, {r: 4}]}}")
    assert parsed == {"a": {"p": 1, "q": 2}, "b": {"p": 1, "q": 3}, "c": {"p": 1, "q": 2, "r": 4}}


def test_finding_gets_the_line_of_its_value_or_nearest_parent(tmp_path: Path) -> None:
    parsed = read("a", write_stack(tmp_path, f"{CLUSTER}    nodes:\n      - name: x\n        role: worker\n"))
    for path, line in {"nodes[0].role": 7, "nodes[0].address": 6, "nodes[4].role": 5, "zones": 2, "cluster": 2}.items():
        place = parsed.locate(Finding.at(parse_path(path), NOTHING, "", "")).location
        assert (place.file, place.line) == ("Pulumi.a.yaml", line)


@pytest.mark.parametrize("key", ["cluster", "talos-stacks:config:cluster"])
def test_alternative_key_spellings_of_pulumi_are_accepted(tmp_path: Path, key: str) -> None:
    assert read("a", write_stack(tmp_path, f"config:\n  {key}: {{name: a}}\n")).cluster == {"name": "a"}


def test_encrypted_values_become_placeholders(tmp_path: Path) -> None:
    text = (
        CLUSTER
        + "  talos-stacks:password:\n    secure: v1:abc:def\n  talos-stacks:list:\n    - secure: v1:ghi\n    - b\n"
    )
    parsed = read("a", write_stack(tmp_path, text))
    assert parsed.config["password"] == "<secret password>"
    assert parsed.config["list"] == ["<secret list>", "b"]
    assert "v1:abc" not in repr(parsed) and "v1:abc" not in str(parsed.config)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a: [1\n", "Pulumi.a.yaml:1: is not valid YAML: "),
        ("- a\n", "Pulumi.a.yaml: has no configuration"),
        ("config: 5\n", "Pulumi.a.yaml:1: config must be a map"),
        (
            "config:\n  a: hunter2\n  a: hunter3\n",
            "Pulumi.a.yaml:3: is not valid YAML: duplicate key talos-stacks:a",
        ),
        (CLUSTER + CLUSTER, "Pulumi.a.yaml:5: is not valid YAML: duplicate key config"),
        (CLUSTER + "    name: b\n", "Pulumi.a.yaml:5: is not valid YAML: duplicate key name"),
        (CLUSTER + "    ? [a]\n    : b\n", "Pulumi.a.yaml:5: is not valid YAML: a key must be a string"),
        (CLUSTER + "    x: !a b\n", "Pulumi.a.yaml:5: is not valid YAML: the tag !a is not supported"),
        (CLUSTER + "    x: {<<: 5}\n", "Pulumi.a.yaml:5: is not valid YAML: << requires a map"),
        (CLUSTER + "---\na: b\n", "Pulumi.a.yaml:6: starts a second YAML document, which Pulumi ignores"),
        ("confg:\n  talos-stacks:cluster: {}\n", "Pulumi.a.yaml: has no key config; rename confg to config"),
        ("encryptionsalt: x\n", "Pulumi.a.yaml: has no key config"),
        (
            "config:\n  talos-stacks:clutser: {}\n",
            "Pulumi.a.yaml:2: has no key talos-stacks:cluster; rename the unused key talos-stacks:clutser to",
        ),
        ("config:\n", "Pulumi.a.yaml: has no key talos-stacks:cluster"),
        (CLUSTER + "    token:\n      secure: v1:abc\n", "Pulumi.a.yaml:2: cluster.token is encrypted"),
        (CLUSTER + "    x: \x01\n", "Pulumi.a.yaml"),
        ("config: &a {b: *a}\n", "Pulumi.a.yaml"),
    ],
)
def test_invalid_file_is_reported_in_one_line(tmp_path: Path, text: str, message: str) -> None:
    with pytest.raises(StackFileError) as caught:
        read("a", write_stack(tmp_path, text))
    assert str(caught.value).startswith(message) and "\n" not in str(caught.value)
    assert "hunter" not in str(caught.value) and "v1:abc" not in str(caught.value)


def test_binary_file_is_reported(tmp_path: Path) -> None:
    (tmp_path / "Pulumi.a.yaml").write_bytes(b"config: \xff\xfe")
    with pytest.raises(StackFileError, match="is not UTF-8 text; save it as UTF-8"):
        read("a", tmp_path)


def test_stack_names_come_from_file_names(tmp_path: Path) -> None:
    for name in ("Pulumi.yaml", "Pulumi.b.yaml", "Pulumi.a-1.yaml", "other.yaml"):
        (tmp_path / name).touch()
    assert stacks(tmp_path) == ("a-1", "b")
    with pytest.raises(CliError, match="available stacks: a-1, b"):
        read("../b", tmp_path)


@pytest.mark.parametrize(("key", "hint"), [("talos", "v1.10.0"), ("kubernetes", "v1.10.0"), ("contract", "v1.10")])
def test_version_parsed_as_a_number_suggests_the_full_form(tmp_path: Path, key: str, hint: str) -> None:
    file = read("a", write_stack(tmp_path, f"{CLUSTER}    versions: {{{key}: 1.10}}\n"))
    assert [str(fault) for fault in file.misread_values] == [
        f"versions.{key}: 1.10 is read by Pulumi as 1.1; use the full version with a leading v, such as {hint}"
    ]
