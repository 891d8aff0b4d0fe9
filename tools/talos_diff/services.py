"""Read the Talos services whose state we ask for: their code, and the code that loads them."""

import re
from collections.abc import Iterator
from pathlib import PurePosixPath

from tools.talos_diff.go import read_behavior
from tools.talos_diff.report import Code, Fact
from tools.talos_diff.repository import Tree
from tools.talos_diff.usage import Usage

_MACHINED = "internal/app/machined/"
_SERVICES = f"{_MACHINED}pkg/system/services/"
_SIMULATOR = "simulator/machine/services/"


def read_services(tree: Tree, usage: Usage) -> Iterator[Fact]:
    """Yield the code of each service, whose file is named after its ID. A node lists a service once it is loaded."""
    for path, text in tree.files(f"{_SERVICES}*.go").items():
        service = PurePosixPath(path).stem
        if observers := usage.observers_of(service):
            ours = [*observers, _SIMULATOR]
            for name, code in read_behavior(text).items():
                yield Code(f"service {service}", name, code, ours, path)
            creation = re.compile(rf"\bservices\.{service}\{{", re.IGNORECASE)
            for loader, source in tree.files(f"{_MACHINED}*.go").items():
                if "services." in source and creation.search(source):
                    yield Fact(f"service {service}", f"loaded by {loader.removeprefix(_MACHINED)}", "", ours)
