"""Transactions as web3.js, spl-token, tronweb and cosmjs build them, and an address book for them.

tests/live/chains/build_transactions.mjs builds them, and `bin/campaign chains` compares them with the JSON
file. The messages of Solana's current clients come from tests/live/differential/build_with_kit.cjs.
"""

import json
from pathlib import Path

from chains.addresses import cosmos_address, tron_address
from mpc.base58 import b58encode, b58encode_check
from mpc.bech32 import bech32
from tests.wire.builders import EXPECTED
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.address_book import AddressBook

FILE = Path(__file__).with_suffix(".json")
KIT_FILE = FILE.with_name("kit_transactions.json")
PATH, HUB = (0, 1), "cosmoshub-4 (Cosmos)"


def _vault_key(scheme):
    batch = SignBatch(scheme, "none", ())
    return next(each for each in EXPECTED if each.curve == batch.curve).child_key(PATH, batch.derivation_rule)


def _numbered(names, spell):
    return {name: spell(bytes([number])) for number, name in enumerate(names.split(), 2)}


_KEY = _vault_key("ecdsa")
SOLANA = {"vault": b58encode(_vault_key("ed25519"))} | _numbered(
    "supplier exchange stranger validator usdc pyusd stake other", lambda byte: b58encode(byte * 32)
)
TRON = {"vault": tron_address(_KEY)} | _numbered(
    "supplier exchange stranger multisig usdt", lambda byte: b58encode_check(b"\x41" + byte * 20)
)
COSMOS = {
    "vault": cosmos_address(_KEY, "cosmos"),
    "key": _KEY.hex(),
    "abroad": bech32("osmo", b"\x09" * 20),
    **_numbered("supplier exchange stranger", lambda byte: bech32("cosmos", byte * 20)),
    **_numbered("validator otherValidator", lambda byte: bech32("cosmosvaloper", byte * 20)),
}
ACCOUNTS = {"solana": SOLANA, "tron": TRON, "cosmos": COSMOS}

BOOK_JSON = {
    "payees": [
        *(
            entry
            for chain, accounts in (("Solana", SOLANA), ("Tron", TRON), (HUB, COSMOS))
            for entry in (
                {"name": "Supplier", "chain": chain, "address": accounts["supplier"]},
                {"name": "Exchange", "chain": chain, "address": accounts["exchange"], "memo": "1001"},
            )
        ),
        {"name": "Broker", "chain": "Solana", "address": SOLANA["exchange"], "memo": "1002"},
        {"name": "Validator", "chain": "Solana", "address": SOLANA["validator"]},
        {"name": "Validator", "chain": HUB, "address": COSMOS["validator"]},
        {"name": "Multisig", "chain": "Tron", "address": TRON["multisig"]},
        {"name": "Osmosis", "chain": HUB, "address": f"channel-141/{COSMOS['abroad']}"},
        {"name": "Exchange abroad", "chain": HUB, "address": f"channel-0/{COSMOS['abroad']}", "memo": "1001"},
    ],
    "tokens": [
        {"chain": "Solana", "contract": SOLANA["usdc"], "symbol": "USDC", "decimals": 6},
        {"chain": "Solana", "contract": SOLANA["pyusd"], "symbol": "PYUSD", "decimals": 6},
        {"chain": "Tron", "contract": TRON["usdt"], "symbol": "USDT", "decimals": 6},
        {"chain": HUB, "contract": "uatom", "symbol": "ATOM", "decimals": 6},
    ],
}
BOOK = AddressBook.from_json(BOOK_JSON)
# The signed bytes by "chain: case". The chain "amino" is Cosmos in amino JSON, and "solana kit" is
# Solana with @solana/kit and the clients in @solana-program.
MESSAGES = {
    f"{chain}: {case}": bytes.fromhex(message)
    for chain, cases in (
        json.loads(FILE.read_text()) | {"solana kit": json.loads(KIT_FILE.read_text())}
    ).items()
    for case, message in cases.items()
}


def library_batch(*names):
    """Return the batch that signs these entries of `MESSAGES` with the vault's key."""
    form = ("ed25519", "none") if names[0].startswith("solana") else ("ecdsa", "sha256")
    return SignBatch(*form, tuple(BatchItem(MESSAGES[name], PATH) for name in names))
