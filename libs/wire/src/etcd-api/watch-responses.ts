import { EMPTY_BYTES } from "@quorate/base";
import type { KeyRange, Revision } from "@quorate/mvcc";
import { Writer } from "protobufjs/minimal";
import {
  BYTES,
  decodeMessage,
  etcdserverpb,
  PartWriter,
  repeatedSize,
  saturatingNumber,
  signedId,
  tag,
  VARINT,
  wireId,
  type WatchOrigin,
} from "@quorate/protocol";

// Codecs for etcd's Watch messages, used by a gateway. Watch ids are full 64-bit values, because clients may
// choose them.

export type WatchRequest =
  | {
      readonly kind: "create";
      readonly range: KeyRange;
      readonly startRevision: Revision;
      /** The watch id that the client has chosen, or 0 to let the server assign an id. */
      readonly watchId: bigint;
      readonly prevKv: boolean;
      readonly progressNotify: boolean;
      readonly fragment: boolean;
      readonly noPut: boolean;
      readonly noDelete: boolean;
    }
  | { readonly kind: "cancel"; readonly watchId: bigint }
  | { readonly kind: "progress" }
  /** A request of no known kind. It is ignored, as in etcd. */
  | { readonly kind: "none" };

export interface WatchResponse {
  /** The cluster id, member id and Raft term for the response header. */
  readonly origin: WatchOrigin;
  readonly revision: number;
  /** The watch id. An id of 0 is not encoded, as is usual in protobuf. */
  readonly watchId: bigint;
  readonly created?: boolean;
  readonly canceled?: boolean;
  readonly compactRevision?: number;
  readonly cancelReason?: string;
  /** Identifies the reason for a cancellation, if the reason is specific to Quorate and unknown to etcd. */
  readonly failure?: { readonly name: string; readonly details?: string } | undefined;
  readonly fragment?: boolean;
  /** Encoded mvccpb.Event messages. */
  readonly events?: readonly Uint8Array[];
}

/**
 * Decodes a WatchRequest. Keys are copied, because a watcher may live as long as its client.
 *
 * @throws {DecodeError}
 */
export function decodeWatchRequest(bytes: Uint8Array): WatchRequest {
  const message = decodeMessage("WatchRequest", etcdserverpb.WatchRequest, bytes);
  if (message.createRequest) return watchCreateRequestFromWire(message.createRequest);
  if (message.cancelRequest) {
    return { kind: "cancel", watchId: signedId(message.cancelRequest.watchId ?? 0) };
  }
  return { kind: message.progressRequest ? "progress" : "none" };
}

function watchCreateRequestFromWire(message: etcdserverpb.WatchCreateRequest.$Properties): WatchRequest {
  const { NOPUT, NODELETE } = etcdserverpb.WatchCreateRequest.FilterType;
  const filters = message.filters ?? [];
  const key = message.key ?? EMPTY_BYTES;
  const rangeEnd = message.rangeEnd ?? EMPTY_BYTES;
  return {
    kind: "create",
    // An empty key means the smallest possible key. In a watch request, unlike in a range request, an empty
    // range end means a single key.
    range: {
      key: key.length === 0 ? SMALLEST_KEY : new Uint8Array(key),
      rangeEnd: rangeEnd.length === 0 ? undefined : new Uint8Array(rangeEnd),
    },
    startRevision: saturatingNumber(message.startRevision ?? 0) as Revision,
    watchId: signedId(message.watchId ?? 0),
    prevKv: message.prevKv ?? false,
    progressNotify: message.progressNotify ?? false,
    fragment: message.fragment ?? false,
    noPut: filters.includes(NOPUT),
    noDelete: filters.includes(NODELETE),
  };
}

const SMALLEST_KEY = new Uint8Array([0]);

const EVENTS_FIELD = 11;

/** Encodes a WatchResponse, and copies each event only once. */
export function encodeWatchResponse(response: WatchResponse): Uint8Array {
  const fieldsBeforeEvents = writeFieldsExceptEvents(response).finish(true);
  return response.events === undefined
    ? fieldsBeforeEvents
    : appendEvents(fieldsBeforeEvents, response.events);
}

/**
 * For a WatchResponse with a single event, encodes all bytes that precede the event. The caller sends the
 * event after these bytes, so the event needn't be copied.
 */
export function encodeBeforeEvent(response: Omit<WatchResponse, "events">, event: Uint8Array): Uint8Array {
  return writeFieldsExceptEvents(response).uint32(tag(EVENTS_FIELD, BYTES)).uint32(event.length).finish(true);
}

/**
 * Writes all fields of a WatchResponse except the events. The fields are written directly, without a message
 * object, because a gateway does this for every event.
 */
function writeFieldsExceptEvents(response: WatchResponse): Writer {
  const { origin, revision, watchId, compactRevision = 0, cancelReason = "" } = response;
  const writer = Writer.create();
  writer.uint32(tag(1, BYTES)).fork();
  writer.uint32(tag(1, VARINT)).uint64(wireId(origin.clusterId));
  writer.uint32(tag(2, VARINT)).uint64(wireId(origin.memberId));
  if (revision !== 0) writer.uint32(tag(3, VARINT)).int64(revision);
  if (origin.term !== 0) writer.uint32(tag(4, VARINT)).uint64(origin.term);
  writer.ldelim();
  if (watchId !== 0n) writer.uint32(tag(2, VARINT)).int64(wireId(watchId));
  if (response.created === true) writer.uint32(tag(3, VARINT)).bool(true);
  if (response.canceled === true) writer.uint32(tag(4, VARINT)).bool(true);
  if (compactRevision !== 0) writer.uint32(tag(5, VARINT)).int64(compactRevision);
  if (cancelReason !== "") writer.uint32(tag(6, BYTES)).string(cancelReason);
  if (response.fragment === true) writer.uint32(tag(7, VARINT)).bool(true);
  if (response.failure !== undefined) {
    const { name, details } = response.failure;
    writer.uint32(tag(100, BYTES)).string(name);
    if (details !== undefined) writer.uint32(tag(101, BYTES)).string(details);
  }
  return writer;
}

/**
 * Encodes the `events` field of a WatchResponse. The result is appended to a response that
 * {@link encodeWatchResponse} has encoded without events.
 */
export function encodeWatchEvents(events: readonly Uint8Array[]): Uint8Array {
  return appendEvents(EMPTY_BYTES, events);
}

/** The length of what {@link encodeWatchEvents} returns. */
export function watchEventsSize(events: readonly Uint8Array[]): number {
  return repeatedSize(events);
}

function appendEvents(fieldsBeforeEvents: Uint8Array, events: readonly Uint8Array[]): Uint8Array {
  const writer = new PartWriter(fieldsBeforeEvents.length + repeatedSize(events), Buffer.allocUnsafe);
  writer.raw(fieldsBeforeEvents);
  for (const event of events) writer.bytes(EVENTS_FIELD, event);
  return writer.takeOnlyPart();
}

/**
 * Encodes the `watch_id` field alone, to be prepended to a response that {@link encodeWatchResponse} has
 * encoded without an id. This works because protobuf fields may come in any order. So a response for many
 * watchers is encoded only once.
 */
export function encodeWatchId(watchId: bigint): Uint8Array {
  return watchId === 0n
    ? EMPTY_BYTES
    : etcdserverpb.WatchResponse.encode({ watchId: wireId(watchId) }).finish(true);
}
