import type { KeyValue } from "../values/key-value";
import { QuorateError } from "../errors";
import { exactJson } from "./exact-json";
import type { OutputOf, Schema } from "./schema";
import { readJson, toStoredJson } from "./schema-json";
import { withJson } from "../json";

/** A key of a bucket with its value. */
export interface BucketEntry<T> {
  /** The key, without the bucket's prefix. */
  readonly key: string;
  readonly value: T;
  /** The revision of the put that wrote this value. Pass it to `update` for a compare-and-swap. */
  readonly revision: number;
  /** The revision of the put that created the key. */
  readonly createRevision: number;
  /** The number of puts since the key was created. */
  readonly version: number;
  /** The lease that the key is attached to, or 0. */
  readonly lease: bigint;
}

export function toBucketEntry<T>(keyValue: KeyValue, value: T): BucketEntry<T> {
  const { keyText: key, modRevision: revision, createRevision, version, lease } = keyValue;
  return withJson({ key, value, revision, createRevision, version, lease });
}

/**
 * A value of a bucket, or the payload of a job, doesn't fit the schema. The error code is INVALID_ARGUMENT if
 * the value was being written, and FAILED_PRECONDITION if it was being read.
 */
export class InvalidValueError extends QuorateError {
  constructor(
    /** The key of the invalid value, including the bucket's prefix. */
    readonly key: string,
    /** The revision of the stored value, or 0 if the value was being written. */
    readonly revision: number,
    cause: unknown,
    /**
     * The words with which the error message names the invalid value. By default, the message names it by its
     * key.
     */
    subject?: string,
  ) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    const defaultSubject =
      revision === 0
        ? `Cannot store the value of ${JSON.stringify(key)}: its JSON`
        : `Cannot read the value of ${JSON.stringify(key)} at revision ${revision}: it`;
    const code = revision === 0 ? "INVALID_ARGUMENT" : "FAILED_PRECONDITION";
    super(code, `${subject ?? defaultSubject} doesn't fit the schema: ${reason}`, "definite", { cause });
  }
}

/**
 * Validates a value that was captured earlier, and returns the JSON to store for it. The result is a promise
 * only if the schema is asynchronous.
 *
 * @param replacedJson For an update: the stored JSON that the new value replaces.
 */
export type Encoder = (replacedJson?: string) => string | Promise<string>;

/**
 * Returns an encoder for `value`. The value is serialized now, because the caller may mutate it after the
 * call. The schema later checks the serialized JSON, because that is what a reader will get.
 */
export function createEncoder(schema: Schema, value: unknown, toError: (cause: unknown) => Error): Encoder {
  const throwInvalid = (cause: unknown): never => {
    throw toError(cause);
  };
  const wrapErrors = <T>(step: () => T): T => {
    try {
      return step();
    } catch (cause) {
      return throwInvalid(cause);
    }
  };
  const json = wrapErrors(() => exactJson(value));
  return (replacedJson) => {
    const storedJson = wrapErrors(() => toStoredJson(schema, json, replacedJson));
    return typeof storedJson === "string" ? storedJson : storedJson.catch(throwInvalid);
  };
}

/** Converts the values of a bucket to JSON and back. The schema validates them in both directions. */
export class ValueCodec<S extends Schema> {
  constructor(
    /** The bucket's key prefix. It is only used in error messages. */
    private readonly prefix: string,
    private readonly schema: S,
  ) {}

  /**
   * Serializes the value now, so that later changes to it have no effect. Returns a function that validates
   * the value against the schema, and produces the JSON to store.
   *
   * @throws {InvalidValueError} The value is invalid. The returned function can throw this error too.
   */
  encoder(key: string, value: unknown): Encoder {
    return createEncoder(
      this.schema,
      value,
      (cause) => new InvalidValueError(this.prefix + String(key), 0, cause),
    );
  }

  /** @throws {InvalidValueError} */
  async decode(keyValue: KeyValue): Promise<OutputOf<S>> {
    try {
      return await readJson(this.schema, keyValue.text);
    } catch (cause) {
      throw new InvalidValueError(this.prefix + keyValue.keyText, keyValue.modRevision, cause);
    }
  }
}
