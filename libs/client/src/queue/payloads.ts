/** Turns payloads into bytes, and checks them with the schema of a typed queue. */
import { InvalidValueError } from "../bucket/bucket-entry";
import { parseWith } from "../bucket/schema";
import { bytesOf, copyIfBytes, type Bytes } from "../values/bytes";
import type { Job } from "./job";
import type { QueueContext } from "./queue-context";

export interface EncodedPayload {
  readonly value: Uint8Array;
  /** Set in a typed queue. @throws {InvalidValueError} */
  readonly check?: () => Promise<void>;
}

type Context = Pick<QueueContext, "schema" | "keys">;

/** The bytes are made at once, because the caller may change its object after the call. @throws {QuorateError} INVALID_ARGUMENT */
export function encodePayload(payload: unknown, { schema, keys }: Context): EncodedPayload {
  if (schema === undefined) {
    // JSON would make `{}` of a Map or of a promise, so these are refused.
    const isJson = Array.isArray(payload) || Object.prototype.toString.call(payload) === "[object Object]";
    return { value: bytesOf(isJson ? JSON.stringify(payload) : copyIfBytes(payload as Bytes)) };
  }
  const refusal = (cause: unknown): Error =>
    new InvalidValueError(keys.of("jobs"), 0, cause, `The payload for the queue ${keys.name}`);
  try {
    const json = JSON.stringify(payload) as string | undefined;
    if (json === undefined) throw new TypeError(`there is no JSON for ${typeof payload}`);
    const value = bytesOf(json);
    // The schema checks what a worker will get: JSON makes a text of a `Date`.
    const check = (): Promise<void> =>
      parseWith(schema, JSON.parse(json)).then(
        () => undefined,
        (cause: unknown) => Promise.reject(refusal(cause)),
      );
    return { value, check };
  } catch (cause) {
    throw refusal(cause);
  }
}

/** Gives a job of a typed queue its `data`. @throws {InvalidValueError} */
export async function decodePayload(job: Job, { schema, keys }: Context): Promise<void> {
  try {
    Object.assign(job, { data: await parseWith(schema!, JSON.parse(job.text)) });
  } catch (cause) {
    throw new InvalidValueError(keys.of("jobs", job.id), job.fencingToken, cause, "The payload");
  }
}
