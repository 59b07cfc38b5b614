// Keeps one drop-down list of roles for each holder that is typed into the set-up form.
const holders = document.querySelector("textarea[name=holders]");
const list = document.querySelector(".q-roles");
const blank = list?.firstElementChild.cloneNode(true);
// A role belongs to an entry's text, so that it never passes to another person when a line is inserted.
const roles = new Map();
let previous = [];

// This splits the text as `InvitedHoldersForm.clean_holders` does.
const readEntries = () => (holders.value.match(/(?:"[^"\n]*"|[^\n,;])+/g) ?? []).map((each) => each.trim()).filter(Boolean);

function buildRow(entry) {
  const row = blank.cloneNode(true);
  const select = row.querySelector("select");
  row.querySelector("span").textContent = entry;
  select.value = roles.get(entry) ?? "";
  select.addEventListener("change", () => roles.set(entry, select.value));
  return row;
}

// If typing has changed one entry into a similar text, the entry is still the same person and keeps its role.
function followEdit(entries) {
  const changed = entries.flatMap((entry, position) => (entry === previous[position] ? [] : [position]));
  if (entries.length !== previous.length || changed.length !== 1) return;
  const [before, after] = [previous[changed[0]], entries[changed[0]]];
  const shorter = Math.min(before.length, after.length);
  let start = 0;
  let end = 0;
  while (start < shorter && before[start] === after[start]) start++;
  while (start + end < shorter && before.at(-1 - end) === after.at(-1 - end)) end++;
  // Two people often share a domain, so a common end alone counts only if few characters have changed.
  const isEdit = start >= 3 || Math.max(before.length, after.length) - start - end <= 1;
  if (isEdit) roles.set(after, roles.get(before));
}

function showRows() {
  const entries = readEntries();
  followEdit(entries);
  previous = entries;
  list.replaceChildren(...entries.slice(0, Number(list.dataset.limit)).map(buildRow));
}

if (list) {
  const shown = list.querySelectorAll("select");
  readEntries().forEach((entry, position) => roles.set(entry, shown[position]?.value));
  holders.addEventListener("input", showRows);
  // The browser may refill the text after going back, without an event.
  addEventListener("pageshow", showRows);
  showRows();
}
