"""Generated Solana messages, executed on litesvm."""

from collections import Counter
from dataclasses import replace
from random import Random

from solders.account import Account
from solders.address_lookup_table_account import AddressLookupTableAccount
from solders.compute_budget import ID as BUDGET
from solders.hash import Hash
from solders.instruction import CompiledInstruction, Instruction
from solders.litesvm import LiteSVM
from solders.message import Message, MessageV0, MessageV1, to_bytes_versioned
from solders.pubkey import Pubkey
from solders.system_program import ID as SYSTEM
from solders.sysvar import RECENT_BLOCKHASHES
from solders.token.state import Mint, TokenAccount, TokenAccountState
from solders.transaction import VersionedTransaction
from solders.transaction_metadata import TransactionMetadata

from chains.decoders import registry
from chains.decoders.effects import DetailEffect, OperationEffect, PaymentEffect
from chains.solana_token_account import is_unstated_token
from tests.live.differential import solana_stake
from tests.live.differential.oracle import (
    DECODED,
    FAILED,
    REJECTED,
    UNKNOWN,
    Transfer,
    check_balances,
    is_decoded,
    mutated,
)
from tests.live.differential.solana_accounts import (
    ASSOCIATED,
    COSIGNER,
    EMPTY,
    EXTENDED_MINT,
    MINT,
    MINT_2022,
    NONCE,
    PAYEE,
    PEOPLE,
    PROGRAMS,
    REFERENCE,
    SOL,
    STRANGER,
    TABLE,
    TOKENS,
    TOKENS_2022,
    VAULT,
    WRAPPED,
    WRAPPED_SOL,
    little_endian,
    payer_of,
    readonly_meta,
    signer_meta,
    token_account,
    writable_meta,
)
from tests.verifier.both_decoders import SOLANA, decode_with_both
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.address_book import AddressBook, NamedToken
from wire.summaries import transaction_expiry

# Initialize, Delegate, Withdraw, Deactivate and Merge must also be executed without their sysvar accounts.
_WITHOUT_SYSVARS = {0, 2, 4, 5, 7}
# litesvm lacks the last of these programs, so its memos are decoded but fail.
MEMO_PROGRAMS = [
    Pubkey.from_string(each)
    for each in (
        "Memo1UhkJRfHyvLMcVucJwxXeuD728EqVDDwQDxFMNo",
        "MemoSq4gqABAXKb96qnH8TysNcWxMyWCqXgDLGmfcHr",
        "Memo4c2pN8afCj432Lb7RMVKi9PbQnnW7ewFFaV3oAH",
    )
]
BOOK = AddressBook(
    tokens=tuple(NamedToken("Solana", str(mint), f"T{at}", 6) for at, mint in enumerate(PROGRAMS))
)
# Transfer fees, no transfers, a transfer hook and pausing, each as its type and the size of its settings.
EXTENSIONS = ((1, 108), (9, 0), (14, 64), (26, 33))
# Every kind of effect that must have been executed in a run.
KINDS = {
    *("payment", "rent", "unstated token", "memo", "payment reference", "stake", "delegate stake"),
    *("deactivate stake", "withdraw", "split off", "merge stake"),
    "create a token account for a rent of at most",
    "close a token account and pay out all of its SOL",
}


def parse_token_account(account):
    """Return mint, owner and amount of a token account, or None for any other account."""
    if account is None or account.owner not in PROGRAMS.values() or len(account.data) < 165:
        return None
    data = account.data
    return str(Pubkey(data[:32])), str(Pubkey(data[32:64])), int.from_bytes(data[64:72], "little")


class Solana:
    """A chain on which the vault, a cosigner and a payee have SOL and two tokens, and the vault has stake."""

    def __init__(self):
        self._chain = LiteSVM().with_sigverify(False).with_blockhash_check(False).with_transaction_history(0)
        for each in PEOPLE[:4]:
            self._chain.set_account(each, Account(10_000 * SOL, b"", SYSTEM))
        # The current version of an initialised nonce account, with the vault as its authority.
        nonce = little_endian(1, 4) + little_endian(1, 4) + bytes(VAULT) + b"n" * 32 + little_endian(5000)
        self._chain.set_account(NONCE, Account(SOL, nonce, SYSTEM))
        for mint, program in ((MINT, TOKENS), (MINT_2022, TOKENS_2022)):
            self._chain.set_account(mint, Account(SOL, bytes(Mint(None, 10**12, 6, True, None)), program))
            for owner in PEOPLE[:3]:
                held = TokenAccount(mint, owner, 10**9, None, TokenAccountState.Initialized, None, 0, None)
                self._chain.set_account(token_account(owner, mint), Account(SOL, bytes(held), program))
        extended = bytes(Mint(None, 0, 6, True, None)).ljust(165, b"\0") + b"\1"
        extended += b"".join(
            little_endian(kind, 2) + little_endian(size, 2) + bytes(size) for kind, size in EXTENSIONS
        )
        self._chain.set_account(EXTENDED_MINT, Account(SOL, extended, TOKENS_2022))
        for key, mint, amount, reserve in ((EMPTY, MINT, 0, None), (WRAPPED, WRAPPED_SOL, 7 * SOL, SOL)):
            held = TokenAccount(mint, VAULT, amount, None, TokenAccountState.Initialized, reserve, 0, None)
            self._chain.set_account(key, Account(SOL + amount, bytes(held), TOKENS))
        for steps in solana_stake.setup_instructions():
            message = to_bytes_versioned(Message.new_with_blockhash(steps, VAULT, Hash(b"h" * 32)))
            result = self._chain.send_transaction(unsigned(message))
            assert isinstance(result, TransactionMetadata), result
        self.untested = {*KINDS, *_WITHOUT_SYSVARS}

    def case(self, random: Random) -> str:
        message = generate(random)
        said = decode_with_both(message, *SOLANA)
        list(transaction_expiry.expiry_notes(SignBatch(*SOLANA, (BatchItem(message),))))
        effects = registry.decode_effects(*SOLANA, message)
        transaction = unsigned(message)
        if transaction is None:
            return REJECTED
        if not is_decoded(effects):
            return UNKNOWN
        keys = transaction.message.account_keys
        before = {key: self._chain.get_account(key) for key in keys}
        result = self._chain.send_transaction(transaction)
        after = {key: self._chain.get_account(key) for key in keys}
        for key, account in before.items():
            if after[key] != account:
                self._chain.set_account(key, account or Account(0, b"", SYSTEM))
        if isinstance(result, TransactionMetadata):
            self.untested -= set(map(kind_of, effects))
            self.untested -= set(short_stake_forms(transaction.message))
        try:
            compare(effects, str(keys[0]), before, after, self._chain.minimum_balance_for_rent_exemption)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{said}\n{message.hex()}") from None
        return DECODED if isinstance(result, TransactionMetadata) else FAILED


def unsigned(message):
    """Return the transaction with empty signatures, or None if Solana would not parse it."""
    signers = message[message[0] >> 7]
    empty = bytes(64 * signers)
    try:
        data = message + empty if message[0] == 0x81 else bytes([signers]) + empty + message
        transaction = VersionedTransaction.from_bytes(data)
        transaction.sanitize()
    except Exception:  # noqa: BLE001 (the errors of solders have no common base)
        return None
    return transaction


def short_stake_forms(message):
    """Yield the number of each stake instruction that names no sysvar account."""
    keys = [str(key) for key in message.account_keys]
    for step in message.instructions:
        is_short = not any(keys[at].startswith("Sysvar") for at in step.accounts)
        if keys[step.program_id_index].startswith("Stake1") and is_short:
            yield step.data[0]


def kind_of(effect):
    if isinstance(effect, PaymentEffect):
        return (
            "rent"
            if effect.rent
            else "unstated token"
            if is_unstated_token(effect.asset.contract)
            else "payment"
        )
    if isinstance(effect, OperationEffect):
        return effect.action
    return effect.label if isinstance(effect, DetailEffect) else "memo"


def list_transfers(effects, signer, before):
    """Yield what the effects may move. An operation without an amount may move all that its account has."""
    accounts = {str(key): account for key, account in before.items()}
    for effect in effects:
        if isinstance(effect, PaymentEffect):
            mint = BOOK.resolve_token("Solana", effect.asset.contract)
            # The decoder does not claim to know the mint of an account that is not an associated one.
            if is_unstated_token(mint) and (source := parse_token_account(accounts[mint.split()[2]])):
                mint = source[0]
            yield replace(Transfer.of(effect, signer), asset=mint)
        elif isinstance(effect, OperationEffect):
            assert all(party.address == signer for party in effect.parties if party.own)
            details = dict(effect.details)
            if closed := details.get("closed stake account") or details.get("token account"):
                source, amount = closed, 2**64
            else:
                source, amount = details.get("stake account", effect.account or signer), effect.amount or 0
            receivers = (party.address for party in effect.parties if party.receives)
            to = details.get("new stake account") or next(receivers, None) or details.get("stake account")
            # A merge names the remaining account as its only party.
            to = to or effect.parties[0].address
            yield Transfer("", source, to, amount)


def compare(effects, signer, before, after, rent_of):
    changes, owners = Counter(), {}
    operations = [effect for effect in effects if isinstance(effect, OperationEffect)]
    for key in before:
        old, new = (each if each and each.lamports else None for each in (before[key], after[key]))
        lamports = (new.lamports if new else 0) - (old.lamports if old else 0)
        was, held = parse_token_account(old), parse_token_account(new)
        # The rent in a new token account belongs to the account's owner.
        rent = min(lamports, rent_of(len(new.data))) if held and not was else 0
        changes["", str(key)] += lamports - rent
        if held:
            changes["", held[1]] += rent
            changes[held[:2]] += held[2] - (was[2] if was else 0)
            owners[f"token account {key}"] = held[1]
        elif was and was[0] != str(WRAPPED_SOL):
            changes[was[:2]] -= was[2]
        if new and new.owner == solana_stake.STAKE:
            solana_stake.check_validator(operations, key, old, new)
            if old is None or old.owner != new.owner:
                solana_stake.check_new_account(operations, key, new, before)
            else:
                assert old.data[solana_stake.CONTROL] == new.data[solana_stake.CONTROL], (
                    f"the control of {key} changes"
                )
        elif old and new and (was or not held):
            # Neither a delegate nor an authority is a decoded effect. Only amounts and nonces may change.
            free = slice(64, 72) if was else slice(40, 80) if key == NONCE else slice(0, 0)
            kept = [(each.owner, each.data[: free.start], each.data[free.stop :]) for each in (old, new)]
            assert kept[0] == kept[1], f"the control of {key} changes"
    transfers = list_transfers(effects, signer, before)
    check_balances([replace(each, to=owners.get(each.to, each.to)) for each in transfers], changes)


def generate(random):
    steps = [advance_nonce()] if random.random() < 0.2 else []
    steps += [budget(random, kind) for kind in random.sample((1, 2, 3, 4), 4) if random.random() < 0.4]
    for _ in range(random.choice((0, 1, 1, 1, 2, 3))):
        payments = (transfer, transfer, pay_tokens, pay_tokens, pay_tokens, new_account, close_account, memo)
        staking = (solana_stake.new_stake, solana_stake.manage_stake, solana_stake.manage_stake)
        steps += random.choice((*payments, *staking, undecoded_instruction))(random)
    steps = [corrupt(random, each) if random.random() < 0.2 else each for each in steps]
    if random.random() < 0.1:
        random.shuffle(steps)
    payer, blockhash, form = random.choice((VAULT, VAULT, VAULT, COSIGNER)), Hash(b"h" * 32), random.random()
    if form < 0.4:
        message = Message.new_with_blockhash(steps, payer, blockhash)
    elif form < 0.75:
        tables = [AddressLookupTableAccount(TABLE, [NONCE, PAYEE])] if form < 0.45 else []
        message = MessageV0.try_compile(payer, steps, tables, blockhash)
        if message.address_table_lookups:
            message = first_account_from_table(message)
    else:
        message = MessageV1.try_compile(payer, steps, blockhash)
    data = to_bytes_versioned(message)
    if isinstance(message, MessageV1):
        data = with_settings(random, data)
    return mutated(random, data) if random.random() < 0.15 else data


def first_account_from_table(message):
    """Return the message with a table's account first in its first instruction.

    web3.js puts a nonce account into a lookup table in this way, which solders never does.
    """
    first, *rest = message.instructions
    keys, tables = message.account_keys, message.address_table_lookups
    moved = CompiledInstruction(first.program_id_index, first.data, bytes([len(keys)]) + first.accounts[1:])
    return MessageV0(message.header, keys, message.recent_blockhash, [moved, *rest], tables)


def with_settings(random, data):
    """Return a message of version 1 with a priority fee, a unit limit and a limit on loaded accounts."""
    old, accounts_end = int.from_bytes(data[4:8], "little"), 42 + 32 * data[41]
    fee = little_endian(random.choice((0, 1234, 900 * SOL))) if random.random() < 0.7 else b""
    settings = fee + little_endian(1_000_000, 4) + little_endian(2**26, 4)
    mask = little_endian(0b1111 if fee else 0b1100, 4)
    return data[:4] + mask + data[8:accounts_end] + settings + data[accounts_end + 4 * old.bit_count() :]


def advance_nonce():
    return Instruction(
        SYSTEM,
        little_endian(4, 4),
        [writable_meta(NONCE), readonly_meta(RECENT_BLOCKHASHES), signer_meta(VAULT)],
    )


def budget(random, kind):
    number = {
        1: little_endian(64 * 1024, 4),
        2: little_endian(random.choice((200_000, 1_400_000, 2**32 - 1)), 4),
        3: little_endian(random.choice((0, 1, 10**6 + 1, 900 * SOL))),
        4: little_endian(2**25, 4),
    }[kind]
    return Instruction(BUDGET, bytes([kind]) + number, [])


def transfer(random):
    to = random.choice((*PEOPLE, NONCE, token_account(STRANGER, MINT), token_account(PAYEE, MINT)))
    data = little_endian(2, 4) + little_endian(random.choice((0, 10**6, SOL, random.randrange(100 * SOL))))
    return [
        Instruction(SYSTEM, data, [signer_meta(payer_of(random)), writable_meta(to), *references(random)])
    ]


def references(random):
    return [readonly_meta(REFERENCE)] * random.choice((0, 0, 0, 1, 2))


def memo(random):
    text = random.choice((b"", b"1001", "Rechnung f\u00fcr Mai".encode(), b"two\nlines", b"\x07", b"\xff"))
    return [Instruction(random.choice(MEMO_PROGRAMS), text, [signer_meta(VAULT)] * random.randrange(2))]


def close_account(random):
    accounts = map(writable_meta, (random.choice((EMPTY, WRAPPED)), random.choice(PEOPLE)))
    return [Instruction(TOKENS, b"\x09", [*accounts, signer_meta(VAULT)])]


def new_account(random, owner=None, mint=None):
    owner, mint = (
        owner or random.choice(PEOPLE),
        mint or random.choice((MINT, MINT_2022, EXTENDED_MINT, EXTENDED_MINT)),
    )
    accounts = [signer_meta(payer_of(random)), writable_meta(token_account(owner, mint))]
    accounts += map(readonly_meta, (owner, mint, SYSTEM, PROGRAMS[mint]))
    return [Instruction(ASSOCIATED, random.choice((b"", b"\0", b"\1", b"\1", b"\1")), accounts)]


def pay_tokens(random):
    payer, to, mint = payer_of(random), random.choice(PEOPLE), random.choice((MINT, MINT, MINT_2022))
    accounts = [
        writable_meta(token_account(payer, mint)),
        readonly_meta(mint),
        writable_meta(token_account(to, mint)),
    ]
    data = b"\x0c" + little_endian(random.randrange(10**8)) + b"\6"
    if random.random() < 0.4:
        data, accounts = b"\3" + data[1:-1], accounts[::2]
    first = new_account(random, to, mint) if random.random() < 0.5 else []
    return [*first, Instruction(PROGRAMS[mint], data, [*accounts, signer_meta(payer), *references(random)])]


def undecoded_instruction(random):
    """Return an instruction that moves money or control, and is not decoded."""
    own, vault = writable_meta(token_account(VAULT, MINT)), signer_meta(VAULT)
    choices = (
        Instruction(TOKENS, b"\x08" + little_endian(5), [own, writable_meta(MINT), vault]),  # Burn
        Instruction(
            TOKENS,
            b"\x0d" + little_endian(5) + b"\6",
            [own, readonly_meta(MINT), readonly_meta(STRANGER), vault],
        ),  # Approve
        Instruction(TOKENS, b"\6\2\1" + bytes(STRANGER), [own, vault]),  # SetAuthority
        Instruction(SYSTEM, little_endian(1, 4) + bytes(STRANGER), [vault]),  # Assign
        Instruction(
            SYSTEM, little_endian(7, 4) + bytes(STRANGER), [writable_meta(NONCE), vault]
        ),  # AuthorizeNonceAccount
        Instruction(
            BUDGET, b"\0" + little_endian(200_000, 4) + little_endian(SOL, 4), []
        ),  # RequestUnits, deprecated
    )
    return [random.choice(choices)]


def corrupt(random, step):
    """Return the instruction with other data, or with accounts added, replaced, reordered or left out."""
    data, accounts = step.data, [*step.accounts]
    extra = random.choice((writable_meta, readonly_meta))(random.choice((*PEOPLE, MINT, TOKENS_2022, SYSTEM)))
    kind = random.randrange(8)
    if kind < 2:
        data += random.randbytes(random.choice((1, 8)))
    elif kind < 4 or not accounts:
        accounts.append(extra)
    elif kind == 4:
        data = mutated(random, data)
    elif kind == 5:
        accounts[random.randrange(len(accounts))] = extra
    elif kind == 6:
        random.shuffle(accounts)
    else:
        accounts.pop()
    return Instruction(step.program_id, data, accounts)
