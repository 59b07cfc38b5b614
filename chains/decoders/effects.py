"""Effects, the results of decoding. Together they describe everything that a signed message does.

Whatever a decoder does not understand becomes `UnknownEffect`. The field `via` lists the Safes whose
transactions lead to an effect, outermost first. The bytes do not prove that such a contract is a Safe, so
people and rules must see its address.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace

# The recipient of fees. The amount of such a payment is the maximum that can be charged.
NETWORK = "the network"
# The token allowance that permits any amount.
UNLIMITED = 2**256 - 1
# The year 10000, in Unix seconds.
FOREVER = 253_402_300_800


def deadline_or_none(seconds: int) -> int | None:
    """Return a deadline in Unix seconds, or None if it is so late that it never expires."""
    return seconds if seconds < FOREVER else None


class DecodeError(ValueError):
    """A decoder cannot decode its input. The message is a lower-case clause that says why."""


class SmartAccount(str):
    """The address in `via` of an ERC-4337 account. Any other address there is a Safe's."""


def account_kind(address: str) -> str:
    """Return what people call an account in `via`."""
    return "smart account" if isinstance(address, SmartAccount) else "Safe"


@dataclass(frozen=True)
class Asset:
    """A coin, token or NFT on a chain.

    `contract` is a token's contract, or "" for the native coin. `symbol` is set only for the coins that no
    address book can rename. `decimals` is None if the signed bytes do not state it. `number` is the token id
    of an NFT. `unsure` means that the contract could be an NFT collection, in which case the amount is a
    token id.
    """

    chain: str
    contract: str = ""
    symbol: str = ""
    decimals: int | None = None
    number: int | None = None
    unsure: bool = False


@dataclass(frozen=True)
class PaymentEffect:
    """A payment or a network fee.

    `to` is a full address or `NETWORK`, and `payer` is "" for the signing key. `deadline` is the last time at
    which the signature can be submitted, in Unix seconds, or None for no limit. `rent` means that the amount
    is an upper bound for the deposit in a new Solana token account, which the account's owner can withdraw.
    `data` is the call data for the token's contract if a Safe makes the call, so that it can be described.
    `memos` are all memos that the recipient gets with the payment.
    """

    asset: Asset
    amount: int
    to: str
    payer: str = ""
    deadline: int | None = None
    rent: bool = False
    via: tuple[str, ...] = ()
    data: bytes = field(default=b"", compare=False, repr=False)
    memos: tuple[str, ...] = ()


@dataclass(frozen=True)
class AllowanceEffect:
    """An allowance that lets `spender` take an asset from now on.

    `amount` is None for everything. `more` means that the amount is added to the existing allowance. `owner`
    is "" for the signing key. `until` is the end of the allowance in Unix seconds, or None if it never ends.
    `deadline` and `data` have the same meaning as in `PaymentEffect`.
    """

    asset: Asset
    amount: int | None
    spender: str
    more: bool = False
    owner: str = ""
    until: int | None = None
    deadline: int | None = None
    via: tuple[str, ...] = ()
    data: bytes = field(default=b"", compare=False, repr=False)


@dataclass(frozen=True)
class ContractCallEffect:
    """A call of a contract function that no decoder knows.

    `selector` is the start of the call data in hex, and `caller` is "" for the signing key. An EVM call also
    has its whole `data`, and the `value` in the native coin that it sends. A `PaymentEffect` before the call
    reports that value too, so it must not be counted twice. `with_signer` sets `signer`.
    """

    chain: str
    contract: str
    selector: str
    caller: str = ""
    via: tuple[str, ...] = ()
    data: bytes = field(default=b"", compare=False)
    value: int = field(default=0, compare=False)
    signer: str = field(default="", compare=False)

    @property
    def account(self) -> str:
        return self.caller


@dataclass(frozen=True)
class Party:
    """An account that gets funds or rights in an operation.

    `role` is a lower-case noun, such as "receiver", "validator" or "withdraw authority". `own` means that the
    address is the signing key's, or that of the Safe that acts. `receives` means that the operation's amount
    goes to this party.
    """

    role: str
    address: str
    own: bool = False
    receives: bool = False


@dataclass(frozen=True)
class OperationEffect:
    """A known operation that is not a plain payment, such as wrapping, staking or closing an account.

    * `action` is a lower-case verb phrase that the amount can follow, such as "stake". It is never free text.
    * `amount` is None if the signed bytes do not state it. `asset` is None if they do not name it.
    * `parties` lists everybody who gets funds or rights. Each must be the vault or a listed recipient for the
      operation to fit a rule (`wire.policy.operations`).
    * `outgoing` means that the amount leaves the account even if all parties are the account itself.
    * `contract` is a contract that only appears to follow a standard, so the address book must list it.
      `data`, `value` and `signer` are as in `ContractCallEffect`, but no payment reports the value.
    * `details` are labelled addresses or numbers that need no check, such as a stake account.
    * `account` is the account that acts, or "" for the signing key.
    * `is_secondary` means that the operation only prepares another action, which a title names instead.
    """

    chain: str
    action: str
    asset: Asset | None = None
    amount: int | None = None
    parties: tuple[Party, ...] = ()
    outgoing: bool = False
    contract: str = ""
    details: tuple[tuple[str, str], ...] = ()
    account: str = ""
    via: tuple[str, ...] = ()
    data: bytes = field(default=b"", compare=False)
    is_secondary: bool = False
    value: int = field(default=0, compare=False)
    signer: str = field(default="", compare=False)

    @property
    def other_parties(self) -> tuple[Party, ...]:
        return tuple(party for party in self.parties if not party.own)

    @property
    def spends(self) -> bool:
        """Return whether the amount counts towards limits. Funds that only return to the account do not."""
        return self.outgoing or any(party.receives for party in self.other_parties)


@dataclass(frozen=True)
class DetailEffect:
    """A signed detail that moves nothing, such as a suffix of call data. It is shown, and rules ignore it.

    `label` is a lower-case noun phrase. `value` is hex, an address or a number, and is never free text.
    """

    label: str
    value: str
    via: tuple[str, ...] = ()


@dataclass(frozen=True)
class OwnerChangeEffect:
    """A change of who controls a Safe.

    `added` and `removed` are owners' addresses, or "" for none. `threshold` is the number of owners who must
    sign afterwards, or None if that number does not change.
    """

    chain: str
    safe: str
    added: str = ""
    removed: str = ""
    threshold: int | None = None
    via: tuple[str, ...] = ()


@dataclass(frozen=True)
class Login:
    """A request to sign in to a site (ERC-4361).

    `origin` is the domain of the website in lower case, with its scheme unless that is https. `is_plain`
    means that the message names no other site as its subject and delegates no rights. `own` means that
    `account` is the address of the signing key.
    """

    origin: str
    account: str
    is_plain: bool
    own: bool = False


@dataclass(frozen=True)
class TextEffect:
    """Untrusted text that is signed. It is shown to approvers and has no known effect on a chain.

    `is_memo` means that the text is part of a transaction, and not a message of its own.
    """

    text: str
    is_memo: bool = False
    login: Login | None = None


@dataclass(frozen=True)
class UnknownEffect:
    """Content that could not be decoded, which `why` describes.

    `forbidden` means that the content could give away an account. A node then signs it only under a rule that
    allows blind signing.
    """

    why: str
    forbidden: bool = False
    via: tuple[str, ...] = ()


Action = (
    PaymentEffect
    | AllowanceEffect
    | OperationEffect
    | ContractCallEffect
    | OwnerChangeEffect
    | DetailEffect
    | UnknownEffect
)
Effect = Action | TextEffect


def with_signer(effects: Iterable[Effect], find_signer: Callable[[], str]) -> tuple[Effect, ...]:
    """Return the effects, in which the signing key's own address is marked.

    A transaction does not say which key signs it. `find_signer` derives that, and plain payments skip it.
    """

    def mark(effect: Effect) -> Effect:
        if isinstance(effect, ContractCallEffect):
            return replace(effect, signer=find_signer())
        if isinstance(effect, OperationEffect):
            signer = find_signer()
            parties = (replace(each, own=each.own or each.address == signer) for each in effect.parties)
            return replace(effect, parties=tuple(parties), signer=signer)
        if isinstance(effect, TextEffect) and effect.login:
            return replace(effect, login=replace(effect.login, own=effect.login.account == find_signer()))
        return effect

    return tuple(map(mark, effects))
