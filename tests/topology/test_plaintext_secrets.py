"""The stack file's certain secrets are found under any key, and references to secrets pass."""

import pytest
import yaml

from talos_stacks.findings import format_path
from talos_stacks.topology.loader import cluster_keys
from talos_stacks.topology.plaintext_secrets import find_plaintext_secrets


def found(text):
    cluster = yaml.safe_load(text)
    findings = list(find_plaintext_secrets(cluster, cluster_keys(cluster), {"nameOfASecret"}))
    assert "hush" not in "".join(map(str, findings))
    return [format_path(finding.location.path) for finding in findings]


@pytest.mark.parametrize(
    "arguments",
    [
        "'https://bot:hush@example.net'", "'redis://:hush@db'", "'https://example.net/?access_token=hush'",
        "-H, 'Authorization: Bearer hush'", "-H, 'X-Api-Key: hush'", "--token=hush", "--api-key, hush",
        "-u, 'admin:hush'", "'https://hooks.slack.com/services/T0/B0/hush'", "PGPASSWORD=hush",
        "'Server=db;Password=hush;'", "'sshpass -p hush'", "https://api.telegram.org/bot1:hush/sendMessage",
    ],
)  # fmt: skip
def test_secret_in_a_hook_is_found_at_its_argument(arguments):
    index = arguments.count(", ") + 1
    assert found(f"rollout: {{hooks: {{afterNode: [curl, {arguments}, -v]}}}}") == [f"rollout.hooks.afterNode[{index}]"]


@pytest.mark.parametrize(
    ("text", "path"),
    [
        ("data: {db: {password: 4711}}", "data.db.password"),
        ("data: {env: [{name: DB_PASSWORD, value: hush}]}", "data.env[0].value"),
        ("data: {urls: {'https://me:hush@example.net': 1}}", "data.urls"),
        ("manifests: {charts: {a: {values: {clientSecret: hush}}}}", "manifests.charts.a.values.clientSecret"),
        ("roles: {a: {nodes: {data: {apiKey: hush}}}}", "roles.a.nodes.data.apiKey"),
    ],
)  # fmt: skip
def test_secret_in_free_form_data_is_found_by_its_name_too(text, path):
    assert found(text) == [path]


@pytest.mark.parametrize(
    "text",
    [
        "rollout: {hooks: {afterNode: [curl, '--token=$(TOKEN)', -H, 'Authorization: Bearer $(TOKEN)', --token, $A]}}",
        "rollout: {hooks: {afterNode: [curl, -u, 'bot:$(PASSWORD)', 'https://bot:$(PASSWORD)@example.net']}}",
        """rollout: {hooks: {afterNode: [sh, -c, 'TOKEN=$(cat a); a --token "$TOKEN" "https://${TOKEN}@a.net"']}}""",
        "rollout: {hooks: {afterNode: [a, --token-file=a, --token, /run/token, --no-password, db, --password, -v]}}",
        """manifests: {charts: {a: {values: {password: 'secret("a")', url: 'https://me:{{ secret("a") }}@a.net'}}}}""",
        "manifests: {charts: {a: {values: {existingSecret: login, secretKey: password, token: '', useToken: true}}}}",
        "data: {token: nameOfASecret, git: 'ssh://git@example.net/a'}",
        "{nodes: [{diskEncryption: {passphrase: diskKey}}], secrets: {rotations: {token: 2}}}",
        "waivers: [{check: a, reason: secret rotation}]",
    ],
)  # fmt: skip
def test_references_and_settings_pass(text):
    assert found(text) == []
