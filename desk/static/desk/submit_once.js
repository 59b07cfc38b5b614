// A form is sent once, however often its button is pressed.
for (const form of document.querySelectorAll("form[data-once]")) {
  form.addEventListener("submit", () =>
    // Only then: a disabled button sends no value.
    setTimeout(() => form.querySelectorAll("button").forEach((button) => { button.disabled = true; })),
  );
}
// Who comes back by the browser's button finds the page as it was left.
addEventListener("pageshow", () => document.querySelectorAll("form[data-once] button").forEach((button) => {
  button.disabled = false;
}));
