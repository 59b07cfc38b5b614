"""The comparison of the backend's books with the chain, which reads nothing from the database."""

from bisect import bisect_left
from collections import Counter
from decimal import Decimal

from tests.live.restore.books import PAID, REFUNDED
from tests.quorate.cobo.backend import succeeded

_FLOWS = ("receipts", "payments", "fees", "internal_in", "internal_out")


def find_faults(backend, chain):
    """Yield a sentence for each difference."""
    mined, addresses = Counter(chain.movements()), [*backend.own, *backend.customers]
    payments = {each.movement: each for each in backend.payments.values()}
    owed = Counter()
    for movement, count in mined.items():
        payment = payments.get(movement)
        if payment and count > 1:
            yield f"{payment.id} was paid {count} times."
        if movement.sender in addresses and movement.to not in addresses and not payment:
            yield f"Nobody ordered {movement}."
        is_withdrawal = payment and not payment.is_gas
        if movement.to in backend.customers and (movement.sender == chain.outsider or is_withdrawal):
            owed[movement[1:]] += count
    for api, books in (("The native API", backend.native_books), ("Cobo's API", backend.cobo_books)):
        credited = Counter(books.credits.values())
        yield from (f"{api} did not credit {each}." for each in owed - credited)
        yield from (f"{api} wrongly credited {each}." for each in credited - owed)
        yield from (
            f"{api} contradicted itself on {key}." for key, seen in books.reported.items() if len(seen) > 1
        )
        for movement, payment in payments.items():
            if false := books.reported[payment.id] - {PAID if mined[movement] else REFUNDED}:
                yield f"{api} reported {payment.id} as {false.pop()}, which the chain contradicts."
            if mined[movement] and payment.id not in books.outcomes:
                yield f"{api} did not report that {payment.id} was paid."
    booked, height = backend.native_books.balances(), chain.height
    for address in addresses:
        for asset in chain.assets:
            if (true := chain.balance(address, asset, height)) != booked[address, asset]:
                yield f"{address} has {true} {asset}, but the books say {booked[address, asset]}."


def find_statement_faults(backend, chain, rng):
    """Compare the statements for the whole run and for random periods with the chain's balances."""
    times, addresses = chain.block_times(), [*backend.own, *backend.customers]
    moments = sorted({time + offset for time in times for offset in (0, 1)})[1:]
    for period in [(moments[0], moments[-1]), *(sorted(rng.sample(moments, 2)) for _ in range(5))]:
        query = "{}&start_timestamp={}&end_timestamp={}".format(chain.query, *period)
        (network,) = succeeded(backend.native.get(f"{backend.path}/statement", query))["networks"]
        rows = {row["asset"].removeprefix("test "): row for row in network["assets"]}
        for asset in chain.assets:
            opening, closing = (
                sum(chain.balance(address, asset, bisect_left(times, moment) - 1) for address in addresses)
                for moment in period
            )
            for names, true in (
                (["opening"], opening),
                (["closing"], closing),
                (_FLOWS, closing - opening),
                (["internal_in", "internal_out"], 0),
                (["unexplained"], 0),
            ):
                stated = sum(Decimal(rows[asset][name]["amount"]) for name in names if asset in rows)
                if stated != true:
                    yield f"Statement {query}: {' + '.join(names)} is {stated} {asset}, and not {true}."
