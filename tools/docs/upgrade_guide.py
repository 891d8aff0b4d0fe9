"""The tables in the upgrade guide that say what each Talos minor version changes."""

from collections.abc import Iterator

from talos_stacks.machineconfig.version_changes.model import VersionChange
from talos_stacks.machineconfig.version_changes.table import INSECURE_MOUNT, VERSION_CHANGES
from talos_stacks.releases.compatibility import SUPPORT
from tools import ROOT
from tools.docs.formatting import code_block, sentence, table

GUIDE = ROOT / "docs/how-to/upgrade.md"
_START = "<!-- The rest of this page is generated from the talos-stacks source by tools/docs. Do not edit. -->"


def guide_text() -> str:
    """Return the guide with current tables."""
    written, _, _ = GUIDE.read_text(encoding="utf-8").partition(_START)
    return written + "\n\n".join([_START, *_blocks()]) + "\n"


def _blocks() -> Iterator[str]:
    for talos, rows in reversed(list(VERSION_CHANGES.items())):
        yield f"### Talos {talos.major}.{talos.minor}"
        if talos not in SUPPORT:
            yield "This version is [untested](#run-an-untested-version), and its list may be incomplete."
        if rows:
            cells = ((f"`{row.id}`", row.affects, sentence(row.effect), _remedy(row)) for row in rows)
            yield table(("ID", "Affects", "Change", "What to do"), cells)
            for row in rows:
                if row.volumes:
                    yield f"For `{row.id}` and a volume of the stack file, add this template to `patches/role/ROLE/`:"
                    yield code_block("text", row.patch)
        else:
            yield "Apart from [etcd](#etcd-versions), no change needs a choice."


def _remedy(row: VersionChange) -> str:
    if row.advice:
        text = sentence(row.advice)
    elif row.volumes:
        text = f"To keep the old behavior, set `{INSECURE_MOUNT}` in the volume's document."
    else:
        text = f"To keep the old behavior, add the patch `{row.patch}`."
    return f"{text} Nodes get this before their reboot." if row.before_boot else text
