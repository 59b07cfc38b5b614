// Submits passkey votes from a request's page. It needs this markup inside an element that has the attributes
// data-vote, data-options-url, data-vote-url and data-code-url:
// - buttons with data-decision, a select named "reason", and <p role="status" data-vote-status>;
// - optionally, fields named "credential" and "code" (the confirmation code that the user's node sent);
// - optionally, an input with data-expected, into which the user must type that text in order to approve.
// Clicks are handled on the document, because live.js may replace this markup while the page is open.
import { busy, get, post } from "./webauthn.js";

async function vote(section, decision, status) {
  const chosen = (name) => section.querySelector(`[name=${name}]`)?.value ?? "";
  const code = chosen("code").replace(/\s/g, "");
  if (decision === "code" || (decision === "approve" && code)) {
    if (!/^\d{6}$/.test(code)) throw new Error("Enter the six-digit confirmation code from your node.");
  }
  if (decision === "code") {
    const response = await post(section.dataset.codeUrl, { code });
    status.textContent = response.message;
    // Enable the buttons again, so that the user can try another code if this one is wrong.
    section.querySelectorAll("[data-decision]").forEach((button) => { button.disabled = false; });
    return;
  }
  const typed = section.querySelector("[data-expected]");
  if (decision === "approve" && typed && typed.value.trim() !== typed.dataset.expected.trim()) {
    typed.focus();
    throw new Error("Type the vault's name exactly as shown.");
  }
  const fields = { decision, reason: decision === "reject" ? chosen("reason") : "" };
  const options = await post(section.dataset.optionsUrl, { ...fields, credential_id: chosen("credential") });
  const credential = await get(options);
  const { time, node_id } = options;
  const more = decision === "approve" ? { code } : {};
  const response = await post(section.dataset.voteUrl, { ...fields, ...more, time, node_id, credential });
  status.textContent = response.message;
  location.reload();
}

document.addEventListener("click", ({ target, detail }) => {
  const button = target.closest("[data-decision]");
  const section = button?.closest("[data-vote]");
  // After the first click of a double click, another button may be in the same place.
  if (!section || detail > 1) return;
  const status = section.querySelector("[data-vote-status]");
  busy([...section.querySelectorAll("[data-decision]")], status, () => vote(section, button.dataset.decision, status));
});
