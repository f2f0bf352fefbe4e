import { messageOf } from "@quorate/base";
/**
 * The bytes are not a valid encoding of the expected message. This is the sender's mistake, so the receiver
 * must not crash because of it.
 */
export class DecodeError extends Error {
  override readonly name = "DecodeError";
  readonly code = "malformed";
  /** True if the message may be valid, but of a kind that only newer versions know. */
  readonly unknownKind: boolean;

  /**
   * @param subject The name of the message that was being decoded.
   * @param reason The problem; by default the text of `cause`.
   */
  constructor(
    readonly subject: string,
    reason?: string,
    options?: { readonly cause?: unknown; readonly unknownKind?: boolean },
  ) {
    super(`Cannot decode ${subject}: ${reason ?? messageOf(options?.cause)}`, options);
    this.unknownKind = options?.unknownKind ?? false;
  }
}

/** Returns `undefined` if `bytes` is malformed. */
export function tryDecode<T>(decode: (bytes: Uint8Array) => T, bytes: Uint8Array): T | undefined {
  try {
    return decode(bytes);
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/** The JSON does not fit the message that it was sent for. */
export class JsonMappingError extends Error {
  override readonly name = "JsonMappingError";
  readonly code = "invalid-json";

  /** @param path The field, such as `compare[0].range_end`; empty for the message itself. */
  constructor(
    readonly path: string,
    readonly reason: string,
  ) {
    super(path === "" ? reason : `${path}: ${reason}`);
  }
}

/** The cluster name can't be used as a token of a subject. */
export class ClusterNameError extends Error {
  override readonly name = "ClusterNameError";
  readonly code = "invalid-cluster-name";

  constructor(readonly given: string) {
    super(
      `Cannot use ${JSON.stringify(given)} as a cluster name: it needs 1 to 64 characters of A-Z, a-z, 0-9, _ and -`,
    );
  }
}
