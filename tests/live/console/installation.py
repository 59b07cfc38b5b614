"""An empty production coordinator with a mail server and an Ethereum chain, all on loopback."""

import re
from contextlib import contextmanager
from dataclasses import dataclass

from mpc.message_hash import hash_message
from quorate.setup import environment_file
from tests.live.chains.ethereum import AnvilChain
from tests.live.differential.anvil import anvil, deploy_six_decimal_token
from tests.live.setup import documented_commands
from tests.live.setup.conftest import Machine, new_machine
from tests.services.smtp import SmtpServer, provide_smtp

# Circle's contract on Ethereum, which the console offers as a preset.
USDC = "0xA0b86991c6218b36c1d19D4a2e9Eb0cE3606eB48"
_USDC_UNIT = 10**6
# The storage slot of the balances in OpenZeppelin's ERC20PresetMinterPauser.
_BALANCES_SLOT = 2
# anvil calls a block final when it is two epochs old.
_FINALITY_BLOCKS = 64


@dataclass(frozen=True)
class Installation:
    """The coordinator and the world around it. `first_link` logs in its first administrator, ann."""

    machine: Machine
    smtp: SmtpServer
    chain: AnvilChain
    first_link: str

    def deposit(self, address, usdc):
        """Give the address 100 ETH for fees, and this many USDC."""
        self.chain.fund(address)
        slot = hash_message("keccak256", int(address, 16).to_bytes(32) + _BALANCES_SLOT.to_bytes(32))
        self.chain.ask("anvil_setStorageAt", USDC, f"0x{slot.hex()}", f"0x{usdc * _USDC_UNIT:064x}")

    def usdc_balance(self, address):
        return self.chain.read(bytes.fromhex(USDC[2:]), "balanceOf(address)", int(address, 16)) / _USDC_UNIT

    def finalize_blocks(self):
        """Mine enough blocks to make all earlier blocks final."""
        self.chain.ask("anvil_mine", hex(_FINALITY_BLOCKS))


@contextmanager
def new_installation(folder, chain_id=1):
    """Run `quorate setup` without holders, and start the coordinator behind its proxy."""
    with (
        provide_smtp() as smtp,
        anvil(folder / "anvil.log", chain_id=chain_id) as chain,
        new_machine(folder) as machine,
    ):
        token = deploy_six_decimal_token(chain, b"USD Coin", b"USDC")
        chain.ask("anvil_setCode", USDC, chain.ask("eth_getCode", f"0x{token.hex()}", "latest"))
        command = documented_commands.adapted_command("quorate setup", machine)
        printed = machine.run(command.replace("--holders alice,bob,carol", ""))
        settings = smtp.environment | {"ETHEREUM_NODES": f"{chain_id}={chain.url}"}
        file = machine.environment_file
        environment_file.write(file, environment_file.set_variables(file.read_text(), settings))
        machine.start_units()
        link = re.search(rf"{machine.url}/account/recover#\S+", printed)[0]
        with machine.proxy("caddy"):
            yield Installation(machine, smtp, chain, link)
