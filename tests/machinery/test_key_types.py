"""The key types of Talos 1.15: ECDSA P-384 works, and ML-DSA is rejected wherever a CA comes in."""

import hashlib
import ssl
from dataclasses import replace
from datetime import timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec

from talos_stacks.core.errors import CliError
from talos_stacks.engine.cluster.running_configs import read_talosconfig
from talos_stacks.machineconfig.client_certificate import renew_if_due
from talos_stacks.machinery import (
    ConfigError,
    GenerateArgs,
    KeyPair,
    client_certificate,
    generate_configuration,
    generate_secrets,
    parse_configuration,
    read_secrets_yaml,
)
from talos_stacks.machinery.clients import talosconfig
from talos_stacks.machinery.importing import SecretsImportError, import_secrets_yaml, is_issued_by
from talos_stacks.machinery.pem import fingerprint, read_key
from talos_stacks.machinery.pki import generate_etcd_ca, generate_kubernetes_ca, generate_talos_ca
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.run import secrets_of
from tests.machinery.samples import NOW, make_ca, make_ml_dsa_ca

FIX = "talosctl rotate-ca --with-pqc=false"


@pytest.fixture(scope="module")
def bundle():
    return generate_secrets("v1.15")


def key_type(pair):
    key = read_key(pair.key)
    return key.curve.name if isinstance(key, ec.EllipticCurvePrivateKey) else "ed25519"


def control_plane(bundle):
    args = GenerateArgs("demo", "https://192.0.2.1:6443", "controlplane", bundle, "v1.14", "v1.36.2")
    return Machine("controlplane.yaml", parse_configuration(generate_configuration(args)))


def test_every_ca_of_contract_1_15_is_on_p384_and_signs_with_sha384(bundle):
    for ca in (bundle.os, bundle.k8s, bundle.k8s_aggregator, bundle.etcd):
        assert key_type(ca) == "secp384r1"
        assert x509.load_pem_x509_certificate(ca.crt.encode()).signature_hash_algorithm.name == "sha384"


def test_contract_1_14_keeps_its_key_types():
    cas = (generate(NOW, "v1.14") for generate in (generate_talos_ca, generate_kubernetes_ca, generate_etcd_ca))
    assert list(map(key_type, cas)) == ["ed25519", "secp256r1", "secp256r1"]


@pytest.mark.parametrize(("contract", "after_ed25519"), [("v1.14", "ed25519"), ("v1.15", "secp384r1")])
def test_new_talos_ca_keeps_the_key_type_unless_that_is_ed25519(contract, after_ed25519):
    assert key_type(generate_talos_ca(NOW, contract, generate_talos_ca(NOW, "v1.14"))) == after_ed25519
    for curve in (ec.SECP256R1(), ec.SECP384R1(), ec.SECP521R1()):
        assert key_type(generate_talos_ca(NOW, contract, make_ca(ec.generate_private_key(curve)))) == curve.name


def test_p384_secrets_are_imported_unchanged_from_a_file_and_from_a_config(bundle):
    imported = import_secrets_yaml(write_secrets_yaml(bundle))
    assert (imported.bundle, imported.is_converted, imported.warnings) == (bundle, False, ())
    assert secrets_of(control_plane(bundle)).bundle == bundle


def test_client_certificate_follows_the_curve_of_its_ca_also_when_it_is_renewed(bundle, tmp_path):
    client = client_certificate(bundle.os)
    renewed = KeyPair(*renew_if_due(client.crt, bundle.os.crt, bundle.os.key, NOW + timedelta(days=300)))
    assert key_type(client) == key_type(renewed) == "secp384r1" and is_issued_by(renewed.crt, bundle.os.crt)
    (tmp_path / "talosconfig").write_text(talosconfig("demo", bundle.os.crt, client))
    assert len(read_talosconfig(tmp_path / "talosconfig").context().get_ca_certs()) == 1


def test_ml_dsa_talos_ca_is_rejected_with_its_cause_and_the_fix(bundle, tmp_path):
    ca = make_ml_dsa_ca()
    secrets = replace(bundle, os=ca)
    for read in (lambda: import_secrets_yaml(write_secrets_yaml(secrets)), lambda: secrets_of(control_plane(secrets))):
        with pytest.raises(SecretsImportError) as caught:
            read()
        (finding,) = caught.value.findings
        assert finding.message.startswith("certs.os.crt has a post-quantum ML-DSA key") and FIX in finding.hint
    with pytest.raises(ConfigError, match="ML-DSA"):
        read_secrets_yaml(write_secrets_yaml(secrets))
    (tmp_path / "talosconfig").write_text(talosconfig("demo", ca.crt, ca))
    with pytest.raises(CliError, match=f"talosconfig: its CA has a post-quantum ML-DSA key.*{FIX}"):
        read_talosconfig(tmp_path / "talosconfig")


def test_fingerprint_depends_only_on_the_set_of_certificates(bundle):
    one, other = bundle.etcd.crt, bundle.k8s.crt
    assert fingerprint([one]) == hashlib.sha256(hashlib.sha256(ssl.PEM_cert_to_DER_cert(one)).digest()).hexdigest()
    assert fingerprint([one, other]) == fingerprint([other + one, one.strip()]) != fingerprint([one])
