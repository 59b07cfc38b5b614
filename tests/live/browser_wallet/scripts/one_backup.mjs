// Prints a new EVM wallet with its backup, under a password that needs normalization.
import { device } from "./devices.mjs";
import { token } from "./settings.mjs";

const [phone, password] = [device(), " cafe\u0301\u00a0au lait 42 "];
const wallet = await phone.createWallet({ chain: "evm", password });
const [backup] = (await wallet.status()).backupFiles;
const tokens = [token(phone.user), token(phone.user)];
console.log(
  JSON.stringify({ ...wallet, password, backup, tokens, privateKey: await wallet.exportPrivateKey() }),
);
