"""What the site answers, typed."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

Answer = Mapping[str, Any]


@dataclass(frozen=True)
class Address:
    """Where a vault is paid. path: what signs for it."""

    path: str
    address: str


@dataclass(frozen=True)
class Descriptors:
    """By which programs of Bitcoin watch a vault's addresses of one kind and build payments.

    both: for receiving and change; receiving, change: the same apart, as older programs want it.
    """

    both: str
    receiving: str
    change: str


@dataclass(frozen=True)
class Explanation:
    """Why a request is where it is, and what to do."""

    summary: str
    next: str


@dataclass(frozen=True)
class Signature:
    """As the nodes made it. recovery_id: of ECDSA alone."""

    path: str
    public_key: bytes
    signature: bytes
    recovery_id: int | None


@dataclass(frozen=True)
class Signed:
    """What a signature was made for, ready to use; empty where it is something else.

    transaction: to send; signature: of a text or typed data for Ethereum; psbt: with its signatures, Base64;
    next_scheme: "" unless the vault has to sign more of this PSBT: ask for it once more.
    """

    transaction: bytes = b""
    signature: bytes = b""
    psbt: str = ""
    next_scheme: str = ""


class RequestData:
    """A request as the site last told it. answer: all of it, as docs/api.md has it."""

    def __init__(self, answer: Answer) -> None:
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
        """The page where people read and approve it."""
        return str(self.answer["url"])

    @property
    def expires(self) -> datetime:
        return datetime.fromtimestamp(self.answer["expires_timestamp"] / 1000, UTC)

    @property
    def notes(self) -> tuple[str, ...]:
        """What to know before people decide: how long a chain takes what they sign."""
        return tuple(map(str, self.answer.get("notes", ())))

    @property
    def signatures(self) -> tuple[Signature, ...]:
        """In the order of what was to be signed; none before it has succeeded."""
        return tuple(
            Signature(
                each["path"],
                bytes.fromhex(each["public_key"]),
                bytes.fromhex(each["signature"]),
                each.get("recovery_id"),
            )
            for each in self.answer.get("signatures", ())
        )

    @property
    def signed(self) -> tuple[Signed, ...]:
        """In the same order."""
        return tuple(
            Signed(
                bytes.fromhex(each.get("transaction", "")),
                bytes.fromhex(each.get("signature", "")),
                each.get("psbt", ""),
                each.get("next_scheme", ""),
            )
            for each in self.answer.get("signed", ())
        )

    @property
    def transaction(self) -> bytes:
        """Of a request that signs one thing: the transaction, ready to send."""
        return self._one.transaction

    @property
    def signature(self) -> bytes:
        """Of a request that signs one thing: the signature of a text or typed data, 65 bytes."""
        return self._one.signature

    @property
    def psbt(self) -> str:
        """Of a request that signs one thing: the PSBT with its signatures, Base64."""
        return self._one.psbt

    @property
    def _one(self) -> Signed:
        (one,) = self.signed
        return one
