"""Response types in Cobo's format. Their names and `doc()` texts are public, as in `vaults.responses`."""

from typing import Annotated, Any, NotRequired, TypedDict

from quorate.cobo import statuses
from quorate.payments.responses import TransferDelay
from vaults.responses import Timestamp, Uuid, doc, one_of

TYPES = ("Deposit", "Withdrawal", "ContractCall", "MessageSign")
CALLBACK_STATUSES = ("Approved", "Denied", "Failed")
_Status = Annotated[str, one_of(*statuses.NAMES)]
_Variant = Annotated[dict[str, Any], doc("The fields depend on the type, as in Cobo's API")]


class CoboWallet(TypedDict):
    wallet_id: Uuid
    wallet_type: str
    wallet_subtype: str
    name: str
    org_id: Uuid
    vault_id: Uuid
    vault_name: str


class CoboAddress(TypedDict):
    address: str
    chain_id: str
    path: str
    encoding: NotRequired[str]


class CoboAddressValidity(TypedDict):
    validity: bool


class CoboChain(TypedDict):
    chain_id: str
    symbol: str
    caip2_chain_id: str
    require_memo: bool


class CoboToken(TypedDict):
    token_id: str
    chain_id: str
    symbol: str
    decimal: int
    token_address: str | None
    fee_token_id: str
    can_deposit: bool
    can_withdraw: bool


class CoboTokenBalance(TypedDict):
    token_id: str
    balance: Annotated[dict[str, str], doc("The amounts total, available, pending, locked and frozen")]


class CoboFeeEstimate(TypedDict):
    fee_type: str
    token_id: str
    slow: _Variant
    recommended: _Variant
    fast: _Variant


class CoboSubmission(TypedDict):
    request_id: str
    transaction_id: Uuid
    status: _Status


class CoboTransaction(TypedDict):
    transaction_id: Uuid
    cobo_id: Uuid
    wallet_id: Uuid
    type: Annotated[str, one_of(*TYPES)]
    status: _Status
    chain_id: str
    source: _Variant
    destination: _Variant
    initiator_type: str
    created_timestamp: Timestamp
    updated_timestamp: Timestamp
    creditable: Annotated[
        bool, doc("Credit once for each id, when this is true and the status is `Completed`")
    ]
    not_creditable_reason: NotRequired[Annotated[str, doc("As in a deposit of the native API")]]
    request_id: NotRequired[str]
    token_id: NotRequired[str]
    sub_status: NotRequired[str]
    failed_reason: NotRequired[str]
    state_reason: NotRequired[Annotated[str, doc("Quorate's explanation of any status")]]
    waits_for: NotRequired[TransferDelay]
    held: NotRequired[Annotated[bool, doc("After a restore, it waits until you repeat or cancel its order")]]
    description: NotRequired[str]
    category: NotRequired[list[str]]
    cobo_category: NotRequired[list[str]]
    transaction_hash: NotRequired[str]
    block_info: NotRequired[dict[str, int | str]]
    raw_tx_info: NotRequired[dict[str, int]]
    fee: NotRequired[_Variant]
    replacement: NotRequired[_Variant]
    result: NotRequired[_Variant]


class CoboCallbackMessage(TypedDict):
    id: Uuid
    request_id: str
    transaction_id: Uuid
    wallet_id: Uuid
    url: str
    data: CoboTransaction
    status: Annotated[str, one_of(*CALLBACK_STATUSES)]
    result: str | None
    created_timestamp: Timestamp
    updated_timestamp: Timestamp
