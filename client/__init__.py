"""The Python client for Quorate's API, installed as the separate package `quorate_client`
(docs/api/clients.md).

The package imports nothing else from the project. It uses relative imports, because it is called `client` in
the repository and `quorate_client` when it is installed.
"""

from .asynchronous import AsyncBitcoinAccount, AsyncQuorate, AsyncRequest, AsyncTransfer, AsyncVault
from .bitcoin_account import (
    BitcoinAddressBalance,
    BitcoinBalance,
    BitcoinCoin,
    BitcoinDeposit,
    BitcoinEstimate,
)
from .blocking import BitcoinAccount, Quorate, Request, Transfer, Vault
from .deposits import AddressBalance, AllocatedAddress, Deposit, RecordedBalance, TotalBalances
from .derivation import bitcoin_address, evm_address
from .errors import (
    ApiError,
    Cancelled,
    Ended,
    Expired,
    Failed,
    NotVerified,
    QuorateError,
    Rejected,
    StillWaiting,
    TransferNotPaid,
    TransferPending,
    Unreachable,
    Unsatisfiable,
)
from .responses import (
    AccountBalances,
    Address,
    Balance,
    Descriptors,
    Estimate,
    Explanation,
    Refusal,
    Signature,
    Signed,
)
from .signing import SignedCalls
from .sweeps import Sweep, SweepSender
from .transfers import SweepResult
from .webhooks import verify_webhook

__all__ = [
    "AccountBalances",
    "Address",
    "AddressBalance",
    "AllocatedAddress",
    "ApiError",
    "AsyncBitcoinAccount",
    "AsyncQuorate",
    "AsyncRequest",
    "AsyncTransfer",
    "AsyncVault",
    "Balance",
    "BitcoinAccount",
    "BitcoinAddressBalance",
    "BitcoinBalance",
    "BitcoinCoin",
    "BitcoinDeposit",
    "BitcoinEstimate",
    "Cancelled",
    "Deposit",
    "Descriptors",
    "Ended",
    "Estimate",
    "Expired",
    "Explanation",
    "Failed",
    "NotVerified",
    "Quorate",
    "QuorateError",
    "RecordedBalance",
    "Refusal",
    "Rejected",
    "Request",
    "Signature",
    "Signed",
    "SignedCalls",
    "StillWaiting",
    "Sweep",
    "SweepResult",
    "SweepSender",
    "TotalBalances",
    "Transfer",
    "TransferNotPaid",
    "TransferPending",
    "Unreachable",
    "Unsatisfiable",
    "Vault",
    "bitcoin_address",
    "evm_address",
    "verify_webhook",
]
