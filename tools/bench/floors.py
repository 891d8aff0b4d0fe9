"""What no program of this size can be below: one that registers as many resources, and does nothing else."""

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
    """Return a program that registers so many components without properties, and nothing else."""
    return _COMPONENTS.format(count=count)


def mixed(resources: int, custom: int, factory: str) -> str:
    """Return a program whose resources are trivial too, but ``custom`` of them the Talos plugin's own.

    They are what costs the plugin least: schematics of the same few characters.
    """
    return components(resources - custom) + _CUSTOM.format(count=custom - 1, factory=factory)


def bare_project(folder: Path, program: str) -> Path:
    """Write a project with this program."""
    folder.mkdir()
    runtime = {"name": "python", "options": {"toolchain": "pip", "virtualenv": sys.prefix}}
    project = {"name": f"bench-{folder.name}", "runtime": runtime, "main": "__main__.py"}
    (folder / "Pulumi.yaml").write_text(yaml.safe_dump(project))
    (folder / f"Pulumi.{BARE}.yaml").write_text("config: {}\n")
    (folder / "__main__.py").write_text(program)
    return folder
