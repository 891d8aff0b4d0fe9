"""Each degree of suspicion includes the one before it, and only evident settings count as public."""

from base64 import b64encode

import pytest

from talos_stacks.core.secrets.formats import (
    assigns_secret,
    has_secret_line,
    is_sensitive_name,
    may_have_secret,
    redact_private_keys,
    replace_encoded,
    value_may_be_secret,
)
from talos_stacks.core.secrets.public import is_clearly_public

CERTIFICATE = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----"


@pytest.mark.parametrize(
    "name", ["TS_AUTHKEY", "TS_AUTH_KEY", "S3_ACCESS_KEY", "api.key", "DB_PASS", "secretKey", "private-key", "aToken"]
)
def test_whatever_check_rejects_is_hidden_and_encrypted(name):
    assert assigns_secret(f"{name}=abc")
    assert is_sensitive_name(name) and may_have_secret(f"{name}=abc")
    assert may_have_secret(f"- name: {name}\n  value: abc\n")
    assert not is_clearly_public(name, "abc") and not is_clearly_public("", f"{name}=abc")


@pytest.mark.parametrize(
    "value",
    [
        "swordfish", "hunter2", "correct horse battery", "12345", "tskey-auth-k1-abc", "0a1b" * 8,
        "p@ss/w0rd", "/Kj3h/a",
        "--license=swordfish", "-pswordfish", "me:swordfish@db", "postgres://me:a@db/app", "https://example.net/?k=a",
        "https://hooks.example.net/services/abc", "https://example.net/ping/0a1b2c3d", "mode = fast\nlogin = swordfish",
        "admin swordfish\nbob 1", "YWJjZA==", "a: 1\n# password: swordfish", "john.swordfish", "$wordfish",
    ],
)  # fmt: skip
def test_value_under_an_unknown_name_may_be_a_secret(value):
    assert not is_clearly_public("ANYTHING", value)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        *(
            ("ANYTHING", value)
            for value in (
                "true", "8080", "1m30s", "512Mi", "v1.2.3", "10.0.0.0/8", "fd00::1", "/var/run/app.sock", "$(POD_IP)",
                "http://proxy.example.net:3128", "localhost,.svc,10.0.0.1", "db:5432", "debug", "--v=2", "--verbose",
                "--secret-name=ca", "[plugins.'a.b']\n  discard_layers = false\n# why\n",
                "10.0.0.1 a.example.net\n" * 2,
            )
        ),
        ("TZ", "Europe/Berlin"),
        ("cluster-name", "prod-eu1"),
        ("TOKEN_FILE", "/run/token"),
        ("USE_PASSWORD", "false"),
    ],
)  # fmt: skip
def test_evident_setting_is_public(name, value):
    assert is_clearly_public(name, value)


def test_path_with_digits_and_capitals_is_not_taken_for_base64():
    path = "/system/secrets/kubernetes/KubeAPIServer/config1"
    assert replace_encoded(f"{path} {'0a' * 32} {'x3Y' * 12}", "-") == f"{path} {'0a' * 32} -"


@pytest.mark.parametrize(
    ("text", "expected"),
    [("port 1\nrequirepass hush\n", True), ("port 1\n  # requirepass hush\n", False), ("requirepass\nhush", False)],
)
def test_secret_line_counts_only_if_it_is_in_effect(text, expected):
    assert has_secret_line(text) is expected


@pytest.mark.parametrize(
    ("name", "value", "expected"),
    [
        ("password", "hush", True),
        ("password", "[hush", True),
        ("secretName", "login", False),
        ("password", " ", False),
        ("token", CERTIFICATE, False),
        ("args", "--token-file=/run/token", False),
        ("secretRef", "=hush token: hush", True),
    ],
)
def test_value_may_be_a_secret_by_its_name_or_its_text(name, value, expected):
    assert value_may_be_secret(name, value) is expected


@pytest.mark.parametrize(
    ("value", "expected"),
    [("example.net/a:b@sha256:0a", True), ("me:hush@db", False), ("s3://bucket/A1b2", False), ("hush!word", False)],
)
def test_setting_is_public_unless_it_has_a_login_a_url_or_odd_characters(value, expected):
    assert is_clearly_public("source", value) is expected


def test_encoded_key_is_redacted_but_an_encoded_certificate_is_not():
    certificate, key = (b64encode(text.encode()).decode() for text in (CERTIFICATE, "-----BEGIN PRIVATE KEY-----\nA"))
    assert redact_private_keys(f"crt: {certificate} key: {key}") == f"crt: {certificate} key: [redacted]"
