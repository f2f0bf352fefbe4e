import type { KeyValue } from "../values/key-value";
import { QuorateError } from "../errors";
import { parseWith, type InputOf, type OutputOf, type Schema } from "./schema";
import { withJson } from "../json";

/** A key of a bucket with its value. */
export interface BucketEntry<T> {
  /** Without the bucket's prefix. */
  readonly key: string;
  readonly value: T;
  /** The revision of the put that wrote this value. `update` takes it. */
  readonly revision: number;
  /** The revision of the put that created the key. */
  readonly createRevision: number;
  /** The number of puts since the key was created. */
  readonly version: number;
  /** The lease that the key is attached to, or 0. */
  readonly lease: bigint;
}

export function entryOf<T>(keyValue: KeyValue, value: T): BucketEntry<T> {
  const { keyText: key, modRevision: revision, createRevision, version, lease } = keyValue;
  return withJson({ key, value, revision, createRevision, version, lease });
}

/**
 * A value of a bucket, or the payload of a job, doesn't fit the schema. The code is INVALID_ARGUMENT if it was to be written, and FAILED_PRECONDITION if
 * it was read.
 */
export class InvalidValueError extends QuorateError {
  constructor(
    /** The key as the bucket's client knows it: with the bucket's prefix. */
    readonly key: string,
    /** The revision of the stored value, or 0 if it was to be written. */
    readonly revision: number,
    cause: unknown,
    /** What doesn't fit, for the message. Default: the value of the key. */
    subject?: string,
  ) {
    const why = cause instanceof Error ? cause.message : String(cause);
    const what =
      revision === 0
        ? `Cannot store the value of ${JSON.stringify(key)}: its JSON`
        : `Cannot read the value of ${JSON.stringify(key)} at revision ${revision}: it`;
    const code = revision === 0 ? "INVALID_ARGUMENT" : "FAILED_PRECONDITION";
    super(code, `${subject ?? what} doesn't fit the schema: ${why}`, "definite", { cause });
  }
}

/** Converts the values of a bucket to JSON and back. Both ways the schema checks them. */
export class ValueCodec<S extends Schema> {
  constructor(
    /** The bucket's prefix, for errors. */
    private readonly prefix: string,
    private readonly schema: S,
  ) {}

  /**
   * Checks what a reader will get, not the given value: JSON makes a text of a `Date`, and `null` of `NaN`.
   *
   * @throws {InvalidValueError}
   */
  async encode(key: string, value: InputOf<S>): Promise<string> {
    try {
      const json = JSON.stringify(value) as string | undefined;
      if (json === undefined) throw new TypeError(`there is no JSON for ${typeof value}`);
      await parseWith(this.schema, JSON.parse(json));
      return json;
    } catch (cause) {
      throw new InvalidValueError(this.prefix + key, 0, cause);
    }
  }

  /** @throws {InvalidValueError} */
  async decode(keyValue: KeyValue): Promise<OutputOf<S>> {
    try {
      return await parseWith(this.schema, keyValue.json());
    } catch (cause) {
      throw new InvalidValueError(this.prefix + keyValue.keyText, keyValue.modRevision, cause);
    }
  }
}
