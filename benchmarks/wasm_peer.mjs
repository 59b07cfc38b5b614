// Times KeyGen and signing of the peer's package: node wasm_peer.mjs PACKAGE THRESHOLD SIZE RUNS
// Prints JSON: milliseconds of processor time per participant, one value for each run.

import { createRequire } from "node:module";

const [path, ...numbers] = process.argv.slice(2);
const [threshold, size, runs] = numbers.map(Number);
const { KeygenSession, SignSession } = createRequire(import.meta.url)(path);

const milliseconds = () => {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
};

// Return the messages that the others sent to this party. A session consumes the messages that it receives.
const inbox = (messages, party) =>
  messages
    .filter((each) => each.from_id !== party && (each.to_id === undefined || each.to_id === party))
    .map((each) => each.clone());

const exchange = (sessions, messages, ...rest) =>
  sessions.flatMap(([party, session]) => session.handleMessages(inbox(messages, party), ...rest));

function keyGen() {
  const sessions = Array.from({ length: size }, (_, party) => [party, new KeygenSession(size, threshold, party)]);
  let messages = sessions.map(([, session]) => session.createFirstMessage());
  messages = exchange(sessions, messages);
  const commitments = sessions.map(([, session]) => session.calculateChainCodeCommitment());
  messages = exchange(sessions, messages);
  messages = exchange(sessions, messages, commitments);
  exchange(sessions, messages);
  return sessions.map(([, session]) => session.keyshare());
}

function sign(shares) {
  const sessions = shares.map((share) => [share.partyId, new SignSession(share, "m")]);
  let messages = sessions.map(([, session]) => session.createFirstMessage());
  for (let round = 0; round < 3; round += 1) messages = exchange(sessions, messages);
  messages = sessions.map(([, session]) => session.lastMessage(new Uint8Array(32).fill(1)));
  return sessions.map(([party, session]) => session.combine(inbox(messages, party)));
}

const spent = { keygen: [], sign: [] };
for (let run = 0; run <= runs; run += 1) {
  const began = milliseconds();
  const shares = keyGen();
  const made = milliseconds();
  const signatures = sign(shares.slice(0, threshold));
  const signed = milliseconds();
  if (signatures.length !== threshold) throw new Error("no signature");
  if (run === 0) continue; // The first run includes compilation.
  spent.keygen.push((made - began) / size);
  spent.sign.push((signed - made) / threshold);
}
console.log(JSON.stringify(spent));
