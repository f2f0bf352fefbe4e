/** Turns payloads into bytes, and checks them with the schema of a typed queue. */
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
  /** A promise only with an asynchronous schema. It rejects with an {@link InvalidValueError}. */
  readonly bytes: Uint8Array | Promise<Uint8Array>;
}

type Context = Pick<QueueContext, "schema" | "keys">;

/**
 * Serializes a payload now, because the caller may mutate its object after the call.
 *
 * @throws {QuorateError} INVALID_ARGUMENT
 */
export function encodePayload(payload: unknown, { schema, keys }: Context): EncodedPayload {
  if (schema === undefined) {
    const isJson = Array.isArray(payload) || isRecord(payload);
    const bytes = toBytes(isJson ? untypedJson(payload, keys.name) : copyIfBytes(payload as Bytes));
    return { size: bytes.length, bytes };
  }
  const toError = (cause: unknown): Error =>
    new InvalidValueError(keys.of("jobs"), 0, cause, `The payload for the queue ${keys.name}`);
  const json = createEncoder(schema, payload, toError)();
  if (typeof json === "string") return encodePayload(json, { keys });
  const bytes = json.then(toBytes);
  bytes.catch(() => undefined); // the call may fail for another reason before it waits for them
  return { size: Buffer.byteLength(JSON.stringify(payload)), bytes };
}

function untypedJson(payload: unknown, queue: string): string {
  try {
    return exactJson(payload);
  } catch (error) {
    throw invalidArgument(`Cannot store the payload for the queue ${queue}: ${messageOf(error)}`);
  }
}

/**
 * Gives a job of a typed queue its `data`.
 *
 * @throws {InvalidValueError}
 */
export async function decodePayload(job: Job, { schema, keys }: Context): Promise<void> {
  try {
    Object.assign(job, { data: await readJson(schema!, job.text) });
  } catch (cause) {
    throw new InvalidValueError(keys.of("jobs", job.id), job.fencingToken, cause, "The payload");
  }
}
