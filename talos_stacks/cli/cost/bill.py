"""Parts, their prices, and a sum that knows what is not in it."""

import datetime
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

_LISTS = Path(__file__).with_name("prices")


@dataclass(frozen=True)
class Part:
    """Something that is made, and costs money for as long as it is there."""

    name: str
    product: str
    """What the price list calls it."""
    gigabytes: int | None = None
    """Its size, where the price is for one GB."""


@dataclass(frozen=True)
class PriceList:
    """What products cost a month in one place, without tax. What is not in it is unknown, not free."""

    date: datetime.date
    currency: str
    monthly: Mapping[str, Decimal]

    @classmethod
    def of(cls, platform: str, place: str) -> "PriceList | None":
        """Read the table of a place; None where there is none."""
        file = _LISTS / f"{platform}-{place}.toml"
        return cls(**tomllib.loads(file.read_text(encoding="utf-8"), parse_float=Decimal)) if file.exists() else None


@dataclass(frozen=True)
class Bill:
    """What the parts of a stack cost. ``place`` is where on the platform they are."""

    platform: str
    place: str
    parts: tuple[Part, ...]
    prices: PriceList | None

    def price(self, part: Part) -> Decimal | None:
        """Return what a part costs a month; None where that is unknown."""
        price = self.prices.monthly.get(part.product) if self.prices else None
        return None if price is None else price * (part.gigabytes or 1)

    @property
    def unknown(self) -> tuple[str, ...]:
        """The products without a price."""
        return tuple(dict.fromkeys(part.product for part in self.parts if self.price(part) is None))

    @property
    def total(self) -> Decimal | None:
        """The sum of the prices that are known; None where none is."""
        known = [price for part in self.parts if (price := self.price(part)) is not None]
        return sum(known, Decimal()) if known else None
