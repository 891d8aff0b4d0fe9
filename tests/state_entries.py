"""Read the raw entries of a Pulumi state, which tests edit in place."""

from talos_stacks.state import StateResource


def resource_name(entry):
    return StateResource.of(entry).name


def resource_kind(entry):
    return StateResource.of(entry).kind


def creation_error(entry):
    return StateResource.of(entry).creation_error


def machines_by_node(entries):
    decoded = ((StateResource.of(entry), entry) for entry in entries)
    return {resource.name: entry for resource, entry in decoded if resource.is_machine and resource.exists}
