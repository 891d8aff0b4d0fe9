"""A patch that is added to all/ after an import reaches every node, or `check` says that it does not."""

import json
import random

import pytest

from talos_stacks.findings import FindingsError
from talos_stacks.machinery import GenerateArgs, generate_configuration, parse_configuration
from talos_stacks.migration.talos import Machine, SourcePatch, import_cluster
from tests.documents import document
from tests.machineconfig.stacks import write
from tests.migration.talos.clusters import ExampleCluster, OlderCluster, bundle, installation
from tests.migration.talos.generated import searched
from tests.migration.talos.imported import import_example, write_import

pytestmark = pytest.mark.slow

CHECK = "removed-by-import"
CI_SEEDS = (1, 14)
NODES = ("cp-1", "cp-2", "w-1", "w-2", "w-3")
DELETE = {"$patch": "delete"}


def field(path, value):
    for key in reversed(path.split(".")):
        value = {key: value}
    return json.dumps(value)


def module(word):
    return field("machine.kernel.modules", [{"name": word}])


def san(word):
    return field("machine.certSANs", [f"{word}.example.net"])


def mirror(word):
    return document("RegistryMirrorConfig", name="docker.io", endpoints=[{"url": f"https://{word}.example.net"}])


def service(word):
    return document("ExtensionServiceConfig", name="own", configFiles=[{"mountPath": f"/{word}", "content": "a"}])


def admission(word):
    plugin = {"name": "PodSecurity", "configuration": {"exemptions": {"namespaces": [word]}}}
    return field("cluster.apiServer.admissionControl", [plugin])


SETTINGS = {
    OlderCluster: (
        *(san, mirror, service, module, admission),
        lambda word: field("machine.files", [{"path": f"/var/{word}", "op": "create", "content": "a"}]),
        lambda word: field("machine.nodeLabels", {f"example.net/{word}": "a"}),
        lambda word: field("machine.network.extraHostEntries", [{"ip": "10.1.0.3", "aliases": [word]}]),
        lambda word: field("machine.kubelet.extraConfig.allowedUnsafeSysctls", [f"net.{word}"]),
        lambda word: field("cluster.inlineManifests", [{"name": word, "contents": NAMESPACE % word}]),
    ),
    ExampleCluster: (
        *(san, mirror, service),
        lambda word: document("KernelModuleConfig", name=word),
        lambda word: document("KubeNodeConfig", labels={f"example.net/{word}": "a"}),
        lambda word: document("KubeletConfig", config={"allowedUnsafeSysctls": [f"net.{word}"]}),
        lambda word: document("SysctlConfig", params={f"net.{word}": "1"}),
    ),
}
"""For each contract, functions that return a patch with one list entry, map key or document."""
NAMESPACE = "{apiVersion: v1, kind: Namespace, metadata: {name: %s}}"
NO_LABELS = {
    OlderCluster: field("machine.nodeLabels", DELETE),
    ExampleCluster: document("KubeNodeConfig", labels=DELETE),
}


def import_layers(example, layers, folder, *, has_sources=True):
    """Import a cluster whose patches are ``layers``: pairs of a text and the start of its nodes' names."""
    machines = []
    texts = {}
    for number, name in enumerate(NODES, 11):
        own = [patch.format(name=name, address=f"10.1.0.{number}", more="", vip="") for patch in example.own]
        sources = tuple(
            SourcePatch(f"p{index}.yaml", text, "node" if target in NODES else "role" if target else "all")
            for index, (text, target) in enumerate(layers)
            if name.startswith(target)
        )
        patches = (*installation(example), *own, *(source.text for source in sources))
        kind = "worker" if name.startswith("w") else "controlplane"
        texts[name] = generate_configuration(
            GenerateArgs(
                "prod", "https://10.1.0.11:6443", kind, bundle(), example.contract, example.kubernetes, patches
            )
        )
        machines.append(Machine(name, parse_configuration(texts[name]), patches=sources if has_sources else ()))
    imported = write_import(import_cluster(machines, "prod", folder / "patches"), texts, folder)
    assert CHECK not in imported.waived
    return imported


def warnings(plan):
    return [finding for finding in plan.warned if finding.check == CHECK]


def add_worker(cluster):
    cluster["nodes"].append(cluster["nodes"][2] | {"name": "new", "address": "10.1.0.30"})


@pytest.mark.parametrize("seed", [*CI_SEEDS, *searched("later patches", 20)])
def test_new_entry_or_key_reaches_every_node(seed, tmp_path):
    chance = random.Random(seed)
    form = (OlderCluster, ExampleCluster)[seed % 2]
    layers = [(NO_LABELS[form], chance.choice(("cp", "cp-2")))]
    for setting in SETTINGS[form]:
        targets = chance.sample(("cp", "w", *NODES), chance.choice((0, 1, 1, 2, 3))) + [""] * chance.choice(
            (0, 1, 1, 2)
        )
        chance.shuffle(targets)
        layers += [(setting(f"old{index}"), target) for index, target in enumerate(targets)]
    imported = import_layers(form(), layers, tmp_path, has_sources=seed % 4 < 2)
    added = {
        f"new{number}x{index}": (f"patches/all/{number}-new{index}.yaml", setting)
        for number in ("00", "99")
        for index, setting in enumerate(SETTINGS[form])
    }
    write(tmp_path, {file: setting(word) for word, (file, setting) in added.items()})
    twice = {"check": "document-twice", "reason": "several files of all/ add to one document"}
    plan = imported.plan(lambda cluster: cluster.setdefault("waivers", []).append(twice))
    texts = {name: imported.config(plan, name).text for name in NODES}
    missing = {(file, name) for word, (file, _) in added.items() for name in NODES if word not in texts[name]}
    assert missing == {(warning.location.file, name) for warning in warnings(plan) for name in warning.location.nodes}
    # A generated string can be deleted only with its list, and so with what an earlier file has added.
    early = {file for file, setting in added.values() if "/00-" in file and setting in (san, admission)}
    assert {file for file, _ in missing} <= early


def test_list_stays_shared_if_a_node_and_a_role_add_to_its_start(tmp_path):
    layers = [(module("vfio_pci"), "w-2"), (module("nfs"), "w"), (module("nbd"), "")]
    imported = import_layers(OlderCluster(), layers, tmp_path)
    (file,) = (file for file, text in imported.result.files.items() if "name: nbd" in text)
    write(tmp_path, {file: imported.result.files[file].replace("nbd", "rbd")})
    plan = imported.plan(add_worker)
    for name, names in {"cp-1": ["rbd"], "w-2": ["vfio_pci", "nfs", "rbd"], "new": ["nfs", "rbd"]}.items():
        assert [entry["name"] for entry in imported.config(plan, name).find("machine", "kernel", "modules")] == names


@pytest.mark.parametrize(("form", "node"), [(OlderCluster, "cp-1"), (ExampleCluster, "w-2")])
def test_list_that_replaces_a_generated_one_stays_shared_if_a_node_adds_to_its_start(form, node, tmp_path):
    imported = import_layers(form(), [(san("own"), node), (san("old"), "")], tmp_path)
    (file,) = (file for file, text in imported.result.files.items() if "old.example.net" in text)
    write(tmp_path, {file: imported.result.files[file].replace("old.", "new.")})
    plan = imported.plan(add_worker)
    for name in (*NODES, "new"):
        own = ["own.example.net"] if name == node else []
        assert imported.config(plan, name).find("machine", "certSANs") == [*own, "new.example.net"]


def test_file_that_excludes_a_node_says_so_in_its_name_and_in_the_report(tmp_path):
    common = "\n---\n".join([mirror("far"), module("nbd")])
    imported = import_layers(OlderCluster(), [(mirror("near"), "w-2"), (common, "")], tmp_path)
    files, partial = imported.result.files, "patches/all/71-prod-p1-except-w-2.yaml.j2"
    assert "nbd" in files["patches/all/71-prod-p1.yaml.j2"] and "far.example.net" in files[partial]
    (warning,) = (warning for warning in imported.result.warnings if warning.location.file == partial)
    assert "does not apply to w-2" in warning.message


def test_entry_that_follows_a_built_in_one_of_control_planes_needs_no_deletion(tmp_path):
    names = [field("cluster.apiServer.certSANs", [name]) for name in ("10.1.0.10", "api.example.net")]
    example = OlderCluster(controlplane=names, worker=names[1:])
    imported = import_example(example, tmp_path)
    write(tmp_path, {"patches/all/80-name.yaml": field("cluster.apiServer.certSANs", ["new.example.net"])})
    assert "new.example.net" in imported.config(imported.plan()).text


def test_new_node_gets_a_document_that_one_node_cannot_share(tmp_path):
    imported = import_layers(OlderCluster(), [(mirror("near"), "w-2"), (mirror("far"), "")], tmp_path)
    text = imported.config(imported.plan(add_worker), "new").text
    assert "far.example.net" in text and "near.example.net" not in text


def test_deletion_of_an_earlier_import_is_named_once_it_removes_something(tmp_path):
    imported = import_example(OlderCluster(), tmp_path)
    shared = "patches/all/71-prod-kernel.yaml.j2"
    copy = "patches/worker/71-prod-kernel.yaml.j2"
    lists = (field("machine.kernel.modules", value) for value in (DELETE, [{"name": "nfs"}, {"name": "nbd"}]))
    write(tmp_path, {shared: module("nbd"), copy: "\n---\n".join(lists)})
    assert not warnings(imported.plan())
    write(tmp_path, {shared: module("rbd"), "patches/all/80-thin.yaml": module("dm_thin_pool")})
    found = warnings(imported.plan())
    assert [warning.location.file for warning in found] == [shared, "patches/all/80-thin.yaml"]
    assert found[1].location.nodes == ("worker-1",)
    assert f"does not reach machine.kernel.modules: {copy}:1 deletes it" in str(found[1])
    write(tmp_path, {shared: module("nbd"), "patches/worker/80-thin.yaml": module("dm_thin_pool")})
    assert not warnings(imported.plan())


def test_list_that_talos_replaces_is_reported_and_an_overridden_scalar_is_not(tmp_path):
    def rule(port, protocol):
        selector = {"ports": [port], "protocol": protocol}
        return document("NetworkRuleConfig", name="own", portSelector=selector, ingress=[{"subnet": "10.0.0.0/8"}])

    imported = import_example(ExampleCluster(worker=[rule(9100, "tcp")]), tmp_path)
    write(tmp_path, {"patches/all/80-rule.yaml": rule(9200, "udp")})
    (warning,) = warnings(imported.plan())
    assert "portSelector.ports" in warning.message and "replaces it" in warning.message


def test_patch_that_the_project_had_before_the_import_causes_no_warning(tmp_path):
    write(tmp_path, {"talos-stacks.json": "{}", "patches/all/80-other.yaml": module("nbd")})
    imported = import_example(OlderCluster(), tmp_path)
    assert not warnings(imported.plan())
    write(tmp_path, {"patches/all/81-new.yaml": module("rbd")})
    assert {warning.location.file for warning in warnings(imported.plan())} == {"patches/all/81-new.yaml"}
    (tmp_path / "patches/all/80-other.yaml").unlink()
    assert any("matches no finding" in str(finding) for finding in imported.plan().warned)


def test_own_patch_adds_to_an_imported_document_without_a_waiver(tmp_path):
    imported = import_layers(ExampleCluster(), [(mirror("near"), "w-2"), (mirror("far"), "")], tmp_path)
    write(tmp_path, {"patches/all/80-mirror.yaml": mirror("new")})
    plan = imported.plan()
    assert all("new.example.net" in imported.config(plan, name).text for name in NODES)
    write(tmp_path, {"patches/all/81-mirror.yaml": mirror("twice")})
    with pytest.raises(FindingsError, match="already defined in this layer, at patches/all/80-mirror"):
        imported.plan()


def test_new_node_with_other_links_is_warned_about_the_other_patches_of_its_peers(tmp_path):
    imported = import_layers(ExampleCluster(), [], tmp_path)
    for name in NODES[2:]:
        link = document("DummyLinkConfig", name="dummy0")
        folder = f"patches/node/{name}"
        write(tmp_path, {f"{folder}/71-prod-mirror.yaml.j2": mirror(name), f"{folder}/71-prod-dummy.yaml.j2": link})

    def add_other_worker(cluster):
        add_worker(cluster)
        cluster["nodes"][-1]["customLinks"] = True
        cluster.setdefault("waivers", []).append({"check": "custom-links", "reason": "its links do not matter here"})

    (warning,) = (str(finding) for finding in imported.plan(add_other_worker).warned if finding.check == "unlike-peers")
    assert "71-prod-mirror" in warning and "dummy" not in warning
