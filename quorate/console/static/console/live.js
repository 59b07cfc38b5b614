// Polls the coordinator and updates the changing parts of a page. It sends only GET requests.
const INTERVAL_MS = 2000;
// One lost response is tolerated. After this long without a response, the page shows a warning.
const SILENT_MS = 5000;
const root = document.querySelector("[data-live-url]");
let lastResponseAt = new Date();
// The last HTML received for each part. The DOM cannot be compared, because scripts and users change it.
const lastHtml = new Map();
for (const part of document.querySelectorAll("[data-live]")) lastHtml.set(part, part.innerHTML.trim());

function applyUpdate(update) {
  for (const [name, html] of Object.entries(update.parts)) {
    const part = root.querySelector(`[data-live="${name}"]`);
    if (part === null) continue;
    const { body } = new DOMParser().parseFromString(html, "text/html");
    // Leave an unchanged part alone, to preserve the focus and any expanded details.
    if (body.innerHTML.trim() === lastHtml.get(part)) continue;
    lastHtml.set(part, body.innerHTML.trim());
    part.replaceChildren(...body.childNodes);
  }
  const say = root.querySelector("[data-live-say]");
  if (say.textContent !== update.say) say.textContent = update.say;
  root.dataset.liveState = update.state;
}

// Shows the warning for `reason`: "silent" (no response), "out" (logged out), or "" for no warning.
function showWarning(reason) {
  for (const note of root.querySelectorAll("[data-live-lost]")) note.hidden = note.dataset.liveLost !== reason;
  if (reason === "silent") {
    const time = root.querySelector("[data-live-lost=silent] time");
    const format = (timeZone) => lastResponseAt.toLocaleTimeString("en-GB", { timeZone, timeZoneName: "short" });
    try {
      time.textContent = format(time.dataset.zone);
    } catch {
      time.textContent = format("UTC"); // The browser is older than the time zone.
    }
  }
  if (reason === "out") root.querySelector("[data-live-lost=out] a").href = location.href;
}

async function poll() {
  // Nobody reads a hidden tab, and a vault's overview can stay open for days.
  if (document.hidden) return document.addEventListener("visibilitychange", poll, { once: true });
  try {
    const response = await fetch(root.dataset.liveUrl, { headers: { Accept: "application/json" } });
    if (response.ok && response.headers.get("content-type").startsWith("application/json")) {
      const update = await response.json();
      lastResponseAt = new Date();
      showWarning("");
      applyUpdate(update);
      if (!update.open) return;
    } else if (response.status < 500 && response.status !== 429) {
      showWarning("out"); // The response is the login page, or the user has lost access to the request.
      return;
    }
  } catch {
    // After a network error, the next poll tries again.
  }
  if (new Date() - lastResponseAt > SILENT_MS) showWarning("silent");
  setTimeout(poll, INTERVAL_MS);
}

if (root !== null) poll();
