"""`talos-stacks cost`: what a stack makes, with the list prices of its platform."""

import argparse
from collections.abc import Iterator
from dataclasses import asdict
from decimal import Decimal
from typing import Any

from talos_stacks.cli.cluster_context import topology_of
from talos_stacks.cli.cost.bill import Bill, Part, PriceList
from talos_stacks.cli.cost.platforms import PLATFORMS, scaleway
from talos_stacks.cli.foundations import foundation_of
from talos_stacks.cli.options import Parsers, command, output_option, selected, stack_option
from talos_stacks.cli.stackfile import StackFile
from talos_stacks.cli.table import table
from talos_stacks.cli.terminal import say, say_json

_ABOUT = """Lists what `up` makes and a platform wants money for every month, with the list prices that
talos_stacks/cli/cost/prices/ has, a dated table for each place. A price that is not there is said to be unknown.

Not in any sum: tax, what is paid by use, such as traffic and object storage, and what the stack file names by its id,
which was there before."""
_EPILOG = """examples:
  talos-stacks cost --stack staging
  talos-stacks cost --stack staging --output json"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "cost", run, summary="what a stack costs a month", about=_ABOUT, epilog=_EPILOG)
    stack_option(parser)
    output_option(parser)


def run(options: argparse.Namespace) -> int:
    """Print a bill for each stack."""
    bills = {stack.name: _bill(stack) for stack in selected(options, clusters=False)}
    if options.output == "json":
        say_json([_plain(name, bill) for name, bill in bills.items()])
    else:
        say("\n\n".join("\n".join(_lines(name, bill)) for name, bill in bills.items()))
    return 0


def _bill(stack: StackFile) -> Bill:
    foundation = foundation_of(stack)
    below = tuple(scaleway.below(foundation)) if foundation else ()
    if foundation and not stack.has_cluster:
        return Bill("scaleway", foundation.zone, below, PriceList.of("scaleway", foundation.zone))
    topology = topology_of(stack)
    kind = topology.platform.kind
    if kind not in PLATFORMS:
        return Bill(kind, "", (), None)
    place = PLATFORMS[kind].place(topology)
    return Bill(kind, place, (*below, *PLATFORMS[kind].parts(topology)), PriceList.of(kind, place))


def _lines(name: str, bill: Bill) -> Iterator[str]:
    prices, where = bill.prices, f"{bill.platform} {bill.place}".strip()
    if prices:
        yield f"{name}: list prices of {where} on {prices.date}, in {prices.currency} a month"
    else:
        yield f"{name}: no list prices of {where} are known"
    yield from table([_row(part, bill.price(part)) for part in bill.parts])
    if bill.parts:
        left_out = f", and without what is unknown: {', '.join(bill.unknown)}" if bill.unknown else ""
        yield f"total: {_told(bill.total)}, without tax and what is paid by use{left_out}"


def _row(part: Part, price: Decimal | None) -> dict[str, str]:
    product = f"{part.gigabytes} GB {part.product}" if part.gigabytes else part.product
    return {"part": part.name, "product": product, "monthly": _told(price)}


def _told(price: Decimal | None) -> str:
    return "unknown" if price is None else str(price)


def _plain(name: str, bill: Bill) -> dict[str, Any]:
    """A bill for programs; what is unknown is null."""
    prices = bill.prices
    return {
        "stack": name,
        "platform": bill.platform,
        "place": bill.place or None,
        "date": str(prices.date) if prices else None,
        "currency": prices.currency if prices else None,
        "parts": [asdict(part) | {"monthly": _number(bill.price(part))} for part in bill.parts],
        "unknown": list(bill.unknown),
        "total": _number(bill.total),
    }


def _number(price: Decimal | None) -> float | None:
    return None if price is None else float(price)
