// Prints the public names of the TypeScript package in the current folder, for collect.py.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";

const { API, ModifierFlags, SignatureKind, SymbolFlags, TypeFlags } = createRequire(resolve("package.json"))(
  "typescript/sync",
);
const api = new API({ cwd: process.cwd() });
const [{ checker, program }] = api.createSnapshot({ openProjects: [resolve("tsconfig.json")] }).getProjects();

const alternatives = (type) => (type.flags & TypeFlags.Union ? type.getTypes() : [type]);

/** Return whether the package declares this member as public. The OpenAPI document covers schema.ts. */
function isPublic({ name, declarations: [declaration] }) {
  const path = declaration?.path ?? "";
  if (!path.includes("/src/") || /node_modules|schema\.ts$/.test(path) || /^[_#]/.test(name)) return false;
  return !(declaration.resolve().modifierFlags & ModifierFlags.NonPublicAccessibilityModifier);
}

/** Print a type's string values, its members, its parameters by position, and the names of their options. */
function describe(path, type, depth) {
  const lines = new Set();
  let signature = "";
  for (const each of alternatives(type)) {
    if (each.flags & TypeFlags.StringLiteral) lines.add(`${path} = ${JSON.stringify(each.value)}`);
    if (!depth || !(each.flags & (TypeFlags.Object | TypeFlags.Intersection))) continue;
    for (const member of checker.getPropertiesOfType(each).filter(isPublic)) {
      const memberType = checker.getTypeOfSymbol(member);
      describe(`${path}.${member.name}`, memberType, depth > 1 && firstSignature(memberType) ? 1 : 0);
    }
    const parameters = firstSignature(each)?.getParameters().map((parameter, position) => {
      const { questionToken, initializer, dotDotDotToken } = parameter.declarations[0].resolve();
      if (!dotDotDotToken) describe(`${path}:${position}`, checker.getTypeOfSymbol(parameter), 1);
      return `${position}${questionToken || initializer || dotDotDotToken ? "=" : ""}`;
    });
    if (parameters) signature = `(${parameters.join(", ")})`;
  }
  // The signature already lists a parameter.
  if (!/:\d+$/.test(path)) lines.add(path + signature);
  for (const line of lines) console.log(`typescript ${line}`);
}

function firstSignature(type) {
  return [SignatureKind.Call, SignatureKind.Construct].flatMap((kind) => checker.getSignaturesOfType(type, kind))[0];
}

const described = new Set();
const { name, exports } = JSON.parse(readFileSync("package.json"));
for (const [entry, file] of Object.entries(exports)) {
  const source = program.getSourceFile(resolve(file.replace("dist", "src").replace(/js$/, "ts")));
  console.log(`typescript ${join(name, entry)}`);
  for (const exported of checker.getExportsOfModule(checker.getSymbolAtLocation(source))) {
    const symbol = exported.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    const path = `${join(name, entry)} ${exported.name}`;
    // A name that two entry points export is described only once.
    const depth = described.has(symbol) ? 0 : 2;
    described.add(symbol);
    if (symbol.flags & SymbolFlags.Type) describe(`${path} type`, checker.getDeclaredTypeOfSymbol(symbol), depth);
    // The package's own code constructs the classes that it exports only as types.
    const specifier = exported.declarations[0].resolve();
    const isTypeOnly = specifier.isTypeOnly || specifier.parent?.parent?.isTypeOnly;
    if (symbol.flags & SymbolFlags.Module)
      for (const each of checker.getExportsOfModule(symbol)) console.log(`typescript ${path}.${each.name} type`);
    else if (symbol.flags & SymbolFlags.Value && !isTypeOnly) describe(path, checker.getTypeOfSymbol(symbol), depth);
  }
}
api.close();
