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

  constructor(chain, pick) {
    Object.assign(this, { chain, pick });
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
    const backups = {
      add: (_id, file) => writing("backup").then(() => this.files.push(file)),
      list: () => this.files,
    };
    this.devices.push(
      Object.assign(own, { client: device({ user: this.name, storage, backups, timeoutMs: 300_000 }) }),
    );
    return own;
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
    const [options, { signal }] = [
      { ...settings.client, getToken: () => token(this.name) },
      new AbortController(),
    ];
    const call = new Call(
      options,
      new WalletApi(options, signal),
      { write: async () => {} },
      signal,
      () => {},
    );
    await call.api.logIn();
    const record = recordFor(call, this.state().wallet_id, this.chain);
    return retrying(call, async () => work(await openRoom(call, record, operation, setId)));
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
    const file = parseFile(this.files.find((each) => fileHash(each) === state.backup_files[0]));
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
    if (!this.devices.length) this.addDevice();
    for (const own of this.devices) {
      await this.open(own);
      await this.sign(own);
      own.certain = true;
    }
    if (!hadState) await this.#checkBackup();
    assert.ok(
      !this.state().sets.some(({ device_id }) => this.revoked.includes(device_id)),
      "a revoked device is live",
    );
    const removed = this.#removedSets().filter(({ hash }) => this.shares.has(hash));
    const again = this.pick(removed);
    for (const set of removed) if (set === again || !this.tried.has(set.hash)) await this.checkRefused(set);
  }
}
