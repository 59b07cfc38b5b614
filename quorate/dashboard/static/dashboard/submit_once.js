// Prevents double submission by disabling a form's buttons when it is submitted.
for (const form of document.querySelectorAll("form[data-once]")) {
  form.addEventListener("submit", () =>
    // Disable them only after the submit event, because a disabled button does not send its value.
    setTimeout(() => form.querySelectorAll("button").forEach((button) => { button.disabled = true; })),
  );
}
// The browser's back button restores the page with its buttons disabled, so enable them again.
addEventListener("pageshow", () => document.querySelectorAll("form[data-once] button").forEach((button) => {
  button.disabled = false;
}));
