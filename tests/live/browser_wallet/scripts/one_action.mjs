// One action of a user's device in a folder, for entrances.py.
import { folderStorage } from "quorate-wallet/node";
import { device } from "./devices.mjs";
import { password, settings } from "./settings.mjs";

const { action, entrance, folder, user, walletId } = settings;
const client = device({ user, storage: folderStorage(folder, new Uint8Array(32)) });

async function act() {
  if (action === "create") return client[entrance]({ chain: "solana", password });
  if (action === "restore") return client.restoreWallet({ walletId, password });
  const [wallet] = await client.listWallets();
  await (action === "sign" ? wallet.signMessage("hello") : wallet.refresh({ password }));
  return wallet;
}

const result = await act().catch((error) =>
  error.name === "WalletError" && error.code !== "internal"
    ? { error: `${error.code} ${error.reason}: ${error.message}` }
    : Promise.reject(error),
);
console.log(JSON.stringify(result));
