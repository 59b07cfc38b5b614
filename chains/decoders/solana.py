"""Decoder for the effects of Solana messages: SOL transfers, memos, nonces and fees.

`solana_tokens` and `solana_stake` decode the instructions of the token programs and of staking.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from chains.confusables import visible_text
from chains.decoders import solana_stake, solana_tokens
from chains.decoders.effects import NETWORK, Effect, PaymentEffect, TextEffect, UnknownEffect
from chains.decoders.memos import attach_memos
from chains.decoders.solana_instruction import SOL, SYSTEM_PROGRAM, Account, ResolvedInstruction
from chains.decoders.solana_message import VERSION_1, Instruction, SolanaMessageFormat
from mpc.base58 import b58decode, b58encode

_BUDGET = b58decode("ComputeBudget111111111111111111111111111111")
# The memo programs that @solana-program/memo lists. They move nothing.
_MEMO_PROGRAMS = {
    b58decode("Memo1UhkJRfHyvLMcVucJwxXeuD728EqVDDwQDxFMNo"),
    b58decode("MemoSq4gqABAXKb96qnH8TysNcWxMyWCqXgDLGmfcHr"),
    b58decode("Memo4c2pN8afCj432Lb7RMVKi9PbQnnW7ewFFaV3oAH"),
}
_TRANSFER, _ADVANCE_NONCE = (b"\x02\0\0\0", 12, 2), (b"\x04\0\0\0", 4, 3)
# Compute budget instructions by their first byte, with the size of their number: heap size, unit limit, unit
# price and size of loaded accounts. The runtime ignores their accounts and any bytes after the number.
_UNIT_LIMIT, _UNIT_PRICE = b"\x02", b"\x03"
_BUDGET_SIZES = {b"\x01": 4, _UNIT_LIMIT: 4, _UNIT_PRICE: 8, b"\x04": 4}
# The fee is in lamports, and the price of a compute unit is in millionths of a lamport
# (solana.com/docs/core/fees). Signatures that programs verify cost the same fee each. They are not counted,
# because such programs are reported as unknown calls, which may cost more anyway.
_FEE_PER_SIGNATURE, _MAX_UNITS, _MILLION = 5000, 1_400_000, 1_000_000


@dataclass(frozen=True)
class SolanaMessage(SolanaMessageFormat):
    """A parsed Solana message with the methods that decode its effects."""

    @property
    def durable_nonce(self) -> str:
        """Return the address of the durable nonce account, or "" if the message uses a recent blockhash.

        See solana.com/docs on durable nonces.
        """
        first = self.instructions[0] if self.instructions else None
        if first is None or self.accounts[first.program] != SYSTEM_PROGRAM:
            return ""
        # The runtime looks only at the instruction's first four bytes and its first account.
        if not first.data.startswith(_ADVANCE_NONCE[0]) or not first.accounts:
            return ""
        position = first.accounts[0]
        return self._address(position) if position < len(self.accounts) else "an account in a lookup table"

    def effects(self) -> Iterator[Effect]:
        """Yield the effects of the message, with the maximum fee last."""
        if self.lookups:
            programs = dict.fromkeys(self._address(instruction.program) for instruction in self.instructions)
            called = f", and calls {', '.join(programs)}" if programs else ""
            yield UnknownEffect(
                "the transaction uses accounts from Solana address lookup tables, which the message does"
                f" not list{called}"
            )
        else:
            yield from attach_memos(_decode_instructions(self._list_actions()))
        yield PaymentEffect(SOL, self._max_fee(), NETWORK, self._account(0).payer)

    def _list_actions(self) -> list[ResolvedInstruction]:
        """Return the instructions, without those that only advance the nonce or set the fee."""
        actions = [
            ResolvedInstruction(
                self.accounts[each.program],
                tuple(map(self._account, each.accounts)),
                each.data,
            )
            for each in self.instructions
            if self.accounts[each.program] != _BUDGET or _budget_value(each) is None
        ]
        # Advancing a nonce pays nobody. `wire.summaries.transaction_expiry` explains the nonce to approvers.
        return actions[bool(self.durable_nonce) and actions[0].matches(_ADVANCE_NONCE) :]

    def _account(self, position: int) -> Account:
        return Account(
            self.accounts[position],
            is_only_signer=position == 0 and self.signers == 1,
            is_passive=position >= len(self.accounts) - self.read_only[1],
        )

    def _address(self, position: int) -> str:
        return b58encode(self.accounts[position])

    def _max_fee(self) -> int:
        """Return the maximum fee in lamports.

        Without an explicit unit limit the highest limit is assumed, because the default depends on the
        programs.
        """
        units = self._largest_budget_value(_UNIT_LIMIT, _MAX_UNITS)
        priority = -(-min(units, _MAX_UNITS) * self._largest_budget_value(_UNIT_PRICE, 0) // _MILLION)
        if self.version == VERSION_1:
            # SIMD-0385 tells the runtime to ignore budget instructions in version 1, but litesvm charges
            # them.
            priority = max(self.priority_fee, priority)
        return self.signers * _FEE_PER_SIGNATURE + priority

    def _largest_budget_value(self, kind: bytes, default: int) -> int:
        """Return the largest number that compute budget instructions of this kind set."""
        numbers = (
            _budget_value(each)
            for each in self.instructions
            if self.accounts[each.program] == _BUDGET and each.data.startswith(kind)
        )
        return max((each for each in numbers if each is not None), default=default)


def _decode_instructions(instructions: Sequence[ResolvedInstruction]) -> Iterator[Effect]:
    tokens, position = solana_tokens.TokenDecoder(instructions), 0
    while position < len(instructions):
        instruction, *following = instructions[position : position + 2]
        position += 1
        if following and (staked := solana_stake.decode_new_account(instruction, following[0])):
            position += 1
            yield from staked
        else:
            yield from (
                _decode_transfer(instruction)
                or _decode_memo(instruction)
                or tokens.decode(instruction)
                or solana_stake.decode_instruction(instruction)
                or [instruction.as_unknown_call()]
            )


def _decode_transfer(instruction: ResolvedInstruction) -> list[Effect] | None:
    if instruction.program != SYSTEM_PROGRAM or (references := instruction.match_transfer(_TRANSFER)) is None:
        return None
    payer, recipient = instruction.accounts[:2]
    return [PaymentEffect(SOL, instruction.read_u64(4), recipient.address, payer.payer), *references]


def _decode_memo(instruction: ResolvedInstruction) -> list[Effect] | None:
    text = visible_text(instruction.data) if instruction.program in _MEMO_PROGRAMS else None
    return None if text is None else [TextEffect(text, is_memo=True)]


def _budget_value(instruction: Instruction) -> int | None:
    """Return the number that a compute budget instruction sets, or None if its type is unknown."""
    size = _BUDGET_SIZES.get(instruction.data[:1])
    if size is None or len(instruction.data) <= size:
        return None
    return int.from_bytes(instruction.data[1 : 1 + size], "little")
