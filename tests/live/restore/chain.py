"""The campaign's network. The oracle knows a chain only through this class."""

from decimal import Decimal
from typing import NamedTuple

import urllib3
from django.conf import settings

from tests.chains.evm_builders import abi_call
from tests.live.differential.anvil import deploy_six_decimal_token

CONFIRMATIONS = 2
_DECIMALS = {"ETH": 18, "USDC": 6}


class Movement(NamedTuple):
    """An amount that a mined transaction has moved. Addresses are in lower case."""

    sender: str
    to: str
    asset: str
    amount: Decimal


class EvmChain:
    """An anvil with one token, which mines only on demand. `outsider` makes all deposits."""

    id, coin, assets = 1, "ETH", tuple(_DECIMALS)
    cobo_name, query, limits = "ETH", "chain_id=1", 'ETH = "1000", USDC = "1000000"'
    payee = "0x52908400098527886e0f7030069857d2e4169ee7"

    def __init__(self, anvil):
        self._ask, self.url = anvil.ask, anvil.url
        self.outsider = self._ask("eth_accounts")[0].lower()
        token = deploy_six_decimal_token(anvil, b"USD Coin", b"USDC")
        anvil.run(token, "mint(address,uint256)", int(self.outsider, 16), 10**18)
        self._token = f"0x{token.hex()}"
        self._ask("evm_setAutomine", False)

    def connect(self, patch, scan_mode):
        patch.setitem(settings.QUORATE, "ETHEREUM_NODES", {self.id: self.url})
        patch.setitem(settings.QUORATE, "ETHEREUM_CONFIRMATIONS", {self.id: CONFIRMATIONS})
        patch.setitem(settings.QUORATE, "DEPOSIT_SCAN_MODES", {self.id: scan_mode})

    @property
    def book(self):
        token = {"chain": f"chain {self.id}", "contract": self._token, "symbol": "USDC", "decimals": 6}
        return {"payees": [], "tokens": [token]}

    @property
    def height(self):
        return int(self._ask("eth_blockNumber"), 16)

    def deposit(self, to, asset, amount):
        units = int(amount * 10 ** _DECIMALS[asset])
        call = {"to": to, "value": hex(units)}
        if asset != self.coin:
            call = self._call_token("transfer(address,uint256)", int(to, 16), units)
        self._ask("eth_sendTransaction", {"from": self.outsider, "gas": hex(200_000), **call})

    def mine(self):
        self._ask("evm_mine")

    def empty_mempool(self):
        self._ask("anvil_dropAllTransactions")

    def offer(self, signed):
        """Broadcast a transaction, as anybody can who has its bytes. The chain may refuse it."""
        body = {"jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransaction", "params": [signed]}
        urllib3.request("POST", self.url, json=body)

    def balance(self, address, asset, height):
        if asset == self.coin:
            return _amount(self._ask("eth_getBalance", address, hex(height)), asset)
        call = self._call_token("balanceOf(address)", int(address, 16))
        return _amount(self._ask("eth_call", call, hex(height)), asset)

    def block_times(self):
        """Return the time of the block at each height, in milliseconds."""
        blocks = (self._ask("eth_getBlockByNumber", hex(height), False) for height in range(self.height + 1))
        return [1000 * int(block["timestamp"], 16) for block in blocks]

    def movements(self):
        for height in range(self.height + 1):
            for sent in self._ask("eth_getBlockByNumber", hex(height), True)["transactions"]:
                receipt = self._ask("eth_getTransactionReceipt", sent["hash"])
                if receipt["status"] == "0x1" and (value := _amount(sent["value"], self.coin)):
                    yield Movement(sent["from"], sent["to"], self.coin, value)
                for log in receipt["logs"] if sent["to"] == self._token else ():
                    sender, to = (f"0x{topic[-40:]}" for topic in log["topics"][1:])
                    yield Movement(sender, to, "USDC", _amount(log["data"], "USDC"))

    def _call_token(self, function, *arguments):
        return {"to": self._token, "data": f"0x{abi_call(function, *arguments).hex()}"}


def _amount(hexadecimal, asset):
    return Decimal(int(hexadecimal[2:] or "0", 16)).scaleb(-_DECIMALS[asset])
