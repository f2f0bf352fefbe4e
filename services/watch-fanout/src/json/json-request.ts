import { headerOf, type InboundMessage } from "@quorate/transport";
import { afterPrefix, decodeUtf8 } from "@quorate/base";
import { isEmptyRange, type KeyRange, type Revision } from "@quorate/mvcc";
import { JsonMappingError, messageFromJson, parseJson, type JsonValue } from "@quorate/protocol";
import type { WatcherSpec } from "@quorate/watch";
import { decodeWatchRequest } from "@quorate/wire";

/**
 * The position at which a JSON watch resumes: at `revision`, skipping the first `events` events of that
 * revision, which were already sent. Messages encode the position as one string, `125` or `125.3`, so that
 * subscribers have only one value to store.
 */
export interface ResumePosition {
  /** The revision to resume at. 0 means that only new events are wanted. */
  readonly revision: Revision;
  /** How many events of `revision` the subscriber already has. */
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
  /** The client's own id for the watch, which is echoed in each message. If it is 0, messages omit it. */
  readonly watchId: bigint;
  readonly encoding: JsonEncoding;
}

/** A JSON watch request is invalid, so a retry would fail again. The message is sent back to the client. */
export class JsonRequestError extends Error {
  override readonly name = "JsonRequestError";
  readonly code = "invalid-request";
}

/** How keys and values are written: in base64 as in etcd, or as text. */
export type JsonEncoding = "application/json" | "text/json";

const OPEN_BRACE_BYTE = 0x7b;

/**
 * Returns the JSON encoding of a watch request, or `undefined` if the request is protobuf. A request without
 * a content type is JSON if it begins with a brace, which a protobuf WatchOpen message never does.
 */
export function jsonEncodingOf({ payload, headers }: InboundMessage): JsonEncoding | undefined {
  const contentType = headerOf(headers, "content-type")?.toLowerCase() ?? "";
  if (contentType.startsWith("text/json")) return "text/json";
  return contentType.startsWith("application/json") || payload[0] === OPEN_BRACE_BYTE
    ? "application/json"
    : undefined;
}

/**
 * Parses etcd's WatchCreateRequest from JSON, with two extensions: `"prefix": true` may replace `range_end`,
 * and `start_revision` may be the `next_revision` of an earlier watch message.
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
  const { create_request: wrappedRequest } = json;
  // Also accept the form `{"create_request": …}`, which etcd's HTTP gateway uses.
  if (wrappedRequest !== undefined && Object.keys(json).length === 1)
    return toWatchRequest(wrappedRequest, encoding);
  const { prefix = false, start_revision: startRevision, ...etcdFields } = json;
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
  if (prefix) range = isEveryKey ? EVERY_KEY : { key, rangeEnd: afterPrefix(key) ?? UNBOUNDED_RANGE_END };
  if (isEmptyRange(range)) throw new JsonRequestError("range_end: it must come after key");
  return {
    spec: { range, prevKv, noPut, noDelete },
    from: parseStartRevision(startRevision),
    watchId,
    encoding,
  };
}

function parseStartRevision(startRevision: JsonValue | undefined): ResumePosition {
  if (startRevision === undefined || startRevision === null) return FROM_NOW;
  const position =
    typeof startRevision === "object" || typeof startRevision === "boolean"
      ? undefined
      : parseResumePosition(`${startRevision}`);
  if (position !== undefined) return position;
  throw new JsonRequestError(
    `start_revision: it must be a revision, or the next_revision of a message, not ${describeValue(startRevision)}`,
  );
}

/** Describes a value for an error text. Parsed JSON may hold bigints, which `JSON.stringify` refuses. */
function describeValue(value: NonNullable<JsonValue>): string {
  if (typeof value === "object") return "a list or an object";
  return typeof value === "string" ? JSON.stringify(value) : `${value}`;
}

const UNBOUNDED_RANGE_END = Uint8Array.of(0);

const EVERY_KEY: KeyRange = { key: UNBOUNDED_RANGE_END, rangeEnd: UNBOUNDED_RANGE_END };
