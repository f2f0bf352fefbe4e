import { headerOf, type InboundMessage } from "@quorate/transport";
import { afterPrefix, decodeUtf8 } from "@quorate/base";
import { isEmptyRange, type KeyRange, type Revision } from "@quorate/mvcc";
import { JsonMappingError, messageFromJson, parseJson, type JsonValue } from "@quorate/protocol";
import type { WatcherSpec } from "@quorate/watch";
import { decodeWatchRequest } from "@quorate/wire";

/**
 * The position at which a watch resumes: at `revision`, after the first `events` events of it that the watch
 * has sent. Messages show it as one string, `125` or `125.3`, so that subscribers have only one value to
 * keep.
 */
export interface ResumePosition {
  /** 0: from now on. */
  readonly revision: Revision;
  readonly events: number;
}

export const FROM_NOW: ResumePosition = { revision: 0 as Revision, events: 0 };

export function formatResumePosition({ revision, events }: ResumePosition): string {
  return events === 0 ? `${revision}` : `${revision}.${events}`;
}

/** Parses a position such as `125.3`. Returns `undefined` if the text is invalid. */
export function parseResumePosition(text: string): ResumePosition | undefined {
  const match = /^(\d{1,16})(?:\.(\d{1,16}))?$/.exec(text);
  if (match === null) return undefined;
  const [, revision, events = "0"] = match;
  const position = { revision: Number(revision) as Revision, events: Number(events) };
  return Number.isSafeInteger(position.revision) && Number.isSafeInteger(position.events)
    ? position
    : undefined;
}

/** A watch that a plain NATS client asks for in JSON. */
export interface JsonWatchRequest {
  readonly spec: WatcherSpec;
  readonly from: ResumePosition;
  /** Repeated in each message. 0: left out. */
  readonly watchId: bigint;
  readonly encoding: JsonEncoding;
}

/** The request can't be served, and would be refused again. The text is for its sender. */
export class JsonRequestError extends Error {
  override readonly name = "JsonRequestError";
  readonly code = "invalid-request";
}

/** How keys and values are written: in base64 as in etcd, or as text. */
export type JsonEncoding = "application/json" | "text/json";

const OPEN_BRACE = 0x7b;

/**
 * Returns the encoding of a request in JSON. `undefined`: it is in protobuf. No WatchOpen begins with a
 * brace.
 */
export function jsonEncodingOf({ payload, headers }: InboundMessage): JsonEncoding | undefined {
  const type = headerOf(headers, "content-type")?.toLowerCase() ?? "";
  if (type.startsWith("text/json")) return "text/json";
  return type.startsWith("application/json") || payload[0] === OPEN_BRACE ? "application/json" : undefined;
}

/**
 * Reads a WatchCreateRequest of etcd, with two differences: `prefix` takes the place of a `range_end`, and
 * `start_revision` may be the `next_revision` of an earlier message.
 *
 * @throws {JsonRequestError}
 */
export function readJsonRequest(payload: Uint8Array, encoding: JsonEncoding): JsonWatchRequest {
  try {
    return toWatchRequest(parseJson(decodeUtf8(payload)), encoding);
  } catch (error) {
    if (error instanceof JsonRequestError) throw error;
    if (!(error instanceof JsonMappingError) && !(error instanceof SyntaxError)) throw error;
    const reason = error.message.replace(/^create_request\.?/, "").replace("has key,", "has key, prefix,");
    throw new JsonRequestError(`Cannot read the request: ${reason}`, { cause: error });
  }
}

function toWatchRequest(json: JsonValue, encoding: JsonEncoding): JsonWatchRequest {
  if (typeof json !== "object" || json === null || Array.isArray(json))
    throw new JsonRequestError('Cannot read the request: it must be an object, such as {"key":"Zm9v"}');
  const { create_request: wrapped } = json;
  // As it is sent to etcd's HTTP gateway.
  if (wrapped !== undefined && Object.keys(json).length === 1) return toWatchRequest(wrapped, encoding);
  const { prefix = false, start_revision: start, ...etcdFields } = json;
  if (typeof prefix !== "boolean") throw new JsonRequestError("prefix: it must be true or false");
  const options = { strict: true, text: encoding === "text/json" };
  const bytes = messageFromJson("etcdserverpb.WatchRequest", { create_request: etcdFields }, options);
  const request = decodeWatchRequest(bytes);
  if (request.kind !== "create") throw new JsonRequestError("Cannot read the request: it has no key");
  const { prevKv, noPut, noDelete, watchId } = request;
  if (prefix && request.range.rangeEnd !== undefined)
    throw new JsonRequestError("prefix and range_end: only one of them can be given");
  const isEveryKey = etcdFields.key === undefined || etcdFields.key === null || etcdFields.key === "";
  const { key } = request.range;
  let { range } = request;
  if (prefix) range = isEveryKey ? EVERY_KEY : { key, rangeEnd: afterPrefix(key) ?? UNBOUNDED };
  if (isEmptyRange(range)) throw new JsonRequestError("range_end: it must come after key");
  return { spec: { range, prevKv, noPut, noDelete }, from: parseStartRevision(start), watchId, encoding };
}

function parseStartRevision(start: JsonValue | undefined): ResumePosition {
  if (start === undefined || start === null) return FROM_NOW;
  const position =
    typeof start === "object" || typeof start === "boolean" ? undefined : parseResumePosition(`${start}`);
  if (position !== undefined) return position;
  throw new JsonRequestError(
    `start_revision: it must be a revision, or the next_revision of a message, not ${describeValue(start)}`,
  );
}

/** Describes a value for an error text. Parsed JSON may hold bigints, which `JSON.stringify` refuses. */
function describeValue(value: NonNullable<JsonValue>): string {
  if (typeof value === "object") return "a list or an object";
  return typeof value === "string" ? JSON.stringify(value) : `${value}`;
}

const UNBOUNDED = Uint8Array.of(0);

const EVERY_KEY: KeyRange = { key: UNBOUNDED, rangeEnd: UNBOUNDED };
