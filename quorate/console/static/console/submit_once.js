// Prevents double submission. A form is marked as busy when it is submitted, and its buttons are disabled.
function setBusy(form, isBusy) {
  form.ariaBusy = isBusy;
  // Disable them only after the submit event, because a disabled button does not send its value.
  setTimeout(() => form.querySelectorAll("button").forEach((button) => { button.disabled = isBusy; }));
}
for (const form of document.querySelectorAll("form[data-once]")) {
  form.addEventListener("submit", (event) => form.ariaBusy === "true" ? event.preventDefault() : setBusy(form, true));
  // The browser's back button restores the page with its buttons disabled, so enable them again.
  addEventListener("pageshow", () => setBusy(form, false));
}
// Long work is done in steps, and each step's page asks for the next step.
document.querySelector("form[data-continue]")?.requestSubmit();
// The second click of a double click does nothing, even if the next page has loaded under the pointer.
addEventListener("click", (event) => {
  if (event.detail > 1 && event.target.closest("form[data-once] button")) event.preventDefault();
}, true);
