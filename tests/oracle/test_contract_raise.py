"""Each raise of the contract keeps what Talos's own library reads from every node's config."""

import re
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.cli.main import main
from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.paths import leaves
from talos_stacks.machinery import Bundle, generate_configuration, generate_secrets
from tests.cli.raise_contract.support import (
    ETCD,
    MANY_FIELDS,
    MORE_KEYS,
    SECCOMP,
    UNAVOIDABLE,
    WITHOUT_NEW_FORM,
    configs_of,
    make_project,
    stack_text,
)
from tests.oracle.library import query_library

pytestmark = pytest.mark.needs("talos-library")

_OLD_GETTERS = r"""Machine\.(Env|Install|Network\.Devices|Sysctls|Udev)|Cluster\.SecretboxEncryptionSecret
    |K8sAPIServerConfig\.ExtraArgs\.oidc-"""
"""The getters that know only the fields. Their values must reappear in the getters of the documents."""
_NEW_GETTERS = r"""Environment|UnattendedInstallConfig|Network(CommonLink|DHCP|DHCPv4|LinkAlias|VirtualIP)Configs
    |K8s(Authentication|EtcdEncryption)Config|K8sAuthorizerConfigs"""
_NOT_CARRIED = r"""Machine\.Install\.(Disk$|DiskMatchExpression|ExtraKernelArgs)|.*\.Routes\.0\.Network|.*\.Mode$
    |.*\.Bond\.(LACPRate|MIIMon)"""
"""Values in another notation, the accepted kernel arguments, and the options that the common link getters lack."""
_OF_FORMAT = r"""Cluster\.Discovery\.|(DiscoveryService|K8sExternalManifest)Configs\.\d+\.Name
    |K8sAPIServerConfig\.(ExtraVolumes\.0|InjectDefaultAuthorizers|UseAuthenticationConfig)
    |K8sProxyConfig\.UseConfigFile|RunDefaultDHCPOperators"""
_IGNORED_BY_WORKERS = r"K8s(ControllerManager|FlannelCNI)Config"
_MAY_CHANGE = {
    "v1.11": "$",
    "v1.12": r"NetworkHostnameConfig\.AutoHostname",  # a static hostname takes precedence
    "v1.13": "$",
    "v1.14": f"{_OLD_GETTERS}|{_NEW_GETTERS}|{_OF_FORMAT}",
    "v1.15": "$",
}
_PATCHES = {**MANY_FIELDS, "controlplane/72-etcd.yaml": ETCD, "all/71-seccomp.yaml": SECCOMP}


def configs(project: Path, bundle: Bundle) -> list[str]:
    finals = configs_of(project).values()
    return [generate_configuration(generate_args(item.topology, item.node, item.patches, bundle)) for item in finals]


def getters(library: str, texts: list[str]) -> list[dict[str, Any]]:
    """Return the result of each getter by its path, for each config."""
    return [
        {".".join(map(str, path)): value for path, value in leaves(answer["settings"]) if value not in (None, [], {})}
        for answer in query_library(library, [{"settings": text} for text in texts])
    ]


def matches(pattern: str, getter: str) -> bool:
    return re.match(pattern, getter, re.VERBOSE) is not None


@pytest.mark.parametrize(
    ("library", "contracts"),
    [
        ("1.12.7", ["v1.11", "v1.12"]),
        ("1.13.9", ["v1.12", "v1.13"]),
        ("1.14.1", [*_MAY_CHANGE][:-1]),
        ("1.15.0", [*_MAY_CHANGE]),
    ],
)
def test_library_reads_the_same_settings_after_each_step(library: str, contracts: list[str], tmp_path: Path) -> None:
    start = f"v1.{int(contracts[0][-2:]) - 1}"
    make_project(tmp_path, {"main": stack_text(start, f"v{library}") + MORE_KEYS}, _PATCHES)
    bundle = generate_secrets("v1.6")
    before = getters(library, configs(tmp_path, bundle))
    for contract in contracts:
        accepted = (*UNAVOIDABLE, "--accept", "uki-cmdline") if contract == "v1.14" else ()
        assert main(["raise-contract", "--project", str(tmp_path), "--stack", "main", "--yes", *accepted]) == 0
        texts = configs(tmp_path, bundle)
        verdicts = query_library(library, [{"read": text, "modes": ["metal"]} for text in texts])
        assert [answer.get("error") or answer["judgements"]["metal"].get("error") for answer in verdicts] == [None] * 2
        after = getters(library, texts)
        for old, new in zip(before, after, strict=True):
            ignored = _IGNORED_BY_WORKERS if old["Machine.Type"] == "worker" else "$"
            changed = [getter for getter in old | new if old.get(getter) != new.get(getter)]
            assert [name for name in changed if not matches(f"{_MAY_CHANGE[contract]}|{ignored}", name)] == []
            carried = " ".join(str(value) for name, value in new.items() if not matches(_OLD_GETTERS, name))
            moved = [name for name in changed if matches(_OLD_GETTERS, name) and not matches(_NOT_CARRIED, name)]
            assert [name for name in moved if old.get(name) and str(old[name]) not in carried] == []
        before = after


def test_library_reads_the_same_settings_from_parts_that_keep_their_old_form(tmp_path: Path) -> None:
    make_project(tmp_path, {"main": stack_text("v1.13") + MORE_KEYS}, WITHOUT_NEW_FORM)
    bundle = generate_secrets("v1.6")
    before = getters("1.14.1", configs(tmp_path, bundle))
    assert main(["raise-contract", "--project", str(tmp_path), "--stack", "main", "--yes"]) == 0
    texts = configs(tmp_path, bundle)
    verdicts = query_library("1.14.1", [{"read": text, "modes": ["metal"]} for text in texts])
    assert [answer.get("error") or answer["judgements"]["metal"].get("error") for answer in verdicts] == [None] * 2
    moved = r"Cluster\.SecretboxEncryptionSecret|K8sEtcdEncryptionConfig|K8sExternalManifestConfigs\.\d+\.Name"
    for old, new in zip(before, getters("1.14.1", texts), strict=True):
        ignored = f"{moved}|{_IGNORED_BY_WORKERS}" if old["Machine.Type"] == "worker" else moved
        assert [name for name in old | new if old.get(name) != new.get(name) and not matches(ignored, name)] == []
