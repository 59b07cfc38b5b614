// Prints a new EVM wallet's address and its signature of "hello".
import { device } from "./devices.mjs";
import { password } from "./settings.mjs";

const wallet = await device().createWallet({ chain: "evm", password });
const { signature, recoveryId } = await wallet.signMessage("hello");
console.log(JSON.stringify({ address: wallet.address, signature: [...signature, recoveryId] }));
