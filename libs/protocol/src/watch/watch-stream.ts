import { assertNever } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type {
  SourceId,
  StreamId,
  WatchCommand,
  WatchDelivery,
  WatcherNumber,
  WatchItem,
} from "@quorate/watch";
import { DecodeError } from "../encoding/errors";
import { decodeAuthStamp, type AuthStamp } from "./auth-stamp";
import { toSafeCounter, saturatingNumber, unsignedId, wireId, revisionOf } from "../encoding/int64";
import {
  FIXED_ID_SIZE,
  fieldSize,
  numberSize,
  packedSize,
  PartWriter,
  repeatedSize,
} from "../encoding/part-writer";
import { decodeMessage, quorate } from "../encoding/messages";
import { encodeRevisionTraces, revisionTracesFromWire, type RevisionTraces } from "./traces";

const wire = quorate.api.v1;

/** The request by which a subscriber asks a watch fan-out to serve a new watch stream. */
export interface WatchOpen {
  readonly stream: StreamId;
  /** The NATS subject to which the fan-out publishes the stream's deliveries. */
  readonly deliver: string;
  /** The flow-control window: the maximum number of bytes that may be unacknowledged. */
  readonly windowBytes: number;
  /** The stream's first commands, such as the creation of a watcher. */
  readonly commands: readonly WatchCommand[];
  /**
   * True if the subscriber accepts the events of a large revision split over several deliveries. Client
   * libraries of the first release don't accept that.
   */
  readonly parts: boolean;
  /**
   * The client and the connection that the watch stream belongs to. The fan-out's fair queue uses them to
   * share its capacity between clients. Set by a gateway.
   */
  readonly share?: readonly [client: string, connection: string] | undefined;
}

/**
 * A control message (acknowledgement, commands or close) from a subscriber to the fan-out that serves its
 * watch stream.
 */
export interface WatchControl {
  readonly stream: StreamId;
  /** The sequence number of the last delivery that the subscriber has consumed. */
  readonly ack: number;
  /** The sequence number of the first command in `commands`. */
  readonly firstCommand: number;
  readonly commands: readonly WatchCommand[];
  /** True if the subscriber ends the stream. */
  readonly close: boolean;
}

/** The cluster, member and Raft term that watch events come from. Response headers are filled from these. */
export interface WatchOrigin extends AuthStamp {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly term: number;
  /**
   * A nonce that is part of the cluster's identity (its lineage). It distinguishes clusters that have the
   * same cluster id.
   */
  readonly lineageMark?: number | undefined;
  /**
   * True if the fan-out has had no contact with a leader for some seconds. The cluster may then have newer
   * events than the fan-out.
   */
  readonly isCutOff?: boolean | undefined;
}

export type WatchDeliveryMessage =
  | {
      readonly kind: "delivery";
      /** The id of the fan-out that serves the stream. */
      readonly source: SourceId;
      readonly origin: WatchOrigin;
      readonly delivery: WatchDelivery;
      /**
       * The trace contexts of the writes behind the events, passed on to applications. Set if some of the
       * events come from writes that were sampled for tracing.
       */
      readonly traces?: RevisionTraces | undefined;
    }
  /** The fan-out doesn't serve this stream (any more). */
  | { readonly kind: "unknown"; readonly source: SourceId; readonly stream: StreamId };

export function encodeWatchOpen(open: WatchOpen): Uint8Array {
  const { stream, deliver, windowBytes, commands, parts, share } = open;
  return wire.WatchOpen.encode({
    stream: wireId(stream),
    deliver,
    windowBytes,
    commands: commands.map(commandToWire),
    parts,
    client: share?.[0] ?? null,
    connection: share?.[1] ?? null,
  }).finish();
}

/**
 * Decodes a request to open a watch stream.
 *
 * @throws {DecodeError}
 */
export function decodeWatchOpen(bytes: Uint8Array): WatchOpen {
  const message = decodeMessage("WatchOpen", wire.WatchOpen, bytes);
  return {
    stream: unsignedId(message.stream) as StreamId,
    deliver: message.deliver,
    windowBytes: message.windowBytes,
    commands: message.commands.map(commandFromWire),
    parts: message.parts,
    ...(message.client !== "" && { share: [message.client, message.connection] as const }),
  };
}

export function encodeWatchOpened(source: SourceId): Uint8Array {
  return wire.WatchOpened.encode({ source: wireId(source) }).finish();
}

/** @throws {DecodeError} */
export function decodeWatchOpened(bytes: Uint8Array): SourceId {
  return unsignedId(decodeMessage("WatchOpened", wire.WatchOpened, bytes).source) as SourceId;
}

export function encodeWatchControl(control: WatchControl): Uint8Array {
  const { stream, ack, firstCommand, commands, close } = control;
  return wire.WatchControl.encode({
    stream: wireId(stream),
    ack,
    firstCommand,
    commands: commands.map(commandToWire),
    close,
  }).finish();
}

/**
 * Decodes a subscriber's control message.
 *
 * @throws {DecodeError}
 */
export function decodeWatchControl(bytes: Uint8Array): WatchControl {
  const message = decodeMessage("WatchControl", wire.WatchControl, bytes);
  return {
    stream: unsignedId(message.stream) as StreamId,
    ack: toSafeCounter(message.ack, "ack"),
    firstCommand: toSafeCounter(message.firstCommand, "first_command"),
    commands: message.commands.map(commandFromWire),
    close: message.close,
  };
}

/** Encodes a delivery with a hand-written writer, which copies each event only once. */
export function encodeWatchDelivery(message: WatchDeliveryMessage): Uint8Array {
  if (message.kind === "unknown") {
    const { source, stream } = message;
    return wire.WatchDelivery.encode({
      source: wireId(source),
      stream: wireId(stream),
      unknown: true,
    }).finish();
  }
  const { source, origin, delivery } = message;
  const { stream, sequence, commands, revision, behind } = delivery;
  const { term, authVersion, lineageMark = 0 } = origin;
  const cutOffFlag = Number(origin.isCutOff === true);
  const items = delivery.items.map((item) =>
    item.kind === "events" ? item : wire.WatchItem.encode(itemToWire(item)).finish(),
  );
  const traces = encodeRevisionTraces(message.traces);
  let size = 4 * FIXED_ID_SIZE + packedSize(behind) + repeatedSize(traces);
  for (const fieldValue of [sequence, commands, revision, term, authVersion, lineageMark, cutOffFlag])
    size += numberSize(fieldValue);
  for (const item of items) size += fieldSize("kind" in item ? fieldSize(eventsSize(item)) : item.length);
  const writer = new PartWriter(size, Buffer.allocUnsafe);
  writer.fixedId(1, source);
  writer.fixedId(2, stream);
  writer.number(3, sequence);
  writer.number(4, commands);
  for (const item of items) {
    if ("kind" in item) writeEventsItem(writer, item);
    else writer.bytes(5, item);
  }
  writer.number(6, revision);
  writer.packed(7, behind);
  writer.fixedId(9, origin.clusterId);
  writer.fixedId(10, origin.memberId);
  writer.number(11, term);
  writer.number(12, authVersion);
  for (const trace of traces) writer.bytes(13, trace);
  writer.number(14, lineageMark);
  writer.number(15, cutOffFlag);
  return writer.takeOnlyPart();
}

type EventsItem = Extract<WatchItem, { kind: "events" }>;

function writeEventsItem(writer: PartWriter, item: EventsItem): void {
  const size = eventsSize(item);
  writer.begin(5, fieldSize(size));
  writer.begin(2, size);
  writer.packed(1, item.watchers);
  writer.number(2, item.revision);
  writer.number(3, item.next);
  for (const event of item.events) writer.bytes(4, event);
  writer.number(5, item.nextSub ?? 0);
}

function eventsSize({ watchers, revision, next, nextSub = 0, events }: EventsItem): number {
  return (
    packedSize(watchers) +
    numberSize(revision) +
    numberSize(next) +
    repeatedSize(events) +
    numberSize(nextSub)
  );
}

/**
 * Decodes a delivery of a fan-out. The events in the result are views into `bytes`, not copies.
 *
 * @throws {DecodeError}
 */
export function decodeWatchDelivery(bytes: Uint8Array): WatchDeliveryMessage {
  const message = decodeMessage("WatchDelivery", wire.WatchDelivery, bytes);
  const source = unsignedId(message.source) as SourceId;
  const stream = unsignedId(message.stream) as StreamId;
  if (message.unknown) return { kind: "unknown", source, stream };
  return {
    kind: "delivery",
    source,
    origin: {
      clusterId: unsignedId(message.clusterId),
      memberId: unsignedId(message.memberId),
      term: toSafeCounter(message.term, "term"),
      ...decodeAuthStamp(message),
      ...(message.lineageMark !== 0 && { lineageMark: message.lineageMark }),
      ...(message.cutOff && { isCutOff: true }),
    },
    delivery: {
      stream,
      sequence: toSafeCounter(message.sequence, "sequence"),
      commands: toSafeCounter(message.commands, "commands"),
      items: message.items.map(itemFromWire),
      revision: revisionOf(message.revision),
      behind: message.behind as WatcherNumber[],
    },
    ...(message.traces.length > 0 && { traces: revisionTracesFromWire(message.traces) }),
  };
}

function commandToWire(command: WatchCommand): quorate.api.v1.WatchCommand.$Properties {
  switch (command.kind) {
    case "create": {
      const { watcher, next, nextSub = 0, seen, spec } = command;
      const { range, prevKv, noPut, noDelete, mergeWithNext } = spec;
      return {
        create: {
          watcher,
          key: range.key,
          ...(range.rangeEnd === undefined ? {} : { rangeEnd: range.rangeEnd }),
          next,
          nextSub,
          seen,
          prevKv,
          noPut,
          noDelete,
          ...(mergeWithNext === true && { mergeWithNext }),
        },
      };
    }
    case "cancel":
      return { cancel: { watcher: command.watcher } };
    case "progress":
      return { progress: { watchers: [...command.watchers] } };
    default:
      return assertNever(command);
  }
}

function commandFromWire(message: quorate.api.v1.WatchCommand.$Properties): WatchCommand {
  const { create, cancel, progress } = message;
  if (create) {
    return {
      kind: "create",
      watcher: toWatcherNumber(create.watcher),
      spec: {
        // The keys are copied. A view into the message's buffer would keep the whole message in memory while
        // the watcher exists.
        range: {
          key: new Uint8Array(create.key ?? []),
          rangeEnd: create.rangeEnd ? new Uint8Array(create.rangeEnd) : undefined,
        },
        prevKv: create.prevKv ?? false,
        noPut: create.noPut ?? false,
        noDelete: create.noDelete ?? false,
        ...(create.mergeWithNext === true && { mergeWithNext: true }),
      },
      next: revisionOf(create.next),
      ...optionalNextSub(create),
      seen: revisionOf(create.seen),
    };
  }
  if (cancel) return { kind: "cancel", watcher: toWatcherNumber(cancel.watcher) };
  if (progress) return { kind: "progress", watchers: (progress.watchers ?? []) as WatcherNumber[] };
  throw new DecodeError("WatchCommand", "its kind is not known");
}

function itemToWire(item: Exclude<WatchItem, EventsItem>): quorate.api.v1.WatchItem.$Properties {
  switch (item.kind) {
    case "created": {
      const { watcher, next, nextSub = 0, revision } = item;
      return { created: { watcher, next, nextSub, revision } };
    }
    case "compacted":
      return { compacted: { watcher: item.watcher, compactRevision: item.compactRevision } };
    case "progress":
      return { progress: { revision: item.revision, watchers: [...item.watchers] } };
    default:
      return assertNever(item);
  }
}

function itemFromWire(message: quorate.api.v1.WatchItem.$Properties): WatchItem {
  const { created, events, compacted, progress } = message;
  if (created) {
    const watcher = toWatcherNumber(created.watcher);
    return {
      kind: "created",
      watcher,
      next: revisionOf(created.next),
      ...optionalNextSub(created),
      revision: revisionOf(created.revision),
    };
  }
  if (events) {
    return {
      kind: "events",
      watchers: (events.watchers ?? []) as WatcherNumber[],
      revision: revisionOf(events.revision),
      next: revisionOf(events.next),
      ...optionalNextSub(events),
      events: events.events ?? [],
    };
  }
  if (compacted) {
    const compactRevision = saturatingNumber(compacted.compactRevision ?? 0) as Revision;
    return { kind: "compacted", watcher: toWatcherNumber(compacted.watcher), compactRevision };
  }
  if (progress) {
    const watchers = (progress.watchers ?? []) as WatcherNumber[];
    return { kind: "progress", revision: revisionOf(progress.revision), watchers };
  }
  throw new DecodeError("WatchItem", "its kind is not known");
}

/**
 * Returns `{ nextSub }`, or `{}` if it is 0. `nextSub` is the sub-revision at which a partly delivered
 * revision continues.
 */
function optionalNextSub({ nextSub }: { readonly nextSub?: number | null | undefined }): {
  readonly nextSub?: number;
} {
  return nextSub ? { nextSub } : {};
}

function toWatcherNumber(value: number | null | undefined): WatcherNumber {
  return (value ?? 0) as WatcherNumber;
}
