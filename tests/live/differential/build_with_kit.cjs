// Builds unsigned Solana messages with @solana/kit and the clients in @solana-program, without any network.
// The argument has the accounts as JSON. Prints the signed bytes of each message in hex.
const kit = require("@solana/kit");
const { getAddMemoInstruction } = require("@solana-program/memo");
const staking = require("@solana-program/stake");
const system = require("@solana-program/system");

async function main() {
  const { vault, supplier, exchange, stranger, validator, stake, other } = JSON.parse(process.argv[2]);
  const signer = kit.createNoopSigner(vault);
  const programAddress = staking.STAKE_PROGRAM_ADDRESS;
  const seeded = await kit.createAddressWithSeed({ baseAddress: vault, programAddress, seed: "stake:0" });
  const memo = (text) => getAddMemoInstruction({ memo: text });
  const sol = (destination) => system.getTransferSolInstruction({ source: signer, destination, amount: 1.5e9 });
  const fund = (staker, withdrawer, unixTimestamp = 0) => [
    system.getCreateAccountWithSeedInstruction({
      payer: signer, newAccount: seeded, base: vault, seed: "stake:0", amount: 5e9, space: 200, programAddress,
    }),
    staking.getInitializeInstruction({
      stake: seeded,
      arg0: { staker, withdrawer },
      arg1: { unixTimestamp, epoch: 0, custodian: unixTimestamp ? vault : system.SYSTEM_PROGRAM_ADDRESS },
    }),
  ];
  const delegate = (vote) => staking.getDelegateStakeInstruction({ stake: seeded, vote, stakeAuthority: signer });
  const withdraw = (recipient) =>
    staking.getWithdrawInstruction({ stake, recipient, withdrawAuthority: signer, args: 5e9 });
  const cases = {
    "memo": [sol(supplier), memo("Invoice 17")],
    "deposit": [memo("1001"), sol(exchange)],
    "deposit with another memo": [memo("666"), sol(exchange)],
    "stake": [...fund(vault, vault), delegate(validator)],
    "stake with a stranger": [...fund(vault, vault), delegate(stranger)],
    "stake that a stranger withdraws": fund(vault, stranger),
    "stake with a lockup": fund(vault, vault, 4e9),
    "deactivate": [staking.getDeactivateInstruction({ stake, stakeAuthority: signer })],
    "withdraw": [withdraw(vault)],
    "withdraw to a recipient": [withdraw(supplier)],
    "withdraw to a stranger": [withdraw(stranger)],
    "merge": [staking.getMergeInstruction({ destinationStake: stake, sourceStake: other, stakeAuthority: signer })],
  };
  const compile = (steps) =>
    kit.pipe(
      kit.createTransactionMessage({ version: 0 }),
      (message) => kit.setTransactionMessageFeePayerSigner(signer, message),
      (message) => kit.setTransactionMessageLifetimeUsingBlockhash({ blockhash: other, lastValidBlockHeight: 0n }, message),
      (message) => kit.appendTransactionMessageInstructions(steps, message),
      (message) => Buffer.from(kit.compileTransaction(message).messageBytes).toString("hex"),
    );
  const built = Object.fromEntries(Object.entries(cases).map(([name, steps]) => [name, compile(steps)]));
  console.log(JSON.stringify(built, null, 1));
}

main();
