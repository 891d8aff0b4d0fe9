"""A secret in the stack file stays there, under any key. The keys come from the schema, so a new one is covered."""

import json
import re
import shutil
import tarfile
from itertools import count

import pytest
import yaml
from talos_stacks.components.changes import network
from talos_stacks.components.nodes.proxmox import queries

from talos_stacks.core.errors import CliError
from talos_stacks.core.trees import put, walk
from talos_stacks.engine import backend
from talos_stacks.machineconfig import PlanError, make_plan
from talos_stacks.topology import load
from talos_stacks.topology.introspection import key_tree, topology_model
from talos_stacks.topology.loader import cluster_keys
from talos_stacks.topology.plaintext_secrets import find_plaintext_secrets
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.platforms.scaleway.foundation import FoundationRoot
from tests.canaries.stack import Stack, run
from tests.checkout import ROOT
from tests.components import every_key
from tests.projects import write_files
from tests.versions import DEFAULT

pytestmark = pytest.mark.usefixtures("without_masking")

TOKEN = "Kx9canary{}qLm7"
"""A secret that no check can recognize."""
CERTAIN = ("https://bot:canary{}@example.net/", "Authorization: Bearer canary{}", "--token=canary{}")
PATCH = "apiVersion: v1alpha1\nkind: KubeNodeConfig\nannotations:\n  example.net/a: {{ cluster.data.owner }}\n"
NAMES = """apiServer.oidc.groupsPrefix imageFactory images.own.extensions images.own.overlay.image
    nodes.otherLinks.storage.port.driver nodes.installDisk.busPath nodes.installDisk.model nodes.installDisk.serial
    nodes.installDisk.uuid nodes.installDisk.wwid nodes.disks.local.busPath nodes.disks.local.model
    nodes.disks.local.serial nodes.disks.local.uuid nodes.disks.local.wwid
    platform.authUrl platform.region platform.user.domain platform.user.name platform.user.project
    platform.availabilityZone platform.bootVolume.type nodes.availabilityZone nodes.bootVolume.type nodes.flavor
    nodes.volumes.local.availabilityZone nodes.volumes.local.type
    platform.endpoint platform.host platform.datastore platform.imageDatastore nodes.host nodes.datastore
    nodes.ephemeral.datastore nodes.volumes.local.datastore
    platform.gateway.type platform.loadBalancer nodes.type"""
"""The keys that name hardware, an image, a group, a server or something on a platform. The state has them."""
NOT_FOR_OTHERS = ("diff", "diff --output json")


def filled(keys, canaries):
    """Return a value with all keys of a type, and a canary wherever the schema ends."""
    if keys.keys:
        return {key: filled(tree, canaries) for key, tree in keys.keys.items() if key != "extends"}
    if keys.entry:
        entry = filled(keys.entry, canaries)
        return {"a": entry} if keys.has_names else [entry, filled(keys.entry, canaries)]
    return next(canaries)


def keys_shown(value, text):
    """Return the keys of a value whose canaries are in a text."""
    shown = set(re.findall(r"canary\d+", text))
    paths = (path for path, item in walk(value) if isinstance(item, str) and shown & {*re.findall(r"canary\d+", item)})
    return {".".join(key for key in path if isinstance(key, str)) for path in paths}


def archive_of(monkeypatch, folder):
    def fail(_):
        raise CliError("there is no state")

    monkeypatch.setattr(backend, "decrypted_resources", fail)
    output = run("support", "--out", "report.tar.gz")
    with tarfile.open(folder / "report.tar.gz") as archive:
        text = "".join(archive.extractfile(item).read().decode() for item in archive)
    assert "talos-stacks:cluster" in text
    return output + text


@pytest.fixture
def stack(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "a passphrase")
    return Stack(tmp_path, DEFAULT)


def with_every_key(kind, forms):
    canaries = (forms[number % len(forms)].format(number) for number in count())
    cluster = filled(key_tree(topology_model(kind)), canaries)
    cluster["platform"]["kind"] = kind
    return {"cluster": cluster, **filled(key_tree(FoundationRoot), canaries)}


def write(stack, parts):
    config = {f"talos-stacks:{name}": part for name, part in parts.items()}
    (stack.folder / "Pulumi.own.yaml").write_text(yaml.safe_dump({"config": config}))


@pytest.mark.parametrize("kind", PLATFORMS)
def test_certain_secret_is_found_under_every_key_and_never_shown(kind, stack):
    parts = with_every_key(kind, CERTAIN)
    cluster = parts["cluster"]
    planted = {path for path, value in walk(cluster) if isinstance(value, str) and "canary" in value}
    assert {finding.location.path for finding in find_plaintext_secrets(cluster, cluster_keys(cluster))} == planted
    write(stack, parts)
    output = run("check")
    assert "foundation.gateway.type: contains a plaintext secret" in output
    assert keys_shown(parts, output) == set()


@pytest.mark.parametrize("kind", PLATFORMS)
def test_archive_has_no_token_of_any_key(kind, stack, monkeypatch):
    parts = with_every_key(kind, (TOKEN, "k3x9canary{}q7m2z"))
    write(stack, parts)
    assert keys_shown(parts, archive_of(monkeypatch, stack.folder)) == set()


def free_texts(value, keys, path=()):
    """Yield the path of each text that has room for a token, and the text with one: in a URL or a condition too."""
    if isinstance(value, str) and keys.accepts("Any text, at all!"):
        yield path, TOKEN
    elif isinstance(value, str) and ("://" in value or " == " in value):
        yield path, f"{value}/{TOKEN}" if "://" in value else f'{value} && kind == "{TOKEN}"'
    for key, tree, item in keys.children(value):
        yield from free_texts(item, tree, (*path, key))


def with_tokens(cluster, patches):
    """Return the cluster with a token in each free text that can have one, except a hook's program."""
    texts = (item for item in free_texts(cluster, cluster_keys(cluster)) if item[0][1:2] + item[0][3:] != ("hooks", 0))
    tokens = {path: text.format(number) for number, (path, text) in enumerate(texts)}
    while True:
        planted = json.loads(json.dumps(cluster))
        for path, token in tokens.items():
            put(planted, path, token)
        try:
            make_plan(planted, patches=patches)
        except PlanError as error:
            places = {finding.location.path for finding in error.findings}
            rejected = [path for path, token in tokens.items() if {path, path[:-1]} & places]
            assert rejected, error
            tokens = {path: token for path, token in tokens.items() if path not in rejected}
        else:
            return planted


def valid_cluster(kind):
    """Return a cluster with every key. One platform has those that do not depend on it, which take the most time."""
    cluster = every_key.stack(kind)
    cluster = every_key.deployable(cluster) if kind == "bare-metal" else every_key.reduced(cluster, has_volumes=True)
    cluster["platform"].pop("sharedDatastores", None)  # It must repeat the values of other keys.
    del cluster["rollout"]["healthChecks"][0]  # Its preset needs the real names of extensions.
    cluster["rollout"]["hooks"] |= {name: ["echo", "a"] for name in load(cluster).rollout.hooks.commands}
    return cluster | {"waivers": [{"check": "node-fault", "reason": "a", "value": "a"}]}


@pytest.mark.slow
@pytest.mark.parametrize("kind", PLATFORMS)
def test_token_in_free_text_reaches_neither_a_plan_nor_the_unencrypted_state(kind, stack, monkeypatch):
    secrets = dict.fromkeys(("gitopsKey", "diskPassphrase", *PLATFORMS[kind].secrets), "a secret's value")
    monkeypatch.setattr(network, "source_address", lambda *_: None)
    monkeypatch.setattr(queries, "_read_token", lambda *_: None)
    shutil.copytree(ROOT / "patches/manifests", stack.folder / "patches/manifests")
    write_files(stack.folder, {"patches/all/80-data.yaml.j2": PATCH.encode()})

    def preview(cluster, previous=None):
        stack.cluster = cluster
        write(stack, {"cluster": cluster} | {name: {"secure": "v1:AAAA"} for name in secrets})
        update = stack.run_program(secrets, previous)
        assert not update.error
        return update

    cluster = valid_cluster(kind)
    previous = preview(cluster) if kind == "bare-metal" else None  # so that the plan has the changed values
    planted = with_tokens(cluster, stack.folder / "patches")
    update = preview(planted, previous)
    assert {"data.owner", "rollout.healthChecks.expr"} <= keys_shown(planted, json.dumps(planted))
    assert "images.own.extraKernelArgs" in keys_shown(planted, str(update.state))
    outputs = update.outputs | stack.run_commands(secrets, previous, update) | {"check": run("check")}
    outputs["the archive"] = archive_of(monkeypatch, stack.folder)
    leaks = {name: keys_shown(planted, text) - {*NAMES.split()} for name, text in outputs.items()}
    assert {name: keys for name, keys in leaks.items() if keys and name not in NOT_FOR_OTHERS} == {}
