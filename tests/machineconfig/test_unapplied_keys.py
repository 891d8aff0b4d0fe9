"""Every stack key is verified against the final machine config."""

import copy
from collections.abc import Iterator
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.findings import Finding
from talos_stacks.machineconfig import NodeFacts, PlanError, make_plan
from talos_stacks.machineconfig import final_config as configuration
from talos_stacks.machineconfig.built_in import built_in_patches
from talos_stacks.machineconfig.checks import unapplied_keys
from talos_stacks.machineconfig.checks.expected_settings import SETTINGS
from talos_stacks.topology import load
from talos_stacks.topology.platforms import PLATFORMS
from tests.components.every_key import keys, stack
from tests.machineconfig.queries import document, one_line
from tests.machineconfig.stacks import DUAL, IN_FIELDS, raw, write
from tests.projects import old_project
from tests.topology.samples import cloud_cluster
from tests.versions import CONTRACT, CONTRACT_1_13, CONTRACT_1_14, DEFAULT

pytestmark = pytest.mark.slow

NOT_IN_MACHINE_CONFIG = (
    *(f"nodes.*.{key}" for key in ("bridge", "datastore", "diskCache", "onBoot", "smbiosSerial", "vlan")),
    # For the platform and its images.
    *("platform.*", "architecture", "imageFactory"),
    *(f"nodes.*.{key}" for key in ("adopt*", "availabilityZone", "bios", "bootVolume.*", "cores", "cpu", "diskSize")),
    *(f"nodes.*.{key}" for key in ("flavor", "host", "mac", "memory", "networkDevices.*", "pci.*", "port", "tpm")),
    *(f"nodes.*.{key}" for key in ("rootVolume.*", "scsiController", "type", "vmId")),
    # For the program.
    *(
        "apiServer.oidc.extraScopes",
        "backup.*",
        "bootstrap.*",
        "bootstrapNode",
        "imported",
        "kubeadm.*",
        "manifests.bootstrapOnly",
        "roles.*.workersAtOnce",
        "rollout.*",
        "secrets.*",
        "versions.contractProof",
        "versions.allowUntested",
        "waivers.*",
        "zones.*.storage",
    ),
    *("nodes.*.bmc.*", "nodes.*.replaces", "nodes.*.retire", "nodes.*.hold"),
    # Expanded into other keys of the nodes.
    *("nodes.*.count", "nodes.*.from", "roles.*.nodes", "zones.*.nodes"),
    # For the user's templates: find_unused_data reports what none of them reads.
    *("data", "nodes.*.data", "zones.*.data"),
)
GENERATOR_ARGUMENTS = (
    *("endpoint", "versions.kubernetes", "versions.contract", "versions.withoutDefaults", "apiServer.encryption"),
)
"""Keys that Talos's config generator takes directly, so that no built-in patch can lose them."""
VERIFIED_AS = {
    "nodes.*.disks.*": "volumes",
    "platform.volumes.*": "volumes",
    "platform.link.*": "link",
    "nodes.*.image": "images",
    "nodes.*.customLinks": "address",  # by the check custom-links
    "nodes.*.publicAddress": "address",  # as a name in the certificates
    "roles.*.machineType": "role",
    "zones.*.network": "address",
}
"""Keys that arrive as part of the setting of another key."""
GITOPS = {"repository": "ssh://git@git.example.net/a", "path": "a", "revision": "main"}
CP1, W1 = raw()["nodes"]
ROLE = {"labels": {"example.net/db": "yes", "example.net/empty": ""}, "taints": {"example.net/db": "NoSchedule"}}
EXTRAS = {
    "roles": {"db": ROLE},
    "nodes": [CP1, W1 | {"role": "db"}, W1 | {"name": "w2", "role": "system", "address": "192.168.1.123"}],
    "images__default__extensions": ["siderolabs/gvisor"],
    "manifests": {"folders": ["argocd", "scaleway"], "gitops": {"tool": "argocd", **GITOPS}},
    "data": {"scaleway": {"region": "fr-par", "zone": "fr-par-1", "project": "one"}},
    "network__discovery": False,
    "network__exactAddresses": True,
    "rollout__rebootMode": "powercycle",
    "allowSchedulingOnControlPlanes": True,
}


def clusters() -> Iterator[dict[str, Any]]:
    """Yield clusters that together use every built-in patch, in both config formats."""
    leased = raw(platform__dhcp=True, nodes=[CP1 | {"mac": "BC:24:11:00:00:01"}])
    with_volume = raw(nodes=[CP1 | {"volumes": {"data": {"slot": 1, "size": 10}}}])
    on_vmware = cloud_cluster("vmware") | {"network": {"nodes": ["203.0.113.0/24", "198.51.100.0/24"]}}
    for cluster in (raw(**EXTRAS), raw(**DUAL), leased, with_volume, on_vmware, *map(stack, PLATFORMS)):
        yield {**cluster, "versions": CONTRACT_1_13}
        yield {**cluster, "versions": DEFAULT}


@cache
def clusters_using() -> dict[str, list[dict[str, Any]]]:
    """Return, for each built-in patch, the clusters in which it renders. They must be valid."""
    using: dict[str, list[dict[str, Any]]] = {}
    for cluster in clusters():
        plan = make_plan(copy.deepcopy(cluster), patches=Path("/nonexistent/patches"))
        for source in {
            patch.source for patches in (*plan.patches.values(), plan.secret_manifests) for patch in patches
        }:
            using.setdefault(source, []).append(cluster)
    return using


@pytest.fixture
def root(tmp_path: Path) -> Path:
    (tmp_path / "talos-stacks.json").write_text("{}")
    return tmp_path / "patches"


def errors(root: Path, cluster: dict[str, Any]) -> tuple[Finding, ...]:
    try:
        make_plan(copy.deepcopy(cluster), patches=root)
    except PlanError as error:
        return error.findings
    return ()


@pytest.mark.parametrize("source", [source for source in built_in_patches() if not source.startswith("manifests/")])
def test_disabling_any_built_in_patch_is_detected(source: str, root: Path) -> None:
    """Fails for a new built-in patch until expected_settings.py verifies what it writes."""
    marker = f"{source}.disabled"
    write(root, {marker: ""})
    if "kubeprism" in source:  # Talos's default is the same
        write(root, {"all/05-off.yaml": "machine: {features: {kubePrism: {enabled: false}}}\n"})
    formats = {cluster["versions"]["contract"] for cluster in clusters_using()[source]}
    for contract in formats - ({CONTRACT} if "kubeprism" in source else set()):
        candidates = (cluster for cluster in clusters_using()[source] if cluster["versions"]["contract"] == contract)
        files = (error.location.file for cluster in candidates for error in errors(root, cluster))
        assert f"patches/{marker}" in files, contract


def test_every_stack_key_is_verified_or_not_for_the_machine_config() -> None:
    """Fails for a new stack key until it has a setting in expected_settings.py or is listed here."""
    verified = {"manifests.charts"}  # charts.py compares each rendering with the stack file
    for topology in map(load, clusters()):
        for node in topology.nodes:
            facts = NodeFacts(topology, node)
            verified |= {setting.key for settings in SETTINGS.values() for setting in settings(facts)}
    # A zone has the same keys as the network.
    verified |= {key.replace("network.", "zones.*.") for key in verified}
    verified = {f"{key.split('.')[0]}.*.{key.split('.')[2]}" if key.count(".") == 2 else key for key in verified}

    def is_verified(key: str) -> bool:
        key = next((name for pattern, name in VERIFIED_AS.items() if fnmatchcase(key, pattern)), key)
        return any(f"{key.removeprefix('nodes.*.')}.".startswith(f"{name}.") for name in verified - {"firewall"})

    schema_keys = {key for kind in PLATFORMS for key in keys(kind)}
    exempt = (*NOT_IN_MACHINE_CONFIG, *GENERATOR_ARGUMENTS)
    unlisted = {key for key in schema_keys if not any(fnmatchcase(key, pattern) for pattern in exempt)}
    assert sorted(key for key in unlisted if not is_verified(key)) == []
    assert [pattern for pattern in exempt if not any(fnmatchcase(key, pattern) for key in schema_keys)] == []


def test_only_the_settings_of_managed_fields_are_exact() -> None:
    for topology in map(load, clusters()):
        for check, settings in SETTINGS.items():
            rows = (row for node in topology.nodes for row in settings(NodeFacts(topology, node)))
            assert all(bool(row.exact) == (check == "topology-owned") for row in rows), check


ENCRYPTED = raw(nodes=[CP1, W1 | {"diskEncryption": {"nodeID": True}}])
ENCRYPTION = "all/45-encryption.yaml.j2"


def test_disabled_patch_is_named_with_key_node_and_fix(root: Path) -> None:
    (error,) = errors(write(root, {f"{ENCRYPTION}.disabled": ""}), ENCRYPTED)
    assert str(error) == (
        f"patches/{ENCRYPTION}.disabled (w1): stack key diskEncryption does not reach VolumeConfig/STATE:encryption:"
        f" this file disables the built-in patch {ENCRYPTION}; delete this file, or waive this check"
        " [unapplied-disk-encryption]"
    )


@pytest.mark.parametrize("text", ["# nothing\n", built_in_patches()[ENCRYPTION].read_text().replace("luks2", "''")])
def test_override_that_loses_a_key_is_named(text: str, root: Path) -> None:
    (error,) = errors(write(root, {ENCRYPTION: text}), ENCRYPTED)
    assert (error.location.file, error.location.nodes) == (f"patches/{ENCRYPTION}", ("w1",))


def test_missing_copy_in_an_old_project_is_named(tmp_path: Path) -> None:
    root = old_project(tmp_path) / "patches"
    (root / ENCRYPTION).unlink()
    (error,) = errors(root, ENCRYPTED | {"versions": CONTRACT_1_14})
    assert error.location.file == f"patches/{ENCRYPTION}" and "this patch is missing" in error.message


@pytest.mark.parametrize(
    ("check", "key", "patch"),
    [
        (
            "disk-encryption",
            "diskEncryption",
            "apiVersion: v1alpha1\nkind: VolumeConfig\nname: EPHEMERAL\n$patch: delete",
        ),
        ("role", "roles.db.labels", one_line("KubeNodeConfig", "labels: {example.net/db: 'no'}")),
        ("role", "roles.db.taints", one_line("KubeNodeConfig", "taints: {$patch: delete}")),
        ("dns", "network.nameservers", one_line("ResolverConfig", "nameservers: {$patch: delete}")),
        ("firewall", "firewall", "apiVersion: v1alpha1\nkind: NetworkDefaultActionConfig\n$patch: delete"),
        ("kubeprism", "network.kubeProxy", one_line("KubePrismConfig", "port: 7446")),
    ],
)
def test_later_patch_that_undoes_a_key_is_named(check: str, key: str, patch: str, root: Path) -> None:
    worker = W1 | {"role": "db", "diskEncryption": {"nodeID": True}}
    cluster = raw(nodes=[CP1, worker], roles={"db": ROLE}, firewall={"talosApi": ["0.0.0.0/0"]})
    label = one_line("KubeNodeConfig", "labels: {example.net/%s: a}")
    write(root, {"all/70-a.yaml": label % "a", "worker/70-b.yaml": f"{patch}\n", "node/w1/70-c.yaml": label % "c"})
    (error,) = errors(root, cluster)
    assert (error.check, error.location.file, error.location.nodes) == (
        f"unapplied-{check}",
        "patches/worker/70-b.yaml",
        ("w1",),
    )
    assert error.message.startswith(f"stack key {key} does not reach ")


def test_key_may_arrive_through_another_patch_in_another_form(root: Path) -> None:
    resolver = "apiVersion: v1alpha1\nkind: ResolverConfig\nnameservers: [{address: 9.9.9.9}, {address: 192.168.1.1}]\n"
    assert (
        errors(write(root, {"all/25-dns.yaml.j2.disabled": "", "all/70-dns.yaml": resolver}), raw(versions=IN_FIELDS))
        == ()
    )


def test_waiver_covers_one_topic_only(root: Path) -> None:
    write(root, {"all/25-dns.yaml.j2.disabled": "", f"{ENCRYPTION}.disabled": ""})
    cluster = {**ENCRYPTED, "waivers": [{"check": "unapplied-dns", "reason": "DHCP provides the nameservers"}]}
    assert [error.check for error in errors(root, cluster)] == ["unapplied-disk-encryption"]


def test_existing_waiver_needs_no_second_one(root: Path) -> None:
    write(root, {"node/w1/70-name.yaml": "apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: other\n"})
    (error,) = errors(root, raw())
    assert errors(root, raw(waivers=[{"check": error.check, "reason": "its old name"}])) == ()
    assert not error.check.startswith("unapplied")


def test_imported_cluster_may_lack_implied_settings_but_not_stack_keys(root: Path) -> None:
    deletions = "machine: {certSANs: {$patch: delete}}\n" + document("ResolverConfig", "nameservers: {$patch: delete}")
    write(root, {"all/70-homelab-without.yaml.j2": deletions})
    assert [error.check for error in errors(root, raw())] == ["unapplied-dns"]


@pytest.mark.parametrize("files", [{}, {"all/25-dns.yaml.j2.disabled": ""}])
def test_verification_generates_no_extra_configs(
    files: dict[str, str], root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    calls: list[object] = []
    monkeypatch.setattr(unapplied_keys, "build_shared_config", lambda *arguments: calls.append(arguments))
    monkeypatch.setattr(configuration, "trace_origins", lambda *arguments: calls.append(arguments))
    assert len(errors(write(root, files), raw())) == len(files)
    assert calls == []
