"""Decoder for native staking on Solana (solana.com/docs/references/staking/stake-accounts).

New nonce accounts are decoded here too, because they are created like stake accounts.

A change of an authority or a lockup stays unknown, because it gives away an amount that the message does not
state.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import NamedTuple

from chains.decoders.effects import Effect, OperationEffect, Party, PaymentEffect, UnknownEffect
from chains.decoders.solana_instruction import (
    CHAIN,
    SOL,
    SYSTEM_PROGRAM,
    Account,
    Pattern,
    ResolvedInstruction,
)
from mpc.base58 import b58decode, b58encode

_STAKE_PROGRAM = b58decode("Stake11111111111111111111111111111111111111")
# Initialize has the stake authority, the withdraw authority, and a lockup: a time, an epoch and a custodian.
_INITIALIZE, _SPLIT = (b"\0\0\0\0", 116, 2), (b"\x03\0\0\0", 12, 3)
_DELEGATE, _WITHDRAW = (b"\x02\0\0\0", 4, 6), (b"\x04\0\0\0", 12, 5)
_DEACTIVATE, _MERGE = (b"\x05\0\0\0", 4, 3), (b"\x07\0\0\0", 4, 5)
# Current clients leave out the sysvar accounts, and the authority stays last. The program tells the forms
# apart by the clock's account (solana-program/stake, program/src/processor.rs). Split never had any.
_ACCOUNTS_WITHOUT_SYSVARS = {_INITIALIZE: 1, _DELEGATE: 3, _WITHDRAW: 3, _DEACTIVATE: 2, _MERGE: 3}
# These instructions of the system program end with the lamports, the size and the owner of the new account.
# The second has a base address and a seed before them, and the base is its third account unless it pays.
_CREATE_ACCOUNT, _CREATE_WITH_SEED = (b"\0\0\0\0", 52, 2), b"\x03\0\0\0"
_STAKE_ACCOUNT = (200).to_bytes(8, "little") + _STAKE_PROGRAM
_NONCE_ACCOUNT = (80).to_bytes(8, "little") + SYSTEM_PROGRAM
# The data is the authority, and the accounts are the nonce account and two sysvars.
_INITIALIZE_NONCE = b"\x06\0\0\0", 36, 3
_SEED_LENGTH_OFFSET, _SIZE_WITHOUT_SEED = 36, 92
_NEW_ACCOUNT = "new stake account"


class _Funding(NamedTuple):
    """The creation of an empty account, which belongs to whoever initializes it first."""

    payer: Account
    account: Account
    lamports: int


def decode_new_account(first: ResolvedInstruction, second: ResolvedInstruction) -> list[Effect] | None:
    """Return the effects of two instructions that create and set up one account, or else None."""
    if second.program == SYSTEM_PROGRAM:
        return _decode_nonce_account(first, second)
    funding = _parse_funding(first, _STAKE_ACCOUNT)
    if funding is None or second.program != _STAKE_PROGRAM:
        return None
    if second.matches(_SPLIT) and second.accounts[1] == funding.account:
        # The new account gets the authorities of the old one, which the message does not show.
        deposit = PaymentEffect(SOL, funding.lamports, funding.account.address, funding.payer.payer)
        return [*([deposit] if funding.lamports else []), _decode_split(second)]
    data = second.data
    if not _matches(second, _INITIALIZE) or second.accounts[0] != funding.account or any(data[68:84]):
        return None
    authorities = {"stake authority": data[4:36], "withdraw authority": data[36:68]}
    if any(data[84:]):
        authorities["lockup custodian"] = data[84:]
    own = funding.payer.key if funding.payer.is_only_signer else b""
    parties = tuple(
        Party(role, b58encode(key), own=key == own, receives=role == "withdraw authority")
        for role, key in authorities.items()
    )
    return [
        OperationEffect(
            CHAIN,
            "stake",
            SOL,
            funding.lamports,
            parties,
            outgoing=True,
            details=((_NEW_ACCOUNT, funding.account.address),),
            account=funding.payer.payer,
        )
    ]


def _decode_nonce_account(first: ResolvedInstruction, second: ResolvedInstruction) -> list[Effect] | None:
    """Return the creation of a nonce account, whose authority can withdraw the whole amount."""
    funding = _parse_funding(first, _NONCE_ACCOUNT)
    if funding is None or not second.matches(_INITIALIZE_NONCE) or second.accounts[0] != funding.account:
        return None
    authority = Party("nonce authority", b58encode(second.data[4:]), receives=True)
    effect = OperationEffect(CHAIN, "create a nonce account with", SOL, funding.lamports, (authority,))
    details = (("new nonce account", funding.account.address),)
    return [replace(effect, outgoing=True, details=details, account=funding.payer.payer)]


def decode_instruction(instruction: ResolvedInstruction) -> list[Effect] | None:
    """Return the effects of an instruction for an existing stake account, or None if it is unknown."""
    if instruction.program != _STAKE_PROGRAM:
        return None
    for pattern, decode in _DECODERS:
        if _matches(instruction, pattern):
            return [decode(instruction)]
    return None


def _matches(instruction: ResolvedInstruction, pattern: Pattern) -> bool:
    """Return whether the instruction has this pattern, with or without its sysvar accounts."""
    start, size, accounts = pattern
    counts = accounts, _ACCOUNTS_WITHOUT_SYSVARS.get(pattern, accounts)
    return any(instruction.matches((start, size, count)) for count in counts)


def find_takeovers(effects: Iterable[Effect]) -> Iterator[Effect]:
    """Yield an unknown effect if the signing address (`with_signer`) becomes a stake or nonce account.

    Any address without SOL can become one. Its authority then takes whatever is sent there later.
    """
    for each in effects:
        for kind in ("stake account", "nonce account"):
            if isinstance(each, OperationEffect) and (f"new {kind}", each.signer) in each.details:
                yield UnknownEffect(
                    f"the signing address {each.signer} becomes a {kind}, which others may control"
                )


def _parse_funding(instruction: ResolvedInstruction, size_and_owner: bytes) -> _Funding | None:
    size = _SIZE_WITHOUT_SEED + instruction.read_u64(_SEED_LENGTH_OFFSET)
    patterns = _CREATE_ACCOUNT, (_CREATE_WITH_SEED, size, 2), (_CREATE_WITH_SEED, size, 3)
    if (
        instruction.program != SYSTEM_PROGRAM
        or not any(map(instruction.matches, patterns))
        or not instruction.data.endswith(size_and_owner)
    ):
        return None
    lamports = instruction.read_u64(len(instruction.data) - len(size_and_owner) - 8)
    return _Funding(instruction.accounts[0], instruction.accounts[1], lamports)


def _operation(
    instruction: ResolvedInstruction,
    action: str,
    *parties: Party,
    amount: int | None = None,
    other_account: str = "",
) -> OperationEffect:
    """Return an operation on the instruction's first account, which its last account authorizes.

    `other_account` is the label of the second account, if that is a stake account too.
    """
    accounts = instruction.accounts
    details = [("stake account", accounts[0].address)]
    if other_account:
        details.append((other_account, accounts[1].address))
    asset = None if amount is None else SOL
    return OperationEffect(
        CHAIN, action, asset, amount, parties, details=tuple(details), account=accounts[-1].payer
    )


def _decode_delegate(instruction: ResolvedInstruction) -> OperationEffect:
    return _operation(instruction, "delegate stake", instruction.accounts[1].as_party("validator"))


def _decode_withdraw(instruction: ResolvedInstruction) -> OperationEffect:
    receiver = instruction.accounts[1].as_party("receiver", receives=True)
    return _operation(instruction, "withdraw", receiver, amount=instruction.read_u64(4))


def _decode_deactivate(instruction: ResolvedInstruction) -> OperationEffect:
    return _operation(instruction, "deactivate stake")


def _decode_split(instruction: ResolvedInstruction) -> OperationEffect:
    """Return a split. The program gives the new account the authorities of the old account."""
    amount = instruction.read_u64(4)
    return _operation(instruction, "split off", amount=amount, other_account=_NEW_ACCOUNT)


def _decode_merge(instruction: ResolvedInstruction) -> OperationEffect:
    """Return a merge. The program accepts only two accounts with the same authorities.

    Anybody can give an account those authorities after delegating it to their own validator, and idle stake
    that is merged into it goes to that validator. The remaining account is therefore a party.
    """
    remaining, closed, *_, authority = instruction.accounts
    return OperationEffect(
        CHAIN,
        "merge stake",
        parties=(remaining.as_party("remaining stake account"),),
        details=(("closed stake account", closed.address),),
        account=authority.payer,
    )


_DECODERS: tuple[tuple[Pattern, Callable[[ResolvedInstruction], OperationEffect]], ...] = (
    (_DELEGATE, _decode_delegate),
    (_WITHDRAW, _decode_withdraw),
    (_DEACTIVATE, _decode_deactivate),
    (_SPLIT, _decode_split),
    (_MERGE, _decode_merge),
)
