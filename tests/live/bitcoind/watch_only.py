"""The balance of a vault according to a watch-only wallet of Knots, which gets only the root key."""

from embit.bip32 import HDKey
from embit.networks import NETWORKS

from quorate.bitcoin.accounts import load_root


def read_wallet_balance(node, vault):
    root = HDKey.from_string(load_root(vault).encode()).to_base58(NETWORKS["regtest"]["xpub"])
    descriptors = (
        node.rpc("getdescriptorinfo", f"wpkh({root}/84/1/0/{each}/*)")["descriptor"] for each in (0, 1)
    )
    node.rpc("createwallet", "watcher", True, True)
    imported = node.rpc(
        "importdescriptors", [{"desc": each, "timestamp": 0, "range": 1100} for each in descriptors]
    )
    assert all(each["success"] for each in imported)
    return sum(each["amount"] for each in node.rpc("listunspent"))
