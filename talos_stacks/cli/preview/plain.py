"""A preview for programs."""

from typing import Any

from talos_stacks.cli.preview.changes import Changed, Moved, Preview


def preview(found: Preview) -> dict[str, Any]:
    """Return the steps in the order of a run, with all names."""
    return {
        "stack": found.stack,
        "refused": list(found.refused),
        "warnings": list(found.warnings),
        "resources": [
            {"op": each.op, "kind": each.kind, "name": each.name, "because": list(each.because)}
            for each in found.resources
        ],
        "talos": [_moved(each) for each in found.talos],
        "kubernetes": [_moved(each) for each in found.kubernetes],
        "joining": list(found.joining),
        "again": list(found.again),
        "configurations": [_changed(each) for each in found.changed],
        "edited": [_changed(each) for each in found.edited],
        "silent": list(found.silent),
        "manifests": found.manifests,
        "leaving": list(found.leaving),
    }


def _moved(found: Moved) -> dict[str, Any]:
    return {"from": found.old, "to": found.new, "machines": list(found.machines)}


def _changed(found: Changed) -> dict[str, Any]:
    return {
        "path": found.place,
        "change": found.told,
        "impact": found.impact.name.lower(),
        "cause": found.cause or None,
        "machines": list(found.machines),
    }
