/** The public result of a dealing, and its signatures (protocol.md, section 6, "Result"; R25). */
import { at } from "./collections.js";
import { type Curve, encodePoints, isSigned, type Point } from "./curves.js";
import { type Bytes, concat, parseRecord, taggedHash, u8, variable } from "./encoding.js";
import { MpcError } from "./errors.js";
import { hasExactDegree } from "./polynomial.js";
import { encodeContext, parseContext, receiverIndices, type SessionContext, verifyKey } from "./session.js";

const MAX_CONTEXT_BYTES = 64 * 1024;

export interface CurveResult {
  curve: Curve;
  rootKey: Point;
  publicShares: Point[];
  chainCode: Bytes;
}

export interface Statement {
  context: SessionContext;
  ssid: Bytes;
  curves: CurveResult[];
  pairSetupHash: Bytes;
}

export function encodeStatement({ context, ssid, curves, pairSetupHash }: Statement): Bytes {
  const results = curves.map((each) =>
    concat(encodePoints([each.rootKey, ...each.publicShares]), each.chainCode),
  );
  return concat(u8(1), variable(encodeContext(context)), ssid, ...results, pairSetupHash);
}

export function parseStatement(data: Bytes): Statement {
  return parseRecord(data, (reader) => {
    reader.version();
    const context = parseContext(reader.variable(MAX_CONTEXT_BYTES));
    const ssid = reader.fixed(32);
    const curves = context.curves.map((curve) => ({
      curve,
      rootKey: curve.readPoint(reader),
      publicShares: receiverIndices(context).map(() => curve.readPoint(reader)),
      chainCode: reader.fixed(32),
    }));
    return { context, ssid, curves, pairSetupHash: reader.fixed(32) };
  });
}

export const resultOn = (statement: Statement, curve: Curve) =>
  at(statement.curves, statement.context.curves.indexOf(curve));
const statementHash = (statement: Statement) =>
  taggedHash("quorate/statement/v1", encodeStatement(statement));
export const certificateHash = (statement: Statement) =>
  taggedHash("quorate/certificate/v1", statementHash(statement));
export const preparedMessage = (statement: Statement) =>
  taggedHash("quorate/prepared/v1", statementHash(statement));

export function activatedMessage(statement: Statement, prepared: Bytes[]): Bytes {
  const signatures = taggedHash("quorate/prepared-signatures/v1", ...prepared);
  return taggedHash("quorate/activated/v1", statementHash(statement), signatures);
}

export function encodeCertificate(statement: Statement, prepared: Bytes[], activated: Bytes[]): Bytes {
  return concat(u8(1), variable(encodeStatement(statement)), ...prepared, ...activated);
}

/** Parse a certificate without verifying it. */
export function parseCertificate(data: Bytes) {
  return parseRecord(data, (reader) => {
    reader.version();
    const statement = parseStatement(reader.variable(2 * MAX_CONTEXT_BYTES));
    const size = statement.context.participants.length;
    return { statement, prepared: reader.vector(size, 64), activated: reader.vector(size, 64) };
  });
}

export function verifyCertificate(data: Bytes): Statement {
  const { statement, prepared, activated } = parseCertificate(data);
  const { context, curves } = statement;
  const allSigned = (message: Bytes, signatures: Bytes[]) =>
    signatures.every((signature, position) => isSigned(verifyKey(context, position + 1), message, signature));
  if (
    !allSigned(preparedMessage(statement), prepared) ||
    !allSigned(activatedMessage(statement, prepared), activated)
  ) {
    throw new MpcError("invalid_certificate", "a signature of the certificate is invalid");
  }
  if (!curves.every((each) => hasExactDegree([each.rootKey, ...each.publicShares], context.threshold))) {
    throw new MpcError("invalid_certificate", "the public shares are not a sharing of the root key");
  }
  return statement;
}
