/** The errors of the protocols, with the codes of protocol.md, sections 6 and 8. None contains a secret. */

export class MpcError extends Error {
  constructor(
    readonly code: string,
    message: string,
  ) {
    super(message);
  }
}

export class EncodingError extends MpcError {
  constructor(message: string) {
    super("bad_encoding", message);
  }
}

/** The end of a protocol run. `index` is the participant at fault, or 0 if none can be identified. */
export class ProtocolAbort extends MpcError {
  constructor(
    readonly index: number,
    code: string,
    message: string,
  ) {
    super(code, message);
  }
}

/** A failed check that can leak a bit of the pairwise secrets, which must not be used again (R31). */
export class BannedParticipant extends ProtocolAbort {}

export function requireParameter(condition: unknown, message: string): asserts condition {
  if (!condition) throw new MpcError("invalid_parameters", message);
}

/** Return the result of `parse`, or undefined if it throws. A library's error could quote its input. */
export function attempt<T>(parse: () => T): T | undefined {
  try {
    return parse();
  } catch {
    return undefined;
  }
}
