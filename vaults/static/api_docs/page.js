"use strict";

// Renders /v2/openapi.json. All text is inserted as text nodes, so nothing in the document is parsed as HTML.

const METHODS = ["get", "post", "put", "delete", "patch"];

function element(name, className, ...children) {
  const node = document.createElement(name);
  if (className) node.className = className;
  node.append(...children);
  return node;
}

function stripBackticks(markdown) {
  return (markdown || "").replaceAll("`", "");
}

function resolve(api, node) {
  if (!node || !node.$ref) return node;
  return node.$ref.slice(2).split("/").reduce((inner, key) => inner[key], api);
}

function typeOf(api, schema, depth) {
  // Return a JSON-like outline of the schema. Deeply nested components are shown only by their names.
  if (schema.$ref) {
    const name = schema.$ref.split("/").pop();
    return depth > 2 ? name : typeOf(api, resolve(api, schema), depth);
  }
  if (schema.anyOf) return schema.anyOf.map((entry) => typeOf(api, entry, depth)).join(" | ");
  if (schema.enum) return schema.enum.map((value) => JSON.stringify(value)).join(" | ");
  if (schema.type === "array") return `[${typeOf(api, schema.items, depth)}]`;
  if (schema.type === "object" && schema.properties) {
    const indent = "  ".repeat(depth + 1);
    const required = new Set(schema.required || []);
    const lines = Object.entries(schema.properties).flatMap(([name, inner]) => [
      ...commentLines(inner).map((line) => `${indent}// ${line}`),
      `${indent}${name}${required.has(name) ? "" : "?"}: ${typeOf(api, inner, depth + 1)}`,
    ]);
    return `{\n${lines.join("\n")}\n${"  ".repeat(depth)}}`;
  }
  return [schema.type || "any JSON", schema.format, limits(schema)].filter(Boolean).join(" ");
}

function commentLines(schema) {
  // An optional field has its description in the alternative that is not null.
  const text = stripBackticks(schema.description ?? schema.anyOf?.[0].description);
  return text.match(/\S.{0,79}(?=\s|$)|\S+/g) ?? [];
}

function limits(schema) {
  const low = schema.minimum ?? schema.minLength;
  const high = schema.maximum ?? schema.maxLength;
  if (low === undefined && high === undefined) return schema.pattern || "";
  return `${low ?? ""}..${high ?? ""}`;
}

function parametersTable(api, parameters) {
  const head = element("tr", "", ...["Parameter", "In", "Type", "Description"].map((text) => {
    const cell = element("th", "", text);
    cell.scope = "col";
    return cell;
  }));
  const rows = parameters.map((entry) => element("tr", "",
    element("td", "", element("code", "", entry.name), entry.required ? " (required)" : ""),
    element("td", "", entry.in),
    element("td", "", element("code", "", typeOf(api, entry.schema, 0))),
    element("td", "", stripBackticks(entry.description))));
  return element("table", "", head, ...rows);
}

function operationDetails(api, path, method, shared, operation) {
  const label = element("span", `method ${method}`, method.toUpperCase());
  const details = element("details", "",
    element("summary", "", label, " ", element("code", "", path), ` ${operation.summary}`));
  if (operation.description) details.append(element("p", "", stripBackticks(operation.description)));
  const parameters = [...shared, ...(operation.parameters || [])];
  if (parameters.length) details.append(parametersTable(api, parameters));
  if (operation.requestBody) {
    const schema = operation.requestBody.content["application/json"].schema;
    details.append(element("h3", "", "Body"), element("pre", "", typeOf(api, schema, 0)));
  }
  for (const [status, reference] of Object.entries(operation.responses)) {
    const response = resolve(api, reference);
    details.append(element("h3", "", `${status} `, element("small", "", stripBackticks(response.description))));
    const content = Object.values(response.content || {})[0];
    if (content && Number(status) < 300) details.append(element("pre", "", typeOf(api, content.schema, 0)));
  }
  details.dataset.text = `${method} ${details.textContent}`.toLowerCase();
  return details;
}

function show(api) {
  document.getElementById("version").textContent = api.info.version;
  const tags = new Map();
  for (const [path, item] of Object.entries(api.paths)) {
    for (const method of METHODS.filter((entry) => item[entry])) {
      const tag = item[method].tags[0];
      if (!tags.has(tag)) tags.set(tag, []);
      tags.get(tag).push(operationDetails(api, path, method, item.parameters || [], item[method]));
    }
  }
  const sections = [...tags].sort(([a], [b]) => a.localeCompare(b)).map(
    ([tag, operations]) => element("section", "", element("h2", "", tag), ...operations));
  const intro = element("p", "intro", stripBackticks(api.info.description));
  document.getElementById("operations").replaceChildren(element("h2", "", "Without the client"), intro, ...sections);
}

function filter(words) {
  document.getElementById("first-request").hidden = words.length > 0;
  for (const section of document.querySelectorAll("section")) {
    const operations = [...section.querySelectorAll("details")];
    for (const entry of operations) entry.hidden = !words.every((word) => entry.dataset.text.includes(word));
    section.hidden = operations.every((entry) => entry.hidden);
  }
}

async function main() {
  const search = document.getElementById("search");
  search.addEventListener("input", () => filter(search.value.toLowerCase().split(/\s+/).filter(Boolean)));
  const response = await fetch("/v2/openapi.json");
  if (!response.ok) throw new Error(`the coordinator responded with status ${response.status}`);
  show(await response.json());
}

main().catch((error) => {
  document.getElementById("operations").replaceChildren(element("p", "", `The API reference could not be loaded: ${error.message}`));
});
