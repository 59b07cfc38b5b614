// Runs on every page. It makes wide tables scrollable by keyboard, and runs the copy buttons.
function enhancePage() {
  // Browsers offer the clipboard only to pages on HTTPS or localhost.
  for (const button of document.querySelectorAll("button[data-copy]")) button.hidden = !navigator.clipboard;
  for (const wide of document.querySelectorAll(".q-scroll, .q-page pre")) {
    const scrolls = wide.scrollWidth > wide.clientWidth || wide.scrollHeight > wide.clientHeight + 1;
    if (!scrolls) {
      wide.removeAttribute("tabindex");
    } else if (!wide.hasAttribute("tabindex")) {
      wide.tabIndex = 0;
      wide.setAttribute("role", "group");
      wide.setAttribute("aria-label", "Scrollable content");
    }
  }
}

addEventListener("click", async ({ target }) => {
  if (!target.matches("button[data-copy]")) return;
  try {
    await navigator.clipboard.writeText(target.dataset.copy);
    target.textContent = "Copied";
  } catch {
    target.textContent = "The browser did not allow copying";
  }
});

enhancePage();
addEventListener("resize", enhancePage);
// Run again whenever live.js replaces a part of the page.
new MutationObserver(enhancePage).observe(document.body, { childList: true, subtree: true });
