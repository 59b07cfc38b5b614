// Recovery codes and the passkey file. The campaign browser-wallet repeats this with Chromium's authenticator.
import assert from "node:assert/strict";
import { createHmac, randomBytes } from "node:crypto";
import { test } from "node:test";
import { internal } from "./internals.mjs";

const { unwrapCode, wrapCode } = await internal("backups/passkeys");
const { correctCode, generateCode } = await internal("backups/password");
const options = { userName: "alice", rpId: "shop.example", count: 2 };

/** Install security keys that give their PRF output only in assertions. */
function installKeys(prf) {
  const credential = (rawId, prf) => ({ rawId, getClientExtensionResults: () => ({ prf }) });
  globalThis.PublicKeyCredential = {};
  navigator.credentials = {
    create: async () => credential(randomBytes(16), { enabled: true }),
    get: async ({
      publicKey: {
        allowCredentials: [{ id }],
        extensions,
      },
    }) => credential(id, { results: { first: prf(id, extensions.prf.eval.first) } }),
  };
}

test("a code is corrected as in the recovery program, and a password is not", () => {
  const typed = "Quorate backup 7gq2 mOxd 94kt hblw\u2013ze5r c8na 3vj6\n";
  assert.equal(correctCode(typed), "quorate-backup-7GQ2-M0XD-94KT-HB1W-ZE5R-C8NA-3VJ6");
  assert.equal(correctCode("correct horse battery"), "correct horse battery");
  assert.match(generateCode(), /^quorate-backup(-[0-9A-HJKMNP-TV-Z]{4}){7}$/);
});

test("each passkey alone opens the code", async () => {
  installKeys((id, salt) => createHmac("sha256", id).update(salt).digest());
  const file = JSON.parse(await wrapCode("code", options));
  const opened = file.passkeys.map((entry) => unwrapCode({ ...file, passkeys: [entry] }));
  assert.deepEqual(await Promise.all(opened), ["code", "code"]);
});

test("a passkey with an empty or changing PRF output wraps nothing", async () => {
  for (const size of [0, 32]) {
    installKeys(() => randomBytes(size));
    assert.equal(await wrapCode("code", options), undefined);
  }
});
