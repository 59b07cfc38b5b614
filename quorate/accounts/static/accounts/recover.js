// A recovery link carries its code in the URL fragment. Move the code into the form and remove it from the
// address bar, so that nobody can copy it from the screen.
const field = document.querySelector("input[name=code]");
const code = location.hash.slice(1);

if (code) {
  history.replaceState(null, "", location.pathname);
  field.value = decodeURIComponent(code);
  field.closest("label").hidden = true;
  document.querySelector("input[name=password]").focus();
}
