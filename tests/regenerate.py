"""Regenerate the golden files: `make golden`. Review the diff before you commit it."""

import sys
from pathlib import Path

from tests.compatibility import template_variables
from tests.compatibility.pins import add_pins, write_pins
from tests.compatibility.surface import SNAPSHOTS, STORED
from tests.machineconfig import golden
from tests.migration.kubeadm import golden as kubeadm


def main() -> None:
    """Update the pins, write the golden files that changed, and delete those of removed nodes."""
    for kind, names in {**STORED, "template_variables": template_variables.variables}.items():
        add_pins(kind, names())
    for kind, names in SNAPSHOTS.items():
        write_pins(kind, names())
    for folder, texts in {**golden.everything(), kubeadm.FOLDER: kubeadm.generate()}.items():
        for path in sorted(set(folder.glob("*/*.yaml")) - set(texts)):
            path.unlink()
            _report("removed", path)
        for path, text in texts.items():
            if not path.exists() or path.read_text(encoding="utf-8") != text:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text, encoding="utf-8")
                _report("wrote", path)


def _report(action: str, path: Path) -> None:
    sys.stdout.write(f"{action} {path.relative_to(golden.ROOT)}\n")


if __name__ == "__main__":
    main()
