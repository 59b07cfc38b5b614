"""An exchange's books, which are kept from the events of one API, by the rules of the manual."""

from collections import Counter, defaultdict
from decimal import Decimal

PAID, REFUNDED = "paid", "refunded"


class Books:
    """`credits` is by deposit id, and `outcomes` by the id that the backend gave to a payment.

    `reported` has every final status of a payment, also from the events that the books have ignored.
    """

    def __init__(self):
        self.credits, self.outcomes, self.reported = {}, {}, defaultdict(set)
        self._versions = {}

    def _accept(self, key, event):
        if event["resource_version"] < self._versions.get(key, 0):
            return False
        self._versions[key] = event["resource_version"]
        return True

    def _take_payment(self, key, event, own_id, outcome):
        is_current = self._accept(key, event)
        if outcome:
            self.reported[own_id or key].add(outcome)
            if is_current:
                self.outcomes.setdefault(own_id or key, outcome)
        return is_current


class NativeBooks(Books):
    """The books of the native API, which also have each address's balance."""

    def __init__(self, coin):
        super().__init__()
        self._coin, self._entries = coin, {}

    def take(self, event):
        data = event["data"]
        if event["type"].startswith("quorate.deposit."):
            if self._accept(key := data["deposit_id"], event) and data["state"] == "Confirmed":
                entry = data["to"].lower(), data["asset"], Decimal(data["amount"])
                self._entries.setdefault(key, [entry])
                if data["creditable"]:
                    self.credits.setdefault(key, entry)
        elif event["type"].startswith("quorate.transfer."):
            outcomes = {"Confirmed": PAID} | dict.fromkeys(("Reverted", "Replaced", "Cancelled"), REFUNDED)
            outcome, sender = outcomes.get(data["state"]), data["from"].lower()
            if self._take_payment(data["transfer_id"], event, data["external_id"], outcome) and outcome:
                fee = sender, self._coin, -Decimal(data["fee_paid"] or 0)
                amount = sender, data["asset"], -Decimal(data["amount"] if outcome == PAID else 0)
                self._entries.setdefault(data["transfer_id"], [fee, amount])

    def balances(self):
        totals = Counter()
        for entries in self._entries.values():
            for address, asset, amount in entries:
                totals[address, asset] += amount
        return totals


class CoboBooks(Books):
    """The books of Cobo's API, which shows native transfers too."""

    def take(self, event):
        if not event["type"].startswith("wallets.transaction."):
            return
        data = event["data"]
        key, to = data["transaction_id"], data["destination"]
        if data["type"] != "Deposit":
            outcome = {"Completed": PAID, "Failed": REFUNDED, "Rejected": REFUNDED}.get(data["status"])
            self._take_payment(key, event, data.get("request_id"), outcome)
        elif self._accept(key, event) and data["status"] == "Completed" and data["creditable"]:
            asset = data["token_id"].rpartition("_")[2]
            self.credits.setdefault(key, (to["address"].lower(), asset, Decimal(to["amount"])))
