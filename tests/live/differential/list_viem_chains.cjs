// Prints the id, the coin, its decimals and the test flag of every chain that viem lists, as JSON.
const rows = Object.values(require("viem/chains")).map(({ id, nativeCurrency, testnet }) => [
  id, nativeCurrency.symbol, nativeCurrency.decimals, Boolean(testnet),
]);
console.log(JSON.stringify(rows));
