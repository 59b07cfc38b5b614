"""Decoder for Solana's token programs: transfers, and creating and closing token accounts.

The layouts are those of the programs Token, Token-2022 and Associated Token Account.
"""

from collections.abc import Iterable

from chains.amounts import format_decimal
from chains.decoders.effects import Asset, DetailEffect, Effect, OperationEffect, PaymentEffect
from chains.decoders.solana_instruction import CHAIN, SOL, Account, ResolvedInstruction
from chains.solana_token_account import (
    ASSOCIATED_TOKEN_PROGRAM,
    TOKEN_2022_PROGRAM,
    TOKEN_ACCOUNT_LABEL,
    TOKEN_PROGRAM,
    derive_token_account,
    name_unstated_token,
)

# The accounts are the source, the mint (only in the checked form), the destination and the authority.
_TRANSFER, _TRANSFER_CHECKED = (b"\x03", 9, 3), (b"\x0c", 10, 4)
# Token-2022's TransferCheckedWithFee has the amount, the decimals, and the fee that the recipient loses.
_TRANSFER_WITH_FEE = b"\x1a\x01", 19, 4
# The accounts are the token account, the receiver of its SOL and the authority.
_CLOSE = (b"\x09", 1, 3)
# The accounts are the payer, the new account, the owner, the mint, the system program and the token program.
# The last instruction is idempotent: it also succeeds if the account exists.
_CREATE = ((b"", 0, 6), (b"\0", 1, 6), (b"\x01", 1, 6))
# The highest rent deposit of a new account, by token program. An account costs 6,960 lamports for each of its
# bytes and for 128 more. A classic account has 165 bytes. A Token-2022 account grows with the extensions of
# its mint, to 195 bytes with all of today's, and 256 bytes leave room for new ones.
_MAX_RENT = {TOKEN_PROGRAM: 6960 * (128 + 165), TOKEN_2022_PROGRAM: 6960 * (128 + 256)}


class TokenDecoder:
    """The decoder for the token instructions of one message.

    A transfer names only token accounts. Their owner and mint are known if the message also creates them.
    """

    def __init__(self, instructions: Iterable[ResolvedInstruction]) -> None:
        creations = (each.accounts for each in instructions if _creates_account(each))
        self._created: dict[bytes, tuple[Account, Account]] = {
            derive_token_account(owner.key, mint.key, program.key): (owner, mint)
            for _, _, owner, mint, _, program in creations
        }

    def decode(self, instruction: ResolvedInstruction) -> list[Effect] | None:
        """Return the effects of an instruction, or None if it is not a known token instruction."""
        if _creates_account(instruction):
            return [_decode_creation(instruction)]
        if instruction.program not in _MAX_RENT:
            return None
        if (references := instruction.match_transfer(_TRANSFER_CHECKED)) is not None:
            _, mint, destination, authority = instruction.accounts[:4]
            token = Asset(CHAIN, mint.address, decimals=instruction.data[9])
        elif (references := instruction.match_transfer(_TRANSFER)) is not None:
            source, destination, authority = instruction.accounts[:3]
            token = Asset(CHAIN, self._find_mint(source, destination, authority))
        elif instruction.matches(_CLOSE):
            return [_decode_close(instruction)]
        else:
            return self._decode_transfer_with_fee(instruction)
        recipient = self._find_recipient(destination)
        return [PaymentEffect(token, instruction.read_u64(1), recipient, authority.payer), *references]

    def _decode_transfer_with_fee(self, instruction: ResolvedInstruction) -> list[Effect] | None:
        references = instruction.match_transfer(_TRANSFER_WITH_FEE)
        if references is None or instruction.program != TOKEN_2022_PROGRAM:
            return None
        _, mint, destination, authority = instruction.accounts[:4]
        token, amount = Asset(CHAIN, mint.address, decimals=instruction.data[10]), instruction.read_u64(2)
        payment = PaymentEffect(token, amount, self._find_recipient(destination), authority.payer)
        fee = format_decimal(instruction.read_u64(11), instruction.data[10])
        return [payment, DetailEffect("withheld transfer fee", fee), *references]

    def _find_mint(self, source: Account, destination: Account, authority: Account) -> str:
        """Return the mint of a transfer that does not state it. Both accounts must have the same mint."""
        if created := self._created.get(destination.key) or self._created.get(source.key):
            return created[1].address
        return name_unstated_token(source.address, authority.address)

    def _find_recipient(self, account: Account) -> str:
        """Return the owner of a token account if the message shows it, or else the labelled account."""
        created = self._created.get(account.key)
        return created[0].address if created else TOKEN_ACCOUNT_LABEL + account.address


def _creates_account(instruction: ResolvedInstruction) -> bool:
    """Return whether the instruction creates an associated token account under a known token program.

    An unknown token program could give the account to anybody.
    """
    return (
        instruction.program == ASSOCIATED_TOKEN_PROGRAM
        and any(map(instruction.matches, _CREATE))
        and instruction.accounts[5].key in _MAX_RENT
    )


def _decode_creation(instruction: ResolvedInstruction) -> Effect:
    """Return the rent deposit, which the owner can take by closing the account."""
    payer, _, owner, _, _, program = instruction.accounts
    rent = _MAX_RENT[program.key]
    if not owner.is_only_signer:
        return PaymentEffect(SOL, rent, owner.address, payer.payer, rent=True)
    return OperationEffect(
        CHAIN,
        "create a token account for a rent of at most",
        SOL,
        rent,
        (owner.as_party("owner", receives=True),),
        outgoing=True,
        account=payer.payer,
        is_secondary=True,
    )


def _decode_close(instruction: ResolvedInstruction) -> Effect:
    """Return the closing of an account. Its SOL is the rent, or for wrapped SOL the whole balance."""
    account, receiver, authority = instruction.accounts
    return OperationEffect(
        CHAIN,
        "close a token account and pay out all of its SOL",
        parties=(receiver.as_party("receiver", receives=True),),
        details=(("token account", account.address),),
        account=authority.payer,
    )
