"""The unspent coins of an account: which are final, reserved or frozen, and the balance that they make."""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Any

from django.db.models import Case, Exists, Model, OuterRef, Q, QuerySet, Subquery, Sum, Value, When

from chains.bitcoin.key_finder import P2WPKH
from chains.bitcoin.spend import BitcoinSpend
from chains.bitcoin.transaction import TxOutput
from chains.bitcoin.transfers import DUST, MAX_CHANGE_OUTPUTS, NETWORKS, fee_at
from mpc.signing import MAX_ITEMS
from quorate.bitcoin import accounts
from quorate.bitcoin.blocks import format_outpoint
from quorate.bitcoin.models import (
    BitcoinAccount,
    BitcoinAttempt,
    BitcoinTransfer,
    Coin,
    FrozenCoin,
    NetworkCursor,
    PsbtInput,
)
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import OPEN_STATES, AttemptState
from tss.documents import parse_intent
from tss.models import OPEN_STATES as OPEN_REQUEST_STATES
from tss.models import State, TssRequest
from vaults.errors import wrong_state
from wire.intents.sign_batch import MAX_PSBT_BYTES

# For a longer list, Postgres may prefer reading the whole table to using its index.
_LOOKUP_SIZE = 250
# Transfers spend only this type, because its transaction id is known before signing.
IS_SELECTABLE_TYPE = Q(address__purpose=P2WPKH.purpose)
STATES = ("available", "reserved", "frozen", "pending", "other_types")
# These are the most bytes that an input adds to a PSBT besides its parent, and that an output adds.
_INPUT_BYTES, _OUTPUT_BYTES = 150, 100
# No address has a longer script than Taproot's and P2WSH's.
_LONGEST_PAYMENT = (TxOutput(0, bytes(34)),)


@dataclass(frozen=True)
class Balance:
    """The four parts of a balance in satoshis. `pending_change` and `frozen` are within `reserved`."""

    available: int = 0
    reserved: int = 0
    pending: int = 0
    other_types: int = 0
    pending_change: int = 0
    frozen: int = 0

    @property
    def total(self) -> int:
        return self.available + self.reserved + self.pending + self.other_types


def look_up[M: Model](rows: QuerySet[M], column: str, values: Iterable[object]) -> Iterator[M]:
    """Yield the rows that have one of any number of values in an indexed column."""
    remaining = iter(values)
    while chunk := list(islice(remaining, _LOOKUP_SIZE)):
        yield from rows.filter(**{f"{column}__in": chunk})


def is_final(cursor: NetworkCursor) -> Q:
    """Return the condition that a coin or a deposit is final."""
    return Q(block_number__lte=cursor.final_number, matures_in_block__lte=cursor.tip_number)


def select_unspent(account: BitcoinAccount, pool: str = "", source: str = "") -> QuerySet[Coin]:
    """Select the unspent coins of the account, or only those of a pool or of the script `source`."""
    rows = account.coins.filter(spent_by=None, awaits_rescan=False)
    return rows.filter(Q(pool=pool) if pool else Q(), Q(address__script=source) if source else Q())


def sum_by_address(account: BitcoinAccount) -> Subquery:
    """Return the expression for an address's balance, which is null if the address has no coins."""
    own = select_unspent(account).filter(address=OuterRef("pk")).values("address")
    return Subquery(own.annotate(total=Sum("amount")).values("total"))


def select_open_attempts(account: BitcoinAccount) -> QuerySet[BitcoinAttempt]:
    """Select the attempts that reserve coins. A held transfer keeps the coins of its withdrawn request."""
    rows = BitcoinAttempt.objects.filter(transfer__account=account, transfer__state__in=OPEN_STATES)
    return rows.exclude(state=AttemptState.VOID, transfer__held=False)


def load_reservations(account: BitcoinAccount, without: BitcoinTransfer | None = None) -> dict[str, str]:
    """Return the name of the transfer or the request that has reserved each outpoint."""
    may_be_signed = Q(request__state__in=(*OPEN_REQUEST_STATES, State.SUCCEEDED)) | Q(
        request__ceremonies__isnull=False
    )
    uploads = PsbtInput.objects.filter(may_be_signed, vault=account.vault_id)
    return {each.outpoint: f"request {each.request_id}" for each in uploads} | _load_transfers_coins(
        account, without
    )


def _load_transfers_coins(account: BitcoinAccount, without: BitcoinTransfer | None = None) -> dict[str, str]:
    rows = select_open_attempts(account).exclude(Q(transfer=without) if without else Q())
    return {
        outpoint: f"transfer {pk}"
        for pk, inputs in rows.values_list("transfer", "inputs")
        for outpoint in inputs
    }


def list_outpoints(spend: BitcoinSpend) -> list[str]:
    return [format_outpoint(each.txid, each.index) for each in spend.psbt.transaction.inputs]


def _select_freezes(account: BitcoinAccount) -> QuerySet[FrozenCoin]:
    return FrozenCoin.objects.filter(vault=account.vault_id, outpoint=OuterRef("outpoint"))


def _classify(account: BitcoinAccount, reserved: Collection[str]) -> Case:
    """Return the expression for the one of `STATES` in which an unspent coin is."""
    return Case(
        When(Exists(_select_freezes(account)), then=Value("frozen")),
        When(outpoint__in=reserved, then=Value("reserved")),
        When(~is_final(accounts.get_cursor(account.network)), then=Value("pending")),
        When(IS_SELECTABLE_TYPE, then=Value("available")),
        default=Value("other_types"),
    )


def select_described(account: BitcoinAccount, reserved: Collection[str]) -> QuerySet[Any]:
    """Select the unspent coins with their `state` and `frozen_reason`. Raises `ProviderUnavailable`."""
    reason = Subquery(_select_freezes(account).values("reason"))
    rows = select_unspent(account).prefetch_related("address__account")
    return rows.annotate(state=_classify(account, reserved), frozen_reason=reason)


def select_spendable(
    account: BitcoinAccount, rate: int, reserved: Collection[str], pool: str = "", source: str = ""
) -> QuerySet[Coin]:
    """Select the available coins that are worth more than their fee. Raises `ProviderUnavailable`."""
    rows = select_unspent(account, pool, source).filter(
        is_final(accounts.get_current_cursor(account.network)),
        IS_SELECTABLE_TYPE,
        ~Exists(_select_freezes(account)),
        amount__gt=fee_at(rate, 2, ()) - fee_at(rate, 1, ()),
    )
    return rows.exclude(outpoint__in=reserved)


def list_pools(rows: QuerySet[Coin]) -> Iterator[str]:
    """Yield the vault's own pool, and then the others of these coins, of which the richest comes first."""
    yield ""
    pools = rows.exclude(pool="").values("pool").annotate(total=Sum("amount"))
    yield from pools.order_by("-total", "pool").values_list("pool", flat=True)


def list_fitting(
    rows: QuerySet[Coin], payments: int, chosen: Sequence[Coin] = (), count: int = MAX_ITEMS
) -> list[Coin]:
    """Return up to `count` of the ordered rows that fit into one PSBT beside the chosen coins."""
    free = MAX_PSBT_BYTES - _OUTPUT_BYTES * (payments + MAX_CHANGE_OUTPUTS + 1) - _INPUT_BYTES
    free -= sum(each.parent.size + _INPUT_BYTES for each in chosen)
    found, count = list[Coin](), min(count, MAX_ITEMS - len(chosen))
    rows = rows.select_related("parent").defer("parent__raw")
    while (wanted := count - len(found)) > 0:
        fitting = rows.filter(parent__size__lte=free).exclude(pk__in=[each.pk for each in (*chosen, *found)])
        for coin in (batch := list(fitting[:wanted])):
            if coin.parent.size <= free:
                found.append(coin)
                free -= coin.parent.size + _INPUT_BYTES
        if len(batch) < wanted:
            break
    return found


def find_largest_payment(account: BitcoinAccount, rate: int) -> int:
    """Return the most that a new transfer can pay to one outside address of any type at this fee rate."""
    try:
        rows = select_spendable(account, rate, load_reservations(account))
    except ProviderUnavailable:
        return 0
    options = (list_fitting(rows.filter(pool=each).order_by("-amount"), 1) for each in list_pools(rows))
    most = max(add_up(each) - fee_at(rate, len(each), _LONGEST_PAYMENT) for each in islice(options, 2))
    return most if most >= DUST else 0


def add_up(items: Iterable[Coin | TxOutput]) -> int:
    return sum(each.amount for each in items)


def require_not_frozen(account: BitcoinAccount, outpoints: Collection[str]) -> None:
    """Raise ServiceError 2029 if one of the coins is frozen. The account must be locked."""
    if frozen := FrozenCoin.objects.filter(vault=account.vault_id, outpoint__in=outpoints).first():
        raise wrong_state(f"The coin {frozen} is frozen. Unfreeze it if it may be spent.")


def load_balance(account: BitcoinAccount, pool: str = "", source: str = "") -> Balance:
    """Return the balance of `select_unspent`. Raises `ProviderUnavailable` before the first scan."""
    reserved, unspent = load_reservations(account), select_unspent(account, pool, source)
    parts = unspent.annotate(part=_classify(account, reserved)).values_list("part")
    sums = Counter(dict(parts.annotate(Sum("amount"))))
    # Clients of 0.6.0 expect that their four parts add up to the balance.
    sums["reserved"] += sums["frozen"]
    unmined = select_open_attempts(account).filter(
        transfer__anchor__in=unspent.filter(outpoint__in=reserved).values("outpoint")
    )
    for change in dict(unmined.values_list("transfer__anchor", "change")).values():
        sums["pending_change"] += sum(amount for _, amount in change)
    return Balance(**sums)


def reserve_uploaded(request: TssRequest, **_: Any) -> None:
    """Receive `tss.signals.psbt_uploaded`. Raises ServiceError 2029 for a frozen or a transfer's coin."""
    rows = BitcoinAccount.objects.filter(vault=request.vault_id).select_for_update(no_key=True).order_by("pk")
    spends = [
        each for each in parse_intent(request.intent).decoded_payloads if isinstance(each, BitcoinSpend)
    ]
    outpoints = [outpoint for each in spends for outpoint in list_outpoints(each)] if rows else []
    for account in rows:
        require_not_frozen(account, outpoints)
        reserved = _load_transfers_coins(account)
        if taken := next((each for each in outpoints if each in reserved), None):
            raise wrong_state(f"The coin {taken} is reserved for {reserved[taken]}. Spend other coins.")
        # Nodes accept change on more addresses of the other types than are always watched.
        for key in {key for each in spends for key in each.change if key}:
            if key.path[:-2] == (key.kind.purpose, NETWORKS[account.network].coin, 0):
                place = {"purpose": key.kind.purpose, "branch": key.path[-2], "index": key.path[-1]}
                account.addresses.get_or_create(
                    defaults={"script": key.kind.script(key.public).hex()}, **place
                )
    PsbtInput.objects.bulk_create(
        PsbtInput(vault_id=request.vault_id, request_id=request.pk, outpoint=each) for each in outpoints
    )
