"""Cobo's request bodies that lead to a signature, for the API, its OpenAPI document and the nodes (R35)."""

import json
from base64 import b64decode
from dataclasses import dataclass
from functools import partial
from typing import Annotated, Self

from chains.decoders.eip712 import TypedData
from chains.schemes import ECDSA
from chains.wallet_chains import personal_sign_message
from wire.codec.canonical_json import Json
from wire.codec.client_fields import ClientFields, read_external_id
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec, Id, Record, text, texts
from wire.intents.sign_batch import EVM_TYPED, RAW, SignBatch, SignPayload
from wire.policy.address_book import AddressBook
from wire.signing import cobo_ids
from wire.signing.transfer_request import (
    COIN_DECIMALS,
    EvmCall,
    FeeChoice,
    TransferRequest,
    build_transfer_call,
    parse_address,
    parse_amount,
)

EIP_1559, LEGACY_FEE, EIP_191 = "EVM_EIP_1559", "EVM_Legacy", "EVM_EIP_191_Signature"


def _read_choice(fields: FieldReader, name: str, choices: tuple[Json, ...]) -> Json:
    if (value := fields.take(name)) not in choices:
        allowed = " or ".join(map(json.dumps, choices))
        raise WireError(fields.path(name), f"{json.dumps(value)[:64]} is not supported; use {allowed}")
    return value


def only(*choices: Json) -> Codec:
    """Return the codec for a field of which Quorate supports only these of Cobo's values."""
    return Codec(partial(_read_choice, choices=choices))


Address = Annotated[bytes, Codec(lambda fields, name: parse_address(fields.take(name), fields.path(name)))]
_WHOLE = Codec(lambda fields, name: parse_amount(fields.text(name), 0, fields.path(name)))


class CoboRecord(Record):
    ALLOW_DEFAULTS = True

    @classmethod
    def from_json(cls, value: Json, path: str = "") -> Self:
        return cls.from_fields(ClientFields(value, path))


@dataclass(frozen=True)
class SigningGroup(CoboRecord):
    used_key_share_holder_group_id: Id


@dataclass(frozen=True)
class Source(CoboRecord):
    source_type: Annotated[str, only("Org-Controlled")]
    wallet_id: Id
    address: Address = b""
    mpc_used_key_share_holder_group: SigningGroup | None = None

    @property
    def group_id(self) -> str:
        group = self.mpc_used_key_share_holder_group
        return group.used_key_share_holder_group_id.lower() if group else ""


@dataclass(frozen=True)
class Fee(CoboRecord):
    fee_type: Annotated[str, only(EIP_1559, LEGACY_FEE)]
    token_id: Id
    gas_limit: Annotated[int | None, _WHOLE] = None
    gas_price: Annotated[int | None, _WHOLE] = None
    max_fee_per_gas: Annotated[int | None, _WHOLE] = None
    max_priority_fee_per_gas: Annotated[int | None, _WHOLE] = None

    def resolve(self, chain_id: int) -> FeeChoice:
        if self.token_id != (coin := cobo_ids.chain_name(chain_id)):
            raise WireError("fee.token_id", f"must be {coin}, not {self.token_id}")
        is_legacy = self.fee_type == LEGACY_FEE
        for name in ("gas_price", "max_fee_per_gas", "max_priority_fee_per_gas"):
            if (is_needed := is_legacy == (name == "gas_price")) == (getattr(self, name) is None):
                raise WireError(
                    f"fee.{name}", f"must be {'set' if is_needed else 'omitted'} for this fee_type"
                )
        price = self.gas_price if is_legacy else self.max_fee_per_gas
        return FeeChoice(self.gas_limit, price, self.max_priority_fee_per_gas)


@dataclass(frozen=True)
class AccountOutput(CoboRecord):
    address: Address
    amount: Annotated[str, text()]
    memo: Annotated[str, only("")] = ""


@dataclass(frozen=True, kw_only=True)
class AddressDestination(CoboRecord):
    destination_type: Annotated[str, only("Address")]
    utxo_outputs: Annotated[Json, only([])] = None
    account_output: AccountOutput
    force_internal: Annotated[bool, only(False)] = False
    force_external: bool = False  # Every transfer is made on the chain.


@dataclass(frozen=True)
class ContractDestination(CoboRecord):
    destination_type: Annotated[str, only("EVM_Contract")]
    address: Address
    calldata: Annotated[str, text(max_length=65_000, empty=True)]
    value: Annotated[str, text()] = "0"


@dataclass(frozen=True)
class MessageDestination(CoboRecord):
    destination_type: Annotated[str, only(EIP_191, "EVM_EIP_712_Signature")]
    message: Annotated[str, text(max_length=65_000)] = ""
    structured_data: Annotated[dict[str, Json] | None, Codec(FieldReader.take)] = None


@dataclass(frozen=True, kw_only=True)
class CoboBody(CoboRecord):
    request_id: Annotated[str, Codec(read_external_id)]
    description: Annotated[str, text(max_length=1000, empty=True)] = ""
    category_names: Annotated[tuple[str, ...], texts(max_length=16)] = ()


@dataclass(frozen=True, kw_only=True)
class CoboReplacement(CoboBody):
    fee: Fee
    source: Source | None = None
    auto_fuel: Annotated[str, only("DisableAutoFuel")] = ""


@dataclass(frozen=True, kw_only=True)
class _Payment(CoboBody):
    source: Source
    fee: Fee | None = None
    fee_level: Annotated[str, only("Slow", "Recommended", "Fast")] = ""
    transaction_process_type: Annotated[str, only("AutoProcess")] = ""
    auto_fuel: Annotated[str, only("DisableAutoFuel")] = ""

    def _as_transfer(self, chain_id: int, call: EvmCall) -> TransferRequest:
        fees = self.fee.resolve(chain_id) if self.fee else FeeChoice()
        sender, group = self.source.address, self.source.group_id
        return TransferRequest(chain_id, sender, call, self.request_id, self.description, group, None, fees)


@dataclass(frozen=True, kw_only=True)
class CoboTransfer(_Payment):
    token_id: Id
    destination: AddressDestination

    def resolve(self, book: AddressBook) -> TransferRequest:
        (chain_id, asset), output = cobo_ids.find_token(book, self.token_id), self.destination.account_output
        amount = parse_amount(output.amount, asset.decimals, "amount")
        return self._as_transfer(chain_id, build_transfer_call(asset, output.address, amount))


@dataclass(frozen=True, kw_only=True)
class CoboContractCall(_Payment):
    chain_id: Id
    destination: ContractDestination

    def resolve(self, book: AddressBook) -> TransferRequest:
        to, digits = self.destination.address, self.destination.calldata.lower().removeprefix("0x")
        data = FieldReader({"calldata": digits}, "destination").data("calldata", high=len(digits))
        if not (any(to) or data):
            raise WireError(
                "destination.calldata", "is required, because the zero address means a deployment"
            )
        value = parse_amount(self.destination.value, COIN_DECIMALS, "destination.value")
        call = EvmCall(to if any(to) else b"", value, data)
        return self._as_transfer(cobo_ids.find_chain(self.chain_id), call)


@dataclass(frozen=True, kw_only=True)
class CoboMessage(CoboBody):
    source: Source
    chain_id: Id
    destination: MessageDestination

    def build_batch(self, path: tuple[int, ...]) -> SignBatch:
        content, chain_id = self.destination, cobo_ids.find_chain(self.chain_id)
        is_text = content.destination_type == EIP_191
        if (bool(content.message), content.structured_data is None) != (is_text, is_text):
            raise WireError("destination", "must have only message (EIP-191) or structured_data (EIP-712)")
        try:
            if is_text:
                data = personal_sign_message(b64decode(content.message, validate=True))
                return SignBatch(ECDSA, "keccak256", (), (SignPayload(RAW, data, path),))
            data = json.dumps(content.structured_data).encode()
            domain = TypedData.parse(data).domain
        except ValueError as error:
            raise WireError(
                f"destination.{'message' if is_text else 'structured_data'}", str(error)
            ) from None
        if domain.get("chainId", chain_id) != chain_id:
            raise WireError("chain_id", "differs from the chainId in structured_data")
        return SignBatch(ECDSA, "", (), (SignPayload(EVM_TYPED, data, path),))


CoboOrder = CoboTransfer | CoboContractCall | CoboMessage
ORDER_PATHS: dict[bytes, type[CoboOrder]] = {
    b"/v2/transactions/transfer": CoboTransfer,
    b"/v2/transactions/contract_call": CoboContractCall,
    b"/v2/transactions/message_sign": CoboMessage,
}
