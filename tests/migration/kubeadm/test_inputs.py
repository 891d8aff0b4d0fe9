"""How the files, the kubeconfig, the archive of the PKI and the evidence of a migration are read."""

import io
import json
import tarfile
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import httpx
import pytest

from talos_stacks.clients.kubernetes import Client
from talos_stacks.core.errors import CliError
from talos_stacks.machinery.clients import kubeconfig
from talos_stacks.machinery.pki import generate_secrets
from talos_stacks.migration import kubeadm_inputs
from talos_stacks.migration.kubeadm import pki
from talos_stacks.migration.kubeadm.objects import read_texts
from talos_stacks.migration.kubeadm.preflight_inputs import preflight_errors, read_evidence
from talos_stacks.topology import Topology, load
from tests.migration.kubeadm.documents import api_server, etcd, like
from tests.migration.kubeadm.fake_pki import write
from tests.topology.stacks import valid


def test_folders_files_and_standard_input_are_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write({"all/a.yaml/b.yml": "kind: B", "all/c.txt": "kind: C", "d.txt": "kind: D"}, tmp_path)
    monkeypatch.setattr("sys.stdin", io.StringIO("kind: A"))
    objects = kubeadm_inputs.from_files(["-", str(tmp_path / "all"), str(tmp_path / "d.txt")])
    assert [item.kind for item in objects] == ["A", "B", "D"]


def test_kubeconfig_with_an_invalid_server_is_rejected(tmp_path: Path) -> None:
    text = kubeconfig("corp", "https://lb.example.net:6443", generate_secrets("v1.6"))
    (tmp_path / "admin.conf").write_text(text.replace("lb.example.net:6443", "lb.example.net:64430000"))
    with pytest.raises(CliError, match="the cluster's server is invalid: its port must be"):
        kubeadm_inputs._client(tmp_path / "admin.conf")


def test_refusal_of_the_api_is_an_ordinary_error(monkeypatch: pytest.MonkeyPatch) -> None:
    transport = httpx.MockTransport(lambda _: httpx.Response(401, json={"message": "Unauthorized"}))
    client = Client("https://192.0.2.1:6443", httpx.create_ssl_context(verify=False))
    client._http = httpx.AsyncClient(transport=transport, base_url="https://192.0.2.1:6443")
    monkeypatch.setattr(kubeadm_inputs, "_client", lambda _: client)
    with pytest.raises(CliError, match="Unauthorized"):
        kubeadm_inputs.from_cluster(Path("admin.conf"), {})


API_SERVER, ETCD = json.dumps(api_server()), json.dumps(etcd("3.6.6"))


@pytest.mark.parametrize(
    ("running", "described"),
    [([API_SERVER, API_SERVER.replace(".11:", ".12:")], API_SERVER), ([ETCD], API_SERVER), ([API_SERVER], ETCD)],
    ids=["one of the API servers", "no API server is visible", "no API server is described"],
)
def test_files_that_may_belong_to_the_cluster_are_accepted(running: list[str], described: str, tmp_path: Path) -> None:
    (tmp_path / "pod.yaml").write_text(described)
    served = read_texts({"the API": "\n---\n".join(running)})
    objects = kubeadm_inputs.read_objects([str(tmp_path)], Path("admin.conf"), lambda _: served)
    assert [item.file for item in objects] == [*(item.file for item in served), str(tmp_path / "pod.yaml")]


def pipe_archive(monkeypatch: pytest.MonkeyPatch, members: dict[str, bytes]) -> None:
    """Put a tar archive of empty members on standard input. ``members`` has their types by name."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name, kind in members.items():
            member = tarfile.TarInfo(name)
            member.type, member.linkname = kind, "elsewhere"
            archive.addfile(member)
    buffer.seek(0)
    monkeypatch.setattr("sys.stdin", SimpleNamespace(buffer=buffer))


@pytest.mark.parametrize(
    ("members", "expected"),
    [
        ({"pki": tarfile.SYMTYPE, **{f"ssl/{name}": tarfile.REGTYPE for name in pki.FILES}}, pki.FILES),
        ({".": tarfile.DIRTYPE, "pki": tarfile.DIRTYPE, "pki/ca.crt": tarfile.REGTYPE}, ("ca.crt",)),
        ({"pki/other": tarfile.SYMTYPE, "pki/apiserver.key": tarfile.REGTYPE, "pki/ca.key": tarfile.LNKTYPE}, ()),
    ],
    ids=["link beside its target", "folders", "other members"],
)
def test_only_pki_files_are_taken_from_an_archive(members: Any, expected: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    pipe_archive(monkeypatch, members)
    assert tuple(kubeadm_inputs.read_pki_archive()) == expected


def test_linked_file_in_an_archive_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    pipe_archive(monkeypatch, {"pki/ca.key": tarfile.SYMTYPE, "pki/sa.key": tarfile.SYMTYPE})
    with pytest.raises(CliError, match=r"has pki/ca\.key only as a symbolic link"):
        kubeadm_inputs.read_pki_archive()


@pytest.mark.parametrize(
    ("text", "files"),
    [('["ca.crt"]', {}), ("cluster: {}", {}), ('{"ca.crt": "a", "ca.key": 1, "other": "b"}', {"ca.crt": "a"})],
)
def test_only_pki_files_are_unpacked_from_a_stack_secret(text: str, files: dict[str, str]) -> None:
    assert pki.unpack(text) == files


def migration(**keys: Any) -> Topology:
    return load(valid("kubeadm", lambda raw: raw["kubeadm"].update(keys)))


@pytest.mark.parametrize(("source", "kinds"), [("evidence", ["A", "B"]), ("evidence/b", ["B"])])
def test_evidence_is_a_file_or_the_files_of_a_folder(source: str, kinds: list[str], tmp_path: Path) -> None:
    write({"evidence/a": "kind: A", "evidence/b": "kind: B", "evidence/older/c": "kind: C"}, tmp_path)
    assert [item.kind for item in read_evidence(migration(evidence=source), tmp_path)] == kinds


@pytest.mark.parametrize(
    ("source", "problem"), [("missing", "cannot be read"), ("empty", "has no files"), ("binary", "is not UTF-8 text")]
)
def test_unusable_evidence_is_an_error_of_the_stack(source: str, problem: str, tmp_path: Path) -> None:
    (tmp_path / "empty").mkdir()
    (tmp_path / "binary").write_bytes("kind: A".encode("utf-16"))
    assert [*preflight_errors(migration(evidence=source), tmp_path)] == like(f"kubeadm.evidence: *{problem}")


def test_waiver_of_an_unknown_check_is_an_error_of_the_stack(tmp_path: Path) -> None:
    waivers = [{"check": check, "reason": "decided"} for check in ("clock", "clocks")]
    found = preflight_errors(migration(waivers=waivers), tmp_path)
    assert [*found] == like('kubeadm.waivers[1].check: *did you mean "clock"')
