"""The part of HashiCorp Vault's transit API that Solana signers use: reading a key, and signing.

A key's name is the vault's id. For any address but the first, the address index is appended, as in ID.3.
"""

import json
import re
import uuid
from base64 import b64decode, b64encode
from typing import Any

from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.csrf import csrf_exempt

from chains.schemes import ED25519
from foundation.runtime.thread_pool import run_in_thread
from mpc.base58 import b58decode
from mpc.xpub import parse_path
from quorate.rpc import rpc_keys, waiting
from quorate.rpc.context import RpcContext
from quorate.rpc.errors import INTERNAL, INVALID_PARAMS, INVALID_REQUEST, RATE_LIMITED, RpcError, as_rpc_error
from quorate.rpc.models import RpcKey
from quorate.rpc.signing_requests import PendingSignature, request_signature
from tss.ceremonies import signatures
from tss.models import TssRequest
from tss.nodes import key_risk
from vaults.representation import addresses
from vaults.responses import DerivedAddress
from wire.address_list import AddressQuery
from wire.codec.fields import WireError
from wire.intents.sign_batch import RAW, SignBatch, SignPayload

_NAME = re.compile(r"([0-9a-fA-F-]{36})(?:\.([0-9]{1,9}))?")
_VERSION = 1
# The HTTP status for each error code. Clients show the error text with any of them.
_STATUS = {INVALID_PARAMS: 400, INVALID_REQUEST: 400, RATE_LIMITED: 429, INTERNAL: 500}
_FORBIDDEN = 403
# These fields have no effect on Ed25519, or ask for what is done here anyway.
_IGNORED_FIELDS = {"hash_algorithm", "signature_algorithm", "marshaling_algorithm"}


async def key(request: HttpRequest, name: str) -> HttpResponse:
    """Handle GET /v1/transit/keys/NAME, which returns the public key of a Solana address."""
    return await _handle(request, ("GET",), name, _describe_key)


@csrf_exempt
async def sign(request: HttpRequest, name: str, hash_algorithm: str = "") -> HttpResponse:
    """Handle POST or PUT /v1/transit/sign/NAME, which signs a message once the vault has approved it.

    HashiCorp Vault treats the two methods alike, and its Go client and command send PUT.
    """
    return await _handle(request, ("POST", "PUT"), name, _sign_message)


async def _handle(request: HttpRequest, methods: tuple[str, ...], name: str, handler: Any) -> HttpResponse:
    """Authenticate and rate-limit a request, run `handler`, and respond in the transit API's format."""
    if request.method not in methods:
        return HttpResponse(status=405, headers={"Allow": ", ".join(methods)})
    try:
        key, index = await run_in_thread(lambda: _authenticate(request, name))
        if seconds := await run_in_thread(lambda: rpc_keys.consume_rate_limit(key)):
            raise RpcError(RATE_LIMITED, f"Too many requests. Try again in {seconds} s.")
        return JsonResponse({"data": await handler(request, key, index)})
    except Exception as cause:  # noqa: BLE001 - `as_rpc_error` logs it
        error = as_rpc_error(cause)
        return JsonResponse({"errors": [error.message]}, status=_STATUS.get(error.code, _FORBIDDEN))


def _authenticate(request: HttpRequest, name: str) -> tuple[RpcKey, int]:
    """Return the request's authenticated RPC key, and the address index in the key name `name`."""
    parts = _NAME.fullmatch(name)
    try:
        vault_id = uuid.UUID(parts[1] if parts else "")
    except ValueError:
        raise RpcError(
            INVALID_PARAMS,
            "The key name must be the vault's id, optionally with an address index, such as ID.3 for the"
            " fourth address.",
        ) from None
    token = request.headers.get("X-Vault-Token", "")
    return rpc_keys.authenticate_key(token, vault_id, "Set the X-Vault-Token header to KEY:SECRET."), int(
        parts[2] or 0
    ) if parts else 0


def _solana_address(key: RpcKey, index: int) -> DerivedAddress:
    try:
        entries = addresses(key.vault, AddressQuery(chain="sol", first=index, count=1))["addresses"]
    except WireError as error:
        raise RpcError(INVALID_PARAMS, error.message) from None
    return entries[0]


async def _describe_key(request: HttpRequest, key: RpcKey, index: int) -> dict[str, Any]:
    """Return the key's description, which clients check before they sign."""
    address = (await run_in_thread(lambda: _solana_address(key, index)))["address"]
    await run_in_thread(lambda: key_risk.release_addresses(key.vault))
    version = {
        "name": ED25519,
        "public_key": b64encode(b58decode(address)).decode(),
        "creation_time": key.vault.created_at.isoformat(),
    }
    return {
        "name": request.path.rpartition("/")[2],
        "type": ED25519,
        "keys": {str(_VERSION): version},
        "latest_version": _VERSION,
        "min_decryption_version": _VERSION,
        "min_encryption_version": 0,
        "supports_signing": True,
        "supports_encryption": False,
        "supports_decryption": False,
        "supports_derivation": False,
        "derived": False,
        "exportable": False,
        "deletion_allowed": False,
    }


async def _sign_message(request: HttpRequest, key: RpcKey, index: int) -> dict[str, Any]:
    """Request the signature of the body's message, wait for it, and return it in the transit API's format."""
    message = _parse_message(request.body)

    def submit() -> PendingSignature:
        path = parse_path(_solana_address(key, index)["path"])
        batch = SignBatch(ED25519, "none", (), (SignPayload(RAW, message, path),))
        return PendingSignature(request_signature(RpcContext(key, 0), batch), _encode_signature)

    signature = await waiting.wait_for_result(submit, waiting.wait_deadline())
    return {"signature": f"vault:v{_VERSION}:{signature}", "key_version": _VERSION}


def _encode_signature(request: TssRequest) -> str:
    (signature,) = signatures.serialize_signatures(request)
    return b64encode(bytes.fromhex(signature["signature"])).decode()


def _parse_message(body: bytes) -> bytes:
    """Return the message to sign from a request body. Raises `RpcError` for unsupported options."""
    try:
        params = json.loads(body)
        options = {name for name, value in params.items() if value} - _IGNORED_FIELDS
        message = b64decode(params["input"], validate=True)
    except ValueError, RecursionError, AttributeError, KeyError, TypeError:
        raise RpcError(
            INVALID_REQUEST, 'The body must be {"input": "..."}, with the message in Base64.'
        ) from None
    # The `vault` command sends every value as a string.
    if str(params.get("key_version")) == str(_VERSION):
        options.remove("key_version")
    if unknown := options - {"input"}:
        raise RpcError(
            INVALID_PARAMS,
            f"These options are not supported: {', '.join(sorted(unknown))}. Only whole messages can be"
            " signed.",
        )
    return message
