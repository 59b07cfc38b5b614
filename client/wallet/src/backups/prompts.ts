/** The page's answers to a device's requests for secrets. */
import { refuseUnknown, requireArgument, toWalletError, WalletError } from "../errors.js";
import type { Ask, NewSecret, Secret } from "../types.js";
import { field } from "../wire/json.js";
import { hasWebAuthn, unwrapCode, wrapCode } from "./passkeys.js";
import { correctCode, generateCode, isPassword, requirePassword } from "./password.js";
import type { BackupSecret, SecretRequest, Secrets } from "./secrets.js";

const MAX_PASSKEYS = 8;

/** The application's options for the current backup and for a new backup. A restore always needs a secret. */
export type Prompts = { current?: Secret; next?: NewSecret; isRestore?: boolean };

function checkPrompts(current: Secret, { password, passkey }: NewSecret): void {
  refuseUnknown(current, ["password", "code"]);
  const isAsk = (ask: unknown) => ["undefined", "string", "function"].includes(typeof ask);
  requireArgument(
    [current.password, current.code, password].every(isAsk),
    "A password or code must be a string or a function.",
  );
  if (passkey === undefined) return;
  refuseUnknown(passkey, ["userName", "rpId", "count", "showCode"]);
  const { userName, rpId = userName, count = 1, showCode } = passkey;
  const areNames = [userName, rpId].every((name) => name && typeof name === "string");
  requireArgument(areNames, "passkey.userName and passkey.rpId must be nonempty strings.");
  requireArgument(typeof showCode === "function", "passkey.showCode must be a function.");
  const isCount = Number.isInteger(count) && count >= 1 && count <= MAX_PASSKEYS;
  requireArgument(isCount, `passkey.count must be between 1 and ${MAX_PASSKEYS}.`);
}

/** Run `step` until it has all the secrets that it needs. */
export async function withSecrets(
  { current = {}, next = {}, isRestore }: Prompts,
  signal: AbortSignal,
  step: (secrets: Secrets) => Promise<unknown>,
): Promise<unknown> {
  checkPrompts(current, next);
  const user = new User(signal);
  const secrets: Secrets = { current: typeof current.password === "string" ? { "": current.password } : {} };
  if (!next.passkey && isPassword(next.password)) secrets.next = { password: next.password };
  for (;;) {
    const result = await step(secrets);
    if (!field(result, "need")) return result;
    const request = result as SecretRequest;
    try {
      if (request.need === "next") secrets.next = await user.chooseSecret(next);
      else secrets.current[request.hash ?? ""] = await user.giveSecret(current, request, isRestore);
    } catch (error) {
      if (request.fallback && !signal.aborted) return request.fallback;
      throw toWalletError(error);
    }
  }
}

/** The user during one call, who answers each prompt at most once. */
class User {
  private readonly answers = new Map<Ask, string>();

  constructor(private readonly signal: AbortSignal) {}

  async chooseSecret({ password, passkey }: NewSecret): Promise<BackupSecret> {
    if (passkey) {
      const code = generateCode();
      const passkeyFile = await wrapCode(code, passkey, this.signal);
      if (passkeyFile)
        return this.wait(() => passkey.showCode(code)).then(() => ({ password: code, passkeyFile }));
      if (password === undefined) {
        throw new WalletError(
          "backup_failed",
          "This passkey cannot encrypt a backup. Offer a password.",
          "no_prf",
        );
      }
    }
    requireArgument(password !== undefined, "A new backup needs the option passkey or password.");
    return { password: requirePassword(await this.ask(password)) };
  }

  async giveSecret(
    { password, code }: Secret,
    { hash, passkeyFile }: SecretRequest,
    isRestore = false,
  ): Promise<string> {
    const typed = hash ? (code ?? password) : password;
    if (passkeyFile && hasWebAuthn()) {
      const unwrapped = await unwrapCode(JSON.parse(passkeyFile), this.signal).catch((error) => {
        if (typed === undefined) throw error;
      });
      if (unwrapped) return unwrapped;
    }
    if (typed === undefined) {
      const message = `The call needs the backup's secret. Pass the option ${hash ? "code" : "password"}.`;
      throw new WalletError(isRestore ? "invalid_argument" : "refused", message, "backup_required");
    }
    return hash ? correctCode(await this.ask(typed)) : this.ask(typed);
  }

  private async ask(ask: Ask): Promise<string> {
    const answer = typeof ask === "string" ? ask : (this.answers.get(ask) ?? (await this.wait(ask)));
    if (answer === null) throw new WalletError("cancelled", "The prompt was cancelled.");
    requireArgument(typeof answer === "string", "A prompt must return a string or null.");
    this.answers.set(ask, answer);
    return answer;
  }

  private wait<T>(prompt: () => T | Promise<T>): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const cancel = () => reject(new WalletError("cancelled", "The prompt was cancelled, or has failed."));
    this.signal.addEventListener("abort", cancel);
    if (this.signal.aborted) cancel();
    else Promise.resolve().then(prompt).then(resolve, cancel);
    return promise.finally(() => this.signal.removeEventListener("abort", cancel));
  }
}
