"""Print what differs between two Talos releases, and which of our files each difference concerns."""

import argparse
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS, LIBRARIES, NEWEST_TALOS
from tools.talos_diff.api import read_api
from tools.talos_diff.copied import read_copied
from tools.talos_diff.images import read_extensions, read_overlays, report_unknown_extensions
from tools.talos_diff.library import read_contract_predicates, read_documents
from tools.talos_diff.notes import report_notes
from tools.talos_diff.report import Fact, compare, format_line
from tools.talos_diff.repository import RepositoryError, Tree
from tools.talos_diff.resources import read_controllers, read_resources
from tools.talos_diff.services import read_services
from tools.talos_diff.usage import Usage
from tools.talos_diff.versions import read_versions

_ROOT = Path(__file__).parents[2]
_NEWEST_SUPPORTED = max(DEFAULT_TALOS, LIBRARIES[NEWEST_TALOS])
_Reader = Callable[[Tree, Usage], Iterable[Fact]]
_TALOS: Mapping[str, _Reader] = {
    "Versions": read_versions,
    "Contract predicates": read_contract_predicates,
    "Config types, in pkg/machinery/config/types": read_documents,
    "API": read_api,
    "Resources that we read": read_resources,
    "Their controllers, in internal/app/machined/pkg/controllers": read_controllers,
    "Services, in internal/app/machined/pkg/system/services": read_services,
    "Other code that we port, simulate or describe": read_copied,
}
_IMAGES: Mapping[str, _Reader] = {"extensions": read_extensions, "overlays": read_overlays}
"""The repositories that have the same tags as Talos."""
_LEGEND = "+ is new, - is removed, ~ has changed. Our files follow =>. An indented line quotes the commits."


def main(arguments: Sequence[str], root: Path = _ROOT) -> int:
    """Print the report for the project in ``root``. Return 1 if a tag lacks files that the report is made from."""
    options = _parse(arguments)
    try:
        trees = {
            name: (Tree(folder, options.since), Tree(folder, options.tag))
            for name in ("talos", *_IMAGES)
            if (folder := getattr(options, name))
        }
        sections = dict(_report(trees, Usage(root)))
    except RepositoryError as error:
        sys.stderr.write(f"{error}\n")
        return 2
    gaps = [f"! {name} has no {pattern}" for name, (_, new) in trees.items() for pattern in sorted(new.unmatched)]
    if gaps:
        sections["This report is incomplete"] = [format_line(gap, ["tools/talos_diff/"]) for gap in gaps]
    sys.stdout.write(f"Talos {options.since} to {options.tag}\n{_LEGEND}\n")
    for title, lines in sections.items():
        sys.stdout.write("\n".join(["", f"## {title}", *(lines or ["no change"]), ""]))
    return 1 if gaps else 0


def _parse(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tools.talos_diff", description=__doc__)
    parser.add_argument("talos", type=Path, help="a Git repository of siderolabs/talos")
    parser.add_argument("tag", help="the new release")
    parser.add_argument("--since", default=str(_NEWEST_SUPPORTED), help="the old release (default: %(default)s)")
    parser.add_argument("--extensions", type=Path, help="a Git repository of siderolabs/extensions")
    parser.add_argument("--overlays", type=Path, help="a Git repository of siderolabs/overlays")
    return parser.parse_args(arguments)


def _report(trees: Mapping[str, tuple[Tree, Tree]], usage: Usage) -> Iterator[tuple[str, list[str]]]:
    old, new = trees["talos"]
    commits = new.commits_since(old)
    yield "Release notes, in hack/release.toml", list(report_notes(old, new))
    for title, read in _TALOS.items():
        yield title, list(compare(read(old, usage), read(new, usage), commits))
    for name, read in _IMAGES.items():
        if name not in trees:
            yield name.title(), [f"! not compared; set {name.upper()} to a Git repository of siderolabs/{name}"]
            continue
        old, new = trees[name]
        lines = list(compare(read(old, usage), read(new, usage), {}))
        if read is read_extensions:
            lines += report_unknown_extensions(new)
        yield name.title(), lines


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
