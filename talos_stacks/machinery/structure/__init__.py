"""The machine config schema: the keys and types that each Talos release supports.

There is one table in releases/ per minor release. ``make structure`` generates the tables from the types in Talos's Go
library. If the library is not available for a release, the table's ``source`` names its origin.
"""

import json
from functools import cache
from pkgutil import get_data
from typing import Any

from talos_stacks.machinery.releases.compatibility import SUPPORT
from talos_stacks.machinery.releases.versions import Release
from talos_stacks.machinery.structure.notation import AnyMap, Field, ListOf, MapOf, Scalar, Struct, Type, read_tables

MINORS = tuple((talos.major, talos.minor) for talos in SUPPORT)


def _load_table(minor: tuple[int, int]) -> dict[str, Any]:
    table: dict[str, Any] = json.loads(get_data(__name__, f"releases/{minor[0]}.{minor[1]}.json") or b"")
    return table


_TABLES = {minor: _load_table(minor) for minor in MINORS}
STRUCTS = read_tables({minor: table["structures"] for minor, table in _TABLES.items()})
V1ALPHA1 = STRUCTS["V1Alpha1"]
DOCUMENTS = {struct.name: struct for struct in STRUCTS.values() if struct.document}


@cache
def conflicting_kinds(kind: str, release: Release) -> tuple[str, ...]:
    """Return the kinds that cannot have a document with the same name as a document of this kind."""
    minor = max((minor for minor in MINORS if minor <= release[:2]), default=MINORS[0])
    return tuple(_TABLES[minor]["conflicts"].get(kind, ()))


@cache
def is_named(kind: str) -> bool:
    """Return whether documents of a kind are identified by a name."""
    struct = DOCUMENTS.get(kind)
    return struct is not None and any(field.name == "name" for field in struct.fields)
