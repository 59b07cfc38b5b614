"""The test vectors that the Python and the TypeScript client share, made with the coordinator's own code."""

from base64 import b64encode
from dataclasses import replace
from datetime import UTC, datetime

from coincurve import PrivateKey
from nacl.signing import SigningKey

from chains.addresses import ethereum_address, p2wpkh
from chains.bitcoin.transfers import NETWORKS, key_path
from client.payloads import sign_request
from mpc.xpub import ExtendedPublicKey
from quorate.webhooks.signing import EndpointSecrets, WebhookSigner
from vaults.api.signatures import sign_response
from wire.signing.api_signature import double_sha256

NOW_MS = 1_800_000_000_000
API_KEY, RESPONSE_KEY = SigningKey(b"a" * 32), SigningKey(b"r" * 32)
VAULT = {"vault_id": "00000000-0000-4000-8000-000000000001", "name": "Treasury", "signing_group_id": "g1"}
# The first point has an even y, and the second an odd y.
_ROOTS = [
    ExtendedPublicKey("secp256k1", PrivateKey.from_int(n).public_key.format(), b"c" * 32) for n in (1, 6)
]
XPUB = _ROOTS[0].encode()
_PATH = f"/v2/vaults/{VAULT['vault_id']}"


def _address(index, root=_ROOTS[0]):
    return ethereum_address(root.derive((44, 60, 0, 0, index)).key)


def _signed_request(method, path, query, body):
    message = f"{method}|{path}|{NOW_MS}|{query}|{body}".encode()
    return API_KEY.sign(double_sha256(message)).signature.hex()


def response_headers(body):
    return {
        "BIZ-TIMESTAMP": str(NOW_MS),
        "BIZ-RESP-SIGNATURE": sign_response(RESPONSE_KEY, body, str(NOW_MS)),
    }


def _responses():
    body = '{"name":"é"}'
    headers = response_headers(body.encode())
    good = {"status": 200, "body": body, "headers": headers, "error": None}
    bad = good | {"error": "NotVerified"}
    return [
        good,
        bad | {"body": "{}"},
        bad | {"headers": headers | {"BIZ-TIMESTAMP": "1"}},
        bad | {"headers": headers | {"BIZ-RESP-SIGNATURE": "xy"}},
        bad | {"headers": {}},
        bad | {"headers": {}, "status": 404},
        bad | {"body": "{}", "status": 500},
        bad | {"headers": {}, "status": 502, "error": "Unreachable"},
    ]


def _webhooks():
    own, other = (EndpointSecrets(byte * 32, SigningKey(byte * 32)) for byte in (b"1", b"2"))
    forged = replace(other, hmac_key=bytes(own.signing_key.verify_key))
    body = '{"type":"quorate.deposit.confirmed","data":{"address_label":"Zoë"}}'

    def headers(*secrets, age=0):
        now = datetime.fromtimestamp(NOW_MS // 1000 - age, UTC)
        return WebhookSigner(RESPONSE_KEY, secrets).headers(event_id="e1", body=body.encode(), now=now)

    valid = [headers(own, age=300), headers(other, own), {k.title(): v for k, v in headers(own).items()}]
    invalid = [{}, headers(other), headers(forged), headers(own, age=301), headers(own, age=-301)]
    invalid += [
        headers(own) | {"webhook-id": "e2"},
        headers(own, age=301) | {"webhook-timestamp": str(NOW_MS // 1000)},
        headers(own) | {"webhook-signature": f"v1 v1a, v1,! v1a,{b64encode(b'short').decode()}"},
    ]
    cases = [*((body, each, each in valid) for each in valid + invalid), (f"{body} ", headers(own), False)]
    return [
        {"body": text, "headers": each, "key": key, "valid": is_valid}
        for text, each, is_valid in cases
        for key in (own.public_key, own.secret)
    ]


def _allocations():
    good = {"index": 100, "path": "m/44/60/0/0/100", "address": _address(100), "external_id": "c1"}
    good |= {"label": "", "created_timestamp": NOW_MS}
    lies = [{"address": _address(100, _ROOTS[1])}, {"address": _address(101)}, {"path": "m/44/60/0/0/0"}]
    lies += [{"index": -1}, {"index": "100"}, {"external_id": "c2"}]
    return [{"response": good | lie, "valid": not lie} for lie in ({}, *lies)]


def _bitcoin_address(index, network="btc", root=_ROOTS[0]):
    return p2wpkh(root.derive(key_path(network, 0, index)).key, NETWORKS[network])


def _bitcoin_allocations():
    def at(index):
        return {"index": index, "path": f"m/84/0/0/0/{index}", "address": _bitcoin_address(index)}

    good = at(1000) | {"network": "btc", "external_id": "c1", "label": "", "created_timestamp": NOW_MS}
    lies = [{"address": _bitcoin_address(1000, root=_ROOTS[1])}, at(999), at(10**6), {"external_id": "c2"}]
    lies += [{"network": "btc-signet", "address": _bitcoin_address(1000, "btc-signet")}, {"path": "m/0"}]
    return [{"response": good | lie, "valid": not lie} for lie in ({}, *lies)]


def _sweeps():
    """Return sweeps, each with the requests that a client must send and the coordinator's responses."""
    sender, thief = _address(100), _address(0, _ROOTS[1])
    params = {"chain_id": 1, "to": _address(0), "asset": "ETH", "external_id": "s1"}
    body = params | {"from": sender, "external_id": f"s1:{sender.lower()}"}
    numbers = {"amount": "0.000000010000000001", "gas": 21_000, "max_fee_per_gas": str(2**64 + 1)}
    numbers |= {"max_priority_fee_per_gas": "0"}
    lies = {"to": thief, "from": thief, "asset": "USDC", "chain_id": 5, "external_id": "other", "nonce": 7}
    transfer, error = {"transfer_id": "t1", **lies}, {"error_code": 2040, "error_message": "Taken."}

    def exchange(path, sent, response, status=201):
        return {"path": path, "body": sent, "response": response, "status": status}

    def estimate(**changes):
        rest = {"max_fee": "1", "missing_gas": None, "warnings": [], "transfer_id": None, "refusal": None}
        return exchange(
            f"{_PATH}/transfers/estimate", body | {"amount": "all"}, numbers | rest | lies | changes
        )

    def create(response, status=201):
        return exchange(f"{_PATH}/transfers?expected_group_id=g1", body | numbers, response, status)

    # The tests cancel each transfer, which shows the external id that the client has kept.
    cancel = exchange("/v2/transfers/t1/cancel", {"external_id": body["external_id"]}, transfer)
    existing = [estimate(transfer_id="t1"), exchange("/v2/transfers/t1", {}, transfer, 200), cancel]
    cases = {
        "takes only numbers from the estimate": ("t1", estimate(), create(transfer), cancel),
        "retries the same body": ("t1", estimate(), create(error, 503), create(transfer), cancel),
        "finds the transfer of a crashed run": ("t1", *existing),
        "finds the transfer of a concurrent run": ("t1", estimate(), create(error, 400), *existing),
        "reports missing gas": (
            "no_gas 0.5",
            estimate(refusal=error | {"reason": "no_gas"}, missing_gas="0.5"),
        ),
        "reports a late refusal": ("other 0", estimate(), create(error, 400), estimate()),
        "stops without permission": ("ApiError", estimate(), create(error, 403)),
        "signs no path from an id": ("NotVerified", estimate(), create({"transfer_id": "t1/speed_up#"})),
    }
    return [
        {"name": name, "params": params | {"senders": [sender]}, "outcome": outcome, "exchanges": exchanges}
        for name, (outcome, *exchanges) in cases.items()
    ]


_PAYLOADS = [
    {"evm": ["02c0", "0x02c1"], "path": "m/1"},
    {"text": "Zoë"},
    {"typed": "{}"},
    {"user_operation": "{}"},
    {"solana": "01", "scheme": "ed25519-cobo"},
    {"psbt": "cHNidP8="},
]
VECTORS = {
    "now": NOW_MS,
    "key": bytes(API_KEY).hex(),
    "response_seed": bytes(RESPONSE_KEY).hex(),
    "response_key": bytes(RESPONSE_KEY.verify_key).hex(),
    "vault": VAULT,
    "xpub": XPUB,
    "get": {
        "query": {"a": ["é &", "|"]},
        "signature": _signed_request("GET", "/v2/x", "a=%C3%A9+%26&a=%7C", ""),
    },
    "post": {"body": {"a": "é|"}, "signature": _signed_request("POST", "/v2/x", "", '{"a":"é|"}')},
    "responses": _responses(),
    "webhooks": _webhooks(),
    "addresses": [[root.encode(), n, _address(n, root)] for root in _ROOTS for n in (0, 1, 100, 2**31 - 1)],
    "bad_xpubs": [
        "",
        "z" * 111,
        XPUB[:-1] + ("2" if XPUB.endswith("1") else "1"),
        _ROOTS[0].derive((44,)).encode(),
        ExtendedPublicKey("ed25519", bytes(API_KEY.verify_key), b"c" * 32).encode(),
    ],
    "allocations": _allocations(),
    "bitcoin_addresses": [[n, each, _bitcoin_address(n, each)] for each in NETWORKS for n in (0, 999_999)],
    "bitcoin_allocations": _bitcoin_allocations(),
    "sweeps": _sweeps(),
    # Other tests check the Python client's bodies against the coordinator.
    "payloads": [[each, sign_request(each)] for each in _PAYLOADS],
}
