"""The search behind the leak tests finds a secret in any form that needs no key to read."""

import base64
import gzip
import html
import json
import random
import textwrap
import zlib
from urllib.parse import quote

import pytest

from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.state.update_records import BegunUpdate, Targets
from tests.leak_search import ANY_PRIVATE_KEY, UNKNOWN_KEY, fragments, leaks

SECRET = 'canary <"0f3c???9a7b>>> \\ä/%41'
OF_BYTES = {
    "base64": base64.b64encode,
    "base64 for URLs": lambda data: base64.urlsafe_b64encode(data).rstrip(b"="),
    "wrapped base64": lambda data: textwrap.indent(base64.encodebytes(bytes(40) + data).decode(), "  ").encode(),
    "hex": lambda data: data.hex().encode(),
    "zlib": lambda data: zlib.compress(data * 9),
    "gzip": lambda data: gzip.compress(data * 9, mtime=0),
    "URL": lambda data: quote(data).encode(),
}
OF_TEXT = {
    "JSON": lambda data: json.dumps({"value": data.decode()}).encode(),
    "HTML": lambda data: html.escape(data.decode()).encode(),
}
ENCODINGS = OF_BYTES | OF_TEXT


def search(content, secret=SECRET):
    return leaks(dict.fromkeys(fragments(secret), "the secret"), [("another file", b""), ("the file", content)])


@pytest.mark.parametrize("encode", ENCODINGS.values(), ids=ENCODINGS)
def test_secret_is_found_wherever_its_encoding_starts(encode):
    for length in range(4):
        content = b"a" * length + encode(b"b" * length + SECRET.encode())
        assert SECRET.encode() not in content
        assert search(content) == search(content + b"c") == ["the secret in the file"]
    assert search(encode(SECRET.replace("0f3c", "0f3d").encode())) == []


@pytest.mark.parametrize("inner", ENCODINGS)
def test_secret_is_found_in_two_layers(inner):
    outer = OF_BYTES if inner in ("zlib", "gzip") else ENCODINGS
    assert [name for name, encode in outer.items() if not search(encode(ENCODINGS[inner](SECRET.encode())))] == []


def test_secrets_of_a_config_are_found_in_the_targets_in_a_compressed_state():
    config = f"password: {json.dumps(SECRET)}\nkey: {encode_pem(generate_secrets('v1.6').os.key)}\n"
    packed = BegunUpdate({"w1": Targets([config])}).packed
    state = gzip.compress(json.dumps({"plaintext": json.dumps(packed)}).encode())
    assert search(state)
    assert leaks(ANY_PRIVATE_KEY, [("the state", state)]) == [f"{UNKNOWN_KEY} in the state"]


def test_secret_is_found_in_a_stream_that_is_cut_off():
    assert search(gzip.compress(SECRET.encode() * 9)[:-8])


def test_part_of_a_secret_counts_but_its_frame_and_its_certificate_do_not():
    pair = generate_secrets("v1.6").k8s
    frame, line, *_ = pair.key.encode().splitlines()
    for secret in (pair.key, encode_pem(pair.key)):
        assert search(line, secret)
        assert not search(frame + encode_pem(pair.crt).encode(), secret)
    assert search(b"0123456789abcdef", "abc123.0123456789abcdef")
    assert not search(b"abc123", "abc123.0123456789abcdef")


def test_ciphertext_and_malformed_encodings_have_no_secret():
    ciphertext = base64.b64encode(random.Random(1).randbytes(20_000))
    assert search(ciphertext + rb" \ud800 \u12 %zz &#99999999; " + b"\x78\x9c\xff \x1f\x8b\x08") == []
