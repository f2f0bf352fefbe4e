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

// etcd's Watch messages for a gateway. Watch ids use all 64 bits, because clients may choose them.

export type WatchRequest =
  | {
      readonly kind: "create";
      readonly range: KeyRange;
      readonly startRevision: Revision;
      /** 0: the server chooses the id. */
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
  readonly origin: WatchOrigin;
  readonly revision: number;
  /** 0 is omitted, as in protobuf. */
  readonly watchId: bigint;
  readonly created?: boolean;
  readonly canceled?: boolean;
  readonly compactRevision?: number;
  readonly cancelReason?: string;
  /** Identifies a refusal that etcd doesn't have. */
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
  if (message.createRequest) return createRequest(message.createRequest);
  if (message.cancelRequest) {
    return { kind: "cancel", watchId: signedId(message.cancelRequest.watchId ?? 0) };
  }
  return { kind: message.progressRequest ? "progress" : "none" };
}

function createRequest(message: etcdserverpb.WatchCreateRequest.$Properties): WatchRequest {
  const { NOPUT, NODELETE } = etcdserverpb.WatchCreateRequest.FilterType;
  const filters = message.filters ?? [];
  const key = message.key ?? EMPTY_BYTES;
  const rangeEnd = message.rangeEnd ?? EMPTY_BYTES;
  return {
    kind: "create",
    // An empty key means the smallest possible one. Unlike in a range request, an empty end means a single
    // key.
    range: {
      key: key.length === 0 ? FIRST_KEY : new Uint8Array(key),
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

const FIRST_KEY = new Uint8Array([0]);

const EVENTS_FIELD = 11;

/** Encodes a WatchResponse, and copies each event only once. */
export function encodeWatchResponse(response: WatchResponse): Uint8Array {
  const head = writeHead(response).finish(true);
  return response.events === undefined ? head : withEvents(head, response.events);
}

/** Encodes what comes before the only event of a response, so that the event needn't be copied. */
export function encodeBeforeEvent(response: Omit<WatchResponse, "events">, event: Uint8Array): Uint8Array {
  return writeHead(response).uint32(tag(EVENTS_FIELD, BYTES)).uint32(event.length).finish(true);
}

/**
 * Writes all fields except the events. It writes them directly, without a message object, because a gateway
 * does this for every event.
 */
function writeHead(response: WatchResponse): Writer {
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

/** Encodes events, to be appended to a response from {@link encodeWatchResponse} without events. */
export function encodeWatchEvents(events: readonly Uint8Array[]): Uint8Array {
  return withEvents(EMPTY_BYTES, events);
}

/** The length of what {@link encodeWatchEvents} returns. */
export function watchEventsSize(events: readonly Uint8Array[]): number {
  return repeatedSize(events);
}

function withEvents(head: Uint8Array, events: readonly Uint8Array[]): Uint8Array {
  const writer = new PartWriter(head.length + repeatedSize(events), Buffer.allocUnsafe);
  writer.raw(head);
  for (const event of events) writer.bytes(EVENTS_FIELD, event);
  return writer.takeOnlyPart();
}

/**
 * Encodes a watch id, to be put in front of a response from {@link encodeWatchResponse} without one. Protobuf
 * fields may come in any order. So a response for many watchers is encoded once, and only the id differs.
 */
export function encodeWatchId(watchId: bigint): Uint8Array {
  return watchId === 0n
    ? EMPTY_BYTES
    : etcdserverpb.WatchResponse.encode({ watchId: wireId(watchId) }).finish(true);
}
