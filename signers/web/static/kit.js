// Puts the backup of a chosen folder into the form's file field, so that no other file is sent to the node.
document.getElementById("kit-folder").addEventListener("change", async ({ target }) => {
  const found = [...target.files].filter((file) => /^[^.].*\.quorate$/.test(file.name));
  // A backup starts with a checksum that covers its random salt.
  const ids = await Promise.all(found.slice(0, 16).map(async (file) => file.size + (await file.slice(0, 99).text())));
  const isOne = ids.length === found.length && new Set(ids).size === 1;
  const chosen = new DataTransfer();
  if (isOne) chosen.items.add(found[0]);
  target.form.elements.file.files = chosen.files;
  document.getElementById("kit-problem").hidden = isOne;
});
