"""Billable items, price lists and totals. An unknown price is never counted as zero."""

import datetime
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

_PRICES_FOLDER = Path(__file__).with_name("prices")


@dataclass(frozen=True)
class Part:
    """A resource that is billed for as long as it exists."""

    name: str
    product: str
    gigabytes: int | None = None
    """The size, for products that are priced per GB."""


@dataclass(frozen=True)
class PriceList:
    """The monthly prices in one location, without tax. A missing product is unknown, not free."""

    date: datetime.date
    currency: str
    monthly: Mapping[str, Decimal]

    @classmethod
    def of(cls, platform: str, location: str) -> PriceList | None:
        """Read a location's price list, or return None if there is none."""
        file = _PRICES_FOLDER / f"{platform}-{location}.toml"
        return cls(**tomllib.loads(file.read_text(encoding="utf-8"), parse_float=Decimal)) if file.exists() else None


@dataclass(frozen=True)
class Bill:
    """The billable items of a stack. ``location`` is where they are on the platform, such as a zone."""

    platform: str
    location: str
    parts: tuple[Part, ...]
    prices: PriceList | None

    def price(self, part: Part) -> Decimal | None:
        """Return an item's monthly price, or None if it is unknown."""
        price = self.prices.monthly.get(part.product) if self.prices else None
        return None if price is None else price * (part.gigabytes or 1)

    @property
    def unknown(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(part.product for part in self.parts if self.price(part) is None))

    @property
    def total(self) -> Decimal | None:
        """The sum of the known prices, or None if no price is known."""
        known = [price for part in self.parts if (price := self.price(part)) is not None]
        return sum(known, Decimal()) if known else None
