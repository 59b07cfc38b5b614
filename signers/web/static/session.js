// Remembers the path prefix of the current session, and continues a link from elsewhere in that session.
// The page also works without JavaScript, but then it asks for the access code again after such a link.
const prefix = location.pathname.match(/^\/session\/[0-9a-f]{32}/)?.[0];
const loginForm = document.querySelector('form[action="/open"]');
const isLoggedIn = prefix && document.querySelector("header a").pathname.startsWith(prefix);
if (isLoggedIn) localStorage.setItem("session", prefix);
else if (loginForm && prefix && prefix === localStorage.getItem("session")) localStorage.removeItem("session");
else if (loginForm?.dataset.resume && localStorage.getItem("session")) {
  location.replace(localStorage.getItem("session") + loginForm.dataset.resume);
}
