/** The example's page: log in, create a wallet, receive, pay, refresh, clear the storage, and restore. */
import { type CallOptions, connect, type Wallet, type WalletClient } from "quorate-wallet";
import { post } from "./backend.ts";
import { payEther, paySol } from "./payments.ts";

/** The build writes these values into the page's code, so the coordinator cannot change the pin. */
declare const QUORATE: { url: string; environmentId: string; walletSigner: string };

const EVM = { symbol: "ETH", pay: payEther, shop: "0x000000000000000000000000000000000000bEEF" };
const SOLANA = { symbol: "SOL", pay: paySol, shop: "Shop111111111111111111111111111111111111111" };

let client: WalletClient;
const find = <T = HTMLInputElement>(selector: string, parent: ParentNode = document) =>
  parent.querySelector(selector) as T;
const copy = (selector: string) => document.importNode(find<HTMLTemplateElement>(selector).content, true);
const password = () => find("#password").value;
const show = (text: string) => find("#status").replaceChildren(text);

function onClick(button: HTMLElement, action: (options: Required<CallOptions>) => Promise<string>): void {
  button.onclick = async () => {
    const controller = new AbortController();
    find("#cancel").onclick = () => controller.abort();
    [find("#controls").disabled, find("#cancel").hidden] = [true, false];
    show("Working…");
    try {
      const result = await action({
        signal: controller.signal,
        onProgress: ({ step, round, rounds }) =>
          show(`Working: ${step.replace("_", " ")}${round ? `, round ${round} of ${rounds}` : ""}…`),
      });
      await showWallets();
      show(result);
    } catch (error) {
      show(`Failed: ${(error as Error).message}`);
    }
    [find("#controls").disabled, find("#cancel").hidden] = [false, true];
  };
}

async function showWallets(): Promise<void> {
  const present = await Promise.all((await client.listWallets()).map(walletCard));
  find("#wallets").replaceChildren(...present, ...(await client.listMissingWallets()).map(missingCard));
}

async function walletCard(wallet: Wallet): Promise<Node> {
  const { address, chain } = wallet;
  const { symbol, pay, shop } = chain === "evm" ? EVM : SOLANA;
  const card = copy("#wallet");
  const recipient = find(".recipient", card);
  const notice = (await wallet.status()).needsRefresh ? " (needs a refresh)" : "";
  recipient.value = shop;
  find("section", card).className = chain;
  find("h2", card).textContent = `${await post("balance", { address })} ${symbol}${notice}`;
  find(".address", card).textContent = address;
  onClick(find(".receive", card), () => post("faucet", { address }).then(() => `Received 1 ${symbol}.`));
  onClick(find(".pay", card), async ({ signal }) => `Paid in ${await pay(wallet, recipient.value, signal)}.`);
  onClick(find(".refresh", card), async (options) => {
    await wallet.refresh({ password: password(), ...options });
    return "Refreshed the key shares and the backup.";
  });
  return card;
}

function missingCard(walletId: string): Node {
  const card = copy("#missing");
  find("code", card).textContent = walletId;
  onClick(find(".restore", card), async (options) => {
    const wallet = await client.restoreWallet({ walletId, password: password(), ...options });
    return `Restored ${wallet.address}.`;
  });
  return card;
}

onClick(find("#log-in"), async () => {
  const user = find("#user").value;
  // The demo's wallet signer accepts one token for many ceremonies.
  const token = await post<string>("login", { user });
  client = connect({ ...QUORATE, getToken: () => token });
  [find("#login").hidden, find("#account").hidden] = [true, false];
  return `Logged in as ${user}.`;
});

for (const chain of ["evm", "solana"] as const) {
  onClick(find(`#create-${chain}`), async (options) => {
    const wallet = await client.createWallet({ chain, password: password(), ...options });
    return `Created ${wallet.address}, and stored its backup.`;
  });
}

onClick(find("#clear"), async () => {
  await new Promise((onsuccess, onerror) =>
    Object.assign(indexedDB.deleteDatabase("quorate-wallet"), { onsuccess, onerror }),
  );
  return "Cleared the storage, as a browser may do at any time.";
});
