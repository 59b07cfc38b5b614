// WebAuthn helpers that convert between the browser's byte arrays and the coordinator's base64url JSON.

const bytes = (text) =>
  Uint8Array.from(atob(text.replace(/-/g, "+").replace(/_/g, "/")), (each) => each.charCodeAt(0));

const text = (buffer) =>
  btoa(String.fromCharCode(...new Uint8Array(buffer))).replace(/\+/g, "-").replace(/\//g, "_").replace(/=+$/, "");

const decodeIds = (credentials) => credentials.map((each) => ({ ...each, id: bytes(each.id) }));

const serialize = (credential, names) => ({
  id: credential.id,
  rawId: text(credential.rawId),
  type: credential.type,
  response: Object.fromEntries(names.map((name) => [name, text(credential.response[name])])),
});

export async function create({ publicKey }) {
  const credential = await navigator.credentials.create({
    publicKey: {
      ...publicKey,
      challenge: bytes(publicKey.challenge),
      user: { ...publicKey.user, id: bytes(publicKey.user.id) },
      excludeCredentials: decodeIds(publicKey.excludeCredentials),
    },
  });
  return serialize(credential, ["clientDataJSON", "attestationObject"]);
}

export async function get({ publicKey }) {
  const credential = await navigator.credentials.get({
    publicKey: {
      ...publicKey,
      challenge: bytes(publicKey.challenge),
      allowCredentials: decodeIds(publicKey.allowCredentials),
    },
  });
  return serialize(credential, ["clientDataJSON", "authenticatorData", "signature"]);
}

function csrfToken() {
  const field = document.querySelector("input[name=csrfmiddlewaretoken]");
  const cookie = document.cookie.match(/(?:^|; )csrftoken=([^;]+)/);
  return field ? field.value : cookie ? cookie[1] : "";
}

export async function post(url, body) {
  const response = await fetch(url, {
    method: "POST",
    credentials: "same-origin",
    headers: { "Content-Type": "application/json", "X-CSRFToken": csrfToken() },
    body: JSON.stringify(body),
  });
  const isJson = (response.headers.get("Content-Type") ?? "").startsWith("application/json");
  const value = isJson ? await response.json() : {};
  if (!response.ok) throw new Error(value.error ?? "The request failed. Reload the page and try again.");
  return value;
}

const BROWSER_ERRORS = {
  NotAllowedError: "The passkey prompt was cancelled or timed out.",
  InvalidStateError: "This device already has a passkey for your account. Choose another device.",
};

// Runs `action` with the buttons disabled, and shows any error in the `status` element.
export async function busy(buttons, status, action) {
  status.textContent = "";
  buttons.forEach((button) => { button.disabled = true; });
  try {
    await action();
  } catch (error) {
    status.textContent = BROWSER_ERRORS[error.name] ?? error.message;
    buttons.forEach((button) => { button.disabled = false; });
  }
}
