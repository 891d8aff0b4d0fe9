"""Encryption at rest: what is converted, and that the steps of a rejection work when followed literally."""

import json
from dataclasses import replace

import pytest

from talos_stacks.engine.cluster.kubeadm_cleanup import fingerprint
from talos_stacks.machineconfig.immutable_fields import changed_bootstrap_fields
from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.generate import GenerateArgs, generate_configuration
from talos_stacks.machinery.importing import SecretsImportError
from talos_stacks.machinery.pki import generate_secrets
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.run import secrets_of
from tests.migration.kubeadm.clusters import arguments, configuration, converted
from tests.migration.kubeadm.encrypted import (
    ENCRYPTED_CLUSTER,
    Entries,
    advice,
    encryption_file,
    parse_entries,
    transcribed,
)
from tests.versions import TALOS

OLD, NEW = "v1.13.9", "v1.14.9"
RESOURCES = ("secrets", "configmaps", "events", "deployments.apps")
WITHOUT_KMS = [
    "[secrets: secretbox main, identity]",
    "[secrets: identity, secretbox main]",
    "[secrets: aesgcm key1]",
    "[secrets: aescbc key2, aescbc key1, identity]",
    "[secrets: secretbox key2, secretbox key1]",
    "[secrets: secretbox key3, identity, secretbox key2]",
    "[secrets, configmaps: secretbox key2, identity]",
    "[secrets, configmaps: aescbc main]",
    "[configmaps: aescbc key1, identity]",
    "[secrets: aesgcm a] [secrets, deployments.apps: aesgcm b]",
    "[events: identity] [*.*: secretbox key2]",
    "[*.: aesgcm core, identity] [*.apps: aescbc apps]",
]
WITH_KMS = [
    "[secrets: kms vault, identity]",
    "[secrets, configmaps: kms vault]",
    "[secrets: kms vault, aescbc old] [*.*: identity, kms vault]",
]


def providers(entries: Entries, resource: str) -> list[str]:
    """Return the providers that an API server uses for a resource. A wildcard applies only if no entry names it."""
    for name in (resource, f"*.{resource.partition('.')[2]}", "*.*"):
        found: list[str] = []
        for names, keys in entries:
            found += keys if name in names else []
        if found:
            return found
    return ["identity"]


@pytest.mark.parametrize(
    ("text", "talos"), [*((text, OLD) for text in (*WITHOUT_KMS, *WITH_KMS)), *((text, NEW) for text in WITH_KMS)]
)
def test_steps_end_the_rejection_and_keep_everything_readable(text: str, talos: str) -> None:
    current = original = parse_entries(text)
    stored = {resource: set(providers(current, resource)) for resource in RESOURCES}
    for step in advice(current, talos):
        for resource in RESOURCES:
            if isinstance(step, str):
                if "api-resources" in step or resource in step.partition(";")[0].split():
                    stored[resource] = {providers(current, resource)[0]}
                continue
            # During the change, some API servers have the old file and some the new one. All of them write.
            servers = [providers(current, resource), providers(step, resource)]
            stored[resource] |= {keys[0] for keys in servers}
            assert all(stored[resource] <= set(keys) for keys in servers), (resource, step)
        if not isinstance(step, str):
            current = step
    assert not transcribed(current, talos).unsupported
    was_plaintext = providers(original, "secrets")[0] == "identity"
    assert (providers(current, "secrets")[0] == "identity") == was_plaintext
    if talos == OLD:
        assert stored.pop("secrets") <= {"secretbox key2", "aescbc key1", "identity"}
        assert all(keys == {"identity"} for keys in stored.values())


@pytest.mark.parametrize("text", WITHOUT_KMS)
def test_default_talos_takes_the_file_as_it_is(text: str) -> None:
    (rejection,) = transcribed(parse_entries(text), OLD).unsupported
    assert rejection.hint.startswith(f"pass `--talos {TALOS}`")
    result = transcribed(parse_entries(text), rejection.hint.split("`")[1].split()[1])
    assert not result.unsupported and "encryption: custom" in result.files["Pulumi.corp.yaml"]


def test_rejection_names_every_cause_and_what_is_decrypted_but_no_secret() -> None:
    entries = parse_entries("[secrets, configmaps: kms vault, aesgcm main]")
    (rejection,) = transcribed(entries, OLD).unsupported
    assert rejection.message.endswith(
        "encrypts with kms and vault, encrypts with aesgcm and main and encrypts resources other than Secrets, which"
        " Talos cannot read"
    )
    assert "this leaves configmaps unencrypted" in rejection.hint and "--talos" not in rejection.hint
    assert encryption_file(entries)["resources"][0]["providers"][1]["aesgcm"]["keys"][0]["secret"] not in str(rejection)


def test_steps_warn_that_kubespray_overwrites_its_file() -> None:
    flags = arguments(encryption_provider_config="/etc/kubernetes/ssl/secrets_encryption.yaml")
    file = json.dumps(encryption_file(parse_entries("[secrets: secretbox key, identity]")))
    (rejection,) = converted(configuration(apiServer__extraArgs=flags), file).unsupported
    assert "never run Kubespray after step 1" in rejection.hint


def test_different_keys_with_one_name_get_different_stack_secrets() -> None:
    file = encryption_file(parse_entries("[secrets: aescbc a] [configmaps: aescbc a] [events: aescbc a]"))
    file["resources"][1]["providers"][0]["aescbc"]["keys"][0]["secret"] = "b3RoZXI="
    files = converted(ENCRYPTED_CLUSTER, json.dumps(file), talos=NEW).files
    names = files["patches/controlplane/72-corp-encryption.yaml.j2"].split('"')[3::2]
    assert names == ["kubeadmAescbcA", "kubeadmAescbcANo2", "kubeadmAescbcA"]


def own_config(text: str) -> GenerateArgs:
    resources = encryption_file(parse_entries(text))["resources"]
    patch = {"apiVersion": "v1alpha1", "kind": "KubeEtcdEncryptionConfig", "config": {"resources": resources}}
    return GenerateArgs(
        cluster_name="corp",
        cluster_endpoint="https://lb.example.net:6443",
        machine_type="controlplane",
        machine_secrets=generate_secrets("v1.6"),
        talos_version="v1.13",
        runs=NEW,
        kubernetes_version="v1.34.3",
        patches=(json.dumps(patch),),
        encryption="custom",
    )


def test_own_keys_count_as_encryption_and_allow_rebuilding_the_state() -> None:
    text = generate_configuration(own_config("[secrets: aesgcm main, identity]"))
    assert fingerprint([text])
    machine = Machine("cp-1", parse_configuration(text))
    with pytest.raises(SecretsImportError):
        secrets_of(machine)
    assert secrets_of(machine, uses_own_key=False).bundle.secretbox_encryption_secret


def test_another_secret_under_the_same_name_is_reported() -> None:
    old = own_config("[configmaps: aesgcm main]")
    patch = json.loads(old.patches[0])
    patch["config"]["resources"][0]["providers"][0]["aesgcm"]["keys"][0]["secret"] = "b3RoZXI="
    (change,) = changed_bootstrap_fields(
        generate_configuration(old), generate_configuration(replace(old, patches=(json.dumps(patch),)))
    )
    assert "configmaps that were encrypted with aesgcm main can no longer be read" in str(change)
