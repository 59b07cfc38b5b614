"""Effects: together they are all that a signed message does, and what is not understood is Unknown.

The field `via` lists the Safes whose transactions lead to an effect, the outermost first. The bytes do not
prove that such a contract is a Safe, so people and rules must see its address.
"""

from dataclasses import dataclass

# To whom fees go: as a payment they are the most that may be taken.
NETWORK = "the network"
# Of a token, as permission to take it: any amount.
UNLIMITED = 2**256 - 1
# The year 10000, in Unix seconds.
FOR_EVER = 253_402_300_800


def end(seconds: int) -> int | None:
    """As effects have it: None for ever."""
    return seconds if seconds < FOR_EVER else None


class Unreadable(ValueError):
    """Bytes that are not what a reader reads; the message says what they are instead."""


@dataclass(frozen=True)
class Asset:
    """What can be paid on a chain.

    contract: of a token, "" for the chain's own coin; symbol: of a coin that everybody knows; decimals: None
    where the bytes do not say them; number: of one item in a collection; unsure: if the contract is a
    collection, the amount is the number of an item.
    """

    chain: str
    contract: str = ""
    symbol: str = ""
    decimals: int | None = None
    number: int | None = None
    unsure: bool = False


@dataclass(frozen=True)
class Pay:
    """to: an address in full, or NETWORK; payer: "" for the key that signs; deadline: by when it has to be
    handed in, in Unix seconds, None for no limit; rent: the amount is an upper bound for the deposit in a new
    token account on Solana, which the account's owner can withdraw."""

    asset: Asset
    amount: int
    to: str
    payer: str = ""
    deadline: int | None = None
    rent: bool = False
    via: tuple[str, ...] = ()


@dataclass(frozen=True)
class Allow:
    """`spender` may take it from now on. amount: None for everything; more: beside what it may take already;
    owner: "" for the key that signs; until: in Unix seconds, None for good; deadline: as a Pay has it."""

    asset: Asset
    amount: int | None
    spender: str
    more: bool = False
    owner: str = ""
    until: int | None = None
    deadline: int | None = None
    via: tuple[str, ...] = ()


@dataclass(frozen=True)
class Call:
    """A function of a contract that nobody here knows. selector: the first bytes of its data, in hex; caller:
    "" for the key that signs."""

    chain: str
    contract: str
    selector: str
    caller: str = ""
    via: tuple[str, ...] = ()


@dataclass(frozen=True)
class OwnerChange:
    """A change of who controls a Safe. added, removed: an owner's address, "" for none; threshold: how many
    owners must sign afterwards, None if that number stays."""

    chain: str
    safe: str
    added: str = ""
    removed: str = ""
    threshold: int | None = None
    via: tuple[str, ...] = ()


@dataclass(frozen=True)
class Text:
    """Words of others, for people: they are shown, and do nothing that is known here."""

    text: str


@dataclass(frozen=True)
class Unknown:
    """why: what is there instead of something that could be read; forbidden: it gives away an account, so
    that a node signs it by no rule but one for what nobody can read."""

    why: str
    forbidden: bool = False
    via: tuple[str, ...] = ()


Action = Pay | Allow | Call | OwnerChange | Unknown
Effect = Action | Text
