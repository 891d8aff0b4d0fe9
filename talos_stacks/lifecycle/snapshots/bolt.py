"""Read one small bucket of a bbolt database, of which only a few pages are fetched.

The layout is that of internal/common in go.etcd.io/bbolt: meta.go, page.go and bucket.go.
"""

import struct
from collections.abc import Callable, Iterator

ReadAt = Callable[[int, int], bytes]
"""Returns the bytes of the database at an offset, up to a length."""

_META = struct.Struct("<24xI4xQ24xQ")
"""The page size, the page of the root bucket and the transaction ID."""
_PAGE = struct.Struct("<8xHHI")
"""The flags, the number of elements and the number of further pages that they fill."""
_BRANCH_ELEMENT = struct.Struct("<8xQ")
"""The page of the child."""
_LEAF_ELEMENT = struct.Struct("<4xIII")
"""The distance from the element to its key, and the sizes of the key and the value."""
_BUCKET = struct.Struct("<Q8x")
"""The root page of a bucket. It is 0 if the bucket's only page follows inline."""
_BRANCH = 0x01
_LEAF = 0x02
_MAX_DEPTH = 4


def read_bucket(read_at: ReadAt, name: bytes) -> dict[bytes, bytes]:
    """Return the items of a top-level bucket. Raises ValueError if it is missing or damaged."""
    try:
        return _Database(read_at).bucket(name)
    except (struct.error, KeyError, OverflowError):
        raise ValueError(f"the bucket {name.decode()} is missing or damaged") from None


class _Database:
    """Follows the tree of the newest transaction, because free pages keep older content."""

    def __init__(self, read_at: ReadAt) -> None:
        self._read_at = read_at
        self._page_size, first_root, first_transaction = _META.unpack(read_at(0, _META.size))
        _, second_root, second_transaction = _META.unpack(read_at(self._page_size, _META.size))
        self._root = second_root if second_transaction > first_transaction else first_root

    def bucket(self, name: bytes) -> dict[bytes, bytes]:
        header = dict(self._items(self._page(self._root)))[name]
        (root,) = _BUCKET.unpack_from(header)
        page = self._page(root) if root else header[_BUCKET.size :]
        return dict(self._items(page))

    def _page(self, number: int) -> bytes:
        page = self._read_at(number * self._page_size, self._page_size)
        _, _, overflow = _PAGE.unpack_from(page)
        if overflow:
            return self._read_at(number * self._page_size, (1 + overflow) * self._page_size)
        return page

    def _items(self, page: bytes, depth: int = 0) -> Iterator[tuple[bytes, bytes]]:
        flags, count, _ = _PAGE.unpack_from(page)
        if flags not in (_BRANCH, _LEAF) or depth > _MAX_DEPTH:
            raise ValueError("a page is not part of a bucket")
        for index in range(count):
            element = _PAGE.size + index * _LEAF_ELEMENT.size
            if flags == _BRANCH:
                (child,) = _BRANCH_ELEMENT.unpack_from(page, element)
                yield from self._items(self._page(child), depth + 1)
            else:
                distance, key_size, value_size = _LEAF_ELEMENT.unpack_from(page, element)
                key = element + distance
                value = key + key_size
                yield page[key:value], page[value : value + value_size]
