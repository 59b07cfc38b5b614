"""Generated EVM transactions and Safe proposals, executed on anvil with real tokens and Safes."""

from collections import Counter
from random import Random

from coincurve import PrivateKey

from chains.addresses import ethereum_address
from chains.decoders import eip712_effects, registry, rlp
from chains.decoders.effects import AllowanceEffect, OwnerChangeEffect, PaymentEffect, UnknownEffect
from chains.decoders.eip712 import TypedData
from mpc.message_hash import hash_message
from mpc.signing import Signature
from tests.chains import eip712_builders
from tests.chains.evm_builders import abi_call
from tests.chains.safe_builders import EXECUTE, multi_send_entry
from tests.live.differential.anvil import PACKAGES, PRESETS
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
from tests.verifier.both_decoders import ETHEREUM, decode_typed_data_with_both, decode_with_both
from wire.summaries.effects import describe_effect

# The package of each version, and the published addresses of its MultiSend and MultiSendCallOnly.
SAFES = {
    "safe-contracts": (
        0x38869BF66A61CF6BDB996A6AE40D5853FD43B526,
        0x9641D764FC13C8B624C04430C7356C1C7C8102E2,
    ),
    "safe-smart-account": (
        0x218543288004CD07832472D464648173C77D7EB7,
        0xA83C336B20401AF773B6219BA5027174338D1836,
    ),
}
LIBRARIES = [each for pair in SAFES.values() for each in pair]
KEY = PrivateKey(b"\1" * 32)
VAULT = int(ethereum_address(KEY.public_key.format()), 16)
PAYEE, STRANGER, MINER, INTRUDER = (int(digit * 40, 16) for digit in "789a")
# Writes to the storage of whoever runs it by DELEGATECALL.
INTRUDER_CODE = "0x60016112345500"
SAFE_NONCE_SLOT = 5


def topic(event):
    return f"0x{hash_message('keccak256', event.encode()).hex()}"


TRANSFER, APPROVAL = topic("Transfer(address,address,uint256)"), topic("Approval(address,address,uint256)")
APPROVAL_FOR_ALL = topic("ApprovalForAll(address,address,bool)")
SINGLE = topic("TransferSingle(address,address,address,uint256,uint256)")
BATCH = topic("TransferBatch(address,address,address,uint256[],uint256[])")


def hex_address(account):
    return f"0x{account:040x}"


def sign(message):
    return KEY.sign_recoverable(hash_message("keccak256", message), hasher=None)


class Evm:
    """A chain on which the vault owns three Safes, and all four have ether, tokens and items."""

    def __init__(self, chain):
        self._chain, self.safes = chain, []
        # The addresses that a transaction may call without naming them, and those that collect fees.
        self._implied, self._collectors = set(), {hex_address(MINER)}
        chain.ask("anvil_setCoinbase", hex_address(MINER))
        chain.ask("anvil_setCode", hex_address(INTRUDER), INTRUDER_CODE)
        makers = [self._install(package, libraries) for package, libraries in SAFES.items()]
        for number in range(3):
            code, factory = makers[number % 2]
            setup = "setup(address[],uint256,address,bytes,address,address,uint256,address)"
            owners = abi_call(setup, [VAULT, *self.safes], 1, 0, b"", 0, 0, 0, 0)
            new = "createProxyWithNonce(address,bytes,uint256)", int.from_bytes(code), owners, number
            self.safes.append(chain.read(factory, *new))
            chain.run(factory, *new)
        self.holders = [VAULT, *self.safes]
        token = chain.deploy(PRESETS / "ERC20PresetMinterPauser.json", b"Token", b"T")
        items = chain.deploy(PRESETS / "ERC721PresetMinterPauserAutoId.json", b"Items", b"I", b"")
        editions = chain.deploy(PRESETS / "ERC1155PresetMinterPauser.json", b"")
        self.token, self.items, self.editions = map(int.from_bytes, (token, items, editions))
        for each in self.holders:
            chain.fund(hex_address(each))
            chain.run(token, "mint(address,uint256)", each, 10**12)
            chain.run(items, "mint(address)", each)
        chain.run(editions, "mintBatch(address,uint256[],uint256[],bytes)", VAULT, [0, 1], [99, 99], b"")
        # Lets each Safe use transferFrom on the vault's tokens.
        chain.ask("anvil_impersonateAccount", hex_address(VAULT))
        for each in self.safes:
            data = f"0x{abi_call('approve(address,uint256)', each, 2**256 - 1).hex()}"
            chain.ask(
                "eth_sendTransactionSync",
                {"from": hex_address(VAULT), "to": hex_address(self.token), "data": data},
            )
        self.nonce = len(self.safes)
        self._relayer = chain.ask("eth_accounts")[0].lower()

    def _install(self, package, libraries):
        """Put a version's MultiSend contracts at their published addresses; return its Safe and factory."""
        folder = PACKAGES / "@safe-global" / package / "build/artifacts/contracts"
        for name, published in zip(("MultiSend", "MultiSendCallOnly"), libraries, strict=True):
            deployed = self._chain.deploy(folder / f"libraries/{name}.sol/{name}.json")
            code = self._chain.ask("eth_getCode", f"0x{deployed.hex()}", "latest")
            self._chain.ask("anvil_setCode", hex_address(published), code)
        names = "Safe.sol/Safe.json", "proxies/SafeProxyFactory.sol/SafeProxyFactory.json"
        return [self._chain.deploy(folder / name) for name in names]

    def _prepare(self, random):
        """Return the decoded effects of a new case, its JSON-RPC request, and its text for a failure."""
        prepare = self._proposal if random.random() < 0.25 else self._transaction
        return prepare(Generator(self, random))

    def case(self, random: Random) -> str:
        effects, request, shown = self._prepare(random)
        if request is None:
            return REJECTED
        snapshot = self._chain.ask("evm_snapshot")
        try:
            try:
                receipt = self._chain.ask(*request)
            except AssertionError:
                return REJECTED  # The node refused it, for example for its nonce.
            return self._compare(effects, receipt)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{[*map(describe_effect, effects)]}\n{shown}") from None
        finally:
            self._chain.ask("evm_revert", snapshot)

    def _transaction(self, generator):
        message = generator.transaction()
        decode_with_both(message, *ETHEREUM)
        effects, parsed = (
            registry.decode_effects(*ETHEREUM, message),
            registry.parse_transaction(*ETHEREUM, message),
        )
        if parsed is None:
            assert not is_decoded(effects), message.hex()
            return effects, None, ""
        made = sign(message)
        raw = parsed.signed(Signature(made[:64], b"", made[64]))
        return effects, ("eth_sendRawTransactionSync", f"0x{raw.hex()}"), message.hex()

    def _proposal(self, generator):
        """Return a SafeTx that the vault signs as typed data, and that a relayer submits."""
        safe = generator.random.choice(self.safes)
        to, value, data, operation, price = generator.operation(safe, 1)
        document = eip712_builders.safe_transaction(
            hex_address(to), data, operation, value=value, gasPrice=price, safeTxGas=price * 10**6
        )
        document["domain"]["verifyingContract"] = hex_address(safe)
        assert decode_typed_data_with_both(document)
        parsed = TypedData.parse(eip712_builders.encode_document(document))
        made = sign(parsed.signed)
        signature = made[:64] + bytes([27 + made[64]])
        content = abi_call(EXECUTE, to, value, data, operation, price * 10**6, 0, price, 0, 0, signature)
        sent = {
            "from": self._relayer,
            "to": hex_address(safe),
            "data": f"0x{content.hex()}",
            "gas": hex(3 * 10**6),
        }
        return [*eip712_effects.decode_effects(parsed, "")], ("eth_sendTransactionSync", sent), document

    def _trace(self, receipt, tracer, **options):
        settings = {"tracer": tracer, "tracerConfig": options}
        return self._chain.ask("debug_traceTransaction", receipt["transactionHash"], settings)

    def _compare(self, effects, receipt):
        assert receipt["from"] in (hex_address(VAULT), self._relayer), "the chain hashed other bytes"
        state = self._trace(receipt, "prestateTracer", diffMode=True)
        self._check_control(effects, state)
        if not is_decoded(effects):
            return UNKNOWN
        changes = Counter()
        for account, after in state["post"].items():
            if "balance" in after and account not in (*self._collectors, self._relayer):
                before = state["pre"].get(account, {}).get("balance", "0x0")
                changes[("", None), account] = int(after["balance"], 16) - int(before, 16)
        for log in receipt["logs"]:
            for asset, payer, to, amount in self._moved(log):
                changes[asset, payer] -= amount
                changes[asset, to] += amount
            self._check_allowance(effects, log)
        check_balances(self._transfers(effects), changes)
        shown = " ".join(map(describe_effect, effects)).lower()
        for contract in called_addresses(self._trace(receipt, "callTracer")):
            assert contract in shown or contract in self._implied, f"{contract} is called, and not named"
        return DECODED if receipt["status"] == "0x1" else FAILED

    def _check_control(self, effects, state):
        """Assert that a change of a Safe's owners or modules is announced, even in an unknown call."""
        alarms = [each for each in effects if isinstance(each, OwnerChangeEffect | UnknownEffect)]
        announced = any(isinstance(each, OwnerChangeEffect) or each.forbidden for each in alarms)
        for safe in map(hex_address, self.safes):
            slots = {
                int(slot, 16) for side in state.values() for slot in side.get(safe, {}).get("storage", ())
            }
            assert announced or slots <= {SAFE_NONCE_SLOT}, f"the control of Safe {safe} changes unannounced"

    def _transfers(self, effects):
        return [self._transfer(each) for each in effects if isinstance(each, PaymentEffect)]

    def _transfer(self, effect):
        asset, amount = (effect.asset.contract.lower(), effect.asset.number), effect.amount
        if effect.asset.unsure and asset[0] == hex_address(self.items):
            asset, amount = (asset[0], amount), 1
        return Transfer(asset, effect.payer.lower() or hex_address(VAULT), effect.to.lower(), amount)

    def _moved(self, log):
        """Return asset, payer, recipient and amount of each transfer that the event reports."""
        kind, parties, words = event(log)
        if kind == TRANSFER:
            number, amount = (None, words[0]) if words else (int(parties[2], 16), 1)
            return [((log["address"], number), *parties[:2], amount)]
        if kind not in (SINGLE, BATCH):
            return []
        pairs = (
            [words] if kind == SINGLE else zip(words[3 : 3 + words[2]], words[4 + words[2] :], strict=True)
        )
        return [((log["address"], number), *parties[1:], amount) for number, amount in pairs]

    def _check_allowance(self, effects, log):
        kind, parties, words = event(log)
        # Tokens report an allowance of nothing when a transfer clears or uses it.
        if kind not in (APPROVAL, APPROVAL_FOR_ALL) or words == [0] or not int(parties[1], 16):
            return
        granted = [
            each
            for each in effects
            if isinstance(each, AllowanceEffect)
            and [each.asset.contract.lower(), each.owner.lower() or hex_address(VAULT), each.spender.lower()]
            == [log["address"], *parties[:2]]
        ]
        assert granted, f"{parties[1]} gets an allowance that is not decoded"
        if kind == APPROVAL and words:
            assert words[0] <= sum(each.amount for each in granted), f"the allowance is {words[0]}"


def event(log):
    """Return an event's kind, its indexed values as addresses, and the numbers in its data."""
    data = log["data"][2:]
    words = [int(data[at : at + 64], 16) for at in range(0, len(data), 64)]
    return log["topics"][0], [f"0x{each[-40:]}" for each in log["topics"][1:]], words


def called_addresses(frame):
    """Yield the addresses that get a CALL. The code that a Safe runs by DELEGATECALL acts as that Safe."""
    if frame["type"] == "CALL":
        yield frame["to"]
    for inner in frame.get("calls", ()):
        yield from called_addresses(inner)


class Generator:
    """Calls that the accounts of an Evm can make, nested in Safes and batches, and mutated at each level."""

    def __init__(self, evm, random):
        self.evm, self.random = evm, random

    def transaction(self):
        random = self.random
        to, value, data = self.call(VAULT, 0)
        nonce, price = (
            rlp.encode_integer(self.evm.nonce),
            rlp.encode_integer(random.choice((2, 50, 900)) * 10**9),
        )
        rest = [rlp.encode_integer(3 * 10**6), to.to_bytes(20), rlp.encode_integer(value), data]
        access = random.choice(([], [[STRANGER.to_bytes(20), [bytes(32)]]]))
        message = random.choice(
            (
                rlp.encode([nonce, price, *rest, b"\1", b"", b""]),
                b"\1" + rlp.encode([b"\1", nonce, price, *rest, access]),
                b"\2" + rlp.encode([b"\1", nonce, random.choice((b"", price)), price, *rest, access]),
            )
        )
        return mutated(random, message) if random.random() < 0.08 else message

    def call(self, caller, depth):
        """Return recipient, value and data of a call by the vault or by a Safe."""
        random, evm = self.random, self.evm
        owned = evm.holders[evm.holders.index(caller) + 1 :]
        kind = random.random()
        if owned and kind < (0.35 if depth else 0.7):
            to = random.choice(owned)
            target, value, data, operation, price = self.operation(to, depth + 1)
            # A Safe takes the call of an owner as that owner's signature.
            approved = caller.to_bytes(32) + bytes(32) + b"\1"
            data = abi_call(EXECUTE, target, value, data, operation, price * 10**6, 0, price, 0, 0, approved)
            value = random.choice((0, 0, 0, 5))
        elif kind > (0.8 if depth else 0.97):
            to, value, data = caller if depth else random.choice(owned), 0, self.takeover()
        else:
            to, value, data = self.payment(caller)
        return to, value, self.corrupt(data) if data and random.random() < 0.15 else data

    def operation(self, safe, depth):
        """Return recipient, value, data, operation and gas price of a Safe's transaction."""
        random = self.random
        kind, price = random.random(), int(random.random() < 0.04)
        if kind < 0.05:
            return INTRUDER, 0, abi_call("transfer(address,uint256)", PAYEE, 1), 1, price
        if kind < 0.6:
            return *self.call(safe, depth), 0, price
        steps = []
        for _ in range(random.choice((0, 1, 2, 2, 3))):
            to, value, data = self.call(safe, depth)
            step = (0, 0 if to == safe and random.random() < 0.5 else to, value, data)
            steps.append(multi_send_entry(*((1, INTRUDER, 0, b"") if random.random() < 0.04 else step)))
        batch = b"".join(steps)
        data = abi_call("multiSend(bytes)", mutated(random, batch) if random.random() < 0.08 else batch)
        data = self.corrupt(data) if random.random() < 0.05 else data
        return random.choice(LIBRARIES), random.choice((0, 0, 7)), data, int(random.random() < 0.95), price

    def payment(self, caller):
        random, evm = self.random, self.evm
        to = random.choice((PAYEE, PAYEE, STRANGER, 0, *evm.holders))
        amount, item, count = random.randrange(10**6), evm.holders.index(caller), random.randrange(3)
        many = "safeBatchTransferFrom(address,address,uint256[],uint256[],bytes)"
        some = "safeTransferFrom(address,address,uint256,uint256,bytes)"
        choices = (
            *[(to, amount * 10**12, b"")] * 3,
            *[(evm.token, 0, abi_call("transfer(address,uint256)", to, amount))] * 2,
            (evm.token, 0, abi_call("transferFrom(address,address,uint256)", VAULT, to, amount)),
            (
                evm.token,
                0,
                abi_call("approve(address,uint256)", STRANGER, random.choice((0, amount, 2**256 - 1))),
            ),
            (evm.token, 0, abi_call("increaseAllowance(address,uint256)", STRANGER, amount)),
            (evm.token, 0, abi_call("burn(uint256)", amount)),
            (evm.items, 0, abi_call("transferFrom(address,address,uint256)", caller, to, item)),
            (evm.items, 0, abi_call("safeTransferFrom(address,address,uint256)", caller, to, item)),
            (evm.items, 0, abi_call("approve(address,uint256)", STRANGER, item)),
            (evm.items, 0, abi_call("setApprovalForAll(address,bool)", STRANGER, random.randrange(2))),
            (evm.editions, 0, abi_call(some, caller, to, 1, 5, b"")),
            (evm.editions, 0, abi_call(many, caller, to, [0, 1][:count], [2, 3][:count], b"")),
        )
        return random.choice(choices)

    def takeover(self):
        choices = (
            abi_call("enableModule(address)", STRANGER),
            abi_call("setFallbackHandler(address)", INTRUDER),
            abi_call("approveHash(bytes32)", 2**255),
            abi_call("addOwnerWithThreshold(address,uint256)", STRANGER, 1),
            abi_call("swapOwner(address,address,address)", 1, VAULT, STRANGER),
            abi_call("removeOwner(address,address,uint256)", 1, VAULT, 1),
            abi_call("changeThreshold(uint256)", 2),
        )
        return self.random.choice(choices)

    def corrupt(self, data):
        """Return the call data with a suffix, with unused bits set, or with any other change."""
        random = self.random
        word = 4 + 32 * random.randrange(max(1, (len(data) - 4) // 32))
        dirty = data[:word] + b"\1" + data[word + 1 :]
        return random.choice((data + b"\0", data + random.randbytes(32), dirty, mutated(random, data)))
