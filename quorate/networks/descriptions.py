"""What a `Reader` is asked and what it answers. Amounts in texts have their symbol, unless stated."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, NamedTuple

from django.db.models import Q, QuerySet

from chains.decoders.effects import Effect
from quorate.networks.amounts import shorten
from quorate.payments.models import BaseTransfer
from tss.models import TssRequest
from vaults.models import Vault
from wire.policy.address_book import NamedToken
from wire.typed_input import chain_name


@dataclass(frozen=True, kw_only=True)
class TransferDescription:
    """A transfer in a list. `name` is the recipient's in the address book, and `coin` pays the fees."""

    transfer: BaseTransfer
    title: str
    chain_key: str  # This is the chain as the effects of a decoder name it, or else its name.
    recipient: str
    name: str
    coin: NamedToken
    fee: str
    max_fee: str
    # A history shows these, which may be rounded. `signed` is "" if the transfer is not a plain payment.
    signed: str
    short_fee: str
    # These apply where an address's transfers form a queue.
    nonce: int | None = None
    fills_gap: bool = False
    delay: str = ""
    warnings: Sequence[str] = ()

    @property
    def chain(self) -> str:
        return chain_name(self.chain_key)


class TransferDetails(NamedTuple):
    """What only a transfer's own page shows."""

    rows: Sequence[tuple[str, object, str]]  # Each has a label, a value and the value's CSS classes.
    attempts: Sequence[tuple[Any, str, str]]  # Each has the attempt, its price and its signed transaction.
    provider_error: str
    # Each has a recipient's name, its address, an amount and an external id.
    outputs: Sequence[tuple[str, str, str, str]] = ()


class Booking(NamedTuple):
    """An attempt in the export: a row for each effect, or else one row that says `without_effects`."""

    effects: Sequence[Effect]
    received: Sequence[str]  # These amounts have arrived, for the first effects. They have no symbol.
    without_effects: str
    cells: Mapping[str, object]  # These replace the cells that the request gives.
    external_ids: Sequence[str] = ()  # The first effects have these ids of their own, or "".


class Place(NamedTuple):
    """An asset at one of a vault's addresses."""

    chain_key: str
    address: str
    path: tuple[int, ...]
    symbol: str
    decimals: int


class DepositDescription(NamedTuple):
    """What a kind of network knows about a deposit, beyond its place and the common columns."""

    sender: str = ""
    resembles: str = ""  # The sender imitates this address.
    hold_reason: str = ""
    awaits_check: bool = False  # The block is final, and the address's balance is being checked.
    without_sender: str = ""  # This explains why there is no sender.
    position_label: str = ""  # A page shows the deposit's position only under such a label.


@dataclass(frozen=True, kw_only=True)
class Search:
    """The filters that depend on the kind of network. An empty one matches everything."""

    # A search without a vault is for the deposits of `organisations`. `owner` selects rows by their `vault`.
    vault: Vault | None
    owner: Q
    organisations: Iterable[object] | None = None
    text: str = ""
    identifier: str = ""  # This is the address or the hash in a pasted link, or else the text.
    named: Iterable[str] = ()  # The address book's names of these addresses contain the text.
    # The search index has found these requests by the text, and the last ones by the addresses in `named`.
    requests: Sequence[QuerySet[TssRequest]] = ()
    named_requests: Sequence[QuerySet[TssRequest]] = ()
    chain: str = ""
    asset: str = ""
    # A text of several words has a search for each of them, which a deposit must all match.
    words: Sequence[Search] = ()


@dataclass(frozen=True)
class AddressSearch:
    """The filters of an `AddressList`, which has at most `count` rows with indexes below `below`."""

    count: int
    below: int | None
    text: str
    identifier: str
    index: int | None
    unexplained: bool


@dataclass(frozen=True, kw_only=True)
class AddressList:
    """A vault's named and funded addresses on `network`, which is "" if they serve all EVM chains."""

    network: str = ""
    name: str = ""
    kind: str  # This is the chain and the type under which a node shows the addresses.
    problem: str  # This says why no address can be allocated.
    rows: Sequence[tuple[Any, Any]]  # Each has an address and its balance. The highest index comes first.
    forms: Sequence[str] = ()  # These are the names of the console's forms that serve the addresses.
    held: QuerySet[Any] | tuple[()] = ()  # These deposits are held. The latest comes first.
    # The default template shows the details `note` and `scan`.
    template: str = "console/parts/network_addresses.html"
    details: Mapping[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class BalanceLine:
    """The balance of one asset on one chain, without symbols. It is "" if the token cannot be read.

    `queued` is also "" if nothing is queued. `addresses` has each address with a balance, and that balance.
    """

    symbol: str
    chain: str
    balance: str = ""
    queued: str = ""
    available: str = ""
    addresses: tuple[tuple[str, str], ...] = ()
    # These describe the parts of the balance that are not available, in place of `queued`.
    notes: Sequence[str] = ()
    # This is the id of the network, if its balance consists of coins that can be listed.
    coins_on: str = ""
    # This has the balance like `Total.sums`, from which the console computes `worth`.
    sums: Mapping[str, int] = field(default_factory=dict)
    worth: object = None


@dataclass(frozen=True)
class Balances:
    """The recorded balances of a vault, or of its one `address`."""

    lines: Sequence[BalanceLine] = ()
    sums: Counter[str] = field(default_factory=Counter)
    address: str = ""
    # So many transfers are queued that the lines leave out what they reserve.
    is_crowded: bool = False
    # These have each chain's name, with the snapshot of its provider or with the progress of its scan.
    sources: Sequence[tuple[str, Any]] = ()
    scans: Sequence[tuple[str, Mapping[str, Any]]] = ()
    worth: object = None


@dataclass(frozen=True)
class Total:
    """A vault's assets by symbol, with `MAX_DECIMALS`. `read_at` is the oldest reading.

    `failed` means that a refresh failed, and `is_partial` that a chain's first reading is still missing.
    """

    sums: Counter[str]
    read_at: datetime | None
    failed: bool = False
    is_partial: bool = False

    @property
    def amounts(self) -> list[str]:
        return [f"{shorten(amount)} {symbol}" for symbol, amount in self.sums.items()]
