"""Every patch recipe in the manual passes the checks and Talos's own validation without warnings."""

import base64
import re
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.placeholder import placeholder_bundle, resolve_patch_secrets
from talos_stacks.machinery import generate_configuration
from talos_stacks.migration.restricted_secrets import restricted_uses
from tests.docs.examples import PATCH, RECIPES
from tests.docs.pages import blocks
from tests.machineconfig.stacks import BARE_METAL, OLD, PATCHES, errors_and_warnings, raw, rendered, stack, write
from tests.oracle.library import query_library
from tests.versions import CONTRACT_1_13, CONTRACT_1_14, CONTRACT_1_15

pytestmark = pytest.mark.slow

_HEADER = re.compile(r"# patches/(\S+?)(, up to contract v1\.\d+|, from contract v1\.\d+ on|)\n")
_INCLUDE = re.compile(r'include\("(.+?)"\)')
_VERSIONS = {"v1.11": OLD, "v1.13": CONTRACT_1_13, "v1.14": CONTRACT_1_14, "v1.15": CONTRACT_1_15}
_CONTRACTS = {
    ", up to contract v1.13": ("v1.11", "v1.13"),
    ", up to contract v1.14": ("v1.11", "v1.13", "v1.14"),
    ", from contract v1.14 on": ("v1.14", "v1.15"),
    ", from contract v1.15 on": ("v1.15",),
    "": tuple(_VERSIONS),
}
_NVIDIA = [f"siderolabs/nvidia-{name}-production" for name in ("open-gpu-kernel-modules", "container-toolkit")]
_LIBRARIES = {"v1.13": "1.13.9", "v1.14": "1.14.1", "v1.15": "1.15.0"}


@dataclass(frozen=True)
class Recipe:
    """A recipe's patch, paired with one contract that it applies to."""

    file: str
    text: str
    contract: str

    @property
    def files(self) -> dict[str, str]:
        """The patch, and the certificates that it includes."""
        pem = placeholder_bundle().os.crt
        included = {name: to_base64(pem) if name.endswith(".base64") else pem for name in _INCLUDE.findall(self.text)}
        return {self.file: self.text, **included}

    @property
    def changes(self) -> dict[str, Any]:
        """The changes to the test stack that the recipe needs."""
        extensions = [f"siderolabs/{name}" for name in ("drbd", "tailscale") if name in self.text]
        changes = {**BARE_METAL, "images": {"default": {"extensions": extensions}}}
        if self.file.startswith("role/gpu/"):
            control_plane, worker = BARE_METAL["nodes"]
            changes["images"]["gpu"] = {"extensions": _NVIDIA}
            changes |= {"roles": {"gpu": {}}, "nodes": [control_plane, worker | {"role": "gpu", "image": "gpu"}]}
        return {**changes, "versions": _VERSIONS[self.contract]}


def to_base64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def recipes() -> Iterator[Recipe]:
    (gpu,) = (block for block in blocks("docs/how-to/gpu.md", "yaml") if PATCH.match(block.text))
    for text in (block.text for block in (*blocks(RECIPES, "yaml"), gpu)):
        header = _HEADER.match(text)
        assert header, f"a recipe must start with a comment naming its file and contract: {text[:80]}"
        yield from (Recipe(header[1], text, contract) for contract in _CONTRACTS[header[2]])


@pytest.mark.parametrize("recipe", [*recipes()], ids=lambda recipe: f"{recipe.file}-{recipe.contract}")
def test_recipe_has_no_errors_or_warnings(recipe: Recipe, tmp_path: Path) -> None:
    assert errors_and_warnings(tmp_path, recipe.files, **recipe.changes) == ((), ())


def test_only_recipes_with_a_secret_in_a_file_need_a_review(tmp_path: Path) -> None:
    restricted = set()
    for number, recipe in enumerate(recipes()):
        if "secret(" in recipe.text:
            root = shutil.copytree(PATCHES, tmp_path / str(number) / "patches")
            plan = make_plan(raw(**recipe.changes), patches=write(root, recipe.files))
            restricted.update(use.secret for use in restricted_uses(plan, credentials=()))
    assert restricted == {"authorizationToken", "auditToken"}


@pytest.mark.parametrize("contract", _LIBRARIES)
@pytest.mark.needs("talos-library")
def test_talos_library_accepts_every_recipe(contract: str, tmp_path: Path) -> None:
    configs = [
        (recipe.file, text)
        for number, recipe in enumerate(recipes())
        if recipe.contract == contract
        for text in configurations(recipe, tmp_path / str(number))
    ]
    answers = query_library(_LIBRARIES[contract], [{"read": text, "modes": ["metal"]} for _, text in configs])
    results = [
        (file, answer.get("error") or answer["judgements"]["metal"])
        for (file, _), answer in zip(configs, answers, strict=True)
    ]
    assert len(results) > 2 * 20
    assert [
        (file, result)
        for file, result in results
        if isinstance(result, str) or result.get("error") or result.get("warnings")
    ] == []


def configurations(recipe: Recipe, root: Path) -> Iterator[str]:
    """Yield the final configs of the stack's two nodes, with all secrets substituted."""
    shutil.copytree(PATCHES, root)
    topology = stack(**recipe.changes)
    write(root, recipe.files)
    for node in topology.nodes:
        patches = [
            resolve_patch_secrets(patch, secrets(recipe.contract)) for patch in rendered(topology, node.name, root)
        ]
        yield generate_configuration(generate_args(topology, node, patches, placeholder_bundle()))


@lru_cache
def secrets(contract: str) -> dict[str, str]:
    """Return secret values in the formats that the recipes need. In v1alpha1 fields, a PEM is base64-encoded."""
    pem = placeholder_bundle().os.key
    if contract < "v1.14":
        pem = to_base64(pem)
    key = base64.b64encode(bytes(range(32))).decode()
    keys = ("wireguardKey", "configMapsKey", "olderEncryptionKey")
    words = ("registryPassword", "authorizationToken", "auditToken", "tailscaleKey")
    return {"registryKey": pem, **dict.fromkeys(keys, key), **dict.fromkeys(words, "word")}
