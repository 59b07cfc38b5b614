// Prints the bytecode of the contract in a Solidity file without imports, which is named after the contract.
const { readFileSync } = require("node:fs");
const { basename } = require("node:path");

const name = basename(process.argv[2], ".sol");
const input = {
  language: "Solidity",
  sources: { source: { content: readFileSync(process.argv[2], "utf8") } },
  settings: { outputSelection: { source: { [name]: ["evm.bytecode.object"] } } },
};
const output = JSON.parse(require("solc").compile(JSON.stringify(input)));
console.log(JSON.stringify({ bytecode: `0x${output.contracts.source[name].evm.bytecode.object}` }));
