"""Generate the floors: Pulumi programs that register a given number of resources and do nothing else."""

import sys
from pathlib import Path

import yaml

from tools.bench.stage import BARE

_COMPONENTS = """\
import pulumi

for number in range({count}):
    pulumi.ComponentResource("bench:index:Trivial", f"trivial-{{number}}")
"""
_CUSTOM = """\
from pulumiverse_talos import Provider, imagefactory

options = pulumi.ResourceOptions(provider=Provider("talos", image_factory_url="{factory}"))
for number in range({count}):
    imagefactory.Schematic(f"schematic-{{number}}", schematic="{{}}", opts=options)
"""


def components(count: int) -> str:
    """Return a program that registers ``count`` components without properties."""
    return _COMPONENTS.format(count=count)


def mixed(resources: int, custom: int, factory: str) -> str:
    """Return a program with trivial resources, of which ``custom`` belong to the Talos provider.

    Those are empty schematics, the provider's cheapest resource.
    """
    return components(resources - custom) + _CUSTOM.format(count=custom - 1, factory=factory)


def bare_project(folder: Path, program: str) -> Path:
    """Write a Pulumi project that runs ``program``."""
    folder.mkdir()
    runtime = {"name": "python", "options": {"toolchain": "pip", "virtualenv": sys.prefix}}
    project = {"name": f"bench-{folder.name}", "runtime": runtime, "main": "__main__.py"}
    (folder / "Pulumi.yaml").write_text(yaml.safe_dump(project))
    (folder / f"Pulumi.{BARE}.yaml").write_text("config: {}\n")
    (folder / "__main__.py").write_text(program)
    return folder
