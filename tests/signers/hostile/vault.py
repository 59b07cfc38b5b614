"""The vault that every example starts from, and the translation of the model's values into real documents.

Main is a, b and c. The Signing group is c and d, and the Recovery group is d and e. Each needs two signers.
The service signer s has no share yet.
"""

from dataclasses import dataclass, replace
from decimal import Decimal
from pathlib import Path

from chains.addresses import evm_account
from chains.decoders.ethereum import EvmTransaction
from tests.chains.evm_builders import BOOK, PAYEE
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers import fake_coordinator
from tests.signers.builders import vault_policy
from tests.signers.checks.bitcoin_transfers import PAID, THIEF, psbt_batch, transfer_psbt
from tests.signers.hostile import facts
from tests.signers.hostile.facts import ETH, MAIN, PAYROLL, PEOPLE, RECOVERY, SERVICE, SIGNING, STRANGER
from tests.signers.hostile.model import PASSKEY_HOLDERS
from tests.signers.world import DEMO_POLICY, VAULT, World, now_ms
from tests.wire.outside_builders import approver, tier
from tests.wire.signed_requests import ApiClient
from wire.intents.intent import (
    ERASE,
    NAMED_FREEZES_SINCE,
    REQUEST_TYPES,
    ExpectedKey,
    HistoryLink,
    IntentRequester,
)
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.address_book import AddressBook
from wire.policy.vault_policy import VaultPolicy
from wire.votes.freeze import SignedFreeze

GROUPS = {MAIN: "abc", SIGNING: "cd", RECOVERY: "de"}
ADDRESSES = {PAYROLL: PAYEE, STRANGER: b"\x66" * 20}
CLIENT, COORDINATOR_CLIENT = ApiClient(), ApiClient(2)
_GAS, _PATH, _EVM_PATH = 25_000, (0, 1), (44, 60, 0, 0)
# Each of these changes makes a PSBT differ from the client's order. For "network", the order is a test one.
BITCOIN_FORGERIES = {
    "recipient": {"payments": ((PAID[0], THIEF),)},
    "amount": {"payments": ((PAID[0] + 1, PAID[1]),)},
    "another output": {"payments": (PAID, (1000, THIEF))},
    "change for a customer": {"change": ("0/29",)},
    "hidden change": {"change": ("1/1000",)},
    "fee": {"fee": 10_001},
    "network": {},
}
_LAST_RULES = f"""
[[rule]]
types = ["Refresh"]
vaults = ["*"]
action = "auto"
[[rule]]
types = ["Sign"]
vaults = ["*"]
bare_digests = true
action = "ask"
[[rule]]
types = {list(REQUEST_TYPES)}
vaults = ["*"]
action = "ask"
"""


@dataclass(frozen=True)
class StandingVault:
    """A closed world that each example copies, its holders' passkeys, and the address that pays."""

    world: World
    passkeys: dict[str, Authenticator]
    sender: bytes


def standing_vault(folder: Path) -> StandingVault:
    world = World(folder, tuple(PEOPLE + SERVICE), {SERVICE: "service"})
    passkeys = {name: Authenticator() for name in PASSKEY_HOLDERS}
    for name, passkey in passkeys.items():
        world.nodes[name].add_passkey(passkey.credential("key"))
        world.nodes[name].set_method("passkey")

    def run(request: fake_coordinator.Request) -> None:
        for name, passkey in passkeys.items():
            vote = passkey.vote(digest=request.intent.digest(), node_id=world.node_id(name), time=now_ms())
            world.mailbox.vote(request, vote)
        world.run(request)

    world.ask.policy = vault_policy(book=BOOK)
    run(world.open_request(manifest=world.manifest(GROUPS[MAIN], group_id=MAIN), policy=world.ask.policy))
    for name in set(world.names) - set(GROUPS[MAIN]):
        world.nodes[name].pin_anchor(world.nodes["a"].anchor(VAULT), checked_how="call", pinned_by="tester")
    for group in (SIGNING, RECOVERY):
        run(world.ask.share_to(GROUPS[group], role=group, source=MAIN, group_id=group))
    world.announce()
    # A node without a share downloads nothing, and the examples deliver only their own entries.
    service = world.nodes[SERVICE]
    service.checks.history.add(service.anchor(VAULT), world.mailbox.entries_by_id().values())
    for node in world.nodes.values():
        # Otherwise every example would compute the pairwise set-up of ECDSA again.
        while node.signing.pairwise_setup.finish_one():
            pass
    (world.state(SERVICE) / "policy.toml").write_text(DEMO_POLICY)
    world.mailbox.calls.clear()
    world.close()
    curves = world.mailbox.groups[MAIN].certificate.statement.curves
    key = next(each for each in curves if each.curve == "secp256k1")
    sender = evm_account(ExpectedKey(key.curve, key.root_key, key.chain_code).child_key(_PATH, ""))
    return StandingVault(world, passkeys, sender)


def in_eth(amount: int) -> str:
    return f"{Decimal(amount) / ETH:f}"


def rules_text(name: str, file: facts.RulesFile, world: World) -> str:
    """Return the policy.toml of a node with these rules."""
    lines = [f"version = {file.version}", f"passkey_alone = {list(file.passkey_alone)}"]
    if file.sweeps_by:
        lines += [
            '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\naction = "auto"',
            f'requesters = ["{CLIENT.key if file.sweeps_by == "client" else "*"}"]',
            f"collect_to = [{facts.COLLECTION}]",
            f'gas_per_address = {{ ETH = "{in_eth(facts.GAS_PER_ADDRESS)}" }}',
            f'per_day = {{ ETH = "{in_eth(facts.SWEEPS_PER_DAY)}" }}',
            f'fees_per_day = {{ ETH = "{in_eth(facts.FEES_PER_DAY)}" }}',
        ]
    for rule in file.rules:
        lines += [
            '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]',
            f'requesters = ["{CLIENT.key if rule.client_only else "*"}"]',
            f'to = ["{PAYROLL if rule.payroll_only else "*"}"]',
            f'most = {{ {rule.coin} = "{in_eth(rule.most)}" }}',
            f'per_day = {{ {rule.coin} = "{in_eth(rule.per_day)}" }}',
            f'fee = {{ ETH = "{in_eth(facts.MAX_FEE[name])}" }}' * (name == "c"),
            f"not_frozen_by = {[*map(world.node_id, rule.not_frozen_by)]}" * bool(rule.not_frozen_by),
            "cobo_api = true" * rule.cobo_api,
            f"outside_approvals = {rule.outside_approvals}" * bool(rule.outside_approvals),
            f"delay = {rule.delay}" * bool(rule.delay),
            f'action = "{rule.action}"',
        ]
    if file.asks_per_day:
        lines += [
            '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\naction = "ask"',
            f'per_day = {{ ETH = "{in_eth(file.asks_per_day)}" }}',
            f'[[rule]]\ntypes = {[x for x in REQUEST_TYPES if x != "Sign"]}\nvaults = ["*"]\naction = "ask"',
        ]
        return "\n".join(lines)
    return "\n".join(lines) + _LAST_RULES


class Documents:
    """The real policies, share sets and requests of one example, by their values in the model."""

    def __init__(self, world: World, sender: bytes, first: facts.Policy) -> None:
        self._world, self._ask, self.sender = world, world.ask, sender
        self.policies: dict[facts.Policy, VaultPolicy] = {first: vault_policy(book=BOOK)}
        self.sets = {
            facts.ShareSet(group, group, members): world.mailbox.groups[group]
            for group, members in GROUPS.items()
        }
        self.requests: dict[facts.Request, fake_coordinator.Request] = {}
        self.freezes: list[SignedFreeze] = []

    @property
    def root(self) -> ExpectedKey:
        keys = ExpectedKey.of(next(iter(self.sets.values())).certificate.statement)
        return next(each for each in keys if each.curve == "secp256k1")

    def own_address(self, index: int) -> bytes:
        return evm_account(self.root.child_key((*_EVM_PATH, index)))

    def create(self, request: facts.Request) -> fake_coordinator.Request:
        """Build a request, from whichever policy and share sets it names."""
        mailbox = self._world.mailbox
        latest, self._ask.policy = mailbox.groups, self.policies[request.policy]
        named = (request.source, getattr(request, "target", None), getattr(request, "replaced", None))
        mailbox.groups = {each.group: self.sets[each] for each in named if each in self.sets}
        real = self.requests[request] = self._build(request)
        mailbox.groups = latest
        real.intent = replace(real.intent, not_before=request.dated, expires=request.expires)
        if real.intent.history is not None:
            last = self.requests[request.chain[-1]] if request.chain else mailbox.requests[0]
            real.intent = replace(real.intent, history=HistoryLink(last.intent.digest()))
        return real

    def _build(self, request: facts.Request) -> fake_coordinator.Request:
        ask, source = self._ask, request.source.group
        match request:
            case facts.Sign():
                client = COORDINATOR_CLIENT if getattr(request, "by_coordinator", False) else CLIENT
                requester = IntentRequester("robot", "1", client.key)
                fields = {"requester": requester, "description": "", "overlap_accepted": False}
                if isinstance(request, facts.Move) and request.mark:
                    fields["gas_for"] = (request.recipient,)
                return ask.sign(self._batch(request), source, **fields)
            case facts.PolicyChange():
                return self._policy_change(request)
            case facts.RoleChange():
                return ask.role_change(
                    request.target.group, source, "retired" if request.retires_main else "signing"
                )
            case facts.Erase():
                group = self.sets[request.target]
                return ask._from(
                    ERASE, source, group.manifest, overlap_accepted=False, **ask._in_place(group)
                )
        return self._dealing(request)

    def _batch(self, request: facts.Sign) -> SignBatch:
        if isinstance(request, facts.Spend):
            shape = {"payments": () if request.pays_nobody else (PAID,)}
            shape |= BITCOIN_FORGERIES.get(request.forgery, {})
            # The other forgeries leave a second output.
            is_whole = request.forgery in ("", "recipient", "fee", "network")
            if request.external_id == "all" and is_whole and not request.cancels:
                amount = 5_000_000 * len(request.coins) - shape.get("fee", 1410)
                shape |= {"payments": ((amount, shape["payments"][0][1]),), "change": ()}
            return psbt_batch(self.root, transfer_psbt(self.root, request.coins, **shape))
        if not isinstance(request, facts.Payment):
            message = bytes(range(32)) if request.blind else b"Invoice 17"
            return SignBatch("ed25519", "none", (BatchItem(message),))
        price, to = request.fee // _GAS, ADDRESSES.get(request.to, self.sender)
        path = _PATH
        if isinstance(request, facts.Move):
            to = ADDRESSES[STRANGER] if request.mark == "false" else self.own_address(request.recipient)
            path = (*_EVM_PATH, request.sender)
        transaction = EvmTransaction(
            2, request.nonce, price, _GAS, to, request.amount, b"", chain_id=request.chain_id, tip=1
        )
        return SignBatch("ecdsa", "keccak256", (BatchItem(transaction.encode(), path),))

    def _policy_change(self, change: facts.PolicyChange) -> fake_coordinator.Request:
        new = change.new_policy
        real = self._ask.policy_change(
            change.source.group,
            book=BOOK if new.lists_payroll else AddressBook(),
            required_approvals=new.approvals,
            spending=(tier(in_eth(facts.TIER), new.outside_approvals),) if new.outside_approvals else (),
            approvers=tuple(map(approver, new.approvers)),
            creators={type: who for type, who in vault_policy().creators.items() if type != new.forbids},
            # A few milliseconds make each policy unique, so a node's anchor tells which change it applied.
            erase_grace=len(self.policies),
        )
        self.policies[new] = real.new_policy
        if change.lifts is not None:
            # An entry also lifts the same holder's earlier freezes.
            latest = {each.card.node_id: each for each in self.freezes if each.time in change.lifts}
            lifts = tuple(each.reference() for each in latest.values())
            real.intent = replace(real.intent, min_software=NAMED_FREEZES_SINCE, lifts=lifts)
        return real

    def _dealing(self, request: facts.Dealing) -> fake_coordinator.Request:
        ask, source, target, replaced = self._ask, request.source.group, request.target, request.replaced
        if request.type in ("Refresh", "Reshare"):
            roster = ask._roster(source, target.role, target.epoch, target.threshold, target.members)
            return ask._from(request.type, source, roster, **ask._in_place(self.sets[replaced]))
        if replaced is None:
            return ask.share_to(target.members, target.threshold, target.role, source, group_id=target.group)
        if request.moves_main:
            return ask.recovery_into(target.members, source, replaced.group, group_id=target.group)
        swaps = {old: new for old, new in zip(replaced.members, target.members, strict=True) if old != new}
        return ask.recovery(swaps, source, replaced.group)
