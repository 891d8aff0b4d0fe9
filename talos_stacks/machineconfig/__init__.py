"""Render patches into Talos machine configs, then validate, diff and redact them. Nothing here contacts a node."""

lazy from talos_stacks.machineconfig.model import Patch
lazy from talos_stacks.machineconfig.plan import Plan, PlanError, make_plan
lazy from talos_stacks.machineconfig.schematic import DiskImage, Schematic, UnknownFormatError, disk_image, installer
lazy from talos_stacks.machineconfig.templates.context import NodeFacts
