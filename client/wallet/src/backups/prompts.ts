/** The page's answers to a device's requests for secrets. */
import { refuseUnknown, requireArgument, toWalletError, WalletError, wrongPassword } from "../errors.js";
import type { AskWithPrompt as Ask, AskOptions, NewSecret, Secret, SecretPrompt } from "../types.js";
import { field } from "../wire/json.js";
import { hasWebAuthn, unwrapCode, wrapCode } from "./passkeys.js";
import { correctCode, generateCode, isPassword, requirePassword, WEAK_PASSWORD } from "./password.js";
import type { BackupSecret, SecretRequest, Secrets } from "./secrets.js";

const MAX_PASSKEYS = 8;
const MAX_ATTEMPTS = 5;

/** The application's options for the current backup and for a new backup. A restore always needs a secret. */
export type Prompts = { current?: Secret; next?: NewSecret; isRestore?: boolean } & AskOptions;
/** What went wrong with the last secret for each wallet. A client keeps this from call to call. */
export type LastErrors = Map<string, SecretPrompt["lastError"]>;

function checkPrompts(current: Secret, { password, passkey }: NewSecret): void {
  refuseUnknown(current, ["password", "code", "askAgain"]);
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
  prompts: Prompts,
  signal: AbortSignal,
  lastErrors: LastErrors,
  step: (secrets: Secrets) => Promise<unknown>,
): Promise<unknown> {
  const { current = {}, next = {}, askAgain = current.askAgain ?? false } = prompts;
  checkPrompts(current, next);
  requireArgument(typeof askAgain === "boolean", "askAgain must be true or false.");
  for (let attempt = 1; ; attempt++) {
    const user = new User(signal, lastErrors);
    const { result, error } = await runWithAnswers({ ...prompts, current, next }, user, step);
    if (!error) return result;
    const isTyped = user.remember(error);
    if (isTyped && askAgain && attempt < MAX_ATTEMPTS) continue;
    if (result && !signal.aborted) return result;
    throw error;
  }
}

/** Return the result of `step`, or its error with the result that the call has without the secret, if any. */
async function runWithAnswers(
  { current, next, isRestore }: Prompts & { current: Secret; next: NewSecret },
  user: User,
  step: (secrets: Secrets) => Promise<unknown>,
): Promise<{ result?: unknown; error?: WalletError }> {
  const secrets: Secrets = { current: {}, offersPasskey: Boolean(next.passkey) };
  if (typeof current.password === "string") secrets.current[""] = current.password;
  if (!next.passkey && isPassword(next.password)) secrets.next = { password: next.password };
  for (;;) {
    const result = await step(secrets).catch((error) => {
      if (field(error, "code") !== "wrong_password") throw error;
      return { need: "current", isWrong: true, error };
    });
    if (!field(result, "need")) return { result };
    const request = result as SecretRequest & { error?: WalletError };
    try {
      if (request.isWrong) throw request.error ?? wrongPassword();
      if (request.need === "next") {
        secrets.next = await user.chooseSecret(next, request);
        secrets.isChosen = !request.keepsPassword || Boolean(secrets.next.passkeyFile);
      } else secrets.current[request.hash ?? ""] = await user.giveSecret(current, request, isRestore);
    } catch (error) {
      return { result: request.fallback, error: toWalletError(error) };
    }
  }
}

/** The argument of a prompt. Its text serves applications that pass the browser's `prompt` itself. */
class Prompt implements SecretPrompt {
  constructor(
    readonly purpose: SecretPrompt["purpose"],
    readonly secret: SecretPrompt["secret"],
    readonly walletId: string,
    readonly lastError?: SecretPrompt["lastError"],
  ) {}

  toString(): string {
    const name = this.secret === "code" ? "recovery code" : "backup password";
    const request = this.purpose === "choose" ? `Choose a new ${name}.` : `Enter your ${name}.`;
    return this.lastError ? `${this.lastError.message} ${request}` : request;
  }
}

/** The user during one attempt, who answers each prompt at most once for each purpose. */
class User {
  private readonly answers = { choose: new Map<Ask, string>(), enter: new Map<Ask, string>() };
  /** The wallet for which a function has given the last secret. */
  private askedFor?: string;

  constructor(
    private readonly signal: AbortSignal,
    private readonly lastErrors: LastErrors,
  ) {}

  /** Keep an error that the user's last answer has caused for the next prompt, and return whether it has. */
  remember({ code, reason, message }: WalletError): boolean {
    if (!this.askedFor || (code !== "wrong_password" && reason !== WEAK_PASSWORD)) return false;
    this.lastErrors.set(this.askedFor, { code, message });
    return true;
  }

  async chooseSecret({ password, passkey }: NewSecret, request: SecretRequest): Promise<BackupSecret> {
    const { walletId, keepsPassword } = request;
    if (passkey) {
      const code = generateCode();
      const passkeyFile = await wrapCode(code, passkey, this.signal);
      if (passkeyFile) {
        await this.wait(() => passkey.showCode(code, new Prompt("choose", "code", walletId)));
        return { password: code, passkeyFile };
      }
      if (password === undefined) {
        throw new WalletError(
          "backup_failed",
          "This passkey cannot encrypt a backup. Offer a password.",
          "no_prf",
        );
      }
    }
    requireArgument(password !== undefined, "A new backup needs the option passkey or password.");
    const answer = await this.ask(password, keepsPassword ? "enter" : "choose", "password", walletId);
    return { password: requirePassword(answer) };
  }

  async giveSecret(
    { password, code }: Secret,
    { walletId, hash, passkeyFile }: SecretRequest,
    isRestore = false,
  ): Promise<string> {
    const typed = hash ? (code ?? password) : password;
    if (passkeyFile && hasWebAuthn()) {
      const unwrapped = await unwrapCode(JSON.parse(passkeyFile), this.signal).catch((error) => {
        if (typed === undefined) throw error;
        const { code, message } = toWalletError(error);
        if (!this.lastErrors.has(walletId)) this.lastErrors.set(walletId, { code, message });
      });
      if (unwrapped) {
        this.lastErrors.delete(walletId);
        return unwrapped;
      }
    }
    if (typed === undefined) {
      const message = `The call needs the backup's secret. Pass the option ${hash ? "code" : "password"}.`;
      throw new WalletError(isRestore ? "invalid_argument" : "refused", message, "backup_required");
    }
    const answer = await this.ask(typed, "enter", hash ? "code" : "password", walletId);
    return hash ? correctCode(answer) : answer;
  }

  private async ask(ask: Ask, purpose: Prompt["purpose"], secret: Prompt["secret"], walletId: string) {
    if (typeof ask === "string") return ask;
    const known = this.answers[purpose].get(ask);
    if (known !== undefined) return known;
    const prompt = new Prompt(purpose, secret, walletId, this.lastErrors.get(walletId));
    this.lastErrors.delete(walletId);
    const answer = await this.wait(() => ask(prompt));
    if (answer === null) throw new WalletError("cancelled", "The prompt was cancelled.");
    requireArgument(typeof answer === "string", "A prompt must return a string or null.");
    this.answers[purpose].set(ask, answer);
    this.askedFor = walletId;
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
