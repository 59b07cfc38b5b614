"""Details of a Sign request for its page: each message, and its signatures once they exist."""

from base64 import b64encode
from dataclasses import dataclass

from chains.decoders.effects import Text
from mpc.curves import ED25519
from mpc.xpub import path_text
from quorate.dashboard.summaries import documents_of
from quorate.dashboard.untrusted_text import Neutral, neutral
from tss.ceremonies import signatures
from tss.models import TssRequest
from wire.sign_batch import Batch
from wire.summaries.effects import sentence

# The maximum number of characters shown per message. The request's download has the full message.
_MAX_SHOWN = 4000
# A heading and a usage hint for each kind of signed output, keyed by its name in the API (docs/api.md).
_FINISHED = {
    "transaction": (
        "Ready to be sent",
        "Anybody can send it, and nobody can change it: with a program, or where the chain's block explorer"
        " says “Broadcast transaction”.",
    ),
    "signature": ("The signature, as wallets give it", ""),
    "psbt": ("The PSBT with its signatures", ""),
}


# The file extensions that Bitcoin wallets use.
FILES = {"psbt": "psbt", "transaction": "txn"}


@dataclass(frozen=True)
class SigningKey:
    """A key that signs a message.

    `key` is the public key in hex, before any tweaks. `signature` is in hex, and is "" until it has been
    made.
    """

    path: str
    key: str
    tweaks: tuple[str, ...]
    signature: str


@dataclass(frozen=True)
class Finished:
    """A ready-to-use result of signing, such as a signed transaction or PSBT.

    `what` is its heading. `value` is encoded as the chain's software expects. `file` is the extension for its
    download, or "" if a file would be of no use.
    """

    what: str
    hint: str
    value: str
    file: str


@dataclass(frozen=True)
class SignedMessage:
    """One message or payload of a Sign request.

    `effects` are sentences that describe what it does. `text` is None for binary content, which `data` shows
    in hex. `size` is in bytes. `unfinished` is true if the vault must add more signatures in another request.
    """

    keys: tuple[SigningKey, ...]
    effects: tuple[str, ...]
    text: Neutral | None
    data: str
    size: int
    finished: tuple[Finished, ...]
    unfinished: bool


def messages(request: TssRequest) -> tuple[SignedMessage, ...]:
    """Return the details of the request's messages in order, or nothing for other request types.

    Raises CanonicalError or WireError if the stored documents are corrupt.
    """
    documents = documents_of(request)
    intent, batch = documents.intent, documents.intent.sign
    if batch is None:
        return ()
    root = next(key for key in intent.expected if key.curve == batch.curve)
    signed = signatures.represent(request)
    signature_values = iter([each["signature"] for each in signed] or [""] * len(batch.items))
    all_outputs = signatures.signed(request, signed) or [{}] * len(intent.readings)
    return tuple(
        SignedMessage(
            keys=tuple(
                SigningKey(
                    path=path_text(item.path),
                    key=root.child(item.path, batch.rule).hex(),
                    # The tweaks of a payload only derive the key's own Taproot address, so they are hidden.
                    tweaks=() if batch.payloads else tuple(each.scalar.hex() for each in item.tweaks),
                    signature=next(signature_values),
                )
                for item in decoded.items
            ),
            effects=tuple(
                sentence(each, documents.book) for each in decoded.effects if not isinstance(each, Text)
            ),
            text=None if decoded.text is None else neutral(decoded.text, _MAX_SHOWN),
            data=decoded.data[: _MAX_SHOWN // 2].hex(),
            size=len(decoded.data),
            finished=tuple(
                Finished(
                    *_FINISHED[name],
                    _sent(batch, name, value),
                    FILES.get(name, "") if "psbt" in outputs else "",
                )
                for name, value in outputs.items()
                if name in _FINISHED
            ),
            unfinished="next_scheme" in outputs,
        )
        for decoded, outputs in zip(intent.readings, all_outputs, strict=True)
    )


def _sent(batch: Batch, name: str, value: str) -> str:
    """Encode a signed output as the chain's software expects it: base64, 0x-prefixed hex or unchanged."""
    if batch.curve == ED25519.name:
        return b64encode(bytes.fromhex(value)).decode()
    return f"0x{value}" if batch.hash == "keccak256" and name != "psbt" else value
