// The second click of a double click does nothing, even if another page has loaded under the pointer.
addEventListener("click", (event) => {
  if (event.detail > 1 && event.target.closest("button, a")) event.preventDefault();
}, true);

// A page with <main data-live> replaces its content when that has changed on the node.
const contentOf = (main) => main.innerHTML.replace(/name="once" value="\w+"/g, "");
const keyOf = (element) => element.form ? `${element.form.getAttribute("action")} ${element.name}`
  : element.closest("section")?.ariaLabel + element.firstElementChild.textContent;
// A form keeps the hash of what the holder has read, so the node refuses it after any change.
const KEPT = 'details, input:not([type="hidden"]), form[action$="/approve"] [name="shown"], [name="seen"]';

async function update(main, content) {
  try {
    const response = await fetch(location.href);
    if (response.redirected || response.status === 403) return location.reload();
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const fresh = page.querySelector("main");
    if (contentOf(fresh) !== content) {
      const focused = document.activeElement;
      const before = new Map([...main.querySelectorAll(KEPT)].map((each) => [keyOf(each), each]));
      content = contentOf(fresh);
      // An update can move Approve under the pointer, just before a click that was meant for another button.
      for (const button of fresh.querySelectorAll('form[action$="/approve"] button')) {
        button.disabled = true;
        setTimeout(() => { button.disabled = false; }, 1500);
      }
      main.replaceWith(fresh);
      [main, document.title] = [fresh, page.title];
      for (const each of main.querySelectorAll(KEPT)) {
        const old = before.get(keyOf(each));
        if (old) Object.assign(each, { open: old.open, value: old.value });
        if (old === focused) each.focus();
      }
    }
    document.getElementById("not-running").hidden = true;
  } catch {
    document.getElementById("not-running").hidden = false;
  }
  setTimeout(update, 2000, main, content);
}
const liveMain = document.querySelector("main[data-live]");
if (liveMain) setTimeout(update, 1000, liveMain, contentOf(liveMain));
