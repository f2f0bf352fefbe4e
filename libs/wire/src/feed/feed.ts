import { binaryString, EMPTY_BYTES } from "@quorate/base";
import type { Event, KeyRange, KeyValue, Revision } from "@quorate/mvcc";
import {
  decodeAuthStamp,
  DecodeError,
  decodeMessage,
  encodeRevisionTraces,
  fieldSize,
  mvccpb,
  numberSize,
  PartWriter,
  quorate,
  repeatedSize,
  revisionOf,
  revisionTracesFromWire,
  saturatingNumber,
  unsignedId,
  wireId,
  type AuthStamp,
  type RevisionTraces,
} from "@quorate/protocol";
import type { MemberId, Term } from "@quorate/raft";
import type { EventPosition, WatchEvent } from "@quorate/watch";
import { optionalMemberId, termFromWire } from "../raft-numbers";
import { keyValueSize, writeKeyValue } from "../etcd-api/response-parts";

const wire = quorate.internal.v1;

/** An event, with the previous version of the key if it must be sent. */
export interface EventWithPrevious {
  readonly event: Event;
  readonly prevKv: KeyValue | undefined;
}

/**
 * The range of revisions that one batch of the event feed covers. The feed carries applied changes from a
 * raft node to the watch fan-outs.
 */
export interface FeedSpan extends AuthStamp {
  /** The store's revision before the batch. A fan-out whose last revision differs has missed a batch. */
  readonly prevRevision: Revision;
  /** The store's revision after the batch. */
  readonly revision: Revision;
  /** The revision of the last compaction, or -1 if there has been none. */
  readonly compactRevision: Revision;
  readonly term: Term;
}

/** All fields of a batch of the event feed, except its events. */
export interface FeedBatchHead extends FeedSpan {
  /**
   * True if the batch omits its events, because nobody is watching or because the events are too large for
   * one message. A fan-out that needs them reads them from the store's history.
   */
  readonly bare: boolean;
  /** Set if the events are too large to be sent. Each changed key then starts with one of these prefixes. */
  readonly changedPrefixes?: readonly Uint8Array[];
  /** True if the events lack their previous key-values, because no fan-out has requested these. */
  readonly withoutPrevious?: boolean;
  /** The trace contexts, if some writes of the batch are sampled for tracing. */
  readonly traces?: RevisionTraces | undefined;
}

/** All changes of one applied batch. The events are already encoded for watchers. */
export interface FeedBatchMessage extends FeedBatchHead {
  readonly events: readonly WatchEvent[];
}

/** The current position of a raft node's event feed, which carries applied changes to the watch fan-outs. */
export interface FeedPosition extends AuthStamp {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  readonly term: Term;
  readonly leader: MemberId | undefined;
  readonly revision: Revision;
  readonly compactRevision: Revision;
  /** True if authentication is enabled, so that users must log in. */
  readonly isAuthEnabled: boolean;
  /**
   * True if the raft node publishes the event feed to the private subject that the fan-out has named. False
   * if the feed goes to the subject that all fan-outs share.
   */
  readonly atOwnSubject: boolean;
  /**
   * How long the cluster may be without a leader before clients are told. See the function
   * `leaderLostAfterMs`.
   */
  readonly leaderLostAfterMs: number;
}

/** A watch fan-out's request for a raft node's event feed. */
export interface FeedRequest {
  /** True if the fan-out has watchers. Otherwise batches without events are enough. */
  readonly events: boolean;
  /** True if no watcher needs previous key-values. */
  readonly withoutPrev?: boolean;
  /** A subject that only this fan-out receives, or "" if it has none. */
  readonly ownSubject: string;
  /** The fan-out's status report, for overviews of the cluster. */
  readonly note?: { readonly sender: string; readonly json: string } | undefined;
  /**
   * A heartbeat (a status report of the kind "presence") that tells the member that the fan-out is running.
   * It is sent instead of `note`. A request with this field doesn't subscribe to the event feed.
   */
  readonly presence?: FeedRequest["note"];
}

/** A fan-out's request to read past events from a raft node's store. */
export interface HistoryRequest {
  readonly from: EventPosition;
  readonly bytesMax: number;

  /** True if each event must include the previous version of its key. */
  readonly withPrevious: boolean;
  /** Set if the response must have the users and roles. */
  readonly withUsers?: true;
  /** Set if the response should include everything that the cluster has acknowledged. */
  readonly linearizable?: true;
  /**
   * Set if the watchers were synced, and fell behind only because of a gap in the event feed. The raft node
   * may still hold history that is officially compacted. Only such watchers may read that history.
   */
  readonly wasSynced?: true;
  /** Only the events of these keys are needed. The ranges don't overlap. Default: all keys. */
  readonly ranges?: readonly KeyRange[];
}

export type HistoryResponse =
  | { readonly kind: "compacted"; readonly revision: Revision; readonly compactRevision: Revision }
  | {
      readonly kind: "events";
      readonly revision: Revision;
      readonly compactRevision: Revision;
      /**
       * The number of events of the first revision that come before the response's first event. Above 0 if
       * the response starts in the middle of a revision.
       */
      readonly fromSub: number;
      /**
       * The position at which the response ends: all events before it are included. If this position is in
       * the middle of a revision, all events in the response belong to that revision.
       */
      readonly next: EventPosition;
      readonly events: readonly WatchEvent[];
      /**
       * The number of rows and events that the raft node has read without returning them, such as events of
       * other keys. Fair queuing counts this work too.
       */
      readonly skipped: number;
      /** The encoded users and roles. Set if they were requested and the raft node has them. */
      readonly users?: Uint8Array;
      /** The version of the users and roles that applies to these events. */
      readonly authVersion: number;
      /** Set if no quorum has confirmed a linearizable read. */
      readonly isUnconfirmed?: true;
    };

/**
 * Encodes a batch of the event feed. Each value is copied once, into memory that can be transferred to
 * another thread.
 */
export function encodeFeedBatch(head: FeedBatchHead, events: readonly EventWithPrevious[]): Uint8Array {
  const { prevRevision, revision, compactRevision, term, authVersion, changedPrefixes = [] } = head;
  const omitsEventsFlag = Number(head.bare);
  const omitsPrevKvFlag = Number(head.withoutPrevious === true);
  const numericFieldValues = [
    prevRevision,
    revision,
    compactRevision,
    term,
    omitsEventsFlag,
    authVersion,
    omitsPrevKvFlag,
  ];
  const traces = encodeRevisionTraces(head.traces);
  let size = feedEventsSize(events) + repeatedSize(changedPrefixes) + repeatedSize(traces);
  for (const fieldValue of numericFieldValues) size += numberSize(fieldValue);
  const writer = new PartWriter(size);
  writer.number(1, prevRevision);
  writer.number(2, revision);
  writer.number(3, compactRevision);
  writer.number(4, term);
  for (const event of events) writeFeedEvent(writer, event);
  writer.number(6, omitsEventsFlag);
  writer.number(7, authVersion);
  for (const prefix of changedPrefixes) writer.bytes(8, prefix);
  writer.number(9, omitsPrevKvFlag);
  for (const trace of traces) writer.bytes(10, trace);
  return writer.takeOnlyPart();
}

/** Encodes a batch without its events. */
export function encodeBareBatch(span: FeedSpan, traces?: RevisionTraces): Uint8Array {
  return encodeFeedBatch({ ...span, bare: true, traces }, []);
}

/**
 * Decodes a batch of the event feed. The returned events are views into `bytes`.
 *
 * @throws {DecodeError}
 */
export function decodeFeedBatch(bytes: Uint8Array): FeedBatchMessage {
  const message = decodeMessage("FeedBatch", wire.FeedBatch, bytes);
  return {
    prevRevision: revisionOf(message.prevRevision),
    revision: revisionOf(message.revision),
    compactRevision: saturatingNumber(message.compactRevision) as Revision,
    term: termFromWire(message.term),
    events: message.events.map(watchEventFromWire),
    bare: message.bare,
    ...(message.changedPrefixes.length > 0 && { changedPrefixes: message.changedPrefixes }),
    ...(message.withoutPrev && { withoutPrevious: true }),
    ...(message.traces.length > 0 && { traces: revisionTracesFromWire(message.traces) }),
    ...decodeAuthStamp(message),
  };
}

/** Encodes a fan-out's request for the feed. */
export function encodeFeedRequest({ note, presence, ...request }: FeedRequest): Uint8Array {
  return wire.FeedRequest.encode({
    ...request,
    ...(note && { noteSender: note.sender, noteJson: note.json }),
    ...(presence && { noteSender: presence.sender, presenceJson: presence.json }),
  }).finish();
}

/** @throws {DecodeError} */
export function decodeFeedRequest(bytes: Uint8Array): FeedRequest {
  const {
    events,
    withoutPrev,
    ownSubject,
    noteSender: sender,
    noteJson: json,
    presenceJson,
  } = decodeMessage("FeedRequest", wire.FeedRequest, bytes);
  return {
    events,
    withoutPrev,
    ownSubject,
    ...(json !== "" && { note: { sender, json } }),
    ...(presenceJson !== "" && { presence: { sender, json: presenceJson } }),
  };
}

export function encodeFeedPosition(position: FeedPosition): Uint8Array {
  const { clusterId, memberId, leader, isAuthEnabled, atOwnSubject } = position;
  return wire.FeedPosition.encode({
    ...position,
    clusterId: wireId(clusterId),
    memberId: wireId(memberId),
    leader: wireId(leader ?? 0n),
    authEnabled: isAuthEnabled,
    ownSubject: atOwnSubject,
    leaderLostAfterMs: position.leaderLostAfterMs,
  }).finish();
}

/** @throws {DecodeError} */
export function decodeFeedPosition(bytes: Uint8Array): FeedPosition {
  const message = decodeMessage("FeedPosition", wire.FeedPosition, bytes);
  return {
    clusterId: unsignedId(message.clusterId),
    memberId: unsignedId(message.memberId) as MemberId,
    term: termFromWire(message.term),
    leader: optionalMemberId(message.leader),
    revision: revisionOf(message.revision),
    compactRevision: saturatingNumber(message.compactRevision) as Revision,
    isAuthEnabled: message.authEnabled,
    atOwnSubject: message.ownSubject,
    leaderLostAfterMs: message.leaderLostAfterMs,
    ...decodeAuthStamp(message),
  };
}

export function encodeHistoryRequest(request: HistoryRequest): Uint8Array {
  const { from, bytesMax, withPrevious, withUsers = false, linearizable = false } = request;
  return wire.HistoryRequest.encode({
    from: from.main,
    fromSub: from.sub,
    bytesMax,
    parts: true,
    withoutPrev: !withPrevious,
    withUsers,
    linearizable,
    wasSynced: request.wasSynced ?? false,
    ranges: request.ranges?.map(({ key, rangeEnd = null }) => ({ key, rangeEnd })) ?? [],
  }).finish();
}

/** @throws {DecodeError} */
export function decodeHistoryRequest(bytes: Uint8Array): HistoryRequest {
  const message = decodeMessage("HistoryRequest", wire.HistoryRequest, bytes);
  const { fromSub, bytesMax, parts, withoutPrev, withUsers, linearizable, wasSynced } = message;
  // A fan-out that doesn't set `parts` can't handle split revisions. It would mistake a part of a revision
  // for the whole revision.
  if (!parts) throw new DecodeError("HistoryRequest", "the build of its sender is too old");
  const ranges = message.ranges.map(({ key, rangeEnd }) => ({
    key: key ?? EMPTY_BYTES,
    rangeEnd: rangeEnd ?? undefined,
  }));
  return {
    from: { main: revisionOf(message.from), sub: fromSub },
    bytesMax,
    withPrevious: !withoutPrev,
    ...(withUsers ? { withUsers } : {}),
    ...(linearizable ? { linearizable } : {}),
    ...(wasSynced ? { wasSynced } : {}),
    ...(ranges.length > 0 && { ranges }),
  };
}

export function encodeHistoryCompacted(revision: Revision, compactRevision: Revision): Uint8Array {
  return wire.HistoryResponse.encode({ compacted: true, revision, compactRevision }).finish();
}

/** Marks an encoded HistoryResponse as not linearizable. */
export function unconfirmedHistory(response: Uint8Array): Uint8Array {
  return Buffer.concat([response, wire.HistoryResponse.encode({ unconfirmed: true }).finish()]);
}

/** All fields of a `HistoryResponse`, except its events. */
export interface HistoryHead extends AuthStamp {
  readonly revision: Revision;
  readonly compactRevision: Revision;
  /** The number of events of the first revision that come before the response's first event. */
  readonly fromSub: number;
  /** The position at which the response ends. */
  readonly next: EventPosition;
  /** The encoded users and roles, if they were requested. */
  readonly users?: Uint8Array | undefined;
  /** The number of rows and events that were read but not returned. */
  readonly skipped?: number;
}

export function encodeHistoryEvents(head: HistoryHead, events: readonly EventWithPrevious[]): Uint8Array {
  const { next, users = null } = head;
  const encodedHead = wire.HistoryResponse.encode({
    ...head,
    next: next.main,
    nextSub: next.sub,
    users,
  }).finish();
  const writer = new PartWriter(encodedHead.length + feedEventsSize(events));
  writer.raw(encodedHead);
  for (const event of events) writeFeedEvent(writer, event);
  return writer.takeOnlyPart();
}

/**
 * Decodes a raft node's response to a history request. The returned events are views into `bytes`.
 *
 * @throws {DecodeError}
 */
export function decodeHistoryResponse(bytes: Uint8Array): HistoryResponse {
  const message = decodeMessage("HistoryResponse", wire.HistoryResponse, bytes);
  const revision = revisionOf(message.revision);
  const compactRevision = saturatingNumber(message.compactRevision) as Revision;
  if (message.compacted) return { kind: "compacted", revision, compactRevision };
  const { fromSub, nextSub, users } = message;
  const next = { main: revisionOf(message.next), sub: nextSub };
  return {
    kind: "events",
    revision,
    compactRevision,
    fromSub,
    next,
    events: message.events.map(watchEventFromWire),
    skipped: message.skipped,
    ...(users.length > 0 ? { users } : {}),
    ...decodeAuthStamp(message),
    ...(message.unconfirmed ? { isUnconfirmed: true } : {}),
  };
}

/** The protobuf field number of the events, which is the same in FeedBatch and HistoryResponse. */
const EVENTS_FIELD = 5;

function writeFeedEvent(writer: PartWriter, { event, prevKv }: EventWithPrevious): void {
  const sizeWithoutPrevKv = eventSizeWithoutPrevKv(event);
  const eventBytes = sizeWithoutPrevKv + prevKvFieldSize(prevKv);
  writer.begin(EVENTS_FIELD, fieldSize(eventBytes) + numberSize(sizeWithoutPrevKv));
  writer.begin(1, eventBytes);
  writer.number(1, wireEventType(event));
  writeKeyValue(writer, 2, event.kv);
  if (prevKv !== undefined) writeKeyValue(writer, 3, prevKv);
  writer.number(2, sizeWithoutPrevKv);
}

function feedEventsSize(events: readonly EventWithPrevious[]): number {
  let size = 0;
  for (const { event, prevKv } of events) {
    const sizeWithoutPrevKv = eventSizeWithoutPrevKv(event);
    size += fieldSize(fieldSize(sizeWithoutPrevKv + prevKvFieldSize(prevKv)) + numberSize(sizeWithoutPrevKv));
  }
  return size;
}

/** The size of an mvccpb.Event without its previous key-value. */
function eventSizeWithoutPrevKv(event: Event): number {
  return numberSize(wireEventType(event)) + fieldSize(keyValueSize(event.kv));
}

function prevKvFieldSize(prevKv: KeyValue | undefined): number {
  return prevKv === undefined ? 0 : fieldSize(keyValueSize(prevKv));
}

function wireEventType({ kind }: Event): number {
  return kind === "delete" ? mvccpb.Event.EventType.DELETE : mvccpb.Event.EventType.PUT;
}

function watchEventFromWire(message: quorate.internal.v1.FeedEvent.$Properties): WatchEvent {
  const { event, headBytes } = message;
  if (event == null || headBytes == null || headBytes > event.length)
    throw new DecodeError("FeedEvent", "its event is missing or incomplete");
  const { type, kv } = decodeMessage("Event", mvccpb.Event, event.subarray(0, headBytes));
  return {
    kind: type === mvccpb.Event.EventType.DELETE ? "delete" : "put",
    main: revisionOf(kv?.modRevision ?? 0),
    key: kv?.key == null ? "" : binaryString(kv.key),
    bytes: event,
    headBytes,
  };
}
