// Prints an EVM wallet under rules 2, with a backup under a recovery code, and the code as a user may type it.
import { device } from "./devices.mjs";
import { internal } from "./internals.mjs";

const code = (await internal("backups/password")).generateCode();
const wallet = await device().openWallet({ chain: "evm", password: code });
await wallet.refresh();
const [backup] = (await wallet.status()).backupFiles;
const password = code.toLowerCase().replaceAll("-", " ");
console.log(JSON.stringify({ ...wallet, password, backup, privateKey: await wallet.exportPrivateKey() }));
