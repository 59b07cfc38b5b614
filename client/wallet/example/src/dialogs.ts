/** The dialogs in which the user chooses, enters or writes down the secret of a backup. */
import type { SecretPrompt } from "quorate-wallet";

export const find = <T = HTMLInputElement>(selector: string, parent: ParentNode = document) =>
  parent.querySelector(selector) as T;

/** Show a dialog, and return the value of the button that has closed it. */
async function show(dialog: HTMLDialogElement): Promise<string> {
  dialog.returnValue = "";
  dialog.showModal();
  await new Promise((onclose) => Object.assign(dialog, { onclose }));
  return dialog.returnValue;
}

export async function showCode(code: string): Promise<void> {
  const dialog = find<HTMLDialogElement>("#recovery");
  find("code", dialog).textContent = code;
  const answer = await show(dialog);
  find("code", dialog).textContent = "";
  if (answer !== "saved") throw new Error("The user has not saved the code.");
}

/** Nothing can check a new password, so the user types it twice. */
export async function askSecret({ purpose, secret, lastError }: SecretPrompt): Promise<string | null> {
  const dialog = find<HTMLDialogElement>("#secret");
  const [first, second, isNew] = [find("#password"), find("#repeated"), purpose === "choose"];
  const name = secret === "code" ? "recovery code" : "backup password";
  find("h2", dialog).textContent = isNew ? `Choose a ${name}` : `Enter your ${name}`;
  find("span", dialog).textContent = isNew ? "New password (at least 12 characters)" : `Your ${name}`;
  find(".error", dialog).textContent = lastError?.message ?? "";
  [first.autocomplete, find("#repetition").hidden] = [isNew ? "new-password" : "current-password", !isNew];
  dialog.oninput = () =>
    second.setCustomValidity(isNew && first.value !== second.value ? "The passwords differ." : "");
  const answer = (await show(dialog)) === "done" ? first.value : null;
  [first.value, second.value] = ["", ""];
  second.setCustomValidity("");
  return answer;
}
