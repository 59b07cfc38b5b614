"""Tally, a made-up kind of network. This module is its whole package, and `installed` registers it."""

import uuid
from collections import Counter
from contextlib import contextmanager
from dataclasses import replace
from typing import ClassVar, TypedDict

from django.db import connection, models
from django.db.models import Q, Sum
from django.db.models.fields.related_descriptors import ReverseManyToOneDescriptor
from django.test.utils import isolate_apps

from chains.amounts import MAX_DECIMALS, format_decimal
from chains.decoders.effects import Asset, PaymentEffect
from quorate.deposits.models import BaseDeposit
from quorate.networks import descriptions as shown
from quorate.networks.api.adapter import ApiAdapter
from quorate.networks.reader import Reader
from quorate.networks.statements import source
from quorate.payments import drivers
from quorate.payments.models import BaseAttempt, BaseTransfer
from tss.models import TssRequest
from vaults.api.declared import Component
from vaults.api.operations import choice, strict_object
from vaults.models import Vault
from wire.policy.address_book import NamedToken

NETWORK, NAME, SYMBOL, DECIMALS = "tally-main", "Tally", "TLY", 2

# Django's own registry would keep the models for all later tests.
with isolate_apps(__package__):

    class Address(models.Model):
        vault = models.ForeignKey(Vault, models.PROTECT, related_name="+")
        index = models.IntegerField()
        label = models.TextField()
        external_id = models.TextField()

        class Meta:
            app_label = "networks"

        def __str__(self):
            return f"tally:{self.index}"

    class Deposit(BaseDeposit):
        address = models.ForeignKey(Address, models.PROTECT)
        amount = models.IntegerField()
        internal = models.BooleanField(default=False)

        class Meta:
            app_label = "networks"

    class Transfer(BaseTransfer):
        account = models.ForeignKey(Address, models.PROTECT)
        recipient = models.TextField()
        amount = models.IntegerField()
        fee_paid = None
        conflict_key = "notch", 1

        class Meta:
            app_label = "networks"

    class Attempt(BaseAttempt):
        transfer = models.ForeignKey(Transfer, models.PROTECT, related_name="attempts")
        request = models.ForeignKey(TssRequest, models.PROTECT, related_name="tally_attempts")
        position = 0

        class Meta:
            app_label = "networks"

        def __str__(self):
            return str(self.pk)


def _format(amount):
    return format_decimal(amount, DECIMALS)


def _sum(vault):
    return Deposit.objects.filter(vault=vault).aggregate(sum=Sum("amount", default=0))["sum"]


def _by_symbol(vault):
    return Counter({SYMBOL: _sum(vault) * 10 ** (MAX_DECIMALS - DECIMALS)})


class TallySource:
    network, name, chain_id = NETWORK, NAME, None

    def __init__(self, vault):
        self._vault = vault

    def find_obstacle(self):
        return ""

    def load_coverage(self, end):
        return source.Coverage(self._vault.created_at, end, [])

    def get_asset(self, token):
        return source.Asset(token, SYMBOL, DECIMALS)

    def sum_before(self, end):
        total = sum(each.amount for each in Deposit.objects.filter(vault=self._vault, mined_at__lt=end))
        return Counter({("", source.Kind.RECEIPT): total})

    def sum_days(self, start):
        return {}

    def list_entries(self, start, end):
        for each in Deposit.objects.filter(vault=self._vault, mined_at__gte=start, mined_at__lt=end):
            yield source.Entry(each.mined_at, 1, "", source.Kind.RECEIPT, each.amount, str(each.address))


class TallyReader(Reader):
    name, deposit_model, waiting_note = NAME, Deposit, "Each waits for its notch."

    def list_connected(self):
        return [NETWORK]

    def list_chains(self, vault):
        return [NAME]

    def search(self, search):
        if search.chain not in ("", NAME) or search.asset.upper() not in ("", SYMBOL):
            return (), ()
        sent, received = Q(external_id=search.text), Q(address__external_id=search.text)
        return (
            [Transfer.objects.filter(search.owner, sent if search.text else Q())],
            [Deposit.objects.filter(search.owner, received if search.text else Q())],
        )

    def describe_transfer(self, transfer, attempt, book):
        title = f"{_format(transfer.amount)} {SYMBOL}"
        return shown.TransferDescription(
            transfer=transfer,
            title=title,
            chain_key=NAME,
            recipient=transfer.recipient,
            coin=NamedToken(NAME, "", SYMBOL, DECIMALS),
            signed=title,
            **dict.fromkeys(("name", "fee", "max_fee", "short_fee"), ""),
        )

    def name_transfer(self, transfer):
        return f"the transfer of {_format(transfer.amount)} {SYMBOL}"

    def load_details(self, transfer, book):
        return shown.TransferDetails([], [(each, "free", "") for each in transfer.attempts.all()], "")

    def book_attempt(self, attempt, effects):
        asset, transfer = Asset(NAME, symbol=SYMBOL, decimals=DECIMALS), attempt.transfer
        return shown.Booking([PaymentEffect(asset, transfer.amount, transfer.recipient)], [], "", {})

    def select_deposits(self):
        return self.deposits

    def locate(self, row):
        return shown.Place(NAME, str(row.address), (row.address.index,), SYMBOL, DECIMALS)

    def describe_deposit(self, deposit):
        return shown.DepositDescription()

    def explain_deposit(self, deposit):
        return None, None

    def find_own_addresses(self, addresses):
        return {(x.vault_id, str(x)): x.label for x in Address.objects.all() if str(x) in addresses}

    def list_addresses(self, vault, parse_filters):
        found = Address.objects.filter(vault=vault, external_id__contains=parse_filters(NETWORK).text)
        rows = [(each, f"{_format(_sum(vault))} {SYMBOL}") for each in found]
        return [shown.AddressList(network=NETWORK, name=NAME, kind="", problem="", rows=rows)]

    def load_balances(self, vault, address, max_age):
        return shown.Balances([shown.BalanceLine(SYMBOL, NAME, _format(_sum(vault)))], _by_symbol(vault))

    def load_totals(self, vaults):
        return [(each.pk, shown.Total(_by_symbol(each), each.created_at)) for each in vaults]

    def list_sources(self, vault):
        return [TallySource(vault)]


class TallyTransfer(TypedDict):
    transfer_id: str
    amount: str


class TallyAdapter(ApiAdapter):
    response_types: ClassVar = {"Transfer": TallyTransfer}
    bodies: ClassVar = {
        "NewTransfer": Component("NewTallyTransfer", strict_object({"network": choice(NETWORK)}))
    }
    # The tests only read.
    allocate_address = prepare_rescan = cancel_rescan = prepare_transfer = estimate_transfer = None

    def filter_transfers(self, rows):
        return rows

    def filter_deposits(self, rows):
        return rows

    def serialize_deposits(self, deposits):
        return [{"deposit_id": str(each.pk), "amount": _format(each.amount)} for each in deposits]

    def list_addresses(self, vault):
        return {"data": [{"address": str(each)} for each in Address.objects.filter(vault=vault)]}

    def list_address_balances(self, vault):
        return {"data": [x | {"balance": _format(_sum(vault))} for x in self.list_addresses(vault)["data"]]}

    def load_totals(self, vault):
        return {"data": [{"balance": _format(_sum(vault))}]}


def register():
    # The functions that change transfers are borrowed, and never called.
    driver = replace(
        drivers.list_drivers()[0],
        networks={NETWORK: NAME},
        reader=f"{__name__}.TallyReader",
        api_adapter=f"{__name__}.TallyAdapter",
        cobo_adapter="",
        transfers=Transfer.objects,
        attempts=Attempt.objects,
        event_family="tally_transfer",
        serialize=lambda row, attempts: {"transfer_id": str(row.pk), "amount": _format(row.amount)},
        may_sign=lambda request: Attempt.objects.filter(request=request).exists(),
    )
    drivers.register(driver)


@contextmanager
def installed(monkeypatch):
    """Create the tables and register the kind, as its migration and its `AppConfig` would."""
    relation = ReverseManyToOneDescriptor(Attempt.request.field.remote_field)
    monkeypatch.setattr(TssRequest, "tally_attempts", relation, raising=False)
    monkeypatch.setattr(drivers, "_drivers", dict(drivers._drivers))
    register()
    tables = (Address, Deposit, Transfer, Attempt)
    with connection.schema_editor() as editor:
        for table in tables:
            editor.create_model(table)
    try:
        yield
    finally:
        with connection.schema_editor() as editor:
            for table in reversed(tables):
                editor.delete_model(table)


def record(request, transfer_id):
    """Record a deposit of 1.5 to a new address, and a transfer of 0.5 that the request signs."""
    owner = {"vault": request.vault, "organisation": request.organisation}
    address = Address.objects.create(vault=request.vault, index=7, label="Ann", external_id="c-7")
    block = {"block_number": 1, "position": 0, "mined_at": request.created_at, "state": "Confirmed"}
    deposit = Deposit.objects.create(id=uuid.uuid4(), address=address, amount=150, **owner, **block)
    transfer = Transfer.objects.create(
        id=transfer_id, account=address, recipient="tally:bob", amount=50, external_id="rent", **owner
    )
    Attempt.objects.create(transfer=transfer, request=request)
    return deposit, transfer
