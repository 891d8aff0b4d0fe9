"""The options with which `new` and `update` add pipelines and Renovate to a project."""

import click

from talos_stacks.cli.decorators import combine

_SECTIONS = {"github": "github-actions", "gitlab": "gitlab-ci", "operator": "pulumi-kubernetes-operator"}

extras_options = combine(
    click.option("--ci", type=click.Choice(tuple(_SECTIONS)), help="add the pipelines for this system"),
    click.option("--renovate", is_flag=True, help="add the settings for Renovate"),
)


def selected_extras(ci: str | None, renovate: bool) -> list[str]:
    """Return the names of the extras that the options ask for."""
    extras = [ci] if ci else []
    return [*extras, "renovate"] if renovate else extras


def next_step_for(ci: str) -> str:
    """Return the line that says where the user finds the settings of a CI system."""
    return f"to set up the pipelines, read `talos-stacks manual docs/how-to/ci.md#{_SECTIONS[ci]}`"
