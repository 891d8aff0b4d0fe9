"""List the names that users rely on, as they are today."""

import contextlib
import io
import json
import shutil
import tempfile
from pathlib import Path
from unittest.mock import patch

import click
import yaml
from talos_stacks.components.state.migrations import BARE_METAL_NODE, MACHINE_CONFIG, StateReader

from talos_stacks.cli.main import main
from talos_stacks.machineconfig.checks import CHECKS
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.state import urn_type
from talos_stacks.topology.platforms.scaleway import PLATFORM as SCALEWAY
from talos_stacks.topology.schema import stack_schema
from tests.checkout import ROOT
from tests.compatibility.pins import json_keys, pinned
from tests.components.mocked import requests
from tests.components.stored_state import reading
from tests.versions import CONTRACT_1_13
from tools.docs.help_text import all_commands, root_context

_SECRETS = {
    "homelab": {"proxmoxApiToken": "root@pam!talos=none"},
    "openstack": {"openstackSecret": "none"},
    "takeover": {"openstackSecret": "none"},
    "staging": dict.fromkeys((*SCALEWAY.secrets, *SCALEWAY.cluster_secrets), "none"),
    "staging-foundation": dict.fromkeys(SCALEWAY.secrets, "none"),
}


def commands():
    for ctx in (root_context(), *all_commands()):
        if ctx.parent:
            yield ctx.command_path
        for param in ctx.command.params:
            for option in (*param.opts, *param.secondary_opts) if isinstance(param, click.Option) else ():
                yield f"{ctx.command_path} {option}"
                yield from (f"{ctx.command_path} {option} {choice}" for choice in getattr(param.type, "choices", ()))


def check_ids():
    return CHECKS


def stack_keys():
    schema = stack_schema()

    def keys(part, path):
        if "$ref" in part:
            yield from keys(schema["$defs"][part["$ref"].rpartition("/")[2]], path)
        for key, value in part.get("properties", {}).items():
            yield f"{path}.{key}"
            yield from keys(value, f"{path}.{key}")
        for value in (part.get("items"), part.get("additionalProperties"), *part.get("patternProperties", {}).values()):
            if isinstance(value, dict):
                yield from keys(value, f"{path}[]")
        for value in (*part.get("anyOf", ()), *part.get("allOf", ()), *filter(None, [part.get("then")])):
            yield from keys(value, path)

    yield from (key for name in ("cluster", "foundation") for key in keys(schema["$defs"][name], name))
    yield from (f"cluster.{key}" for key in schema["definitions"]["cluster"]["properties"])


def urns():
    """Yield the URN of each resource of the example stacks, without the stack's own type.

    Their states have the pinned components that only earlier releases created.
    """
    for file in sorted(ROOT.glob("Pulumi.*.yaml")):
        stack, config = file.name.split(".")[1], yaml.safe_load(file.read_text())["config"]
        cluster, foundation = config.get("talos-stacks:cluster"), config.get("talos-stacks:foundation")
        if cluster:  # The URN of a boot image has its Talos version.
            cluster["versions"] |= {key: CONTRACT_1_13[key] for key in ("talos", "contract")}
        secrets = _SECRETS.get(stack)
        if stack == "takeover":
            cluster["apiServer"]["encryption"] = "none"
            secrets = secrets | {"machineSecrets": write_secrets_yaml(generate_secrets("v1.6"))}
        state = [
            {"urn": urn, "type": urn_type(urn)}
            for urn in pinned("urns")
            if urn.startswith(f"urn:pulumi:{stack}::") and urn_type(urn) in (BARE_METAL_NODE, MACHINE_CONFIG)
        ]
        with patch.object(StateReader, "read_during", reading(state)):
            registered = requests(cluster, foundation=foundation, secrets=secrets, preview=True)
            if cluster and cluster["platform"]["kind"] == "scaleway":  # Existing Instances keep this image.
                cluster["platform"]["bootImage"] = "scaleway"
                registered |= requests(cluster, foundation=foundation, secrets=secrets, preview=True)
        for request in registered.values():
            types, ancestor = [], request
            while ancestor and ancestor.type != "pulumi:pulumi:Stack":
                types.insert(0, ancestor.type)
                *_, parent_type, parent_name = ancestor.parent.split("::") if ancestor.parent else ("", "")
                ancestor = registered.get((parent_type.rpartition(":")[2], parent_name))
            if types:
                yield f"urn:pulumi:{stack}::talos-stacks::{'$'.join(types)}::{request.name}"


def json_output():
    """Yield the keys that the offline commands print or write."""
    with tempfile.TemporaryDirectory() as name:
        project = Path(name)
        for file in ("Pulumi.yaml", "Pulumi.lab.yaml", "Pulumi.staging.yaml", "Pulumi.staging-foundation.yaml"):
            shutil.copy(ROOT / file, project)
        patch = project / "patches/worker/70-own.yaml"
        shutil.copytree(ROOT / "patches", project / "patches", ignore=shutil.ignore_patterns("node", "zone"))

        def keys(label, *arguments):
            with contextlib.redirect_stdout(io.StringIO()) as output, contextlib.redirect_stderr(io.StringIO()):
                main([*arguments, "--project", name, "--output", "json"])
            return list(json_keys(json.loads(output.getvalue()), f"{label} "))

        yield from keys("render", "render", "--stack", "lab", "--out", f"{name}/old")
        for file in ("rendering.json", "lab-worker-01/origins.json"):
            yield from json_keys(json.loads((project / "old" / file).read_text()), f"{Path(file).name} ")
        patch.write_text("machine: {sysctls: {vm.max_map_count: '1'}}\n")
        keys("render", "render", "--stack", "lab", "--out", f"{name}/new")
        yield from keys("diff", "diff", "--from", f"{name}/old", "--to", f"{name}/new")
        yield from keys("explain", "explain", "lab-worker-01", "machine.sysctls", "--stack", "lab")
        yield from keys("draw", "draw", "--stack", "lab")
        yield from keys("cost", "cost", "--stack", "staging")
        yield from keys("check --list", "check", "--list")
        patch.write_text("machine: {nodeTaints: {a: 'b:NoSchedule'}}\n")
        yield from keys("check", "check", "--stack", "lab")


STORED = {"check_ids": check_ids, "stack_keys": stack_keys, "urns": urns}
"""Users have these names in their files and states, so none is ever removed."""
SNAPSHOTS = {"commands": commands, "json_keys": json_output}
"""A change may remove one of these names, if the changelog gives the upgrade step."""
