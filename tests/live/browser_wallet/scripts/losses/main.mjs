// Each round parks every user at a step of an operation, lets one store fail, and checks the users' wallets.
import assert from "node:assert/strict";
import { hash, randomUUID } from "node:crypto";
import { remote, settings } from "../settings.mjs";
import { Attempt } from "./network.mjs";
import { User } from "./user.mjs";

function picker(name) {
  let draws = 0;
  return (list) =>
    list[hash("sha256", `${settings.seed}/${name}/${draws++}`, "buffer").readUInt32BE() % list.length];
}

/** These call the methods of `Servers` in servers.py, and of `Parking` in parking_signer.py. */
const [servers, signer] = [settings.servers, settings.signer].map(remote);

const numbers = (count) => Array.from({ length: count }, (_, position) => position + 1);
const messages = (...names) => names.flatMap((name) => [`send ${name}`, `receive ${name}`]);
const steps = (rounds, writes) => [
  ...messages("opening", ...numbers(rounds)),
  ...numbers(writes).map((k) => `write ${k}`),
];
const COMMIT = [...messages(10), "signer copied", "signer committed"];
/** A draw picks a list first, so that half of the changes are parked around their commit. */
const STEPS = {
  create: [[...steps(8, 4), "backup"], COMMIT],
  upgrade: [[...steps(8, 4), "backup"], COMMIT],
  restore: [steps(4, 5), COMMIT],
  refresh: [steps(4, 2), COMMIT],
  backup: [[...steps(4, 3), "backup"], COMMIT],
  revoke: [steps(0, 2), COMMIT],
  logOut: [steps(0, 3), COMMIT],
  guard: [steps(0, 2), COMMIT],
  export: [steps(1, 1)],
  sign: [steps(2, 0)],
};

/** Return the acting device, and a call that the user can repeat. */
async function prepare(user, operation) {
  const [password] = user.passwords;
  if (["create", "upgrade", "restore"].includes(operation)) {
    // The user stops using all older devices but one, which keeps the checks short.
    user.devices = user.devices.slice(-1);
    const own = user.addDevice();
    if (operation === "upgrade")
      user.addresses.add((await own.client.createWallet({ chain: user.chain, password })).address);
    return { own, call: (options) => user.open(own, options) };
  }
  if (operation === "revoke" && user.devices.length < 2) await user.open(user.addDevice());
  const own = user.pick(user.devices);
  const { wallet } = own;
  if (["revoke", "logOut"].includes(operation)) {
    const target = operation === "logOut" ? own : user.devices.find((other) => other !== own);
    const { id } = (await target.wallet.listDevices()).find(({ isCurrent }) => isCurrent);
    // The acting device repeats an unfinished revocation when it opens, so it is checked first.
    [target.certain, user.devices] = [false, [...new Set([own, ...user.devices])]];
    const revoke = operation === "logOut" ? wallet.logOut : (options) => wallet.revokeDevice(id, options);
    return { own, call: (options) => revoke({ password, ...options }).then(() => user.revoked.push(id)) };
  }
  const calls = {
    refresh: wallet.refresh,
    guard: (options) => wallet.requireBackupSecret(!user.state().guarded, { password, ...options }),
    export: (options) => wallet.exportPrivateKey({ password, ...options }),
    sign: (options) => user.sign(own, options),
    async backup(options) {
      user.passwords.unshift(randomUUID());
      await wallet.changeBackup({ password: user.passwords[0], current: { password }, ...options });
      user.passwords.length = 1;
    },
  };
  return { own, call: calls[operation] };
}

/** A call may fail, but neither with a bug's error nor by waiting for something that never comes. */
function outcomeOf(error) {
  if (error.name !== "WalletError" || ["internal", "invalid_argument", "timed_out"].includes(error.code))
    throw error;
  return error.reason || error.code;
}

async function park({ user, operation, step }) {
  const { own, call } = await user.honestly(() => prepare(user, operation));
  const attempt = new Attempt(user, step.startsWith("signer") ? "send 10" : step);
  const outcome = attempt.run(call).then(() => "done", outcomeOf);
  const isParked = await Promise.race([attempt.parked.promise, outcome.then(() => false)]);
  return { own, call, attempt, outcome, isParked };
}

/** Let calls go on into the signer's commit. A creation blocks other creations there, so only one goes. */
async function parkInSigner(jobs) {
  const waiting = jobs.filter(({ step, isParked }) => isParked && step.startsWith("signer"));
  const creation = waiting.find(({ operation }) => operation === "create");
  for (const job of waiting.filter((each) => each === creation || each.operation !== "create")) {
    await signer("park", job.user.name, job.step);
    job.attempt.release("deliver");
    const isParked = await Promise.race([signer("await_parking", job.user.name, job.step), job.outcome]);
    assert.equal(isParked, true, `${job.title}: the signer did not commit`);
  }
}

async function deliverWithheld(user) {
  for (const send of user.withheld.splice(0)) await send();
}

async function finish({ user, own, call, attempt, outcome, trick, retryStep }, [store, kind]) {
  if (store === "device" || trick === "withhold" || user.keepsNothing) attempt.crash();
  attempt.release(trick);
  const outcomes = [await outcome];
  if (store === "device" && kind !== "crash") {
    if (kind === "damage") user.damage(own);
    else own.copies.push(kind === "loss" ? {} : user.pick(own.copies));
    own.certain = false;
  } else if (outcomes[0] !== "done" && !user.keepsNothing) {
    // The user tries again, and the first attempt's messages arrive in the middle of the second.
    const retry = new Attempt(user, retryStep);
    retry.parked.promise.then(() => deliverWithheld(user)).then(retry.release);
    outcomes.push(await retry.run(call).then(() => "done", outcomeOf));
  }
  await deliverWithheld(user);
  if (kind === "outage") {
    for (const each of user.devices) if (each.certain) await user.sign(each);
    for (const set of user.state()?.sets ?? [])
      if (user.revoked.includes(set.device_id)) await user.checkRefused(set);
  }
  return outcomes;
}

/** No OT state survives once the signer has taken a wallet's record from its second store. */
async function checkStale(user, before) {
  const { held, stale } = await user.hello();
  for (const { hash, kind } of before.sets)
    if (kind === "device" && held.includes(hash)) assert.ok(stale.includes(hash));
}

const inParallel = (jobs, work) =>
  Promise.all(
    jobs.map((job) =>
      job.user.honestly(() => work(job)).catch((cause) => Promise.reject(new Error(job.title, { cause }))),
    ),
  );

const pick = picker("schedule");
const everybody = [];
function newUser(chain = "solana") {
  const setUp = settings.setUps[everybody.length % settings.setUps.length];
  everybody.push(new User(chain, setUp, picker(everybody.length)));
  return everybody.at(-1);
}

// Only one user has an EVM wallet, because its dealings take a second each.
const users = numbers(settings.users).map((number) => newUser(number === 1 ? "evm" : "solana"));
const [evm] = users;
const countersOfCopies = [];
let parkings = 0;
await signer("sweep");

for (const [round, fault] of settings.faults.entries()) {
  await servers("copy_stores");
  countersOfCopies.push(evm.state()?.counter ?? 0);
  const copy = pick([...countersOfCopies.keys()]);
  console.log(`Seed ${settings.seed}, round ${round}: ${fault.join(" ")} (copy ${copy})`);
  const jobs = users.map((user, position) => {
    const [first, later] = [Object.keys(STEPS).slice(0, 2), Object.keys(STEPS).slice(2)];
    const operation = pick(!round ? first : user === evm ? later : [...first, ...later]);
    if (round && first.includes(operation)) users[position] = newUser();
    const [step, retryStep] = [pick(pick(STEPS[operation])), pick(STEPS[operation].flat())];
    const trick = pick(["deliver", "withhold", "replay"]);
    return {
      user: users[position],
      operation,
      step,
      retryStep,
      trick,
      title: `user ${position} (${users[position].setUp}): ${operation}, ${step}, ${trick}`,
    };
  });
  await inParallel(jobs, async (job) => Object.assign(job, await park(job)));
  await parkInSigner(jobs);
  parkings += jobs.filter(({ isParked }) => isParked).length;
  const before = evm.state();
  await servers("fail", ...fault, copy);
  await inParallel(jobs, async (job) =>
    console.log(`  ${job.title}: ${(await finish(job, fault)).join(", ")}`),
  );
  await servers("repair");
  await signer("sweep");
  const isAdopted = fault[1] === "rollback" ? countersOfCopies[copy] < before?.counter : fault[1] !== "crash";
  if (before && fault[0] === "signer" && isAdopted) await evm.honestly(() => checkStale(evm, before));
  await inParallel(jobs, ({ user }) => user.check());
}

// The backup alone restores every wallet, also of the users who took no part in the later rounds.
for (const user of everybody) {
  user.devices = [];
  await user.honestly(() => user.check());
}
const sum = (name) => everybody.reduce((total, user) => total + user[name], 0);
console.log(
  `${everybody.length} wallets sign, after ${parkings} parked calls, ${sum("typingErrors")} mistyped passwords` +
    ` and ${sum("damages")} damaged values.`,
);
assert.ok(parkings >= 0.75 * settings.users * settings.faults.length, "STEPS no longer matches the package");
