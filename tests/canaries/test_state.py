"""Whatever the program gives Pulumi is either marked as secret, or has no secret in any encoding."""

import json
import shutil
from contextlib import suppress
from functools import partial
from unittest.mock import patch

import pulumi
import pytest
from talos_stacks.components.inputs import project_folder
from talos_stacks.components.runtime import unknown
from talos_stacks.components.stack import assemble
from talos_stacks.components.state.migrations import StateReader

from talos_stacks.clients.talos import Client
from talos_stacks.core import tokens
from talos_stacks.core.trees import walk
from talos_stacks.simulator.fake_providers.values import Secret, encode
from talos_stacks.state.update_records import TARGETS
from tests.canaries.stack import ENCRYPTED, StateMonitor, Update, unencrypted
from tests.checkout import ROOT
from tests.components import scaleway
from tests.components.mocked import run_program
from tests.components.platforms.sites import SECRETS
from tests.e2e.support.small import small_cluster
from tests.leak_search import ANY_PRIVATE_KEY, UNKNOWN_KEY, fragments, leaks
from tests.projects import write_files
from tests.topology.samples import staging

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("without_masking")]

WORKER = "small-worker"
CONFIG = SECRETS | {
    name: f"canary-of-{name.lower()}" for name in ("openstackSecret", "registryPassword", "appPassword")
}
PASSWORD = {"value": "canary-of-the-database"}
LITERAL = "canary-in-a-file"
OBJECT = "apiVersion: v1\nkind: {}\nmetadata: {{name: app, namespace: default}}\n{}: {{password: {} }}\n"
PATCHES = {
    "all/70-registry.yaml.j2": "apiVersion: v1alpha1\nkind: RegistryAuthConfig\nname: registry.example\nusername: a\n"
    'password: {{ secret("registryPassword") }}\n',
    "manifests/app/config.yaml.j2": OBJECT.format("ConfigMap", "data", '{{ secret("appPassword") }}'),
    "manifests/app/named.yaml.j2": OBJECT.format("ConfigMap", "data", "a").replace(
        "app", '{{ secret("appPassword") }}'
    ),
    "manifests/app/secret.yaml": OBJECT.format("Secret", "stringData", LITERAL),
    "manifests/once/secret.yaml": OBJECT.format("Secret", "stringData", LITERAL).replace("app", "once"),
}
GENERATED = {
    tokens.SECRETS: {"key", "clientKey", "secret", "token", "bootstrapToken", "secretboxEncryptionSecret"},
    tokens.ROTATED_SECRETS: {"key", "tokens"},
    tokens.PASSWORD: {"value"},
}
"""The names under which providers return new secrets."""


class TargetsStoredError(Exception):
    """Ends an update at the last moment before it contacts a machine."""


class Engine(StateMonitor):
    def RegisterResource(self, request):  # noqa: N802 - the gRPC method name
        response = super().RegisterResource(request)
        outputs = self.update.state[response.urn]["outputs"]
        marked = {name: Secret(outputs[name]) for name in request.additionalSecretOutputs if name in outputs}
        response.object.MergeFrom(encode(marked))
        public = self.update.public[response.urn]
        public["request"] = unencrypted(request)
        if request.type != tokens.SECRETS:  # The real provider marks these outputs. The program must not rely on that.
            public["outputs"] = unencrypted(response.object)
        return response

    def RegisterResourceOutputs(self, request):  # noqa: N802 - the gRPC method name
        response = super().RegisterResourceOutputs(request)
        if TARGETS in self.update.state[request.urn]["outputs"]:
            raise TargetsStoredError
        return response


def provider_outputs(kind, name):
    return PASSWORD if kind == "Password" else scaleway.outputs(kind, name)


@pytest.fixture(scope="module")
def deploy(tmp_path_factory):
    folder = tmp_path_factory.mktemp("project")
    shutil.copy(ROOT / "Pulumi.yaml", folder)
    for name in ("provider", "patches"):
        shutil.copytree(ROOT / name, folder / name)
    write_files(folder / "patches", {name: text.encode() for name, text in PATCHES.items()})

    def run(*, previous=None, secrets=CONFIG, preview=True, **parts):
        update = Update()
        with (
            patch.object(project_folder, "PROJECT", folder),
            patch.object(StateReader, "resources", list(previous.state.values()) if previous else []),
            patch.object(unknown, "_unknown", lambda value: value),  # so that a preview has all values of an update
            patch.object(Client, "__init__", side_effect=AssertionError("no node may be contacted")),
            patch("talos_stacks.components.changes.network.source_address", return_value=None),
            patch("talos_stacks.components.nodes.proxmox.queries._read_token", return_value=None),
            suppress(TargetsStoredError),
        ):
            run_program(
                lambda: pulumi.run(assemble),
                config={f"talos-stacks:{name}": part for name, part in parts.items()},
                secrets={f"talos-stacks:{name}": value for name, value in secrets.items()},
                outputs=provider_outputs,
                stack="own",
                preview=preview,
                engine=partial(Engine, update),
            )
        return update

    return run


def cluster(kind="bare-metal"):
    topology = small_cluster(kind)
    topology["manifests"]["folders"] += ["app", "once"]
    topology["manifests"]["bootstrapOnly"] = ["once"]
    topology.setdefault("waivers", []).append({"check": "secret-in-clear", "reason": "the test needs a literal"})
    return topology


@pytest.fixture(scope="module")
def first(deploy):
    return deploy(cluster=cluster())


def secrets_in(values, update):
    """Return the names of the update's secrets that some values reveal."""
    secrets = [*CONFIG.items(), ("literal", LITERAL)]
    for resource in update.state.values():
        for path, value in walk(resource["outputs"]):
            if isinstance(value, str):
                secrets += [(name, value) for name in GENERATED.get(resource["type"], ()) if name in path]
    names = {fragment: name for name, value in secrets for fragment in fragments(value)}
    found = leaks(names | ANY_PRIVATE_KEY, [("them", json.dumps(values, default=str).encode())])
    return {leak.removesuffix(" in them") for leak in found}


def assert_only_encrypted(update, *expected):
    """``expected`` names secrets that the decrypted state must have, so that the search is known to find them."""
    assert secrets_in(update.public, update) == set()
    assert secrets_in(update.state, update) >= set(expected)


def find(resources, token, name=""):
    return next(resource for urn, resource in resources.items() if f"{token}::{name}" in urn)


def test_new_cluster_stores_its_secrets_encrypted(first):
    assert_only_encrypted(first, "registryPassword", "appPassword", "literal", UNKNOWN_KEY, *GENERATED[tokens.SECRETS])
    outputs = find(first.public, tokens.STACK)["outputs"]
    assert outputs["kubeconfig"] == outputs["talosconfig"] == ENCRYPTED


def test_digests_that_would_confirm_a_guessed_secret_are_encrypted(first):
    inputs = find(first.public, tokens.MANIFESTS)["inputs"]
    assert inputs["settings"] == inputs["manifests"]["app-config"] == ENCRYPTED


@pytest.mark.parametrize(
    ("kind", "credential"),
    [("openstack", "openstackSecret"), ("proxmox", "proxmoxApiToken"), ("scaleway", "scalewayClusterSecretKey")],
)
def test_platform_stores_its_credential_encrypted(deploy, kind, credential):
    assert_only_encrypted(deploy(cluster=cluster(kind)), credential)


def test_rotation_stores_the_new_cas_and_tokens_encrypted(deploy):
    secrets = {"generate": True, "rotations": {"talos": 1, "kubernetes": 1, "token": 1}}
    assert_only_encrypted(deploy(cluster=cluster() | {"secrets": secrets}), *GENERATED[tokens.ROTATED_SECRETS])


def test_foundation_stores_the_database_password_encrypted(deploy):
    assert_only_encrypted(deploy(foundation=staging()), *GENERATED[tokens.PASSWORD])


def test_update_stores_the_configs_that_it_will_apply_encrypted(deploy, first):
    changed = CONFIG | {"registryPassword": f"new-{CONFIG['registryPassword']}"}
    update = deploy(cluster=cluster(), previous=first, secrets=changed, preview=False)
    assert_only_encrypted(update)
    assert find(update.public, tokens.MACHINE_SECRETS)["outputs"][TARGETS] == ENCRYPTED
    targets = find(update.state, tokens.MACHINE_SECRETS)["outputs"][TARGETS]
    assert secrets_in(targets, update) >= {"registryPassword", "token", UNKNOWN_KEY}


def test_config_that_a_held_node_keeps_stays_encrypted(deploy, first):
    topology = cluster()
    topology["nodes"][1]["hold"] = True
    update = deploy(cluster=topology, previous=first)
    assert_only_encrypted(update)
    assert "registryPassword" in secrets_in(find(update.state, tokens.CONFIGURATION_APPLY, WORKER), update)
