"""A faulty provider that also invents, doubles and alters logs, receipts and traces. Balances are true."""

from copy import deepcopy

from tests.live.chaos.fault_proxy import FaultProxy
from tests.quorate.payments.fake_chain import transfer_log

_ACTS = ("invented", "doubled", "altered")
LIES = [f"{act} {subject}" for subject in ("log", "receipt", "trace") for act in _ACTS]
_RATE = 0.08
_FULL_BLOOM = f"0x{'ff' * 256}"


class LyingProxy(FaultProxy):
    """Set `token`, and `customers` to the addresses that lies are about, before the proxy is faulty."""

    rates = FaultProxy.rates | dict.fromkeys(LIES, _RATE) | {"full bloom filter": 0.5}
    token, customers, swept = "", (), ()

    def _distort(self, request, response):
        if self.is_faulty and response["result"] and self._lie(request["method"], response["result"]):
            return None
        return super()._distort(request, response)

    def _lie(self, method, result):
        """Change the result in place, and return whether it is now a lie."""
        match method:
            case "eth_getBlockByNumber" if self._strikes("full bloom filter"):
                # On a busy chain, the filter reveals no missing log.
                result["logsBloom"] = _FULL_BLOOM
            case "eth_getLogs":
                return self._lie_in_logs(result, self._random.choice(result))
            case "eth_getBlockReceipts":
                return self._lie_in_list(result) or self._lie_in_receipt(self._random.choice(result))
            # The pipeline of transfers believes the status of a sweep, which is not this campaign's subject.
            case "eth_getTransactionReceipt" if result["from"] not in self.swept:
                return self._lie_in_receipt(result)
            case "debug_traceBlockByHash":
                return self._lie_in_trace(self._random.choice(result)["result"])
        return False

    def _lie_in_logs(self, logs, place):
        index = {"logIndex": hex(self._random.randrange(1000))}
        if self._strikes("invented log"):
            log = transfer_log(self.token, self._pick_customer(), self._pick_customer(), self._pick_amount())
            log |= {name: place[name] for name in ("blockHash", "blockNumber", "transactionHash")}
            logs.insert(self._random.randint(0, len(logs)), log | index)
        elif logs and self._strikes("doubled log"):
            logs.append(self._random.choice(logs) | self._random.choice((index, {})))
        elif logs and self._strikes("altered log"):
            log = self._random.choice(logs)
            topics = [*log["topics"][:2], f"0x{self._pick_customer()[2:]:0>64}"]
            log |= self._random.choice(({"topics": topics}, {"data": f"0x{self._pick_amount():064x}"}))
        else:
            return False
        return True

    def _lie_in_list(self, receipts):
        copy = deepcopy(self._random.choice(receipts))
        if self._strikes("invented receipt"):
            log = transfer_log(self.token, copy["from"], self._pick_customer(), self._pick_amount())
            copy |= {"transactionHash": f"0x{self._random.randbytes(32).hex()}", "status": "0x1"}
            copy["logs"].append(log)
        elif not self._strikes("doubled receipt"):
            return False
        receipts.append(copy)
        return True

    def _lie_in_receipt(self, receipt):
        if self._strikes("altered receipt"):
            status = {"status": hex(1 - int(receipt["status"], 16))}
            fee = {self._random.choice(("gasUsed", "effectiveGasPrice")): hex(self._pick_amount())}
            receipt |= self._random.choice((status, fee))
        elif self._lie_in_logs(receipt["logs"], receipt):
            receipt["logsBloom"] = _FULL_BLOOM
        else:
            return False
        return True

    def _lie_in_trace(self, top):
        calls = top.setdefault("calls", [])
        recipient, value = {"to": self._pick_customer()}, {"value": hex(self._pick_amount())}
        if calls and self._strikes("doubled trace"):
            calls.append(calls[-1])
        elif calls and self._strikes("altered trace"):
            calls[-1] |= self._random.choice((recipient, value, {"error": "execution reverted"}))
        elif self._strikes("invented trace"):
            calls.insert(0, {"type": "CALL", "from": self._pick_customer()} | recipient | value)
        else:
            return False
        return True

    def _pick_customer(self):
        """Return a recently paid address, where a lie meets true deposits."""
        return self._random.choice(self.customers[-20:])

    def _pick_amount(self):
        return self._random.randint(1, 10 ** self._random.choice((3, 18)))
