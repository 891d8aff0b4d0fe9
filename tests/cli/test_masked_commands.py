"""Commands mask what Pulumi has decrypted for them, and hide the Kubernetes Secrets in inline manifests."""

import json

import pytest

from talos_stacks.core.secrets.masking import MASK, mask
from talos_stacks.engine import backend
from talos_stacks.engine.stack_file import read
from tests.cli.states import secret
from tests.cli.updates import fake_updates
from tests.documents import document

pytestmark = pytest.mark.slow

CANARY = "canary-0f3c9a7b"
SECRET_OBJECT = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "stringData": {"dsn": CANARY}}
MANIFESTS = {
    "block": f"apiVersion: v1\nkind: Secret\nmetadata:\n  name: db\nstringData:\n  dsn: {CANARY}\n",
    "json": json.dumps(SECRET_OBJECT),
    "list": json.dumps({"apiVersion": "v1", "kind": "List", "items": [SECRET_OBJECT]}),
    "with a reference": "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\nstringData:\n"
    f'  dsn: {CANARY}\n  other: {{{{ secret("own") }}}}\n',
}


@pytest.mark.parametrize("output", ["text", "markdown", "json"])
def test_preview_masks_a_secret_that_a_provider_has_quoted(output, run, checkout, fake_pulumi):
    with (checkout / "Pulumi.lab.yaml").open("a") as file:
        file.write("  talos-stacks:unused:\n    secure: v1:AAAA\n")
    (fake_pulumi / "config").write_text(json.dumps({"talos-stacks:unused": {"value": CANARY, "secret": True}}))
    (fake_pulumi / "stack").write_text("{}")
    diagnostics = [{"severity": "error", "message": f"error: cannot use {CANARY}"}]
    (fake_pulumi / "preview").write_text(json.dumps({"diagnostics": diagnostics}))
    code, out, err = run("preview", "--stack", "lab", "--output", output)
    assert code == 1 and f"cannot use {MASK}" in out and CANARY not in out + err
    assert (fake_pulumi / "arguments").read_text().count("--show-secrets") == 2  # the state and the config, once each


@pytest.mark.parametrize("options", [[], ["--skip-preview"]])
def test_up_knows_the_secrets_after_a_failed_or_skipped_preview(options, run, checkout, fake_pulumi, monkeypatch):
    with (checkout / "Pulumi.lab.yaml").open("a") as file:
        file.write("  talos-stacks:unused:\n    secure: v1:AAAA\n")
    outputs = {
        "whoami": {"url": "gs://state"},
        "stack": {},
        "config": {"talos-stacks:unused": {"value": CANARY, "secret": True}},
        "preview": {"diagnostics": [{"severity": "error", "message": f"error: cannot use {CANARY}"}]},
    }
    for name, output in outputs.items():
        (fake_pulumi / name).write_text(json.dumps(output))
    fake_updates(monkeypatch)
    _, out, err = run("up", "--stack", "lab", "--yes", *options)
    assert CANARY not in out + err and mask(CANARY) == MASK


def test_only_the_credentials_in_a_state_are_masked(checkout, fake_pulumi):
    outputs = {"clientKey": secret(CANARY), "node": secret("192.0.2.11"), "key": "images/talos.qcow2"}
    outputs["auth"] = secret({"user": "administrator", "password": "correct horse"})
    (fake_pulumi / "stack").write_text(json.dumps({"deployment": {"resources": [{"outputs": outputs}]}}))
    backend.decrypted_resources(read("lab", checkout))
    public = "192.0.2.11 images/talos.qcow2 administrator"
    assert mask(f"{CANARY} correct horse {public}") == f"{MASK} {MASK} {public}"


@pytest.mark.usefixtures("without_masking")
@pytest.mark.parametrize("form", MANIFESTS)
def test_secret_object_in_an_inline_manifest_is_hidden(form, run, checkout, fake_nodes):
    fake_nodes.secrets["own"] = "another value"
    fake_nodes.apply()
    indented = "".join(f"  {line}\n" for line in MANIFESTS[form].splitlines())
    patch = f"{document('KubeInlineManifestConfig', name='db')}manifest: |-\n{indented}"
    (checkout / "patches/controlplane/70-own.yaml.j2").write_text(patch)
    node = "lab-controlplane-01"
    for output in ("text", "json"):
        _, diff, _ = run("diff", "--stack", "lab", "--node", node, "--output", output)
        _, explanation, _ = run("explain", node, "KubeInlineManifestConfig/db", "--output", output)
        assert "KubeInlineManifestConfig/db:manifest" in diff and "(hidden)" in explanation
        assert CANARY not in diff + explanation
