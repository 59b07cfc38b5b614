// Prints the bytecode of Token.sol.
const { readFileSync } = require("node:fs");

const input = {
  language: "Solidity",
  sources: { "Token.sol": { content: readFileSync(`${__dirname}/Token.sol`, "utf8") } },
  settings: { outputSelection: { "Token.sol": { Token: ["evm.bytecode.object"] } } },
};
const output = JSON.parse(require("solc").compile(JSON.stringify(input)));
console.log(JSON.stringify({ bytecode: `0x${output.contracts["Token.sol"].Token.evm.bytecode.object}` }));
