// A user with several devices, and the promises that must hold for that user after every fault.
import assert from "node:assert/strict";
import { randomBytes, randomUUID } from "node:crypto";
import { device } from "../devices.mjs";
import { internal } from "../internals.mjs";
import { settings, token } from "../settings.mjs";
import { Attempt, writing } from "./network.mjs";

const { readBackup } = await internal("backups/contents");
const { parseFile } = await internal("backups/file_format");
const { fileHash, recordFor } = await internal("sets/records");
const { openRoom, retrying, startSession } = await internal("sets/room");
const { Call } = await internal("wallets/call");
const { addressOf } = await internal("wallets/chains");
const { hashOf, parseRecords } = await internal("wallets/records");
const { WalletApi } = await internal("wallets/wallet_api");
const { bodyOf } = await internal("wire/wallet_state");

export class User {
  name = randomUUID();
  /** The passwords that the user was told to keep, newest first. */
  passwords = [randomUUID()];
  files = [];
  /** A device is `certain` if it has opened the wallet, and no fault or revocation has touched it since. */
  devices = [];
  revoked = [];
  addresses = new Set();
  /** All published states, and all of the user's shares by hash, as a thief would have kept them. */
  states = new Set();
  shares = new Map();
  tried = new Set();
  withheld = [];
  traffic = new Map();

  typingErrors = 0;
  damages = 0;

  /** In a "private window", the coordinator stores the backups as by "default", and no device survives a fault. */
  constructor(chain, setUp, pick) {
    Object.assign(this, { chain, setUp, pick, keepsNothing: setUp === "private window" });
  }

  honestly = (work) => new Attempt(this).run(work);
  sawState = (text) => text && this.states.add(text);
  history = () => [...this.states].map(bodyOf).sort((left, right) => left.counter - right.counter);
  state = () => this.history().at(-1);

  addDevice() {
    const own = { copies: [{}], certain: false };
    const storage = {
      read: async (name) => own.copies.at(-1)[name],
      write: async (name, value) => {
        await writing("write");
        own.copies.push({ ...own.copies.at(-1), [name]: value });
        for (const { state, sets } of name.startsWith("v2/") ? parseRecords(value, 2) : []) {
          this.sawState(state);
          for (const set of sets) this.shares.set(hashOf(set), set);
        }
      },
      withLock: (_name, _signal, work) => work(),
    };
    const ownStore = {
      add: (_id, file) => writing("backup").then(() => this.files.push(file)),
      list: () => this.files,
    };
    const backups = this.setUp === "own store" ? ownStore : undefined;
    this.devices.push(
      Object.assign(own, { client: device({ user: this.name, storage, backups, timeoutMs: 300_000 }) }),
    );
    return own;
  }

  /** Cut off one of the device's values, or overwrite a part of it. */
  damage(own) {
    const copy = own.copies.at(-1);
    const names = Object.keys(copy).filter((name) => !name.startsWith("damaged/"));
    if (!names.length) return;
    const name = this.pick(names);
    const [value, middle] = [Uint8Array.from(copy[name]), copy[name].length >> 1];
    own.copies.push({
      ...copy,
      [name]: this.pick([value.slice(0, middle), value.fill(0, middle, middle + 9)]),
    });
    this.damages++;
  }

  /** A mistyped password is refused or not needed, and `#checkBackup` shows that it has replaced nothing. */
  async #mistype(own) {
    const typed = `${this.passwords[0]}x`;
    const password = this.pick([typed, ({ purpose }) => (purpose === "enter" ? typed : null)]);
    this.typingErrors++;
    await own.client
      .openWallet({ chain: this.chain, password })
      .catch((error) => assert.ok(["wrong_password", "cancelled"].includes(error.code), error));
  }

  async open(own, options) {
    const password = own.certain ? undefined : this.passwords[0];
    own.wallet = await own.client.openWallet({ chain: this.chain, password, ...options });
    this.addresses.add(own.wallet.address);
  }

  async sign({ wallet }, options) {
    // The package returns only signatures that it has verified under this key.
    const { publicKey } = await wallet.signMessage("hello", options);
    assert.deepEqual([...this.addresses], [addressOf(this.chain, publicKey)]);
  }

  /** Run `work` in a room, on a device that remembers nothing and so refuses nothing. */
  async #inRoom(operation, setId, work) {
    const call = await this.#newCall();
    const record = recordFor(call, this.state().wallet_id, this.chain);
    return retrying(call, async () => work(await openRoom(call, record, operation, setId)));
  }

  async #newCall() {
    const [options, { signal }] = [
      { ...settings.client, getToken: () => token(this.name) },
      new AbortController(),
    ];
    const api = new WalletApi(options, signal);
    await api.logIn();
    return new Call(options, api, { write: async () => {} }, signal, () => {});
  }

  hello = () => this.#inRoom("status", "", ({ hello }) => hello);

  async checkRefused({ id, hash, kind }) {
    const order =
      kind === "device" ? { message: "0x01", formatted: true } : { newParties: [randomBytes(64)] };
    const source = this.shares.get(hash);
    const answer = await this.#inRoom(kind === "device" ? "sign" : "restore", id, (room) =>
      startSession(room, { ...order, source })
        .exchange(1)
        .then(
          () => "a protocol message",
          (error) => (error.peerCode === "set_not_live" ? "refused" : Promise.reject(error)),
        ),
    );
    assert.equal(answer, "refused");
    this.tried.add(hash);
  }

  /** The signer has the newest state and its shares, and a password that the user has kept opens the backup. */
  async #checkBackup() {
    const [hello, state] = [await this.hello(), this.state()];
    assert.deepEqual(bodyOf(hello.state), state);
    assert.deepEqual(hello.held.toSorted(), state.sets.map(({ hash }) => hash).sort());
    const { files } =
      this.setUp === "own store" ? this : await (await this.#newCall()).api.fetchState(state.wallet_id);
    const file = parseFile(files.find((each) => fileHash(each) === state.backup_files[0]));
    const open = async (password) => ({ password, ...(await readBackup(file, state.wallet_id, password)) });
    const { password, sets } = await Promise.any(this.passwords.map(open));
    assert.equal(hashOf(sets[0]), state.sets.find(({ kind }) => kind === "backup").hash);
    this.shares.set(hashOf(sets[0]), sets[0]);
    this.passwords = [password];
  }

  /** Return the sets that a state has removed, after checking that no later state has them again. */
  #removedSets() {
    const [history, removed] = [this.history(), new Map()];
    for (const [position, { counter, sets }] of history.slice(1).entries()) {
      assert.notEqual(counter, history[position].counter, "one counter has two states");
      assert.ok(!sets.some(({ hash }) => removed.has(hash)), "a removed set has returned");
      for (const set of history[position].sets)
        if (!sets.some(({ id }) => id === set.id)) removed.set(set.hash, set);
    }
    return [...removed.values()];
  }

  async check() {
    const hadState = this.states.size;
    if (hadState) await this.#checkBackup();
    if (this.keepsNothing) this.devices = [];
    if (!this.devices.length) this.addDevice();
    for (const own of this.devices) {
      if (!own.certain && this.addresses.size + hadState) await this.#mistype(own);
      await this.open(own);
      await this.sign(own);
      own.certain = true;
    }
    await this.#checkBackup();
    assert.ok(
      !this.state().sets.some(({ device_id }) => this.revoked.includes(device_id)),
      "a revoked device is live",
    );
    const removed = this.#removedSets().filter(({ hash }) => this.shares.has(hash));
    const again = this.pick(removed);
    for (const set of removed) if (set === again || !this.tried.has(set.hash)) await this.checkRefused(set);
  }
}
