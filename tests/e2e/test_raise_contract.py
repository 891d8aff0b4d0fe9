"""A running cluster moves from contract v1.11 to v1.14, and from there to v1.15."""

import re
from pathlib import Path

import pytest

from talos_stacks.machinery import Configuration, parse_configuration
from tests.cli.raise_contract.support import UNAVOIDABLE
from tests.e2e.support.rehearsal import Rehearsal

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]
_IDENTITY = ("machine.ca", "machine.token", "cluster.ca.crt", "cluster.id", "cluster.secret", "cluster.token")


def identities(cluster: Rehearsal) -> list[object]:
    configs = [parse_configuration(text) for _, text in sorted(cluster.configurations().items())]
    return [(config.hostname, *(config.find(*field.split(".")) for field in _IDENTITY)) for config in configs]


def small_cluster(folder: Path, talos: str, contract: str = "v1.11") -> Rehearsal:
    cluster = Rehearsal(folder)
    cluster.topology["versions"] = {"talos": talos, "kubernetes": "v1.35.0", "contract": contract}
    cluster.topology["nodes"] = [cluster.node("lab-controlplane-01"), cluster.node("lab-worker-01")]
    cluster.patch("all/70-pods.yaml", "machine: { kubelet: { extraConfig: { maxPods: 200 } } }\n")
    cluster.save()
    return cluster


def test_only_the_command_raises_the_contract_and_nothing_reboots_on_talos_1_14(tmp_path: Path) -> None:
    with small_cluster(tmp_path, "v1.14.1").deployed() as cluster:
        before, since = identities(cluster), len(cluster.journal())
        for contract in ("v1.12", "v1.14"):  # the patch is invalid with the second
            cluster.topology["versions"]["contract"] = contract
            cluster.write()
            assert "run `talos-stacks raise-contract`" in cluster.up(fails=True)

        cluster.topology["versions"]["contract"] = "v1.11"
        cluster.write()
        for accepted in ((), (), (*UNAVOIDABLE, "--accept", "uki-cmdline")):
            cluster.cli("raise-contract", "--yes", *accepted)
        preview = cluster.cli_result("preview").stdout
        assert "the config's format  (a service restarts" in preview
        assert "reboot" not in preview
        assert "contract v1.11 to v1.14, as proven by" in cluster.up()
        assert all("kind: KubeletConfig" in text for text in cluster.configurations().values())
        assert (identities(cluster), cluster.machines_with("reboot", since)) == (before, [])
        assert (cluster.steps(), cluster.journal("violation")) == ({}, [])


def test_raise_to_v1_12_announces_its_reboots_on_talos_1_13(tmp_path: Path) -> None:
    with small_cluster(tmp_path, "v1.13.9").deployed() as cluster:
        before, since = identities(cluster), len(cluster.journal())
        cluster.cli("raise-contract", "--yes")
        assert re.search(r"machine\.features\.rbac.*\(needs a reboot", cluster.pulumi("preview", "--non-interactive"))
        cluster.up()
        assert sorted(cluster.machines_with("reboot", since)) == ["lab-controlplane-01", "lab-worker-01"]
        assert (identities(cluster), cluster.steps()) == (before, {})


def test_raise_to_v1_15_neither_restarts_etcd_nor_changes_its_settings(tmp_path: Path) -> None:
    def control_plane() -> Configuration:
        return parse_configuration(cluster.configurations()["lab-controlplane-01"])

    rehearsal = small_cluster(tmp_path, "v1.15.0", "v1.14")
    rehearsal.patch("all/70-pods.yaml", "apiVersion: v1alpha1\nkind: KubeletConfig\nconfig: { maxPods: 200 }\n")
    rehearsal.patch("controlplane/70-etcd.yaml", "cluster: { etcd: { extraArgs: { election-timeout: '2000' } } }\n")
    with rehearsal.deployed() as cluster:
        before, since = control_plane().find("cluster", "etcd"), len(cluster.journal())
        cluster.cli("raise-contract", "--yes")
        assert "contract v1.14 to v1.15, as proven by" in cluster.up()
        assert control_plane().of_kind("EtcdMemberConfig")
        assert control_plane().find("cluster", "etcd") == before
        assert [cluster.machines_with(event, since) for event in ("etcd-down", "etcd-up", "reboot")] == [[], [], []]
        assert (cluster.steps(), cluster.journal("violation")) == ({}, [])
