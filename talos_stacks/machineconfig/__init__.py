"""Render patches into Talos machine configs, then validate, diff and redact them. Nothing here contacts a node."""

from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.plan import Plan, PlanError, make_plan
from talos_stacks.machineconfig.schematic import DiskImage, Schematic, UnknownFormatError, disk_image, installer
from talos_stacks.machineconfig.templates.context import NodeFacts
