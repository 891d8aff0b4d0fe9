"""Generate the ``gen`` package from the ``.proto`` files in this folder. Run it with ``make proto``.

Imports and protobuf's descriptor pool refer to each file as ``talos_stacks/clients/talos/gen/<name>.proto``. That makes
the generated modules import each other by their full names, and avoids clashes with the files of other packages.
"""

import sys
import sysconfig
import tempfile
from importlib.resources import files
from pathlib import Path

PROTOS = Path(__file__).parent
GENERATED = PROTOS.parent / "gen"
_PACKAGE = "talos_stacks/clients/talos/gen"


def generate(into: Path) -> tuple[Path, ...]:
    """Generate the modules into a directory and return their paths. Needs the development requirements.

    Raises RuntimeError if protoc fails. Its errors are on stderr.
    """
    from grpc_tools import protoc  # type: ignore[import-untyped]  # it ships no types

    scripts = Path(sysconfig.get_path("scripts"))
    names = sorted(file.name for file in PROTOS.glob("*.proto"))
    with tempfile.TemporaryDirectory() as work:
        arguments = [
            "protoc",
            f"-I{_PACKAGE}={PROTOS}",
            f"-I{files('grpc_tools') / '_proto'}",
            f"--plugin=protoc-gen-grpclib_python={scripts / 'protoc-gen-grpclib_python'}",
            f"--plugin=protoc-gen-mypy={scripts / 'protoc-gen-mypy'}",
            f"--python_out={work}",
            f"--grpclib_python_out={work}",
            f"--mypy_out=quiet:{work}",
            *(f"{_PACKAGE}/{name}" for name in names),
        ]
        if protoc.main(arguments) != 0:
            raise RuntimeError(f"protoc failed on the files in {PROTOS}; see its message above")
        generated = sorted((Path(work) / _PACKAGE).iterdir())
        return tuple(_write(file, into) for file in generated if not _is_empty_service(file))


def _is_empty_service(file: Path) -> bool:
    """Return whether the grpclib plugin wrote a file for a proto without a service."""
    return file.name.endswith("_grpc.py") and "class " not in file.read_text()


def _write(file: Path, into: Path) -> Path:
    target = into / file.name
    target.write_bytes(file.read_bytes())
    return target


def main() -> int:
    """Regenerate the ``gen`` package and delete stale modules."""
    generated = generate(GENERATED)
    for stale in {*GENERATED.glob("*_pb2.py*"), *GENERATED.glob("*_grpc.py")} - set(generated):
        stale.unlink()
    sys.stdout.write(f"{len(generated)} files in {GENERATED}\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
