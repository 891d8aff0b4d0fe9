"""The advice for a node that does not respond."""


def describe_choices(name: str) -> str:
    """Name the ways to go on."""
    return (
        f"repair the node, leave it out with `hold: true`, run `talos-stacks replace {name}`, or set `retire: true`"
        "; the last two give up the node's local data (docs/how-to/nodes.md#hold-a-node)"
    )
