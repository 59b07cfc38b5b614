"""Generated Solana messages, executed on litesvm."""

from collections import Counter
from dataclasses import replace
from random import Random

from solders.account import Account
from solders.address_lookup_table_account import AddressLookupTableAccount
from solders.compute_budget import ID as BUDGET
from solders.hash import Hash
from solders.instruction import AccountMeta, CompiledInstruction, Instruction
from solders.litesvm import LiteSVM
from solders.message import Message, MessageV0, MessageV1, to_bytes_versioned
from solders.pubkey import Pubkey
from solders.system_program import ID as SYSTEM
from solders.sysvar import RECENT_BLOCKHASHES
from solders.token.associated import get_associated_token_address
from solders.token.state import Mint, TokenAccount, TokenAccountState
from solders.transaction import VersionedTransaction
from solders.transaction_metadata import TransactionMetadata

from chains.decoders import registry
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
from tests.verifier.test_decoders import SOLANA, decode_with_both
from wire.sign_batch import BatchItem, SignBatch
from wire.summaries import transaction_expiry

SOL = 10**9
TOKENS = Pubkey.from_string("TokenkegQfeZyiNwAJbNbGKPFXCWuBvf9Ss623VQ5DA")
TOKENS_2022 = Pubkey.from_string("TokenzQdBNbLqP5VEhdkAS6EPFLC1PHnBqCXEpPxuEb")
ASSOCIATED = Pubkey.from_string("ATokenGPvbdGVxr1b2hvZbsiqW5xWH25efTNsLJA8knL")
VAULT, COSIGNER, PAYEE, STRANGER, NEWCOMER, NONCE, TABLE, MINT, MINT_2022 = (
    Pubkey(bytes([number]) * 32) for number in range(1, 10)
)
PEOPLE = VAULT, COSIGNER, PAYEE, STRANGER, NEWCOMER
PROGRAMS = {MINT: TOKENS, MINT_2022: TOKENS_2022}


def little_endian(number, size=8):
    return number.to_bytes(size, "little")


def signer_meta(key):
    return AccountMeta(key, True, True)


def writable_meta(key):
    return AccountMeta(key, False, True)


def readonly_meta(key):
    return AccountMeta(key, False, False)


def token_account(owner, mint):
    return get_associated_token_address(owner, mint, PROGRAMS[mint])


def parse_token_account(account):
    """Return mint, owner and amount of a token account, or None for any other account."""
    if account is None or account.owner not in PROGRAMS.values() or len(account.data) < 165:
        return None
    data = account.data
    return str(Pubkey(data[:32])), str(Pubkey(data[32:64])), int.from_bytes(data[64:72], "little")


class Solana:
    """A chain on which the vault, a cosigner and a payee have SOL and two tokens."""

    def __init__(self):
        self._chain = LiteSVM().with_sigverify(False).with_blockhash_check(False).with_transaction_history(0)
        for each in PEOPLE[:4]:
            self._chain.set_account(each, Account(10_000 * SOL, b"", SYSTEM))
        # The current version of an initialised nonce account, with the vault as its authority.
        nonce = little_endian(1, 4) + little_endian(1, 4) + bytes(VAULT) + b"n" * 32 + little_endian(5000)
        self._chain.set_account(NONCE, Account(SOL, nonce, SYSTEM))
        for mint, program in PROGRAMS.items():
            self._chain.set_account(mint, Account(SOL, bytes(Mint(None, 10**12, 6, True, None)), program))
            for owner in PEOPLE[:3]:
                held = TokenAccount(mint, owner, 10**9, None, TokenAccountState.Initialized, None, 0, None)
                self._chain.set_account(token_account(owner, mint), Account(SOL, bytes(held), program))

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


def compare(effects, signer, before, after, rent_of):
    changes, owners = Counter(), {}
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
        if old and new and (was or not held):
            # Neither a delegate nor an authority is a decoded effect. Only amounts and nonces may change.
            free = slice(64, 72) if was else slice(40, 80) if key == NONCE else slice(0, 0)
            kept = [(each.owner, each.data[: free.start], each.data[free.stop :]) for each in (old, new)]
            assert kept[0] == kept[1], f"the control of {key} changes"
    transfers = [Transfer.of(each, signer) for each in effects]
    check_balances([replace(each, to=owners.get(each.to, each.to)) for each in transfers], changes)


def generate(random):
    steps = [advance_nonce()] if random.random() < 0.2 else []
    steps += [budget(random, kind) for kind in random.sample((1, 2, 3, 4), 4) if random.random() < 0.4]
    for _ in range(random.choice((0, 1, 1, 1, 2, 3))):
        steps += random.choice(
            (transfer, transfer, pay_tokens, pay_tokens, new_account, undecoded_instruction)
        )(random)
    steps = [spoil(random, each) if random.random() < 0.2 else each for each in steps]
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


def payer_of(random):
    return random.choice((VAULT, VAULT, VAULT, COSIGNER))


def transfer(random):
    to = random.choice((*PEOPLE, NONCE, token_account(STRANGER, MINT), token_account(PAYEE, MINT)))
    data = little_endian(2, 4) + little_endian(random.choice((0, 10**6, SOL, random.randrange(100 * SOL))))
    return [Instruction(SYSTEM, data, [signer_meta(payer_of(random)), writable_meta(to)])]


def new_account(random, owner=None, mint=None):
    owner, mint = owner or random.choice(PEOPLE), mint or random.choice((MINT, MINT, MINT_2022))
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
    first = new_account(random, to, mint) if random.random() < 0.5 else []
    return [*first, Instruction(PROGRAMS[mint], data, [*accounts, signer_meta(payer)])]


def undecoded_instruction(random):
    """Return an instruction that moves money or control, and is not decoded."""
    own, theirs, vault = (
        writable_meta(token_account(VAULT, MINT)),
        writable_meta(token_account(PAYEE, MINT)),
        signer_meta(VAULT),
    )
    choices = (
        Instruction(TOKENS, b"\3" + little_endian(5), [own, theirs, vault]),  # Transfer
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


def spoil(random, step):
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
