"""Deposits that are recorded from made-up blocks. tests/live/deposits reads real blocks from anvil."""

import itertools
import secrets
import uuid
from html import unescape

from django.db import transaction
from django.utils import timezone
from django.utils.html import strip_tags

from quorate.deposits.models import BalanceReading, Deposit
from quorate.evm import addresses
from quorate.evm.provider import Block
from quorate.evm.scanning.holding import Holding
from quorate.evm.scanning.matching import Matcher
from quorate.evm.scanning.poisoning import mark_lookalikes
from quorate.evm.scanning.reading.blocks import BlockContents, Movement
from quorate.evm.scanning.recording import Recorder
from tests.quorate.payments.fake_chain import TOKEN
from tests.tss.simulation import SYSTEM
from vaults.models import RootKey, Vault
from vaults.policies import initial_policy

SENDER = "0x8617E340B3D01FA5F11F306F4090FD50E238070D"
_numbers = itertools.count(1)


def allocate(vault, external_id, label=""):
    return addresses.allocate_address(
        actor=SYSTEM, vault=vault, external_id=external_id, label=label
    ).checksummed


def create_twin(vault):
    """Return another vault with the same key, as after an import."""
    twin_id = uuid.uuid4()
    policy = initial_policy(str(twin_id)).encode().decode()
    twin = Vault.objects.create(id=twin_id, organisation=vault.organisation, name="Twin", policy=policy)
    RootKey.objects.create(
        vault=twin, **vault.root_keys.values("curve", "root_extended_public_key").get(curve="SECP256K1")
    )
    return twin


def record_block(movements, *, number=None, is_final=True, arrives=True):
    """Record a block, whose balance readings bear its deposits out if the money `arrives`."""
    header = Block(number or next(_numbers), f"0x{secrets.token_hex(32)}", timezone.now(), None, None)
    matcher = Matcher(1, [BlockContents(header, 0, [], inner=movements)], None)
    deposits = list(matcher.list_deposits())
    mark_lookalikes(deposits)
    readings = {}
    for each in deposits:
        if Holding.of(each) not in readings:
            earlier = BalanceReading.objects.filter(
                Holding.of(each).select(), block_number__lt=header.number, is_final=True
            )
            balance = earlier.order_by("block_number").values_list("balance", flat=True).last() or 0
            readings[Holding.of(each)] = BalanceReading(
                **Holding.of(each)._asdict(),
                balance=balance,
                block_number=header.number,
                block_hash=header.hash,
            )
        readings[Holding.of(each)].balance += each.amount * arrives
    with transaction.atomic():
        Recorder(matcher, is_final=is_final).record(deposits, list(readings.values()))


def deposit(to, amount=10**6, *, sender=SENDER, token=TOKEN, **options):
    movement = Movement(f"0x{secrets.token_hex(32)}", token.lower(), sender.lower(), to.lower(), amount)
    record_block([movement], **options)
    return Deposit.objects.get(transaction_hash=movement.transaction_hash)


def imitate(address):
    return f"{address[:6]}{'0' * 32}{address[-4:]}"


def visible_text(response):
    return " ".join(unescape(strip_tags(response.text.replace("</", " </"))).split())
