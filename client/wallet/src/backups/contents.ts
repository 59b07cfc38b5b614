/** A wallet's backup, in the form of a node with one share. It has no nonces and no OT state (R30). */
import { randomBytes } from "@noble/hashes/utils.js";
import { base64 } from "@scure/base";
import { WalletError } from "../errors.js";
import { resultOn, verifyCertificate } from "../mpc/certificate.js";
import { at } from "../mpc/collections.js";
import { type Bytes, fromHex, taggedHash, toHex } from "../mpc/encoding.js";
import { attempt } from "../mpc/errors.js";
import { roomParty } from "../rooms/party.js";
import { DOMAIN, ROLE, THRESHOLD } from "../rooms/session_params.js";
import { CHAINS, isChain } from "../wallets/chains.js";
import { hashOf, type ShareSet, shareOf, statementOf, type WalletRecord } from "../wallets/records.js";
import { asText, canonicalJson, field } from "../wire/json.js";
import { nodeId } from "../wire/signer_proof.js";
import { type BackupFile, decryptFile, encryptFile } from "./file_format.js";

type Owner = Pick<WalletRecord, "id" | "chain" | "party" | "exported">;

export function writeBackup(wallet: Owner, set: ShareSet, password: string): Promise<string> {
  const [identity, now] = [randomBytes(64), Date.now()];
  const [card, share] = [holderCard(identity), savedShare(wallet, set, now)];
  const { keys: _keys, certificate: _certificate, local: _local, ...place } = share;
  const { role, epoch, threshold } = statementOf(set).context;
  const sets = [{ ...place, role, epoch, threshold, participants: THRESHOLD }];
  const unused = {
    coordinator: "",
    organisation_id: "",
    policy: "",
    pins: [],
    anchors: [],
    certificates: [],
  };
  const contents = {
    v: 1,
    made_at: now,
    identity: toHex(identity),
    card,
    shares: [share],
    tables: {},
    ...unused,
  };
  return encryptFile({ node_id: card.card.node_id, made_at: now, sets }, contents, password);
}

export async function readBackup(
  file: BackupFile,
  walletId: string,
  password: string,
): Promise<WalletRecord> {
  const shares = field(await decryptFile(file, password), "shares");
  const wallet = attempt(() => parseShares(shares, walletId, file.text));
  if (!wallet)
    throw new WalletError("bad_backup", `The file is not this package's backup of wallet ${walletId}.`);
  return wallet;
}

/** Return the card (protocol.md, section 2) of the node that `quorate-signer restore` makes of the file. */
function holderCard(identity: Bytes) {
  const { publicKeys, sign } = roomParty(identity);
  const keys = { signing_key: toHex(publicKeys.slice(0, 32)), encryption_key: toHex(publicKeys.slice(32)) };
  const card = {
    v: 1,
    node_id: nodeId(publicKeys),
    ...keys,
    kind: "api",
    version: 1,
    method: "node",
    credentials: [],
  };
  return { card, signature: toHex(sign(taggedHash("quorate/holder-card/v1", canonicalJson(card)))) };
}

function savedShare(wallet: Owner, set: ShareSet, createdAt: unknown) {
  const { curve, rootKey, publicShares, chainCode } = resultOn(
    shareOf(set).statement,
    CHAINS[wallet.chain].curve,
  );
  const key = {
    curve: curve.name,
    secret_share: toHex(set.secretShare),
    public_shares: publicShares.map((point) => toHex(point.toBytes())),
    root_key: toHex(rootKey.toBytes()),
    chain_code: toHex(chainCode),
  };
  const local = {
    // The format has no field for the chain, and a restore must not take the chain from the coordinator.
    key_id: `${wallet.chain}:${hashOf(set).slice(0, 32)}`,
    domain: DOMAIN,
    role: ROLE,
    owner: wallet.id,
    party_id: roomParty(wallet.party).id,
    party: toHex(wallet.party),
    source: "",
    created_at: createdAt,
    exported: Number(wallet.exported),
  };
  const name = `${DOMAIN}:${key.root_key.slice(0, 32)}`;
  const place = { vault_id: name, group_id: name, certificate_hash: hashOf(set), index: set.index };
  return { ...place, keys: [key], certificate: base64.encode(set.certificate), local };
}

/** Return the wallet if the share is certified, and if saving it again gives exactly the same fields. */
function parseShares(shares: unknown, id: string, backup: string): WalletRecord | undefined {
  const local = (name: string) => field(shares, 0, "local", name);
  const [chain] = asText(local("key_id")).split(":");
  const certificate = base64.decode(asText(field(shares, 0, "certificate")));
  const { participants, pureDealers, domain } = verifyCertificate(certificate).context;
  if (!isChain(chain) || domain !== DOMAIN || participants.length - pureDealers !== THRESHOLD)
    return undefined;
  const party = fromHex(asText(local("party")));
  const { index } = at(
    participants.filter((member) => member.nodeId === roomParty(party).id),
    0,
  );
  const secretShare = fromHex(asText(field(shares, 0, "keys", 0, "secret_share")));
  const set = { certificate, index, secretShare, banned: 0, backup };
  const flags = { isDraft: false, isRestored: true, exported: local("exported") === 1 };
  const wallet = { id, chain, party, sets: [set], ...flags };
  const isExact = canonicalJson([savedShare(wallet, set, local("created_at"))]) === canonicalJson(shares);
  return isExact ? wallet : undefined;
}
