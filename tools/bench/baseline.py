"""Generate the baseline: a Pulumi program that registers as many resources as a cluster has, and does nothing else."""

import sys
from pathlib import Path

import yaml

from tools.bench.stage import BARE

_PROGRAM = """\
import pulumi
from pulumiverse_talos import Provider, imagefactory

for number in range({components}):
    pulumi.ComponentResource("bench:index:Trivial", f"trivial-{{number}}")

options = pulumi.ResourceOptions(provider=Provider("talos", image_factory_url="{factory}"))
for number in range({schematics}):
    imagefactory.Schematic(f"schematic-{{number}}", schematic="{{}}", opts=options)
"""


def write_project(folder: Path, resources: int, custom: int, factory: str) -> Path:
    """Write a project with trivial resources, of which ``custom`` belong to the Talos provider.

    Those are empty schematics, the provider's cheapest resource.
    """
    folder.mkdir()
    runtime = {"name": "python", "options": {"toolchain": "pip", "virtualenv": sys.prefix}}
    project = {"name": f"bench-{folder.name}", "runtime": runtime, "main": "__main__.py"}
    (folder / "Pulumi.yaml").write_text(yaml.safe_dump(project))
    (folder / f"Pulumi.{BARE}.yaml").write_text("config: {}\n")
    program = _PROGRAM.format(components=resources - custom, schematics=custom - 1, factory=factory)
    (folder / "__main__.py").write_text(program)
    return folder
