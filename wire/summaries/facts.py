"""The rows and sections of an approval summary, which the web console and the node's page both display."""

from dataclasses import dataclass

NOT_IN_BOOK = "Not in the address book"
NO_PROOF = (
    "A description is not a proof of effect. It only labels the arguments, and the contract may do something"
    " else."
)


@dataclass(frozen=True)
class DescriptionRow:
    """A value with a label from a descriptor. `depth` counts the nested calls around it.

    `warning` comes from the address book, and never from the descriptor.
    """

    label: str
    value: str
    warning: str = ""
    depth: int = 0


@dataclass(frozen=True)
class CallDescription:
    """A call or an EIP-712 message as the descriptor of a contract in the address book presents it.

    * `contract` is the contract's name. The other texts come from the descriptor, and are untrusted.
    * `sentence` is the intent with values in it, or "".
    * `problem` says why the descriptor could not be applied. `fields` then has the arguments, if any.
    * `omitted` has the addresses outside the address book that no field shows.
    * `arguments` has all arguments of `function`, whatever the descriptor hides.
    * `call_hash` identifies the call that is described, and is "" for a message.
    """

    contract: str
    intent: str = ""
    sentence: str = ""
    function: str = ""
    problem: str = ""
    fields: tuple[DescriptionRow, ...] = ()
    omitted: tuple[DescriptionRow, ...] = ()
    arguments: tuple[DescriptionRow, ...] = ()
    caution: str = NO_PROOF
    call_hash: str = ""


@dataclass(frozen=True)
class Fact:
    """One labelled row of a summary. Pages leave out the parts that are empty.

    * `address` is a full address, key or id. Pages show it on its own line.
    * `warning` concerns this row only, such as "Not in the address book".
    * `text` is untrusted text that is signed, and `data` holds signed bytes in hex. Both are complete.
    * `leads` is true for the first row of an action.
    * `description` describes the call that causes the rows above. Pages set it apart from them.
    """

    label: str
    value: str = ""
    address: str = ""
    warning: str = ""
    text: str = ""
    data: str = ""
    leads: bool = False
    description: CallDescription | None = None


@dataclass(frozen=True)
class FactSection:
    """The rows of a whole request, which have no heading, or the rows of one message in a batch."""

    heading: str
    facts: tuple[Fact, ...]


@dataclass(frozen=True)
class SummaryWarning:
    """A warning about a whole request. `severe` means that an approval may lose funds."""

    text: str
    severe: bool = False
