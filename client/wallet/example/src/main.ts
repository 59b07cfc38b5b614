/** The example's page: log in, open a wallet, receive, pay, and manage the devices and the backup. */
import {
  type CallOptions,
  connect,
  type DeviceInfo,
  type NewSecret,
  type Wallet,
  type WalletClient,
} from "quorate-wallet";
import { post } from "./backend.ts";
import { askSecret, find, showCode } from "./dialogs.ts";
import { payEther, paySol } from "./payments.ts";

/** The build writes these values into the page's code, so the coordinator cannot change the pin. */
declare const QUORATE: { url: string; environmentId: string; walletSigner: string };

const EVM = { symbol: "ETH", pay: payEther, shop: "0x000000000000000000000000000000000000bEEF" };
const SOLANA = { symbol: "SOL", pay: paySol, shop: "Shop111111111111111111111111111111111111111" };

let client: WalletClient;
const copy = (selector: string) => document.importNode(find<HTMLTemplateElement>(selector).content, true);
const show = (text: string) => find("#status").replaceChildren(text);

/** Without the option `code`, the package asks `password` for a recovery code too. */
function secrets(): NewSecret {
  return {
    password: askSecret,
    askAgain: true,
    passkey: find("#passkey").checked ? { userName: find("#user").value, showCode } : undefined,
  };
}

function onClick(button: HTMLElement, action: (options: Required<CallOptions>) => Promise<string>): void {
  button.onclick = async () => {
    const controller = new AbortController();
    find("#cancel").onclick = () => controller.abort();
    [find("#controls").disabled, find("#cancel").hidden] = [true, false];
    show("Working…");
    const explain = (error: Error) => `Failed: ${error.message}`;
    const result = await action({
      signal: controller.signal,
      onProgress: ({ step, round, rounds }) =>
        show(`Working: ${step.replace("_", " ")}${round ? `, round ${round} of ${rounds}` : ""}…`),
    }).catch(explain);
    // A failed call can have learned that this device is revoked.
    show(client ? await showWallets().then(() => result, explain) : result);
    [find("#controls").disabled, find("#cancel").hidden] = [false, true];
  };
}

async function showWallets(): Promise<void> {
  find("#wallets").replaceChildren(...(await Promise.all((await client.listWallets()).map(walletCard))));
}

async function walletCard(wallet: Wallet): Promise<Node> {
  const { address, chain } = wallet;
  const { symbol, pay, shop } = chain === "evm" ? EVM : SOLANA;
  const card = copy("#wallet");
  const recipient = find(".recipient", card);
  const { rules, needsRefresh, needsBackup } = await wallet.status();
  const notice = `${needsRefresh ? " (needs a refresh)" : ""}${needsBackup ? " (needs a new backup)" : ""}`;
  const devices = rules === 2 ? await wallet.listDevices() : [];
  find("ul", card).replaceChildren(...devices.map((device) => deviceRow(wallet, device)));
  recipient.value = shop;
  find("section", card).className = chain;
  find("h2", card).textContent = `${await post("balance", { address })} ${symbol}${notice}`;
  find(".address", card).textContent = address;
  onClick(find(".receive", card), () => post("faucet", { address }).then(() => `Received 1 ${symbol}.`));
  onClick(find(".pay", card), async ({ signal }) => `Paid in ${await pay(wallet, recipient.value, signal)}.`);
  onClick(find(".refresh", card), async (options) => {
    await wallet.refresh(options);
    return "Refreshed the key shares of this device.";
  });
  onClick(find(".backup", card), async (options) => {
    await wallet.changeBackup({ ...secrets(), ...options });
    return "Changed the backup. The old backup no longer works.";
  });
  return card;
}

function deviceRow(wallet: Wallet, { id, label, isCurrent, isRevoking }: DeviceInfo): Node {
  const row = copy("#device");
  const button = find("button", row);
  find("span", row).textContent =
    `${label}${isCurrent ? " (this device)" : ""}${isRevoking ? " (being revoked)" : ""}`;
  [button.className, button.textContent] = isCurrent ? ["log-out", "Log out"] : ["revoke", "Revoke"];
  onClick(button, async (options) => {
    const { confirmed } = await wallet.revokeDevice(id, { password: askSecret, askAgain: true, ...options });
    return confirmed ? `Removed ${label}.` : `Stopped ${label}. The wallet signer will confirm that later.`;
  });
  return row;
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
  onClick(find(`#open-${chain}`), async (options) => {
    const wallet = await client.openWallet({
      chain,
      deviceLabel: find("#label").value,
      ...secrets(),
      ...options,
    });
    return `Opened ${wallet.address}.`;
  });
}

onClick(find("#clear"), async () => {
  await new Promise((onsuccess, onerror) =>
    Object.assign(indexedDB.deleteDatabase("quorate-wallet"), { onsuccess, onerror }),
  );
  return "Cleared the storage, as a browser may do at any time.";
});
