"""The signing endpoints. Items of a batch that name the same key and room are signed in one ceremony."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Annotated, Any

from chains.decoders.blind_signing import blind_signing_reason
from mpc.errors import MPCError
from mpc.message_hash import MESSAGE_HASHES, NO_HASH, hash_message
from mpc.signing import MAX_MESSAGE, Signature, SigningItem
from signers.errors import NodeError
from signers.threads import run_concurrently
from signers.vertex_api.endpoint import ResponseBody, VertexEndpoint, VertexRequest, endpoint_factory
from signers.vertex_api.errors import VertexError, bad_params
from signers.vertex_api.params import (
    DerivationPath,
    JsonObjectList,
    KeyIdParams,
    OptionalText,
    OptionalTweak,
    RoomId,
    Text,
    VertexParams,
    hexadecimal,
)
from signers.vertex_api.schemes import BIP340, ECDSA, ED25519, VertexScheme, taproot_tweaks
from signers.vertex_api.settings import SIGN
from wire.intents.sign_batch import BatchItem, SignBatch

_DIGEST_SIZE = 32
# No chain signs a 32-byte message with one of these hash functions, so such a message is not a bare digest.
_SAFE_FOR_32_BYTES = ("keccak256", "sha256d")


class _CommonSignParams(KeyIdParams):
    room_uuid: RoomId
    msg: Annotated[bytes, hexadecimal(MAX_MESSAGE)]
    derivation_path: DerivationPath = ()
    relay_address: OptionalText = None
    extra_data: Annotated[bytes, hexadecimal(1 << 16)] = b""


class EcdsaSignParams(_CommonSignParams):
    hash_algo: Text


class Ed25519SignParams(_CommonSignParams):
    # Ed25519 and BIP340 sign the message without hashing it first, and some clients send "none" to say so.
    hash_algo: Text = NO_HASH


class Bip340SignParams(_CommonSignParams):
    tweak: OptionalTweak = None
    hash_algo: Text = NO_HASH


class BatchSignParams(VertexParams):
    sign_requests: JsonObjectList


_SignParams = EcdsaSignParams | Ed25519SignParams | Bip340SignParams
SIGN_PARAMS: dict[VertexScheme, type[_SignParams]] = {
    ECDSA: EcdsaSignParams,
    ED25519: Ed25519SignParams,
    BIP340: Bip340SignParams,
}


@dataclass(frozen=True)
class _SignTask:
    """One validated message to sign, with the input of the protocol and the details that policies check."""

    params: _SignParams
    protocol_item: SigningItem
    policy_details: Mapping[str, Any]


def sign(request: VertexRequest, params: _SignParams) -> ResponseBody:
    """Sign a message with the other parties in the room, who must all be given the same message."""
    (signature,) = _run_ceremony(request, [_prepare_task(request, params)])
    return request.scheme.serialize_signature(signature)


def batch_sign(request: VertexRequest, params: BatchSignParams) -> ResponseBody:
    """Sign several messages. A failure affects only the messages with the same key and room."""
    limit = request.service.settings.max_batch
    if len(params.sign_requests) > limit:
        raise VertexError("batch_too_large", f"A batch can contain at most {limit} messages.")
    results: dict[int, ResponseBody] = {}
    groups: dict[tuple[str, ...], dict[int, _SignTask]] = {}
    for position, values in enumerate(params.sign_requests):
        try:
            item = SIGN_PARAMS[request.scheme].from_request(values)
            task = _prepare_task(request, item)
            groups.setdefault((item.key_id, item.room_uuid, str(item.relay_address)), {})[position] = task
        except (VertexError, NodeError) as error:
            results[position] = {"Error": VertexError.from_error(error).to_json()}
    for future in run_concurrently([partial(_sign_group, request, group) for group in groups.values()]):
        results.update(future.result())
    return [results[position] for position in range(len(params.sign_requests))]


def endpoints(scheme: VertexScheme) -> Sequence[VertexEndpoint]:
    route = endpoint_factory(scheme)
    signature = {"r": "", "s": "", "der": "", "v": 0} if scheme is ECDSA else {"signature": ""}
    batch_result = {"Signature": signature, "Error": {"err_msg": "", "err_type": ""}}
    return (
        route("POST", "sign", sign, signature, params=SIGN_PARAMS[scheme]),
        route("POST", "batch-sign", batch_sign, [batch_result]),
    )


def _sign_group(request: VertexRequest, group: Mapping[int, _SignTask]) -> dict[int, ResponseBody]:
    """Sign the items of a batch that share a key and a room, and return each result by its position."""
    try:
        signatures = _run_ceremony(request, list(group.values()))
    except (VertexError, NodeError) as error:
        return {position: {"Error": VertexError.from_error(error).to_json()} for position in group}
    results = ({"Signature": request.scheme.serialize_signature(signature)} for signature in signatures)
    return dict(zip(group, results, strict=True))


def _run_ceremony(request: VertexRequest, tasks: Sequence[_SignTask]) -> tuple[Signature, ...]:
    """Authorize and sign tasks that all name the same key and room. Raises VertexError or NodeError."""
    service, params = request.service, tasks[0].params
    key = request.get_key(params.key_id)
    for task in tasks:
        service.authorize(request.caller, SIGN, key, **task.policy_details)
    room = service.room(params.relay_address, params.room_uuid)
    items = tuple(task.protocol_item for task in tasks)
    return service.ceremonies.sign(key, room, request.scheme.protocol, items)


def _prepare_task(request: VertexRequest, params: _SignParams) -> _SignTask:
    """Validate a message, derive its public key, and hash it for ECDSA. Raises VertexError or NodeError."""
    scheme, path, algorithm = request.scheme, params.derivation_path, params.hash_algo.lower()
    tweaks = taproot_tweaks(params.tweak) if isinstance(params, Bip340SignParams) else ()
    if algorithm != NO_HASH and scheme is not ECDSA:
        raise bad_params(
            "hash_algo",
            f"must be {NO_HASH}, because {scheme.name} signs the message without hashing it first",
        )
    try:
        statement = request.service.keys.load_share(request.get_key(params.key_id)).statement
        public_key = scheme.derive_public_key(statement, path, tweaks)
        to_sign = _ecdsa_digest(request, algorithm, params.msg) if scheme is ECDSA else params.msg
    except MPCError as error:
        raise bad_params("derivation_path", str(error)) from None
    batch = SignBatch(scheme.name, algorithm, (BatchItem(params.msg, path, tweaks),))
    details = {"batch": batch, "derived_pubkey": public_key, "extra_data": params.extra_data}
    return _SignTask(params, SigningItem(to_sign, path, tweaks), details)


def _ecdsa_digest(request: VertexRequest, algorithm: str, message: bytes) -> bytes:
    """Return the digest that ECDSA signs. Blind signing is refused unless `bare_digests` allows it."""
    if algorithm not in MESSAGE_HASHES:
        raise bad_params("hash_algo", f"must be one of {', '.join(MESSAGE_HASHES)}")
    if algorithm == NO_HASH and len(message) != _DIGEST_SIZE:
        raise bad_params("msg", "must be 32 bytes long if hash_algo is none")
    # The node cannot see what a digest stands for (R18).
    is_safe = algorithm in _SAFE_FOR_32_BYTES and len(message) == _DIGEST_SIZE
    blind_reason = "" if is_safe else blind_signing_reason(message, algorithm)
    if blind_reason and not request.service.settings.bare_digests:
        raise VertexError(
            "policy_validation_failed",
            f"Blind signing is disabled on this node (bare_digests in api.toml), and msg is {blind_reason}.",
        )
    return hash_message(algorithm, message)
