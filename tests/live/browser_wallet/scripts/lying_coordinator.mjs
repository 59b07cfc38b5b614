// The device distrusts the coordinator and its relay. vectors.mjs has the forged envelopes.
import assert from "node:assert/strict";
import { randomBytes, randomUUID } from "node:crypto";
import { test } from "node:test";
import { changing, device, intercepting, memoryBackups, noBackup } from "./devices.mjs";
import { internal } from "./internals.mjs";
import { password } from "./settings.mjs";

const { roomParty } = await internal("rooms/party");
const { parseEnvelope } = await internal("wire/envelope");
const ROOM = /rooms\/[^/]+$/;
const [phone, stranger] = [device(), roomParty(randomBytes(64)).id];
const create = (client = phone) => client.createWallet({ chain: "solana", ...noBackup });
const wallet = await create();
const [sign, refresh] = [() => wallet.signMessage("hello"), () => wallet.refresh(noBackup)];
const refuses = (handle, work, reason) => assert.rejects(intercepting(handle, work), { reason });
const patch = (text, changes) => JSON.stringify({ ...JSON.parse(text), ...changes });
const invitation = (change) =>
  changing(/purpose$/, ({ purpose }) => ({ purpose: patch(purpose, change(JSON.parse(purpose))) }));

test("a wallet is created only with the pinned signer", async () => {
  const other = device({ walletSigner: `quo${"2".repeat(44)}` });
  await assert.rejects(create(other), { code: "ceremony_failed", reason: "wrong_signer" });
  assert.deepEqual(await other.records(), []);
});

test("a room for anything but the caller's request is refused", async () => {
  const lies = [
    [sign, { message_hash: "00".repeat(32) }],
    [sign, { formatted: false }],
    [sign, { operation: "export" }],
    [sign, { room_id: randomUUID() }],
    [sign, { wallet_id: randomUUID() }],
    [sign, { imported: true }],
    [sign, { zone: 1 }],
    [create, { server_shares: 2 }],
    [create, { chain: "EVM" }],
    [refresh, { client_ids: [stranger] }],
    [wallet.exportPrivateKey, { recipient: stranger }],
  ];
  for (const [work, lie] of lies)
    await refuses(
      invitation(({ order }) => ({ order: patch(order, lie) })),
      work,
      "bad_invitation",
    );
});

test("other parties are refused", async () => {
  await refuses(
    invitation(({ server_ids }) => ({ server_ids: [...server_ids, stranger] })),
    create,
    "bad_invitation",
  );
  await assert.rejects(
    intercepting(
      invitation(() => ({ server_ids: [stranger] })),
      sign,
    ),
    /not this wallet's signer/,
  );
  await refuses(
    invitation(() => ({ server_ids: ["x"] })),
    create,
    "bad_party_id",
  );
  await refuses(
    changing(ROOM, () => ({ size: 3 })),
    sign,
    "wrong_roster",
  );
  await refuses(
    changing(ROOM, ({ parties }) => ({ parties: [parties[0], stranger] })),
    sign,
    "wrong_roster",
  );
});

test("a new wallet cannot take an existing wallet's id, and responses are bounded", async () => {
  await refuses(
    changing(/create$/, () => ({ walletId: wallet.id })),
    create,
    "bad_response",
  );
  await refuses(
    changing(/create$/, () => ({ walletId: "../users" })),
    create,
    "bad_response",
  );
  await refuses(
    changing(/purpose$/, () => ({ padding: "x".repeat(9 << 20) })),
    sign,
    "bad_response",
  );
  await refuses(
    changing(ROOM, () => ({ envelopes: ["?"] })),
    sign,
    "relay_cheats",
  );
});

test("a false report about the activation costs no share", async () => {
  const atActivation =
    (answer) =>
    ({ url, forward }) =>
      url.endsWith("locations") ? answer(forward) : forward();
  await intercepting(
    atActivation(() => Response.json({})),
    refresh,
  );
  await sign();
  const deny = (forward) => forward().then(() => Response.json({ code: "denied" }, { status: 422 }));
  await refuses(atActivation(deny), refresh, "denied");
  await sign();
});

test("a request whose response is lost is repeated", async () => {
  let count = 0;
  const lose = ({ forward }) =>
    forward().then((response) => (count++ % 2 ? response : Promise.reject(new TypeError())));
  await intercepting(lose, () => refresh().then(sign));
});

test("a relay that withholds messages causes a timeout", async () => {
  const [impatient] = await device({
    user: phone.user,
    storage: phone.storage,
    timeoutMs: 1000,
  }).listWallets();
  const withhold = changing(ROOM, () => ({ envelopes: [] }));
  await assert.rejects(
    intercepting(withhold, () => impatient.signMessage("hello")),
    { code: "timed_out" },
  );
});

test("a new wallet has no address and no backup until the signer confirms its own share", async () => {
  const [backups, controller] = [memoryBackups(), new AbortController()];
  const [laptop, options] = [device({ backups }), { chain: "solana", password }];
  let isDropped = false;
  const dropLastSignature = ({ url, body, forward }) => {
    if (url.endsWith("locations")) return Response.json({});
    if (isDropped) controller.abort();
    isDropped ||= body.envelopes?.some((each) => parseEnvelope(Buffer.from(each, "base64")).round === 3);
    return isDropped ? forward({ ...body, envelopes: [], wait_ms: 0 }) : forward();
  };
  await assert.rejects(
    intercepting(dropLastSignature, () => laptop.createWallet({ ...options, signal: controller.signal })),
    { code: "cancelled" },
  );
  assert.deepEqual([await laptop.listWallets(), backups.files], [[], []]);
  await (await laptop.createWallet(options)).signMessage("hello");
});
