"""The operator's steps for key import and export: loading private keys, and receiving exported ones."""

from base64 import b64decode
from binascii import Error as Base64Error
from collections.abc import Sequence

from nacl.utils import random

from mpc.certificate import Certificate
from mpc.errors import MPCError
from mpc.export import ExportContext, open_export
from mpc.sealing import KEY_SIZE, public_key
from mpc.signing import EXPORT as EXPORT_PROTOCOL
from mpc.xprv import ExtendedPrivateKey
from signers.errors import NodeError
from signers.private_key_formats import ParsedPrivateKey
from signers.rooms.key_store import RoomKeyStore
from signers.store.tables.waiting_keys import EXPORT, IMPORT, WaitingKey, import_name
from signers.workflow.node import SignerNode
from wire.ceremonies.envelope import Envelope, EnvelopeError
from wire.codec.canonical_json import CanonicalError, parse_json
from wire.codec.fields import FieldReader, WireError
from wire.holders.manifest import MAX_PARTICIPANTS
from wire.intents.intent import CURVES, ExpectedKey, Intent
from wire.intents.key_import_export import ExportRecipient
from wire.wallets.wallet_order import DOMAIN as WALLET

MAX_PACKAGE_BYTES = 4 << 20


def load_keys_for_import(
    node: SignerNode, vault_id: str, private_keys: Sequence[ParsedPrivateKey]
) -> tuple[ExpectedKey, ...]:
    """Store private keys, one for each curve, for an Import into a vault. Return the public keys that the
    request must name.

    Loading the same keys again changes nothing and returns the same result.
    """
    private_keys = sorted(private_keys, key=lambda key: CURVES.index(key.curve))
    keys = tuple(
        ExpectedKey(key.curve, key.public_key, key.chain_code or _derive_chain_code(node, vault_id, key))
        for key in private_keys
    )
    _store_key(
        node, import_name(vault_id, keys), IMPORT, vault_id, b"".join(key.secret for key in private_keys)
    )
    return keys


def _derive_chain_code(node: SignerNode, vault_id: str, key: ParsedPrivateKey) -> bytes:
    # A key without a chain code has had no child keys, so any chain code will do if all holders use the same
    # one.
    return node.data_key.mac("quorate/imported-chain-code/v1", vault_id.encode(), key.secret)


def find_key_uses(node: SignerNode, key: ParsedPrivateKey) -> list[str]:
    """Return a description of each vault, pending Import, API key or wallet on this node that already has
    this key.
    """
    store, public = node.store, key.public_key
    vaults = (record.anchor for record in store.anchors.all())
    uses = [
        f"Vault {anchor.vault_id} already has this key."
        for anchor in vaults
        if public in (root.root_key for root in anchor.root_keys)
    ]
    uses += [
        f"This key is already loaded for an import into vault {waiting.vault_id}."
        for waiting in store.private_keys.all()
        if waiting.purpose == IMPORT and key.secret in waiting.open(node.identity.node_id, node.data_key)
    ]
    for domain, kind in (("local", "Key {0.key_id} of this node's API"), (WALLET, "Wallet {0.owner}")):
        keys = RoomKeyStore(store.database, node.data_key, domain=domain, holder=node.identity.node_id)
        uses += [f"{kind.format(room_key)} already has this key." for room_key in keys.with_root_key(public)]
    return list(dict.fromkeys(uses))


def create_export_recipient(node: SignerNode, vault_id: str) -> ExportRecipient:
    """Generate and store a key that decrypts one Export of a vault. Return the signed recipient for the
    request.
    """
    private_key = random(KEY_SIZE)
    key = public_key(private_key)
    _store_key(node, key.hex(), EXPORT, vault_id, private_key)
    card = node.store.card()
    return ExportRecipient.sign(
        node.identity.sign,
        vault_id=vault_id,
        signing_key=card.signing_key,
        encryption_key=card.encryption_key,
        key=key,
    )


def _store_key(node: SignerNode, name: str, purpose: str, vault_id: str, secret: bytes) -> None:
    key = WaitingKey(name, purpose, vault_id, node.store.now())
    node.store.private_keys.add(key.seal(secret, node.identity.node_id, node.data_key))


def erase_waiting_key(node: SignerNode, name: str) -> None:
    """Erase the waiting key whose name begins with `name`. Raises NodeError unknown_key."""
    matching = [key for key in node.store.private_keys.all() if key.name.startswith(name)]
    if len(matching) != 1:
        raise NodeError(
            "unknown_key",
            f"{len(matching)} stored import or export keys start with {name}, but exactly one must match",
        )
    with node.store.database.transaction():
        node.store.private_keys.erase(matching[0].name)
        node.store.scrub_later()


def open_export_package(node: SignerNode, package: bytes) -> tuple[ExtendedPrivateKey, ...]:
    """Decrypt the root private keys in an Export's package.

    The coordinator gives the package to anybody who may see the request. The keys are returned only if they
    match the intent, and the vault's trust anchor if this node knows it. Raises NodeError: bad_package,
    other_recipient, key_mismatch, bad_share.
    """
    intent, certificate, envelopes = _parse_package(package)
    recipient, source = intent.export, intent.source
    if recipient is None or source is None:
        raise NodeError("bad_package", "the package does not belong to an Export request")
    waiting = node.store.private_keys.get(recipient.key.hex())
    if waiting is None:
        raise NodeError(
            "other_recipient",
            f"the package is encrypted for a key of node {recipient.node_id}, and this node does not have"
            " that key",
        )
    if ExpectedKey.of(certificate.statement) != intent.expected:
        raise NodeError("key_mismatch", "the package's certificate has different root keys than its request")
    anchor = node.store.anchors.get(intent.vault_id, node.data_key)
    if anchor is not None and anchor.anchor.root_keys != intent.expected:
        raise NodeError(
            "key_mismatch", "the package has different root keys than this node's trust anchor for the vault"
        )
    context = ExportContext(
        intent.domain, intent.digest(), source.certificate_hash, recipient.key, intent.curves
    )
    try:
        certificate.verify()
        sealed = {
            envelope.sender: envelope.body
            for envelope in envelopes
            if _is_signed_by_holder(envelope, certificate)
        }
        private_key = waiting.open(node.identity.node_id, node.data_key)
        return open_export(context, certificate.statement, private_key, sealed)
    except MPCError as error:
        raise NodeError(error.code, str(error)) from None


def _is_signed_by_holder(envelope: Envelope, certificate: Certificate) -> bool:
    """Return whether a holder of the set signed the envelope, so that a bad share is blamed on the right
    holder.
    """
    context = certificate.statement.context
    return (
        envelope.protocol == EXPORT_PROTOCOL
        and envelope.sender <= context.receivers
        and envelope.verify(context.verify_key(envelope.sender))
    )


def _parse_package(package: bytes) -> tuple[Intent, Certificate, list[Envelope]]:
    try:
        fields = FieldReader(parse_json(package, max_bytes=MAX_PACKAGE_BYTES), "package")
        intent = Intent.parse(fields.text("intent", max_length=1 << 15).encode())
        certificate = b64decode(fields.text("certificate", max_length=1 << 20), validate=True)
        messages = fields.texts("messages", max_length=MAX_PARTICIPANTS)
        fields.end()
        envelopes = [Envelope.parse(b64decode(message, validate=True)) for message in messages]
        return intent, Certificate.parse(certificate), envelopes
    except (CanonicalError, WireError, MPCError, EnvelopeError, Base64Error) as error:
        raise NodeError("bad_package", str(error)) from None
