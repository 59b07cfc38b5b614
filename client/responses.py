"""Typed views of the coordinator's API responses."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

ResponseBody = Mapping[str, Any]


@dataclass(frozen=True)
class Address:
    """A receiving address of a vault, with the derivation `path` of the key that signs for it."""

    path: str
    address: str


@dataclass(frozen=True)
class Descriptors:
    """The output descriptors with which Bitcoin wallets watch one address type of a vault and build payments.

    `both` covers receiving and change addresses. `receiving` and `change` are the same two branches as
    separate descriptors, which older wallets need.
    """

    both: str
    receiving: str
    change: str


@dataclass(frozen=True)
class Explanation:
    """An explanation of a request's state (`summary`) and of what to do about it (`next`)."""

    summary: str
    next: str


@dataclass(frozen=True)
class Signature:
    """A raw signature as the signer nodes produced it. Only ECDSA signatures have a `recovery_id`."""

    path: str
    public_key: bytes
    signature: bytes
    recovery_id: int | None


@dataclass(frozen=True)
class Signed:
    """A signed payload that is ready to use. The fields that do not apply to the payload's type are empty.

    `transaction` can be broadcast. `signature` is the signature of an Ethereum text or of typed data. `psbt`
    is the PSBT with its signatures, in Base64. If `next_scheme` is not empty, the vault has more inputs of
    this PSBT to sign with that scheme: submit the PSBT again.
    """

    transaction: bytes = b""
    signature: bytes = b""
    psbt: str = ""
    next_scheme: str = ""


@dataclass(frozen=True)
class Origin:
    """What the client knows about a request or transfer from its own caller, and never from a response.

    A replacement signs these values. If they came from a compromised coordinator, cancelling one payment
    could sign the cancellation of another. They are empty for an object that was fetched by its id.
    `content_hash` is the hash of the HTTP request that created a Sign request.
    """

    external_id: str = ""
    content_hash: str = ""


class RequestData:
    """A snapshot of a request. `answer` holds the whole response body, as docs/reference/openapi.json
    describes it. `origin` is what this client signed to create the request.
    """

    origin = Origin()

    def __init__(self, answer: ResponseBody) -> None:
        self.answer = answer

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.id}: {self.type}, {self.state}>"

    @property
    def id(self) -> str:
        return str(self.answer["tss_request_id"])

    @property
    def external_id(self) -> str:
        """Return the name under which nodes know the payment: its idempotency key, or "" if it has none."""
        return str(self.answer.get("external_id") or "")

    @property
    def vault_id(self) -> str:
        return str(self.answer["vault_id"])

    @property
    def type(self) -> str:
        return str(self.answer["type"])

    @property
    def state(self) -> str:
        return str(self.answer["state"])

    @property
    def url(self) -> str:
        """Return the URL of the page on which members review and approve the request."""
        return str(self.answer["url"])

    @property
    def expires(self) -> datetime:
        return datetime.fromtimestamp(self.answer["expires_timestamp"] / 1000, UTC)

    @property
    def notes(self) -> tuple[str, ...]:
        """Return notices for approvers, such as how long a chain accepts the signed transaction."""
        return tuple(map(str, self.answer.get("notes", ())))

    @property
    def signatures(self) -> tuple[Signature, ...]:
        """Return the raw signatures in the order of the items. Empty until the request has succeeded."""
        return tuple(
            Signature(
                entry["path"],
                bytes.fromhex(entry["public_key"]),
                bytes.fromhex(entry["signature"]),
                entry.get("recovery_id"),
            )
            for entry in self.answer.get("signatures", ())
        )

    @property
    def signed(self) -> tuple[Signed, ...]:
        """Return the signed payloads in the order of the request. Empty until the request has succeeded."""
        return tuple(
            Signed(
                bytes.fromhex(entry.get("transaction", "")),
                bytes.fromhex(entry.get("signature", "")),
                entry.get("psbt", ""),
                entry.get("next_scheme", ""),
            )
            for entry in self.answer.get("signed", ())
        )

    @property
    def transaction(self) -> bytes:
        """Return the transaction, ready to broadcast. The request must have exactly one payload."""
        return self._only_signed.transaction

    @property
    def signature(self) -> bytes:
        """Return the 65-byte signature of a text or typed data. The request must have exactly one payload."""
        return self._only_signed.signature

    @property
    def psbt(self) -> str:
        """Return the PSBT with its signatures, in Base64. The request must have exactly one payload."""
        return self._only_signed.psbt

    @property
    def _only_signed(self) -> Signed:
        (payload,) = self.signed
        return payload


class TransferData:
    """A snapshot of a transfer. `answer` holds the whole response body (docs/api/transfers.md).

    `origin` has the external id that the caller gave.
    """

    origin = Origin()

    def __init__(self, answer: ResponseBody) -> None:
        self.answer = answer

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.id}: {self.amount} {self.asset}, {self.state}>"

    @property
    def id(self) -> str:
        return str(self.answer["transfer_id"])

    @property
    def external_id(self) -> str:
        """Return your id of the payment, or "" if the transfer was created without one."""
        return str(self.answer["external_id"] or "")

    @property
    def request_id(self) -> str:
        """Return the id of the newest Sign request, which is that of a speed-up or cancellation if any."""
        return str(self.answer["attempts"][-1]["tss_request_id"])

    @property
    def state(self) -> str:
        """Return the state. Only "Confirmed" means that the transfer is paid."""
        return str(self.answer["state"])

    @property
    def is_final(self) -> bool:
        return self.state in ("Confirmed", "Reverted", "Replaced", "Cancelled")

    @property
    def held(self) -> bool:
        """Return whether the transfer waits after a restore, until you repeat its creation or cancel it."""
        return bool(self.answer.get("held"))

    @property
    def reason(self) -> str:
        """Return why the transfer is in its state, and which earlier nonce it waits for."""
        delay = self.answer.get("waits_for")
        return f"{self.answer['state_reason']} {delay['reason'] if delay else ''}".strip()

    @property
    def network(self) -> str:
        """Return the Bitcoin network, or "". A Bitcoin transfer has no `chain_id`, `sender` or `nonce`."""
        return str(self.answer.get("network", ""))

    @property
    def chain_id(self) -> int:
        return int(self.answer["chain_id"])

    @property
    def sender(self) -> str:
        return str(self.answer["from"])

    @property
    def to(self) -> str:
        return str(self.answer["to"] or "")

    @property
    def asset(self) -> str:
        return str(self.answer["asset"] or "")

    @property
    def amount(self) -> Decimal:
        return Decimal(self.answer["amount"])

    @property
    def amount_received(self) -> Decimal | None:
        """Return what arrived, which is less if a token takes a fee. It is None if unpaid or unknown."""
        received = self.answer.get("amount_received")
        return None if received is None else Decimal(received)

    @property
    def settled_by(self) -> str | None:
        """Return the administrator who decided the final state, or None if the chain's evidence did."""
        label: str | None = self.answer.get("settled_by")
        return label

    @property
    def nonce(self) -> int:
        return int(self.answer["nonce"])

    @property
    def transaction_hash(self) -> str | None:
        """Return the hash, or None before signing. A speed-up changes it."""
        value: str | None = self.answer["transaction_hash"]
        return value

    @property
    def block_number(self) -> int | None:
        number: int | None = self.answer["block_number"]
        return number

    @property
    def fee_paid(self) -> Decimal | None:
        """Return the fee in the chain's coin, or None if no block has used the nonce."""
        return None if self.answer["fee_paid"] is None else Decimal(self.answer["fee_paid"])


@dataclass(frozen=True)
class Balance:
    """The balance of one asset, in whole units. `queued` is the most that unmined transfers can spend."""

    asset: str
    token_contract: str
    balance: Decimal
    queued: Decimal
    available: Decimal


@dataclass(frozen=True)
class AccountBalances:
    """The balances of an address on one chain. `error` says why all of them, or some tokens, are missing."""

    chain_id: int
    address: str
    assets: tuple[Balance, ...]
    error: str


@dataclass(frozen=True)
class Refusal:
    """Why a transfer cannot be created. `reason` is "empty", "no_gas" or "other"."""

    reason: str
    error_code: int
    error_message: str


@dataclass(frozen=True)
class Estimate:
    """What a transfer would pay and cost. The two prices are in wei.

    `max_fee`, and the `missing_gas` that the sender lacks for it, are in the chain's coin. `transfer_id`
    names the transfer that already has the external id.
    """

    amount: Decimal | None
    gas: int | None
    max_fee_per_gas: int | None
    max_priority_fee_per_gas: int | None
    max_fee: Decimal | None
    missing_gas: Decimal | None
    warnings: list[str]
    transfer_id: str | None
    refusal: Refusal | None
