"""The public names of the types that the public services, builders and models take, return or raise."""

from chains.bitcoin.transaction import BitcoinTransaction, TxInput, TxOutput
from chains.decoders.ethereum import EvmTransaction
from chains.wallet_chains import WalletChain
from foundation.db.raw_sql import RawSql
from tss.builders.draft import ActiveShareSet, HolderInfo, SourceHolders
from tss.builders.params import FieldNames, ImportedKeys
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.holders.holder_card import HolderCard
from wire.holders.manifest import Manifest
from wire.holders.passkey_credential import PasskeyCredential
from wire.intents.intent import ExpectedKey, GroupReference, LiftedFreeze, NodeReplacement, RetiredSets
from wire.intents.key_import_export import ExportRecipient, Importer
from wire.intents.sign_batch import BatchItem, SignBatch, SignPayload
from wire.policy.address_book import AddressBook, NamedContract, NamedRecipient, NamedToken
from wire.policy.allowed_calls import AllowedCall
from wire.policy.vault_policy import SpendingTier, VaultPolicy
from wire.signing.signed_request import SignedHttpRequest
from wire.signing.transfer_request import EvmCall
from wire.votes.freeze import SignedFreeze
from wire.votes.passkey_approval import PasskeyApproval

__all__ = [
    "ActiveShareSet",
    "Actor",
    "AddressBook",
    "AllowedCall",
    "BatchItem",
    "BitcoinTransaction",
    "CanonicalError",
    "ErrorCode",
    "EvmCall",
    "EvmTransaction",
    "ExpectedKey",
    "ExportRecipient",
    "FieldNames",
    "GroupReference",
    "HolderCard",
    "HolderInfo",
    "ImportedKeys",
    "Importer",
    "LiftedFreeze",
    "Manifest",
    "NamedContract",
    "NamedRecipient",
    "NamedToken",
    "NodeReplacement",
    "PasskeyApproval",
    "PasskeyCredential",
    "RawSql",
    "RetiredSets",
    "ServiceError",
    "SignBatch",
    "SignPayload",
    "SignedFreeze",
    "SignedHttpRequest",
    "SourceHolders",
    "SpendingTier",
    "TxInput",
    "TxOutput",
    "VaultPolicy",
    "WalletChain",
    "WireError",
]
