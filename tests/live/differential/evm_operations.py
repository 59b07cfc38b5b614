"""Generated calls of WETH9 and of an ERC-4626 vault, and user operations, executed on anvil.

The contracts are the real ones: WETH9, OpenZeppelin's ERC4626, and both versions of the ERC-4337 entry point
with their reference accounts.
"""

import json
from pathlib import Path

from chains.decoders import rlp
from chains.decoders.effects import OperationEffect
from chains.decoders.smart_accounts import ENTRY_POINT_07, ENTRY_POINT_08
from chains.decoders.user_operation import UserOperation
from mpc.message_hash import hash_message
from tests.chains.call_builders import WETH, encode, user_operation
from tests.chains.evm_builders import abi_call
from tests.live.differential.anvil import PACKAGES, run_node
from tests.live.differential.ethereum import (
    INTRUDER,
    PAYEE,
    STRANGER,
    VAULT,
    Evm,
    Generator,
    event,
    hex_address,
    sign,
    topic,
)
from tests.live.differential.oracle import Transfer
from verifier import quorate_read as reader
from wire.summaries.effects import describe_effect

WRAPPED, COIN, NOBODY = (WETH.lower(), None), ("", None), hex_address(0)
DEPOSIT, WITHDRAWAL = topic("Deposit(address,uint256)"), topic("Withdrawal(address,uint256)")
HANDLE_OPS = "handleOps((address,uint256,bytes,bytes,bytes32,uint256,bytes32,bytes,bytes)[],address)"
ENTRY_POINTS = {"account-abstraction-7": ENTRY_POINT_07, "account-abstraction-8": ENTRY_POINT_08}
CREATE_ACCOUNT = "createAccount(address,uint256)"


def bytecode(artifact):
    return json.loads((PACKAGES / artifact).read_text())["bytecode"]


class EvmOperations(Evm):
    """A chain on which the vault, its Safes and its smart accounts also have WETH and ERC-4626 shares."""

    def __init__(self, chain, folder: Path):
        super().__init__(chain)
        chain.ask("anvil_autoImpersonateAccount", True)
        self._install_at(WETH, "canonical-weth/build/contracts/WETH9.json")
        (folder / "Savings.json").write_text(run_node("compile_savings.cjs"))
        self.savings = int.from_bytes(chain.deploy(folder / "Savings.json", self.token))
        # Each entry has the entry point, the account, and the fields that a first operation needs.
        self.accounts = [each for pair in ENTRY_POINTS.items() for each in self._install_accounts(*pair)]
        for holder in (*self.holders, *(account for _, account, _ in self.accounts if account != VAULT)):
            self._endow(holder)
        for account in (account for _, account, first in self.accounts if first):
            # No contract can be created at an address that has sent a transaction.
            chain.ask("anvil_setNonce", hex_address(account), "0x0")
        self._delegate = chain.deploy(PACKAGES / "account-abstraction-8/artifacts/Simple7702Account.json")
        self.nonce = int(chain.ask("eth_getTransactionCount", hex_address(VAULT), "latest"), 16)
        self._implied.add(hex_address(self.token))

    def _send(self, sender, to, data, value=0):
        call = {"from": hex_address(sender), "to": hex_address(to), "data": f"0x{data.hex()}"}
        assert self._chain.ask("eth_sendTransactionSync", call | {"value": hex(value)})["status"] == "0x1"

    def _install_at(self, address, artifact):
        """Run a contract's constructor at its published address, and leave its code there."""
        chain = self._chain
        chain.ask("anvil_setCode", address, bytecode(artifact))
        chain.ask("anvil_setNonce", address, "0x1")
        code = chain.ask("eth_call", {"to": address}, "latest")
        self._send(int(self._relayer, 16), int(address, 16), b"")
        chain.ask("anvil_setCode", address, code)

    def _install_accounts(self, package, entry_point):
        chain = self._chain
        self._install_at(entry_point, f"{package}/artifacts/EntryPoint.json")
        factory = chain.deploy(
            PACKAGES / package / "artifacts/SimpleAccountFactory.json", int(entry_point, 16)
        )
        creator = int(self._relayer, 16)
        if entry_point == ENTRY_POINT_08:
            creator = chain.read(factory, "senderCreator()")
            chain.fund(hex_address(creator))
            yield entry_point, VAULT, {}
        self._send(creator, int.from_bytes(factory), abi_call(CREATE_ACCOUNT, VAULT, 0))
        yield entry_point, chain.read(factory, "getAddress(address,uint256)", VAULT, 0), {}
        first = {
            "factory": f"0x{factory.hex()}",
            "factoryData": f"0x{abi_call(CREATE_ACCOUNT, VAULT, 1).hex()}",
        }
        yield entry_point, chain.read(factory, "getAddress(address,uint256)", VAULT, 1), first
        self._collectors.add(entry_point.lower())
        self._implied |= {entry_point.lower(), f"0x{factory.hex()}"}
        # An entry point deploys accounts through the first contract that it has created.
        created = hash_message("keccak256", rlp.encode([bytes.fromhex(entry_point[2:]), b"\1"]))
        self._implied.add(f"0x{created[12:].hex()}")

    def _endow(self, holder):
        self._chain.fund(hex_address(holder))
        self._chain.run(self.token.to_bytes(20), "mint(address,uint256)", holder, 10**12)
        self._send(holder, self.token, abi_call("approve(address,uint256)", self.savings, 2**256 - 1))
        self._send(holder, self.savings, abi_call("deposit(uint256,address)", 10**9, holder))
        self._send(holder, int(WETH, 16), abi_call("deposit()"), 10**18)

    def _prepare(self, random):
        generator = OperationGenerator(self, random)
        # The vault is a plain account, unless a user operation makes it a smart account (EIP-7702).
        self._chain.ask("anvil_setCode", hex_address(VAULT), "0x")
        return (self._user_operation if random.random() < 0.5 else self._transaction)(generator)

    def _user_operation(self, generator):
        entry_point, account, fields = generator.random.choice(self.accounts)
        if account == VAULT:
            self._chain.ask("anvil_setCode", hex_address(VAULT), f"0xef0100{self._delegate.hex()}")
            marker = {"factory": "0x7702", "eip7702Auth": {"address": f"0x{self._delegate.hex()}"}}
            fields = generator.random.choice(({}, marker))
        fields = fields | {"sender": hex_address(account), "nonce": 0}
        gas = {"callGasLimit": 900_000, "verificationGasLimit": 500_000}
        document = user_operation(generator.account_call(entry_point, account), entry_point, **fields, **gas)
        data = json.dumps(document).encode()
        operation, signer = UserOperation.parse(data), reader.public.ethereum_address(VAULT.to_bytes(20))
        effects = [*operation.effects(signer)]
        chain, packed, signed = reader.parse_user_operation(data)
        assert signed == operation.signed
        said = [*map(reader.say, reader.decode_user_operation(chain, packed, signer))]
        assert said == [*map(describe_effect, effects)], document
        if fields.get("factory") == "0x7702":
            packed["initCode"] = b"\x77\x02".ljust(20, b"\0")
        made = sign(signed)
        content = encode(HANDLE_OPS, [(*packed.values(), made[:64] + bytes([27 + made[64]]))], self._relayer)
        sent = {"from": self._relayer, "to": entry_point, "data": f"0x{content.hex()}", "gas": hex(4 * 10**6)}
        # The entry point reverts if the account does not accept the signature.
        self._chain.ask("eth_call", sent, "latest")
        self._implied |= {self._relayer, hex_address(account)}
        return effects, ("eth_sendTransactionSync", sent), document

    def _moved(self, log):
        kind, parties, words = event(log)
        if log["address"] == WRAPPED[0] and kind in (DEPOSIT, WITHDRAWAL):
            return [(WRAPPED, *((NOBODY, *parties) if kind == DEPOSIT else (*parties, NOBODY)), words[0])]
        return super()._moved(log)

    def _transfers(self, effects):
        operations = (each for each in effects if isinstance(each, OperationEffect))
        payments = super()._transfers(effects)
        # WETH9 also wraps the coins that it is simply sent.
        wrapped = [
            Transfer(WRAPPED, NOBODY, each.payer, each.amount) for each in payments if each.to == WRAPPED[0]
        ]
        return payments + wrapped + [each for one in operations for each in self._exchange(one)]

    def _exchange(self, operation):
        """Return what a decoded operation claims to move. One share is worth one token on this chain."""
        account, contract = operation.account.lower() or hex_address(VAULT), operation.contract.lower()
        parties = {party.role: party.address.lower() for party in operation.parties}
        receiver, shares, amount = parties.get("receiver", account), (contract, None), operation.amount
        asset = (hex_address(self.token), None) if parties else COIN
        if operation.outgoing:
            return Transfer(asset, account, contract, amount), Transfer(shares, NOBODY, receiver, amount)
        owner = parties.get("owner", account)
        return Transfer(shares, owner, NOBODY, amount), Transfer(asset, contract, receiver, amount)


class OperationGenerator(Generator):
    """A generator whose payments are mostly operations, and which also makes call data for smart accounts."""

    def payment(self, caller):
        random, savings, weth = self.random, self.evm.savings, int(WETH, 16)
        to, amount = random.choice((caller, caller, PAYEE, STRANGER)), random.randrange(1, 10**6)
        choices = (
            (weth, amount, abi_call("deposit()")),
            (weth, 0, abi_call("withdraw(uint256)", amount)),
            (savings, 0, abi_call("deposit(uint256,address)", amount, to)),
            (savings, 0, abi_call("mint(uint256,address)", amount, to)),
            (savings, 0, abi_call("withdraw(uint256,address,address)", amount, to, caller)),
            (savings, 0, abi_call("redeem(uint256,address,address)", amount, to, caller)),
            (self.evm.token, 0, abi_call("transfer(address,uint256)", to, amount)),
            (PAYEE, amount, b""),
        )
        return random.choice(choices)

    def account_call(self, entry_point, account):
        random, calls = self.random, []
        for _ in range(random.choice((0, 1, 1, 1, 2, 3))):
            to, value, data = self.payment(account)
            if random.random() < 0.05:
                to, value, data = account, 0, abi_call("upgradeToAndCall(address,bytes)", INTRUDER, b"")
            calls.append(
                (hex_address(to), value, self.corrupt(data) if data and random.random() < 0.1 else data)
            )
        if len(calls) == 1:
            data = encode("execute(address,uint256,bytes)", *calls[0])
        elif entry_point == ENTRY_POINT_08:
            data = encode("executeBatch((address,uint256,bytes)[])", calls)
        else:
            targets, values, contents = ([call[at] for call in calls] for at in range(3))
            data = encode(
                "executeBatch(address[],uint256[],bytes[])", targets, values * any(values), contents
            )
        return self.corrupt(data) if random.random() < 0.15 else data
