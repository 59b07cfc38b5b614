"""The search for transfers and deposits. Each way to match has a query and an index of its own."""

import re
from collections.abc import Iterator
from contextlib import suppress

from django.db.models import Exists, OuterRef, Q, QuerySet

from chains.addresses import evm_checksum_address
from foundation.runtime.distinct_values import distinct_values
from foundation.runtime.trigram_index import contains_text
from quorate.deposits.models import Deposit
from quorate.deposits.selectors import received_by
from quorate.networks.descriptions import Search
from quorate.networks.matching import match_hex, match_words, parse_ends
from quorate.payments.models import Account, Attempt, Transfer, WatchedAddress
from vaults.selectors import parse_id
from wire import typed_input
from wire.user_input import UserInputError


def find_transfers(search: Search) -> Iterator[QuerySet[Transfer]]:
    rows = Transfer.objects.filter(search.owner, _match_asset(search, "account__chain_id"))
    rows = rows.select_related("account").prefetch_related("attempts")
    yield from map(rows.filter, _match_transfer(search) if search.text else [Q()])
    # The index has the terms of a whole batch payout, so each of its transfers must be compared again.
    batches = Attempt.objects.filter(request__transfer_attempts__transfer=OuterRef("pk"), position__gt=0)
    marked = rows.annotate(found_by_batch=Exists(batches))
    for requests in search.requests:
        yield marked.filter(pk__in=Attempt.objects.filter(request__in=requests).values("transfer"))


def find_deposits(search: Search) -> Iterator[QuerySet[Deposit]]:
    rows = Deposit.objects.filter(search.owner if search.vault else Q(), _match_asset(search, "chain_id"))
    # For a join, the planner may read all addresses before it applies a page's limit.
    rows = rows.prefetch_related("address")
    # The index that has the newest deposits first serves one organisation at a time.
    owners = [Q()] if search.organisations is None else [Q(organisation=key) for key in search.organisations]
    for condition in match_words(search, _match_deposit):
        yield from (rows.filter(condition, owner) for owner in owners)


def parse_address(identifier: str) -> str:
    """Return an EVM address with its checksum, or "" if the text is none."""
    found = re.fullmatch("0x([0-9a-f]{40})", identifier.lower())
    return evm_checksum_address(bytes.fromhex(found[1])) if found else ""


def _is_hash(identifier: str) -> bool:
    return bool(re.fullmatch("0x[0-9a-f]{64}", identifier.lower()))


def _match_asset(search: Search, chain_column: str) -> Q:
    wanted = {chain_column: search.chain, "asset__iexact": search.asset}
    return Q(**{lookup: value for lookup, value in wanted.items() if value})


def _match_transfer(search: Search) -> Iterator[Q]:
    """Yield conditions for what the search index lacks, such as today's names."""
    yield Q(external_id=search.text)
    yield contains_text("description", search.text)
    yield Q(recipient__in=search.named)
    if key := parse_id(search.text):
        yield Q(pk=key)
    elif address := parse_address(search.identifier):
        yield Q(recipient=address)
        yield Q(account__in=list(Account.objects.filter(search.owner, address=address)))
    elif _is_hash(transaction_hash := search.identifier.lower()):
        yield Q(included_hash=transaction_hash)
        yield Q(pk__in=Attempt.objects.filter(transaction_hash=transaction_hash).values("transfer"))


def _match_deposit(search: Search) -> Iterator[Q]:
    text, addresses = search.text, WatchedAddress.objects.filter(search.owner)
    # A customer's id may look like anything, for example like the address of their wallet.
    yield received_by(addresses.filter(external_id__iexact=text))
    if _is_hash(search.identifier):
        yield Q(transaction_hash=search.identifier.lower())
    elif address := parse_address(search.identifier):
        yield received_by(addresses.filter(address=address.lower()))
        yield Q(sender=address)
    else:
        if key := parse_id(text):
            yield Q(pk=key)
        yield received_by(addresses.filter(contains_text("label", text)))
        yield Q(sender__in=search.named)
        yield Q(asset__iexact=text)
        yield received_by(addresses.filter(match_hex("address", *parse_ends(text), "0x")))
        yield match_hex("transaction_hash", *parse_ends(text), "0x")
        yield from _match_amount(text.removeprefix("+"))


def _match_amount(text: str) -> Iterator[Q]:
    """Yield a condition for each asset that has such an amount. A symbol is optional, as in "1,250 USDC"."""
    number, _, symbol = (text, "", "") if typed_input.amount_readings(text) else text.rpartition(" ")
    if not (readings := set(typed_input.amount_readings(number).values())):
        return
    for decimals in distinct_values(Deposit.objects.all(), "decimals"):
        for reading in readings:
            with suppress(UserInputError):
                same = Q(decimals=decimals, amount=typed_input.parse_amount(reading, decimals))
                assets = distinct_values(Deposit.objects.filter(same), "asset")
                yield from (same & Q(asset=each) for each in assets if symbol.lower() in ("", each.lower()))
