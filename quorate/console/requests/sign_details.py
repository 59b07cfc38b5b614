"""Details of a Sign request for its page: each message, and its signatures once they exist."""

from base64 import b64encode
from dataclasses import dataclass

from chains.decoders.effects import TextEffect
from mpc.curves import ED25519
from mpc.xpub import path_text
from tss.ceremonies import signatures
from tss.models import TssRequest
from tss.reports.summaries import load_documents
from vaults.untrusted_text import SanitizedText, sanitize_text
from wire.intents.payloads import DecodedPayload
from wire.intents.sign_batch import SignBatch
from wire.summaries.descriptions import Describer, find_described
from wire.summaries.effects import describe_effect
from wire.summaries.senders import find_origin

# The maximum number of characters shown per message. The request's download has the full message.
_MAX_SHOWN = 4000
# A heading and a usage hint for each kind of signed output, keyed by its name in the API
# (docs/reference/signing.md).
_OUTPUT_LABELS = {
    "transaction": (
        "Signed transaction",
        "Anyone can broadcast this transaction, and nobody can change it. Use a wallet, a script or the "
        "“Broadcast transaction” page of a block explorer.",
    ),
    "signature": ("Signature in wallet format", ""),
    "psbt": ("Signed PSBT", ""),
}


# The file extensions that Bitcoin wallets use.
FILE_EXTENSIONS = {"psbt": "psbt", "transaction": "txn"}


@dataclass(frozen=True)
class SigningKeyDetails:
    """A key that signs a message.

    `key` is the public key in hex, before any tweaks. `signature` is in hex, and is "" until it has been
    made.
    """

    path: str
    key: str
    tweaks: tuple[str, ...]
    signature: str


@dataclass(frozen=True)
class SignedOutput:
    """A ready-to-use result of signing, such as a signed transaction or PSBT.

    `what` is its heading. `value` is encoded as the chain's software expects. `file` is the extension for its
    download, or "" if a file would be of no use.
    """

    what: str
    hint: str
    value: str
    file: str


@dataclass(frozen=True)
class MessageDetails:
    """One message or payload of a Sign request.

    `effects` are sentences that describe what it does. `text` is None for binary content, which `data` shows
    in hex. `size` is in bytes. `unfinished` is true if the vault must add more signatures in another request.
    """

    keys: tuple[SigningKeyDetails, ...]
    effects: tuple[str, ...]
    text: SanitizedText | None
    data: str
    size: int
    finished: tuple[SignedOutput, ...]
    unfinished: bool


def load_message_details(request: TssRequest) -> tuple[MessageDetails, ...]:
    """Return the details of the request's messages in order, or nothing for other request types.

    Raises CanonicalError or WireError if the stored documents are corrupt.
    """
    documents = load_documents(request)
    intent, batch = documents.intent, documents.intent.sign
    if batch is None:
        return ()
    root = next(key for key in intent.expected if key.curve == batch.curve)
    signed = signatures.serialize_signatures(request)
    signature_values = iter([entry["signature"] for entry in signed] or [""] * len(batch.items))
    all_outputs = signatures.assemble_signed_payloads(request, signed) or [{}] * len(intent.decoded_payloads)
    describer = Describer(documents.book)

    def describe_effects(decoded: DecodedPayload) -> tuple[str, ...]:
        descriptions = describer.describe_payload(decoded, find_origin(batch, root, decoded).address)
        described = find_described(decoded.effects, descriptions)
        return tuple(
            describe_effect(effect, documents.book, is_described=position in described)
            for position, effect in enumerate(decoded.effects)
            if not isinstance(effect, TextEffect)
        )

    return tuple(
        MessageDetails(
            keys=tuple(
                SigningKeyDetails(
                    path=path_text(item.path),
                    key=root.child_key(item.path, batch.derivation_rule).hex(),
                    # The tweaks of a payload only derive the key's own Taproot address, so they are hidden.
                    tweaks=() if batch.payloads else tuple(tweak.scalar.hex() for tweak in item.tweaks),
                    signature=next(signature_values),
                )
                for item in decoded.items
            ),
            effects=describe_effects(decoded),
            text=None if decoded.text is None else sanitize_text(decoded.text, _MAX_SHOWN),
            data=decoded.data[: _MAX_SHOWN // 2].hex(),
            size=len(decoded.data),
            finished=tuple(
                SignedOutput(
                    *_OUTPUT_LABELS[name],
                    _encode_for_chain(batch, name, value),
                    FILE_EXTENSIONS.get(name, ""),
                )
                for name, value in outputs.items()
                if name in _OUTPUT_LABELS
            ),
            unfinished="next_scheme" in outputs,
        )
        for decoded, outputs in zip(intent.decoded_payloads, all_outputs, strict=True)
    )


def _encode_for_chain(batch: SignBatch, name: str, value: str) -> str:
    """Encode a signed output as the chain's software expects it: base64, 0x-prefixed hex or unchanged."""
    if batch.curve == ED25519.name:
        return b64encode(bytes.fromhex(value)).decode()
    return f"0x{value}" if batch.hash == "keccak256" and name != "psbt" else value
