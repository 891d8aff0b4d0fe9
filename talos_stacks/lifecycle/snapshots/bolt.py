"""Check the pages of a bbolt database, and read or change one small bucket, of which only a few pages are fetched.

The layout is that of internal/common in go.etcd.io/bbolt: meta.go, page.go and bucket.go.
"""

import contextlib
import struct
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

ReadAt = Callable[[int, int], bytes]
"""Returns the bytes of the database at an offset, up to a length."""
Stream = Callable[[Callable[[bytes], object]], None]
"""Passes the whole database to a function, in chunks."""

_PAGE = struct.Struct("<QHHI")
"""The page's number, the flags, the number of elements and the number of further pages that they fill."""
_META = struct.Struct("<8sIIQQQQQ")
_CHECKSUM = struct.Struct("<Q")
_BRANCH_ELEMENT = struct.Struct("<8xQ")
"""The page of the child."""
_LEAF_ELEMENT = struct.Struct("<IIII")
"""The flags, the distance from the element to its key, and the sizes of the key and the value."""
_BUCKET = struct.Struct("<QQ")
"""The root page of a bucket, and its sequence number. The page is 0 if the bucket's only page follows inline."""
_BRANCH = 0x01
_LEAF = 0x02
_META_PAGE = 0x04
_IS_BUCKET = 0x01
_MAX_DEPTH = 4
_PAGE_SIZES = [1024 << shift for shift in range(15)]
_NO_FREELIST = 2**64 - 1
"""Makes bbolt find the free pages by itself, as it always does for etcd on Linux."""


class _Meta(NamedTuple):
    magic_and_version: bytes
    page_size: int
    flags: int
    root: int
    sequence: int
    freelist: int
    page_count: int
    transaction: int


@dataclass(frozen=True)
class Update:
    """A new database: ``head``, then the old one from that length up to the offset ``end``, and then ``tail``."""

    head: bytes
    end: int
    tail: bytes


def read_bucket(read_at: ReadAt, name: bytes) -> dict[bytes, bytes]:
    """Return the items of a top-level bucket. Raises ValueError if it is missing or damaged."""
    with _reading(name):
        return _Database(read_at).bucket(name)


def update_bucket(read_at: ReadAt, name: bytes, values: Mapping[bytes, bytes]) -> Update:
    """Return the change that sets values in a top-level bucket. Raises ValueError if it is missing or damaged."""
    with _reading(name):
        return _Database(read_at).update(name, values)


def require_all_pages(read_at: ReadAt, stream: Stream) -> None:
    """Raise ValueError if a bucket refers to a page that is not there, as in a copy that is partly zeros.

    The pages are read in one pass, because reading at an offset of an encrypted file decrypts all that precedes it.
    """
    database = _Database(read_at)
    pending = database.bucket_roots()
    pages = _PageScanner(database.page_size)
    stream(pages.write)
    while pending:
        number = pending.pop()
        if number not in pages.children:
            raise ValueError(f"page {number} is missing or damaged")
        pending += pages.children.pop(number)


def has_damaged_meta_page(read_at: ReadAt) -> bool:
    """Return whether a meta page fails its checksum. As in bbolt, the other one is then used."""
    return len(_valid_metas(read_at)) < 2


def _valid_metas(read_at: ReadAt) -> list[_Meta]:
    """Without the first meta page, the page size is unknown. bbolt then looks for the second at each possible size."""
    first = _read_meta(read_at, 0)
    for offset in [first.page_size] if first else _PAGE_SIZES:
        if second := _read_meta(read_at, offset):
            return [first, second] if first else [second]
    return [first] if first else []


def _read_meta(read_at: ReadAt, offset: int) -> _Meta | None:
    data = read_at(offset + _PAGE.size, _META.size + _CHECKSUM.size)
    if len(data) < _META.size + _CHECKSUM.size:
        return None
    meta = _Meta(*_META.unpack_from(data))
    return meta if _CHECKSUM.unpack_from(data, _META.size)[0] == _checksum(meta) else None


@contextlib.contextmanager
def _reading(name: bytes) -> Iterator[None]:
    try:
        yield
    except struct.error, KeyError, OverflowError:
        raise ValueError(f"the bucket {name.decode()} is missing or damaged") from None


class _PageScanner:
    """Collects the pages that a branch page refers to, for each branch or leaf page that is streamed through it."""

    def __init__(self, page_size: int) -> None:
        self.children: dict[int, tuple[int, ...]] = {}
        self._page_size = page_size
        self._number = 0
        self._rest = b""

    def write(self, chunk: bytes) -> None:
        data = memoryview(self._rest + chunk)
        end = len(data) - len(data) % self._page_size
        for start in range(0, end, self._page_size):
            self._read(data[start : start + self._page_size])
            self._number += 1
        self._rest = bytes(data[end:])

    def _read(self, page: memoryview) -> None:
        number, flags, count, _ = _PAGE.unpack_from(page)
        if number != self._number:
            return
        if flags == _LEAF:
            self.children[number] = ()
        elif flags == _BRANCH:
            elements = page[_PAGE.size :][: count * _BRANCH_ELEMENT.size]
            self.children[number] = tuple(child for (child,) in _BRANCH_ELEMENT.iter_unpack(elements))


class _Database:
    """Follows the tree of the newest transaction, because free pages keep older content."""

    def __init__(self, read_at: ReadAt) -> None:
        self._read_at = read_at
        metas = _valid_metas(read_at)
        if not metas:
            raise ValueError("both meta pages are damaged")
        self._meta = max(metas, key=lambda meta: meta.transaction)
        self.page_size = self._meta.page_size
        self._buckets = dict(self._items(self._page(self._meta.root)))

    def bucket_roots(self) -> list[int]:
        """Return the root pages of the buckets that are not inline."""
        roots = [_BUCKET.unpack_from(header)[0] for header in self._buckets.values()]
        return [root for root in roots if root]

    def bucket(self, name: bytes) -> dict[bytes, bytes]:
        header = self._buckets[name]
        root, _ = _BUCKET.unpack_from(header)
        page = self._page(root) if root else header[_BUCKET.size :]
        return dict(self._items(page))

    def update(self, name: bytes, values: Mapping[bytes, bytes]) -> Update:
        """Append a new root page that has the bucket inline, as a transaction would. No page in use is overwritten."""
        _, sequence = _BUCKET.unpack_from(self._buckets[name])
        items = {**self.bucket(name), **values}
        inline = _BUCKET.pack(0, sequence) + _PAGE.pack(0, _LEAF, len(items), 0) + _leaf_elements(items, 0)
        elements = _leaf_elements({**self._buckets, name: inline}, _IS_BUCKET)
        root = self._meta.page_count
        overflow = (_PAGE.size + len(elements) - 1) // self.page_size
        tail = _PAGE.pack(root, _LEAF, len(self._buckets), overflow) + elements
        meta = self._meta._replace(root=root, freelist=_NO_FREELIST, page_count=root + 1 + overflow)
        return Update(
            head=self._meta_page(0, meta) + self._meta_page(1, meta),
            end=root * self.page_size,
            tail=tail.ljust((1 + overflow) * self.page_size, b"\0"),
        )

    def _meta_page(self, number: int, meta: _Meta) -> bytes:
        page = _PAGE.pack(number, _META_PAGE, 0, 0) + _META.pack(*meta) + _CHECKSUM.pack(_checksum(meta))
        return page.ljust(self.page_size, b"\0")

    def _page(self, number: int) -> bytes:
        page = self._read_at(number * self.page_size, self.page_size)
        _, _, _, overflow = _PAGE.unpack_from(page)
        if overflow:
            return self._read_at(number * self.page_size, (1 + overflow) * self.page_size)
        return page

    def _items(self, page: bytes, depth: int = 0) -> Iterator[tuple[bytes, bytes]]:
        _, flags, count, _ = _PAGE.unpack_from(page)
        if flags not in (_BRANCH, _LEAF) or depth > _MAX_DEPTH:
            raise ValueError("a page is not part of a bucket")
        for index in range(count):
            element = _PAGE.size + index * _LEAF_ELEMENT.size
            if flags == _BRANCH:
                (child,) = _BRANCH_ELEMENT.unpack_from(page, element)
                yield from self._items(self._page(child), depth + 1)
            else:
                _, distance, key_size, value_size = _LEAF_ELEMENT.unpack_from(page, element)
                key = element + distance
                value = key + key_size
                yield page[key:value], page[value : value + value_size]


def _leaf_elements(items: Mapping[bytes, bytes], flags: int) -> bytes:
    """Return what follows the header of a leaf page: the elements in the order of their keys, and then their data."""
    elements = b""
    data = b""
    for key, value in sorted(items.items()):
        distance = len(items) * _LEAF_ELEMENT.size - len(elements) + len(data)
        elements += _LEAF_ELEMENT.pack(flags, distance, len(key), len(value))
        data += key + value
    return elements + data


def _checksum(meta: _Meta) -> int:
    """Return the 64-bit FNV-1a hash."""
    digest = 0xCBF29CE484222325
    for byte in _META.pack(*meta):
        digest = (digest ^ byte) * 0x100000001B3 % 2**64
    return digest
