/**
 * A job's payload, serialized to bytes. For a typed queue, the payload is also checked against the schema.
 */
import { messageOf } from "@quorate/base";
import { createEncoder, InvalidValueError } from "../bucket/bucket-entry";
import { exactJson } from "../bucket/exact-json";
import { readJson } from "../bucket/schema-json";
import { invalidArgument } from "../errors";
import { toBytes, copyIfBytes, type Bytes } from "../values/bytes";
import type { Job } from "./job";
import type { QueueContext } from "./queue-context";
import { isRecord } from "../values/record";

export interface EncodedPayload {
  /** Roughly the size of the bytes. */
  readonly size: number;
  /**
   * The serialized payload. This is a promise only if the schema is asynchronous. The promise rejects with an
   * {@link InvalidValueError} if the payload is invalid.
   */
  readonly bytes: Uint8Array | Promise<Uint8Array>;
}

type PayloadContext = Pick<QueueContext, "schema" | "keys">;

/**
 * Serializes a payload now, because the caller may mutate its object after the call.
 *
 * @throws {QuorateError} INVALID_ARGUMENT
 */
export function encodePayload(payload: unknown, { schema, keys }: PayloadContext): EncodedPayload {
  if (schema === undefined) {
    const isJson = Array.isArray(payload) || isRecord(payload);
    const bytes = toBytes(
      isJson ? stringifyUntypedPayload(payload, keys.name) : copyIfBytes(payload as Bytes),
    );
    return { size: bytes.length, bytes };
  }
  const toError = (cause: unknown): Error =>
    new InvalidValueError(keys.of("jobs"), 0, cause, `The payload for the queue ${keys.name}`);
  const json = createEncoder(schema, payload, toError)();
  if (typeof json === "string") return encodePayload(json, { keys });
  const bytes = json.then(toBytes);
  // Avoids an unhandled rejection if the call fails for another reason before it awaits the bytes.
  bytes.catch(() => undefined);
  return { size: Buffer.byteLength(JSON.stringify(payload)), bytes };
}

function stringifyUntypedPayload(payload: unknown, queue: string): string {
  try {
    return exactJson(payload);
  } catch (error) {
    throw invalidArgument(`Cannot store the payload for the queue ${queue}: ${messageOf(error)}`);
  }
}

/**
 * Parses a job's payload with the schema of a typed queue, and stores the result in the job's `data`.
 *
 * @throws {InvalidValueError}
 */
export async function decodePayload(job: Job, { schema, keys }: PayloadContext): Promise<void> {
  try {
    Object.assign(job, { data: await readJson(schema!, job.text) });
  } catch (cause) {
    throw new InvalidValueError(keys.of("jobs", job.id), job.fencingToken, cause, "The payload");
  }
}
