// A recovery link carries its code in the URL fragment. Move the code into the form and remove it from the
// address bar, so that nobody can copy it from the screen.
import { post } from "./webauthn.js";

const field = document.querySelector("input[name=code]");
const code = location.hash.slice(1);

// A new link that is opened in this tab differs only in its fragment, so the browser loads nothing.
addEventListener("hashchange", () => location.reload());

if (code) {
  history.replaceState(null, "", location.pathname);
  field.value = decodeURIComponent(code);
  field.closest("label").hidden = true;
  document.querySelector("input[name=password]").focus();
  // Report a dead link before the user chooses a password. If this check fails, the form reports it later.
  const { next, error, username } = await post("/account/recover/check", { code: field.value }).catch(() => ({}));
  if (next) location.replace(next);
  else if (username) {
    // A password manager saves the new password under this name.
    const name = document.querySelector("input[autocomplete=username]");
    name.value = username;
    name.closest("label").hidden = false;
  } else if (error && field.form.ariaBusy !== "true") {
    document.querySelector("[data-status]").textContent = error;
    document.querySelector("[data-usable]").hidden = true;
    document.querySelector("[data-unusable]").hidden = false;
  }
}
