/** The example's local chains, anvil and LiteSVM, which forget everything when the server ends. */
import { spawn } from "node:child_process";
import { globSync } from "node:fs";
import { createInterface } from "node:readline";
import * as kit from "@solana/kit";
import { FailedTransactionMetadata, LiteSVM } from "litesvm";
import { createTestClient, formatUnits, http, isAddress, parseEther, publicActions } from "viem";

export function startAnvil(): Promise<{ url: string; stop(): void }> {
  const [program] = globSync("node_modules/@foundry-rs/anvil-*/bin/anvil");
  const anvil = spawn(program, ["--host", "127.0.0.1", "--port", "0"], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  const stop = () => anvil.kill();
  process.on("exit", stop);
  return new Promise((resolve, reject) => {
    anvil.on("exit", () => reject(new Error("anvil has ended.")));
    createInterface(anvil.stdout).on("line", (line) => {
      if (line.startsWith("Listening on ")) resolve({ url: line.replace("Listening on ", "http://"), stop });
    });
  });
}

export async function startChains() {
  const { url } = await startAnvil();
  const evm = createTestClient({ mode: "anvil", transport: http(url) }).extend(publicActions);
  const solana = new LiteSVM();
  function confirm(result: unknown): void {
    if (result instanceof FailedTransactionMetadata) throw new Error(`LiteSVM refused: ${result}`);
    // Without a new blockhash, the next equal transfer would count as a duplicate.
    solana.expireBlockhash();
  }
  return {
    async evm(request: object) {
      const headers = { "Content-Type": "application/json" };
      return (await fetch(url, { method: "POST", headers, body: JSON.stringify(request) })).json();
    },
    async balance({ address }: { address: string }) {
      if (isAddress(address)) return formatUnits(await evm.getBalance({ address }), 18);
      return formatUnits(solana.getBalance(kit.address(address)) ?? 0n, 9);
    },
    async faucet({ address }: { address: string }) {
      if (!isAddress(address)) return confirm(solana.airdrop(kit.address(address), kit.lamports(10n ** 9n)));
      await evm.setBalance({ address, value: (await evm.getBalance({ address })) + parseEther("1") });
    },
    blockhash: () => solana.latestBlockhash(),
    execute({ transaction }: { transaction: string }) {
      confirm(solana.sendTransaction(kit.getTransactionDecoder().decode(Buffer.from(transaction, "base64"))));
    },
  };
}
