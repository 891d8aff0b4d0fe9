"""Stack files and state entries for `destroy`."""

import json
from pathlib import Path

from talos_stacks.core import tokens

DESTROY = ("destroy", "--stack", "lab")
CLUSTER = {"urn": f"urn:pulumi:lab::talos-stacks::{tokens.CLUSTER}::copy", "type": tokens.CLUSTER}


def write_stack(cluster, name="lab"):
    Path(f"Pulumi.{name}.yaml").write_text(json.dumps({"config": {"talos-stacks:cluster": cluster}}))


def targets(launch):
    return [word.removeprefix("--target=") for word in launch.command if word.startswith("--target=")]
