"""Encryption at rest comes to a cluster that lives, and no API server ever misses a Secret."""

import pytest

from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.pki import CLIENT
from talos_stacks.simulator.machine.pki import Authority
from tests.e2e.support.beside import beside
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.taking_over import finish, keys

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]


def plain(rehearsal: Rehearsal) -> list[str]:
    """Return which Secrets etcd holds as they are."""
    first, *_ = rehearsal.topology["nodes"]
    authority = parse_configuration(rehearsal.configurations()[first["name"]]).key_pair("cluster", "etcd", "ca")
    client = Authority(authority.crt.encode(), authority.key.encode()).issue("test", [CLIENT])
    pki = rehearsal.run.folder / "kubeadm/pki"
    (pki / "etcd").mkdir(parents=True, exist_ok=True)
    (pki / "etcd/ca.crt").write_text(authority.crt)
    for end, content in (("crt", client.crt), ("key", client.key)):
        (pki / f"apiserver-etcd-client.{end}").write_bytes(content)
    found: list[str] = keys(rehearsal, first["address"])["plain"]
    return found


def test_all_read_what_any_of_them_writes_from_the_first_step_to_the_last(
    rehearsal: Rehearsal, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LAB_KUBERNETES", "real")
    monkeypatch.setenv("LAB_SPEED", "60")
    topology = rehearsal.topology
    topology["versions"]["talos"] = "v1.14.1"
    topology["apiServer"] = {"encryption": "none"}
    topology["nodes"] = [node for node in topology["nodes"] if node["role"] == "controlplane"]
    rehearsal.save()
    with rehearsal.living():
        urls = ",".join(f"https://{node['address']}:6443" for node in topology["nodes"])
        with beside(rehearsal, "tests.e2e.support.sharing", urls) as seen:
            for word in ("reads", "writes"):
                topology["apiServer"]["encryption"] = word
                rehearsal.save()
                rehearsal.up()
        assert seen["unreadable"] == [] and seen["read"] > 500, seen
        assert plain(rehearsal), "what was there is still as it was"
        finish(rehearsal, "--yes")
        assert plain(rehearsal) == []
        assert rehearsal.steps() == {} and rehearsal.journal("violation") == []
