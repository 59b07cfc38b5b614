// Keeps one drop-down list of roles for each holder that is typed into the set-up form.
const holders = document.querySelector("textarea[name=holders]");
const list = document.querySelector(".q-roles");
const blank = list?.firstElementChild.cloneNode(true);
// A role belongs to an entry's text, so that it never passes to another person when a line is inserted.
const roles = new Map();

// This splits the text as `InvitedHoldersForm.clean_holders` does.
const readEntries = () => holders.value.split(/[\n,;]/).map((each) => each.trim()).filter(Boolean);

function buildRow(entry) {
  const row = blank.cloneNode(true);
  const select = row.querySelector("select");
  row.querySelector("span").textContent = entry;
  select.value = roles.get(entry) ?? "";
  select.addEventListener("change", () => roles.set(entry, select.value));
  return row;
}

function showRows() {
  list.replaceChildren(...readEntries().slice(0, Number(list.dataset.limit)).map(buildRow));
}

if (list) {
  const shown = list.querySelectorAll("select");
  readEntries().forEach((entry, position) => roles.set(entry, shown[position]?.value));
  holders.addEventListener("input", showRows);
  // The browser may refill the text after going back, without an event.
  addEventListener("pageshow", showRows);
  showRows();
}
