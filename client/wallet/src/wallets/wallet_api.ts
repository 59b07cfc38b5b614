/** The coordinator's wallet API (docs/api/wallets.md). Everything that it returns is only a claim. */
import { randomBytes } from "@noble/hashes/utils.js";
import { base64urlnopad } from "@scure/base";
import { ceremonyFailed, WalletError } from "../errors.js";
import { bestEffort, requestJson } from "../http.js";
import { toHex } from "../mpc/encoding.js";
import { attempt } from "../mpc/errors.js";
import type { Chain, ClientOptions } from "../types.js";
import { asList, asText, field, isUuid, parseJson } from "../wire/json.js";

export function requireId(value: unknown): string {
  if (!isUuid(value)) throw ceremonyFailed("bad_response", "The coordinator's response lacks a valid id.");
  return value;
}

export class WalletApi {
  /** The environment and the token's subject, which keep the users of one browser apart. */
  user = "";
  issuer = "";
  subject = "";
  openRoomId = "";
  private token = "";
  private isTokenSpent = false;

  constructor(
    private readonly options: ClientOptions,
    private readonly signal: AbortSignal,
  ) {}

  async logIn(): Promise<void> {
    const token = await this.options.getToken();
    const claims = attempt(() => base64urlnopad.decode(/^[\w-]+\.([\w-]+)\.[\w-]+$/.exec(token)?.[1] ?? ""));
    const claim = (name: string) => asText(field(parseJson(new TextDecoder().decode(claims)), name));
    const [issuer, subject] = [claim("iss"), claim("sub")];
    if (!subject)
      throw new WalletError(
        "unauthorized",
        "getToken must return a JWT whose sub is a string, and not a number.",
      );
    if (this.user && (this.issuer !== issuer || this.subject !== subject)) {
      throw new WalletError(
        "unauthorized",
        "getToken must return a JWT with the same iss and sub throughout a call.",
      );
    }
    [this.token, this.issuer, this.subject] = [token, issuer, subject];
    this.user = `${this.options.environmentId}/${subject}`;
  }

  /**
   * Run `open`, which requests a room, with an unused token. If the token expires on its way to the wallet
   * signer, that ceremony has failed, so `open` runs once more and must then use a new idempotency key.
   */
  private async withRoomToken<T>(open: (isRepeated: boolean) => Promise<T>): Promise<T> {
    // By default, the wallet signer accepts a token for one ceremony (R32).
    if (this.isTokenSpent) await this.logIn();
    this.isTokenSpent = true;
    return this.renewOnce(open, ({ reason }) => reason === "token_expired");
  }

  async startCeremony(path: string, body: object, idempotencyKey: string = crypto.randomUUID()) {
    const response = await this.withRoomToken((isRepeated) =>
      this.post(path, body, { "X-Idempotency-Key": isRepeated ? crypto.randomUUID() : idempotencyKey }),
    );
    this.openRoomId = requireId(field(response, "roomId"));
    const walletId = requireId(field(response, "walletId"));
    return { roomId: this.openRoomId, walletId, shareSetId: field(response, "shareSetId") };
  }

  /** Request a room under rules 2, and return the signer's unverified hello. */
  openRoom(walletId: string, body: Record<string, string | true | undefined>, signal: AbortSignal) {
    return this.withRoomToken(async () => {
      const nonce = toHex(randomBytes(32));
      const response = await this.post(
        `${walletId}/rooms`,
        { ...body, nonce, storesFiles: !this.options.backups },
        { "X-Idempotency-Key": nonce },
        signal,
      );
      const roomId = requireId(field(response, "roomId"));
      if (body.operation !== "status") this.openRoomId = roomId;
      return { roomId, nonce, text: asText(field(response, "hello")) };
    });
  }

  async fetchState(walletId: string): Promise<{ state: string; files: string[] }> {
    const response = await this.request(`waas/${walletId}/state`, {});
    return { state: asText(field(response, "state")), files: asList(field(response, "files")).map(asText) };
  }

  /** Return the code with which the open room's ceremony has failed, or "". */
  async fetchFailure(): Promise<string> {
    const ceremony = await this.request(`waas/ceremonies/${this.openRoomId}`, {}).catch(() => {});
    return asText(field(ceremony, "code"));
  }

  async cancelCeremony(): Promise<void> {
    const roomId = this.openRoomId;
    this.openRoomId = "";
    if (roomId)
      await bestEffort((signal) => this.request(`waas/ceremonies/${roomId}`, { method: "DELETE" }, signal));
  }

  /** Return the user's wallets that have an active share set, oldest first. */
  async listWallets(): Promise<{ id: string; chain?: Chain; shareSetId: string }[]> {
    const all = field(await this.request("users", {}), "verifiedCredentials");
    // A proxy's error page must not look like a user without wallets.
    if (!Array.isArray(all))
      throw ceremonyFailed("bad_response", "The coordinator's list of wallets is malformed.");
    const setId = (wallet: unknown) => field(wallet, "walletProperties", "shareSetId");
    return all.filter(setId).map((each) => ({
      id: requireId(field(each, "id")),
      chain: listedChain(each),
      shareSetId: requireId(setId(each)),
    }));
  }

  /** Store a backup, and return its location for `register`. */
  async storeBackup(walletId: string, file: string): Promise<object> {
    const body = { encryptedAccountCredentials: [file], passwordEncrypted: true };
    const id = field(await this.post(`${walletId}/keyShares/backup`, body), "keyShareIds", 0);
    return { location: "dynamic", externalKeyShareId: requireId(id), passwordEncrypted: true };
  }

  /** Attach backups to a share set. This also activates a pending set. Only an opt-out gives no location. */
  async register(walletId: string, shareSetId: string, locations: object[]): Promise<void> {
    const body = { shareSetId, locations, dangerouslySkipBackup: !locations.length };
    await this.post(`${walletId}/keyShares/backup/locations`, body);
  }

  async listBackups(walletId: string): Promise<string[]> {
    const shares = asList(field(await this.post(`${walletId}/keyShares/recover`, {}), "keyShares"));
    return shares.map((share) => asText(field(share, "encryptedAccountCredential")));
  }

  private post(path: string, body: object, extraHeaders = {}, signal = this.signal): Promise<unknown> {
    const headers = { ...extraHeaders, "Content-Type": "application/json" };
    return this.request(`waas/${path}`, { method: "POST", body: JSON.stringify(body), headers }, signal);
  }

  private request(path: string, request: RequestInit, signal = this.signal): Promise<unknown> {
    const { url, environmentId } = this.options;
    const send = () => {
      const headers = { ...request.headers, Authorization: `Bearer ${this.token}` };
      return requestJson(`${url}/api/v0/sdk/${environmentId}/${path}`, { ...request, headers }, signal);
    };
    return this.renewOnce(send, ({ code }) => code === "unauthorized");
  }

  private async renewOnce<T>(
    send: (isRepeated: boolean) => Promise<T>,
    needsToken: (error: WalletError) => boolean,
  ): Promise<T> {
    try {
      return await send(false);
    } catch (error) {
      if (!(error instanceof WalletError && needsToken(error))) throw error;
      await this.logIn();
      return send(true);
    }
  }
}

/** Return the chain of an entry in the coordinator's list of wallets. */
function listedChain(wallet: unknown): Chain | undefined {
  const isTaproot = field(wallet, "walletProperties", "addressType") === "taproot";
  const bitcoin = isTaproot ? "bitcoin-taproot" : "bitcoin-segwit";
  const chains: Record<string, Chain> = { eip155: "evm", solana: "solana", bip122: bitcoin };
  return chains[asText(field(wallet, "chain"))];
}
