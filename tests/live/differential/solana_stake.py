"""Generated staking instructions, and the checks of who controls a stake account afterwards."""

from solders.instruction import Instruction
from solders.pubkey import Pubkey
from solders.system_program import create_account, create_account_with_seed
from solders.sysvar import CLOCK, RENT, STAKE_HISTORY

from tests.live.differential.solana_accounts import (
    PEOPLE,
    SOL,
    STRANGER,
    VAULT,
    little_endian,
    payer_of,
    readonly_meta,
    signer_meta,
    writable_meta,
)

STAKE = Pubkey.from_string("Stake11111111111111111111111111111111111111")
VOTE = Pubkey.from_string("Vote111111111111111111111111111111111111111")
CONFIG = Pubkey.from_string("StakeConfig11111111111111111111111111111111")
# Two idle stake accounts and an active one, all of the vault, an unused address, and a validator.
IDLE, SPARE, ACTIVE, FRESH, VALIDATOR = (Pubkey(bytes([number]) * 32) for number in range(20, 25))
# The two authorities and the lockup in a stake account's data, and its validator.
CONTROL, VOTER = slice(12, 124), slice(124, 156)


def _instruction(number, data, *accounts):
    return Instruction(STAKE, little_endian(number, 4) + data, [*accounts])


def _create(account, lamports, space=200, owner=STAKE, payer=VAULT):
    fields = {
        "from_pubkey": payer,
        "to_pubkey": account,
        "lamports": lamports,
        "space": space,
        "owner": owner,
    }
    return create_account(fields)


def _initialize(account, staker=VAULT, withdrawer=VAULT, lockup=bytes(48)):
    return _instruction(
        0, bytes(staker) + bytes(withdrawer) + lockup, writable_meta(account), readonly_meta(RENT)
    )


def _delegate(account):
    others = map(readonly_meta, (VALIDATOR, CLOCK, STAKE_HISTORY, CONFIG))
    return _instruction(2, b"", writable_meta(account), *others, signer_meta(VAULT))


def setup_instructions():
    """Return the lists of instructions that create the validator and the vault's stake accounts."""
    accounts = [writable_meta(VALIDATOR), readonly_meta(RENT), readonly_meta(CLOCK), signer_meta(STRANGER)]
    vote = Instruction(VOTE, bytes(4) + bytes(STRANGER) * 3 + b"\5", accounts)
    stakes = ([_create(each, 50 * SOL), _initialize(each)] for each in (IDLE, SPARE, ACTIVE))
    return [[_create(VALIDATOR, SOL, 3762, VOTE), vote], *stakes, [_delegate(ACTIVE)]]


def new_stake(random):
    account, lamports, payer = FRESH, random.randrange(2 * SOL, 9 * SOL), payer_of(random)
    create = _create(account, lamports, payer=payer)
    if random.random() < 0.6:
        seed = "s" * random.randrange(33)
        account = Pubkey.create_with_seed(VAULT, seed, STAKE)
        fields = {"from_pubkey": payer, "to_pubkey": account, "base": VAULT, "seed": seed}
        create = create_account_with_seed(fields | {"lamports": lamports, "space": 200, "owner": STAKE})
    staker, withdrawer = (random.choice((VAULT, VAULT, *PEOPLE)) for _ in range(2))
    until = random.choice((bytes(16),) * 4 + (little_endian(2**40) + bytes(8), bytes(8) + little_endian(900)))
    lockup = until + random.choice((bytes(32), bytes(VAULT), bytes(STRANGER)))
    initialize = _initialize(random.choice((account,) * 9 + (IDLE,)), staker, withdrawer, lockup)
    return _in_any_form(random, [create, initialize, _delegate(account)][: random.choice((1, 2, 2, 2, 3, 3))])


def _in_any_form(random, instructions):
    """Return the instructions, of which some lack their sysvar accounts, as in those of current clients."""

    def shorten(instruction):
        accounts = [
            each for each in instruction.accounts if each.pubkey not in (CLOCK, RENT, STAKE_HISTORY, CONFIG)
        ]
        return Instruction(instruction.program_id, instruction.data, accounts)

    return [shorten(each) if random.random() < 0.5 else each for each in instructions]


def manage_stake(random):
    idle, vault, amount = (
        writable_meta(IDLE),
        signer_meta(VAULT),
        little_endian(random.randrange(SOL, 40 * SOL)),
    )
    clock, history = readonly_meta(CLOCK), readonly_meta(STAKE_HISTORY)
    choices = (
        [_delegate(IDLE)],
        [_instruction(5, b"", writable_meta(ACTIVE), clock, vault)],
        [_instruction(4, amount, idle, writable_meta(random.choice(PEOPLE)), clock, history, vault)],
        [_create(FRESH, 2_282_880), _instruction(3, amount, idle, writable_meta(FRESH), vault)],
        [_instruction(7, b"", idle, writable_meta(SPARE), clock, history, vault)],
        # Authorize is not decoded.
        [_instruction(1, bytes(STRANGER) + little_endian(1, 4), idle, clock, vault)],
    )
    return _in_any_form(random, random.choice(choices))


def check_new_account(operations, key, account, before):
    """Assert that a new stake account is controlled as one of the operations says."""
    created = [each for each in operations if dict(each.details).get("new stake account") == str(key)]
    assert created, f"the stake account {key} is not announced"
    if source := dict(created[-1].details).get("stake account"):
        assert account.data[CONTROL] == before[Pubkey.from_string(source)].data[CONTROL]
        return
    staker, withdrawer, *custodian = (bytes(Pubkey.from_string(each.address)) for each in created[-1].parties)
    assert account.data[CONTROL] == staker + withdrawer + bytes(16) + (custodian or [bytes(32)])[0]


def check_validator(operations, key, old, new):
    """Assert that a stake account gets no validator that the operations do not name."""
    voter = new.data[VOTER]
    if any(voter) and (old is None or voter != old.data[VOTER]):
        named = [each.parties[0].address for each in operations if each.action == "delegate stake"]
        assert str(Pubkey(voter)) in named, f"{key} gets another validator"
