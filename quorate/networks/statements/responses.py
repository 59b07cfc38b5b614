"""Response types for statements and rates. Their names and texts appear in the OpenAPI document."""

from typing import Annotated, TypedDict

from quorate.networks.statements.source import Kind
from vaults.responses import Count, Cursors, Timestamp, Uuid, doc, one_of


class StatementFigure(TypedDict):
    amount: Annotated[str, doc("An exact decimal number, which is negative if money has left")]
    amount_base_units: str
    value: Annotated[str | None, doc("The value in `currency`; null without one, or if a rate is missing")]


class StatementAsset(TypedDict):
    """The amounts from `opening` to `unexplained` add up to `closing`."""

    asset: str | None
    token_contract: str | None
    decimals: Count
    opening: StatementFigure
    receipts: StatementFigure
    payments: StatementFigure
    fees: StatementFigure
    internal_in: StatementFigure
    internal_out: StatementFigure
    adjustments: StatementFigure
    unexplained: StatementFigure
    closing: StatementFigure
    missing_rates: Annotated[list[str], doc("The days whose rates are needed and missing")]


class StatementNetwork(TypedDict):
    network: Annotated[str, doc("Such as `chain 1` or `btc`")]
    chain_id: Annotated[int | None, doc("Null for Bitcoin")]
    name: str
    complete_from_timestamp: Annotated[Timestamp, doc("Earlier balances and movements may be missing")]
    scanned_timestamp: Annotated[Timestamp | None, doc("The block time up to which the network is scanned")]
    warnings: Annotated[list[str], doc("Why the amounts may be incomplete, or may still change")]
    assets: Annotated[list[StatementAsset], doc("The assets that have moved before the period's end")]


class Statement(TypedDict):
    vault_id: Uuid
    start_timestamp: Timestamp
    end_timestamp: Timestamp
    time_zone: str
    currency: str | None
    networks: list[StatementNetwork]


class StatementMovement(StatementFigure):
    mined_timestamp: Timestamp
    network: str
    chain_id: int | None
    block_number: Count
    asset: str | None
    token_contract: str | None
    kind: Annotated[str, one_of(*(each.value for each in Kind))]
    rate: str | None
    address: Annotated[str, doc("The vault's address")]
    counterparty: str | None
    transaction_hash: str | None
    external_id: Annotated[str | None, doc("Your id of the output, the transfer, or the receiving address")]
    description: str


class StatementMovementPage(TypedDict):
    data: list[StatementMovement]
    pagination: Cursors


class SavedRates(TypedDict):
    saved: Count


class DeletedRates(TypedDict):
    deleted: Count
