// Imports a private key into viem, as an ordinary wallet does, and pays an amount of ether.
const { createWalletClient, http, parseEther } = require("viem");
const { privateKeyToAccount } = require("viem/accounts");

const [url, key, to, ether] = process.argv.slice(2);
createWalletClient({ account: privateKeyToAccount(key), transport: http(url) })
  .sendTransaction({ chain: null, to, value: parseEther(ether) })
  .then(console.log);
