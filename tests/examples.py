"""Example stacks as fixtures. ``lab`` has the versions of a new cluster, unless a test names others."""

import copy
import re
from collections.abc import Mapping
from functools import cache
from typing import Any

import yaml

from tests.checkout import ROOT
from tests.versions import DEFAULT

_parse_once = cache(yaml.safe_load)


def parse_stack_file(text: str) -> Any:
    """Return the content of a stack file, which the caller may change. Copying is much faster than PyYAML's parser."""
    return copy.deepcopy(_parse_once(text))


def lab_stack_file(versions: Mapping[str, str] = DEFAULT) -> str:
    """Return the text of Pulumi.lab.yaml with ``versions``. Comments and line numbers stay."""
    text = (ROOT / "Pulumi.lab.yaml").read_text()
    for key, version in versions.items():
        text = re.sub(rf"(?m)^( +{key}): v\S+", rf"\1: {version}", text)
    return text


def lab_cluster(versions: Mapping[str, str] = DEFAULT) -> Any:
    """Return the cluster of ``lab_stack_file``."""
    return parse_stack_file(lab_stack_file(versions))["config"]["talos-stacks:cluster"]


def staging_with_charts() -> Any:
    """Return the content of Pulumi.staging.yaml with the manual's example of Cilium and the CSI driver."""
    page = (ROOT / "docs/how-to/manifests.md").read_text()
    example = yaml.safe_load(page.rpartition("```yaml\n")[2].partition("```")[0])
    content = yaml.safe_load((ROOT / "Pulumi.staging.yaml").read_text())
    for section, keys in example.items():
        content["config"]["talos-stacks:cluster"][section] |= keys
    return content
