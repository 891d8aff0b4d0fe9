"""The fake Talos provider's operations that need no node."""

from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import grpc
import pytest
import yaml
from pulumi.runtime.proto import provider_pb2 as proto

from talos_stacks.machinery import Bundle, KeyPair, client_certificate, generate_secrets, read_secrets_yaml
from talos_stacks.machinery.pem import pem_label, read_key
from talos_stacks.machinery.secrets import to_properties
from talos_stacks.simulator.fake_providers.talos import client
from talos_stacks.simulator.fake_providers.talos.provider import MachineSecrets, Talos
from tests.simulator.fake_providers.plugin import Plugin, serve

SECRETS = "talos:machine/secrets:Secrets"


@pytest.fixture
async def plugin() -> AsyncIterator[Plugin]:
    async with serve(Talos()) as plugin:
        yield plugin


@pytest.fixture(scope="module")
def secrets() -> Bundle:
    return generate_secrets("v1.6")


def secrets_yaml(secrets: Bundle, encryption: str = "secretboxencryptionsecret") -> str:
    def pair(pair: KeyPair) -> dict[str, str]:
        return {"crt": client.encode_pem(pair.crt), "key": client.encode_pem(pair.key)}

    return yaml.safe_dump(
        {
            "cluster": {"id": secrets.cluster_id, "secret": secrets.cluster_secret},
            "secrets": {"bootstraptoken": secrets.bootstrap_token, encryption: secrets.secretbox_encryption_secret},
            "trustdinfo": {"token": secrets.trustd_token},
            "certs": {
                "etcd": pair(secrets.etcd),
                "k8s": pair(secrets.k8s),
                "k8saggregator": pair(secrets.k8s_aggregator),
                "k8sserviceaccount": {"key": client.encode_pem(secrets.k8s_service_account.key)},
                "os": pair(secrets.os),
            },
        }
    )


async def test_secrets_file_imports_with_fixed_id_and_version(plugin: Plugin, secrets: Bundle, tmp_path: Path) -> None:
    file = tmp_path / "secrets.yaml"
    file.write_text(secrets_yaml(secrets))
    response = await plugin.read(SECRETS, str(file), {})
    fields = response.properties.fields
    assert response.id == "machine_secrets"
    assert fields["id"].string_value == "machine_secrets"
    assert fields["talosVersion"].string_value == "v1.3"
    assert response.inputs.fields["talosVersion"].string_value == "v1.3"
    file.write_text(secrets_yaml(secrets, "aescbcencryptionsecret"))
    older = await plugin.read(SECRETS, str(file), {})
    assert older.properties.fields["talosVersion"].string_value == "v1.2"
    assert read_secrets_yaml(secrets_yaml(secrets)) == secrets
    assert client.from_properties(to_properties(secrets)) == secrets


@pytest.mark.parametrize(
    ("text", "error"),
    [(None, "No such file or directory"), ("secrets: {}", "cluster.id is missing"), ("a: [", "failed to unmarshal")],
)
async def test_missing_or_invalid_secrets_file_is_rejected(
    plugin: Plugin, tmp_path: Path, text: str | None, error: str
) -> None:
    file = tmp_path / "secrets.yaml"
    if text is not None:
        file.write_text(text)
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        await plugin.read(SECRETS, str(file), {})
    assert error in str(caught.value.details())


async def test_refresh_and_update_keep_the_secrets(plugin: Plugin, secrets: Bundle) -> None:
    state = {
        "talosVersion": "v1.12",
        "machineSecrets": to_properties(secrets),
        "clientConfiguration": client.client_configuration(secrets),
    }
    assert (await plugin.read(SECRETS, "machine_secrets", state)).id == "machine_secrets"
    changed = await plugin.update(SECRETS, "machine_secrets", state, {"talosVersion": "v1.13"})
    assert changed["talosVersion"] == "v1.13"
    assert (changed["machineSecrets"], changed["clientConfiguration"]) == (
        state["machineSecrets"],
        state["clientConfiguration"],
    )


async def test_a_client_certificate_is_renewed_in_its_last_month(plugin: Plugin, secrets: Bundle) -> None:
    expiring = client_certificate(secrets.os, lifetime=timedelta(days=20), now=datetime.now(UTC))
    credentials = client.client_configuration(secrets) | {
        "clientCertificate": client.encode_pem(expiring.crt),
        "clientKey": client.encode_pem(expiring.key),
    }
    state = {
        "talosVersion": "v1.13",
        "machineSecrets": to_properties(secrets),
        "clientConfiguration": credentials,
    }
    response = await plugin.diff(SECRETS, state, {"talosVersion": "v1.13"})
    assert (list(response.diffs), list(response.replaces)) == (["clientConfiguration"], [])
    changed = await plugin.update(SECRETS, "machine_secrets", state, {"talosVersion": "v1.13"})
    assert changed["clientConfiguration"]["clientCertificate"] != credentials["clientCertificate"]
    assert changed["clientConfiguration"]["caCertificate"] == credentials["caCertificate"]


async def test_provider_functions_are_not_simulated(plugin: Plugin) -> None:
    token = "talos:imageFactory/getExtensionsVersions:getExtensionsVersions"
    with pytest.raises(grpc.aio.AioRpcError, match="getExtensionsVersions is not simulated"):
        await plugin.stub.Invoke(proto.InvokeRequest(tok=token))


async def test_newer_contract_is_accepted_but_gets_the_key_types_of_the_providers_library() -> None:
    _, state = await MachineSecrets().create({"talosVersion": "v1.15"}, {})
    bundle = client.from_properties(state["machineSecrets"])
    assert state["talosVersion"] == "v1.15"
    assert pem_label(bundle.os.key) == "ED25519 PRIVATE KEY" and read_key(bundle.etcd.key).key_size == 256
