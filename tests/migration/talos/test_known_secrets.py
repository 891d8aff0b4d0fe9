"""Which values of an encrypted file are secret, and in which encodings the import recognizes them."""

import base64
import html
import json
from collections.abc import Callable
from pathlib import Path
from urllib.parse import quote, quote_plus

import pytest
import yaml

from talos_stacks.migration.sources.secrets import Program, read_source
from talos_stacks.migration.talos import KnownSecrets


def b64(text: str, prefix: bytes = b"") -> str:
    return base64.b64encode(prefix + text.encode()).decode()


def go_json(text: str) -> str:
    return json.dumps(text, ensure_ascii=False).translate({ord(char): f"\\u{ord(char):04x}" for char in "&<>"})


ENCODINGS: dict[str, Callable[[str], str]] = {
    "Go JSON": go_json,
    "ASCII JSON": json.dumps,
    "JSON in JSON": lambda text: json.dumps(go_json(text)),
    "double-quoted YAML": lambda text: yaml.safe_dump(text, default_style='"', width=8),
    "single-quoted YAML": lambda text: yaml.safe_dump(text, default_style="'", width=8, allow_unicode=True),
    "URL query": quote_plus,
    "URL path": lambda text: quote(text, safe="/+&"),
    "HTML": html.escape,
    "Go HTML": lambda text: html.escape(text).replace("&quot;", "&#34;").replace("&#x27;", "&#39;"),
    "hex": lambda text: text.encode().hex(),
    "hex with colons": lambda text: text.encode().hex(":").upper(),
    "base32": lambda text: base64.b32encode(text.encode()).decode(),
    "base64 in a URL": lambda text: f"https://example.net/hook/{b64(text)}",
    "base64 in a query": lambda text: quote_plus(b64(text)),
    "URL-safe base64": lambda text: base64.urlsafe_b64encode(text.encode()).decode(),
    "wrapped base64": lambda text: base64.encodebytes(b"-" * 55 + text.encode()).decode().replace("\n", "\n  "),
    "binary base64": lambda text: b64(text, b"\xff\xfe"),
    "JSON in base64": lambda text: b64(go_json(text)),
    "base64 twice": lambda text: b64(b64(text)),
}


@pytest.mark.parametrize("encoding", ENCODINGS)
@pytest.mark.parametrize("secret", ["s3cr&t<Pass>word", "two words here", "p&w", 'a+b/c "it\'s" \\ é🔑???>>>'])
def test_encoded_secret_is_found_and_masked(secret: str, encoding: str) -> None:
    known = KnownSecrets({"word": secret, "other": "something else"})
    message = f"before: {ENCODINGS[encoding](secret)}, after"
    assert known.names_in(message) == ["word"]
    masked = known.mask(message)
    assert masked.startswith("before: ") and masked.endswith(", after") and "(secret)" in masked
    assert not known.names_in(masked)


def test_mask_hides_exactly_the_escaped_secret() -> None:
    assert KnownSecrets({"word": "<a&b>"}).mask(r"x\ty=\u003ca\u0026b\u003e;z") == r"x\ty=(secret);z"


@pytest.mark.parametrize("text", ["", "31", "eth0 MQ", "hushed", r"\UFFFFFFFF \ud800 %ff &nothing; 100% C:\ "])
def test_text_without_a_secret_stays_readable(text: str) -> None:
    known = KnownSecrets({"digit": "1", "word": "hush"})
    assert known.names_in(text) == [] and known.mask(text) == text


@pytest.mark.parametrize(
    ("decrypted", "names"),
    [
        (
            "data: {op: ops_abcdefghijk, permissions: hush, $patch: hush}",
            ["data.op", "data.permissions", "data.$patch"],
        ),
        ("data: {permissions: 48151623}", ["data.permissions"]),
        ("a: {kind: Hush}\nb: {apiVersion: v1}", ["a.kind", "b.apiVersion"]),
        ("{apiVersion: hush, kind: hush-hush}", ["apiVersion", "kind"]),
        ("[{op: add, value: {apiVersion: apps/v1, kind: Deployment}}]", []),
        ("machine: {files: [{op: create, permissions: 0o644}], env: {$patch: delete}}", []),
    ],
)
def test_only_well_known_encrypted_values_are_public(
    decrypted: str, names: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Program, "run", lambda *_: decrypted)
    (tmp_path / "a").write_text("sops:\n  mac: ENC[AES256_GCM,data:x]\n")
    assert [name for name, _ in read_source(tmp_path / "a", tmp_path).secrets] == [f"a:{name}" for name in names]


@pytest.mark.parametrize("value", ["https://u:ref+vault://x#/p+@h", "secretref+vault://x#/p"])
def test_embedded_vals_reference_is_resolved_only_when_topf_does(
    value: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Program, "run", lambda *_, stdin: stdin.replace(value, "hush"))
    (tmp_path / "a").write_text(f"url: '{value}'")
    assert read_source(tmp_path / "a", tmp_path, with_vals=True).secrets == ()
    (tmp_path / "a").write_text(f"url: '{value}'\nother: ref+vault://y")
    assert ("a:url", "hush") in read_source(tmp_path / "a", tmp_path, with_vals=True).secrets


@pytest.mark.parametrize(("line", "masked"), [("8 chars.", "(secret)"), ("7 chars", "7 chars")])
def test_line_of_a_secret_is_masked_alone_from_eight_characters_on(line: str, masked: str) -> None:
    assert KnownSecrets({"file": f"first line\n  {line}\n"}).mask(f"at {line} in") == f"at {masked} in"
