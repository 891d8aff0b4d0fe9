"""The reference of what each Talos minor version changes."""

from collections.abc import Iterator

from talos_stacks.machineconfig.version_changes.table import INSECURE_MOUNT, VERSION_CHANGES, VersionChange
from talos_stacks.machinery.releases.compatibility import SUPPORT
from tools.docs.formatting import code_block, sentence, table

_INTRODUCTION = """# What each Talos version changes

Some behavior comes with the Talos version, whatever your contract is. The tables say what an update does about each
change that affects a node which it upgrades. A held node is checked when you end the hold.

- **Keeps:** The node's config gets the setting that keeps the old behavior, and so do nodes that you add later. The
  Pulumi state remembers this, so only the commands that read the state show the setting. It stays until you set your
  own value or waive the change. The update stops instead if the setting conflicts with a patch, or if a node with DHCP
  cannot be asked for its time servers.
- **Stops:** The preview fails until you have kept the old behavior or accepted the change.
- **Warns:** The upgrade continues, because the change affects few clusters, and the preview cannot tell which.

## Keep the old behavior

Add the patch from the message in the same update as the upgrade. Do not add it earlier, because the old Talos version
may reject or drop it.

If other stacks of the project stay on the old version, put the patch into `patches/stack/NAME/`, which
[only that stack reads](../how-to/second-environment.md#try-a-patch-in-staging).

A node gets the patch after its upgrade, unless the row below says that it gets it before its reboot. If pods depend on
the patch and have started in between, restart them.

## Accept the change

[Waive](../how-to/patches.md#waive-a-finding) the ID of the change, and remove the waiver after the upgrade. To limit
the waiver to one node, set its `node`. To limit it to one volume, set its `value`."""
_WITHOUT_CHANGES = (
    "Apart from [etcd](../how-to/upgrade.md#etcd-versions), this version has no change that needs a decision."
)
_UNTESTED = "This version is [untested](../how-to/upgrade.md#run-an-untested-version), and its list may be incomplete."


def blocks() -> Iterator[str]:
    """Yield the blocks of the page."""
    yield _INTRODUCTION
    for talos, rows in reversed(list(VERSION_CHANGES.items())):
        yield f"## Talos {talos.major}.{talos.minor}"
        if talos not in SUPPORT:
            yield _UNTESTED
        if rows:
            cells = ((f"`{row.id}`", row.affects, sentence(row.effect), _reaction(row), _remedy(row)) for row in rows)
            yield table(("ID", "Affects", "Change", "The update", "What to do"), cells)
            for row in rows:
                if row.volumes:
                    yield f"For `{row.id}` and a volume of the stack file, add this template to `patches/role/ROLE/`:"
                    yield code_block("text", row.patch)
        else:
            yield _WITHOUT_CHANGES


def _reaction(row: VersionChange) -> str:
    if row.keeping_patches:
        return "Keeps"
    return "Stops" if row.breaks else "Warns"


def _remedy(row: VersionChange) -> str:
    if row.keeping_patches:
        return "Nothing. Nodes get the setting before their reboot."
    if row.advice:
        text = sentence(row.advice)
    elif row.volumes:
        text = f"To keep the old behavior, set `{INSECURE_MOUNT}` in the volume's document."
    else:
        text = f"To keep the old behavior, add the patch `{row.patch}`."
    return f"{text} Nodes get this before their reboot." if row.before_boot else text
