/**
 * Matches events to all watchers of a fan-out.
 *
 * Each watcher must get every event of its keys, once and in order. But subscribers read at different speeds,
 * a watcher may start in the past, and the feed of events from the raft-node may have gaps. Waiting for the
 * slowest subscriber would hold up all others. Queueing its events would take memory without a limit.
 *
 * So the hub keeps a position for each watcher, the revision `next`, and reads events again when a watcher
 * needs them. As in etcd, a watcher is *synced* if it has been sent everything, and new events are matched to
 * synced watchers at once. A watcher is *unsynced* if it starts in the past, if its stream was too full for
 * an event, or if the feed had a gap. It is then served from `next` on: from the *window* of recent events in
 * memory, or from history that the owner reads from a raft-node. Both sources are shared fairly among
 * clients. A read of history names the keys of all watchers that it may reach, so the raft-node need not read
 * or send the events of others.
 *
 * For example, a stream is full when revision 100 arrives, so its watcher becomes unsynced with `next` = 100.
 * When the subscriber acknowledges, the feed is at 180, and the window begins at 150. The watcher gets the
 * older revisions from history and the rest from the window, and is synced again.
 *
 * etcd has a third group, the victims, for which it keeps the events that could not be sent. The hub has
 * none, so a slow subscriber takes memory only for its unacknowledged deliveries.
 *
 * A gap is not the fault of the watchers that were synced before it. So a compaction doesn't end them while a
 * raft-node still has their events, and {@link WatchHub.retainFromRevision} returns which history a node
 * should keep for them.
 *
 * A subscriber may have seen a newer revision than the feed has delivered. Its watchers wait until the feed
 * reaches that revision.
 *
 * Events are delivered in whole revisions. Only a revision that is too large for one message is sent in
 * parts, to one watcher of a stream at a time. So a subscriber never keeps more than one incomplete revision.
 */
import { assertNever, invariant } from "@quorate/base";
import type { KeyRange, Revision } from "@quorate/mvcc";
import { CatchUpScheduler } from "./catch-up-scheduler";
import { DeliveryScheduler } from "./delivery-scheduler";
import { coveredBy, rangesToRead } from "./history-ranges";
import { KeyPrefixes } from "./key-prefixes";
import { MatchedWatchers } from "./matched-watchers";
import { mergesWith, type CreateCommand } from "./merged-watchers";
import type { PackedRange } from "./packed-range";
import { EventWindow } from "./event-window";
import { endOfRevision, replay, type ReplayPart, type ReplayGroup } from "./replay";
import type {
  EventPosition,
  StreamId,
  StreamFlow,
  WatchCommand,
  WatchDelivery,
  WatcherNumber,
  WatchEvent,
} from "./types";
import { estimateWatcherBytes, HubStream, Watcher } from "./watcher";
import { WatcherIndex } from "./watcher-index";

export interface WatchHubOptions {
  /**
   * The maximum size of the event window: the in-memory cache of recent events, which serves watchers that
   * are slightly behind.
   */
  readonly windowBytesMax: number;
  /** The maximum number of unacknowledged deliveries to one subscriber. */
  readonly deliveriesMax: number;
  /**
   * A soft limit on the size of a delivery item with past events. The revision that reaches the limit is
   * still included in full.
   */
  readonly itemBytesMax: number;
  /**
   * The maximum number of cached events that are replayed between two calls of `takeDeliveries`. Default: no
   * limit.
   */
  readonly replayEventsMax?: number;
  /** Deliveries above this size wait in a queue that is fair among clients. Default: no delivery waits. */
  readonly smallDeliveryBytesMax?: number;
}

/**
 * If a watch stream has more watchers than this, they are grouped before a revision with several events is
 * delivered. Watchers that get the same events then share one item in the delivery.
 */
const WATCHER_GROUPING_THRESHOLD = 32;
/** The estimated memory use of a watch stream that has no watchers. */
const EMPTY_STREAM_BYTES = 3 * 1024;
/**
 * A grace period, in ticks of one second. During it, watchers that fell behind only because of a gap in the
 * event feed may still read compacted history. Afterwards, the raft node no longer retains that history.
 */
export const GRACE_TICKS = 30;
/**
 * The client and connection of a watch stream that is opened without them. The fair queues treat all such
 * streams as one client.
 */
const DEFAULT_FLOW: StreamFlow = ["", ""];

/**
 * A batch in the event feed from a raft node: all events after `prevRevision`, up to and including
 * `revision`.
 */
export interface FeedBatch {
  readonly prevRevision: Revision;
  readonly revision: Revision;
  readonly compactRevision: Revision;
  readonly events: readonly WatchEvent[];
  /**
   * True if the events lack their previous key-values. Watchers that need `prevKv` must then read these
   * revisions from the store's history.
   */
  readonly withoutPrevious?: boolean;
}

/** A request for past events from a raft node. */
export interface HistoryQuery {
  readonly from: EventPosition;
  /** Whether a watcher needs previous key-values. */
  readonly withPrevious: boolean;
  /**
   * Set if the query is for a watcher that fell behind only because of a gap in the event feed. The raft node
   * may then return events that are already compacted, if it has retained them.
   */
  readonly wasSynced?: true;
  /** The sorted key ranges whose events are needed. Default: all keys. */
  readonly ranges?: readonly KeyRange[];
  /** The free space, in bytes, in the delivery queue of the watch stream for which the history is read. */
  readonly roomBytes?: number;
}

/**
 * A raft node's response to a `HistoryQuery`: every event of the queried keys, from the position `from` up to
 * the position `next`. A chunk that begins or ends in the middle of a revision contains only events of that
 * revision.
 */
export interface HistoryChunk extends HistoryQuery {
  readonly next: EventPosition;
  readonly events: readonly WatchEvent[];
  /**
   * The cost of reading the events that the raft node filtered out, expressed as a number of events. The fair
   * queue charges the client for it. Default: 0.
   */
  readonly skipped?: number;
}

/**
 * Holds the watch streams and watchers of a fan-out, and matches events to them. The hub does no I/O: its
 * owner passes events in and takes deliveries out.
 */
export class WatchHub {
  readonly #streams = new Map<StreamId, HubStream>();
  readonly #syncedWatchers = new WatcherIndex<Watcher>();
  /** The watch streams that have unsynced watchers. */
  readonly #laggingStreams = new Set<HubStream>();
  readonly #deliveryScheduler: DeliveryScheduler;
  readonly #eventWindow: EventWindow;
  /** The watchers that need previous key-values (`prevKv`). */
  readonly #prevKvWatchers = new Set<Watcher>();
  /** The first revision from which on the cached events include their previous key-values. */
  #prevKvAvailableFrom = 0 as Revision;
  #compactRevision: Revision;
  /**
   * The newest compaction revision before which this fan-out needs no history any more. The event feed has
   * passed this revision. So has every watcher that fell behind only through a gap in the feed (`wasSynced`).
   */
  #releasedCompactRevision: Revision;
  /**
   * For how many ticks (seconds) history has been retained for lagging watchers despite a newer compaction.
   */
  #elapsedGraceTicks = 0;
  /**
   * The watch streams whose unsynced watchers should be checked, because these may be able to catch up now.
   */
  readonly #streamsToCatchUp = new Set<HubStream>();
  /** The watch streams that may have watchers which can be served from the cache of recent events. */
  readonly #streamsToReplay = new Set<HubStream>();
  /** The work spent on replaying cached events since the last `takeDeliveries`, as a number of events. */
  #replayedEventCount = 0;
  /** Chooses the unsynced watcher that is served next from the cache of recent events. */
  readonly #cacheReplayScheduler = new CatchUpScheduler();
  /** Chooses the unsynced watcher for which history is read next from a raft node. */
  readonly #historyScheduler = new CatchUpScheduler();
  /**
   * The newest revision that any subscriber has reported as seen. A watcher may have to wait until the event
   * feed reaches this revision.
   */
  #highestSeenRevision = 0 as Revision;

  constructor(
    private readonly options: WatchHubOptions,
    /** The position at which the event feed from the raft node starts. */
    start: { readonly revision: Revision; readonly compactRevision: Revision },
    /** The memory accounting, which is notified when watch streams and watchers allocate or free memory. */
    private readonly memory?: { charge(flow: StreamFlow, bytes: number): void },
  ) {
    this.#deliveryScheduler = new DeliveryScheduler(options.smallDeliveryBytesMax);
    this.#eventWindow = new EventWindow(options.windowBytesMax, start.revision);
    this.#compactRevision = this.#releasedCompactRevision = start.compactRevision;
  }

  /** The newest revision whose events have arrived in the feed, or can be read from history. */
  get revision(): Revision {
    return this.#eventWindow.revision;
  }

  get streamCount(): number {
    return this.#streams.size;
  }

  get watcherCount(): number {
    return this.#syncedWatchers.size + this.unsyncedCount;
  }

  /** True if some watcher needs `prevKv`, so that the event feed should include previous key-values. */
  get wantsPrevious(): boolean {
    return this.#prevKvWatchers.size > 0;
  }

  /**
   * True if the hub's owner should call `takeDeliveries` again soon, because more cached events are waiting
   * to be replayed.
   */
  get isReplaying(): boolean {
    return this.#streamsToReplay.size > 0;
  }

  get deliveryScheduler(): Readonly<Pick<DeliveryScheduler, "hasLargeDeliveries" | "takenBytes">> {
    return this.#deliveryScheduler;
  }

  get unsyncedCount(): number {
    let count = 0;
    for (const { unsynced } of this.#laggingStreams)
      for (const { ranges } of unsynced) count += ranges.length;
    return count;
  }

  has(id: StreamId): boolean {
    return this.#streams.has(id);
  }

  /** Returns the ranges of all watchers of the stream. */
  rangesOf(id: StreamId): readonly KeyRange[] {
    return this.#packedRangesOf(id).map((range) => range.unpacked());
  }

  /** Returns the number of key ranges that the stream's watchers have requested. */
  rangeCountOf(id: StreamId): number {
    return this.#packedRangesOf(id).length;
  }

  #packedRangesOf(id: StreamId): readonly PackedRange[] {
    return [...(this.#streams.get(id)?.watchers.values() ?? [])].flatMap(
      ({ requestedRanges: requested }) => requested,
    );
  }

  /**
   * Returns how many of the subscriber's commands (create, cancel, progress) have been executed on the watch
   * stream.
   */
  commandCountOf(id: StreamId): number {
    return this.#streams.get(id)?.commands ?? 0;
  }

  /** True if the stream has an unsynced watcher. */
  isBehind(id: StreamId): boolean {
    const stream = this.#streams.get(id);
    return stream !== undefined && stream.unsynced.size > 0;
  }

  /**
   * Opens a watch stream, unless it is open already.
   *
   * @param windowBytes The flow-control window: the maximum number of unacknowledged bytes.
   * @param takesParts Whether the subscriber accepts a large revision in several parts.
   */
  open(id: StreamId, windowBytes: number, takesParts: boolean, flow = DEFAULT_FLOW): void {
    if (this.#streams.has(id)) return;
    const { deliveriesMax } = this.options;
    const stream = new HubStream(id, flow, { windowBytes, deliveriesMax, takesParts });
    this.#streams.set(id, stream);
    this.#trackMemory(stream, EMPTY_STREAM_BYTES);
  }

  close(id: StreamId): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    for (const watcher of stream.watchers.values()) this.#removeWatcher(watcher);
    this.#streams.delete(id);
    this.#deliveryScheduler.delete(stream);
    this.#trackMemory(stream, -stream.bytes);
  }

  /** Reports all memory as freed. The hub must not be used afterwards. */
  abandon(): void {
    for (const stream of this.#streams.values()) this.#trackMemory(stream, -stream.bytes);
  }

  /**
   * Executes a subscriber's commands, whose sequence numbers start at `firstCommandNumber`. Skips duplicates.
   * If an earlier command was lost, skips all commands after the gap.
   */
  command(id: StreamId, firstCommandNumber: number, commands: readonly WatchCommand[]): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    const createCommandsToMerge: CreateCommand[] = [];
    commands.forEach((command, index) => {
      if (firstCommandNumber + index !== stream.commands + 1) return;
      stream.commands += 1;
      if (command.kind !== "create") return this.#execute(stream, command);
      createCommandsToMerge.push(command);
      if (!mergesWith(command, commands[index + 1]))
        this.#createWatcher(stream, createCommandsToMerge.splice(0));
    });
  }

  /** Called when the subscriber has consumed all deliveries up to `sequence`. */
  acknowledge(id: StreamId, sequence: number): void {
    const stream = this.#streams.get(id);
    if (stream?.queue.acknowledge(sequence) === true && stream.unsynced.size > 0)
      this.#streamsToCatchUp.add(stream);
  }

  /**
   * Adds a batch of events that a raft node has applied. Revisions that the hub already has are ignored. If
   * there is a gap before the batch, watchers get the missing events from the store's history.
   */
  feed(batch: FeedBatch): void {
    this.#onCompacted(batch.compactRevision);
    if (batch.revision <= this.revision) return;
    if (batch.prevRevision > this.revision) this.skipTo(batch.prevRevision);
    const oldRevision = this.revision;
    invariant(
      batch.prevRevision <= oldRevision,
      "watchers read a gap in the feed from history before they get what follows it",
    );
    if (batch.withoutPrevious === true) this.#onBatchWithoutPrevious(batch.revision);
    const events = batch.events.filter((event) => event.main > oldRevision);
    for (let revisionStartIndex = 0; revisionStartIndex < events.length;) {
      const revisionEndIndex = endOfRevision(events, revisionStartIndex);
      this.#deliverLive(events, revisionStartIndex, revisionEndIndex);
      revisionStartIndex = revisionEndIndex;
    }
    this.#eventWindow.append(events, batch.revision);
    this.#wakeWaitingWatchers(oldRevision);
  }

  #onBatchWithoutPrevious(revision: Revision): void {
    this.#prevKvAvailableFrom = (revision + 1) as Revision;
    for (const watcher of this.#prevKvWatchers)
      if (watcher.synced && watcher.next <= revision)
        this.#markUnsynced(watcher, (this.revision + 1) as Revision);
  }

  /**
   * Handles an applied batch that was too large for the event feed, and so arrived without its events.
   * Watchers of unaffected keys stay synced.
   *
   * @param changedPrefixes Every key that the batch changed starts with one of these prefixes.
   */
  skipLarge(batch: Omit<FeedBatch, "events">, changedPrefixes: readonly Uint8Array[]): void {
    this.skipTo(batch.prevRevision);
    this.#advanceWithoutEvents(batch.revision, new KeyPrefixes(changedPrefixes));
    this.#onCompacted(batch.compactRevision);
  }

  /**
   * Handles an applied batch that arrived without events, because the fan-out had no watchers at that time.
   *
   * A watcher that exists now may have been created after the batch was applied. So it doesn't get the flag
   * `wasSynced`, which allows reading compacted history. With that flag, a watcher that starts at a compacted
   * revision would not be rejected.
   */
  skipUnwatched(batch: Omit<FeedBatch, "events">): void {
    this.skipTo(batch.prevRevision);
    this.#advanceWithoutEvents(batch.revision, undefined, false);
    this.#onCompacted(batch.compactRevision);
  }

  /** Records a gap in the event feed: the events up to `revision` exist, but were not received. */
  skipTo(revision: Revision): void {
    this.#advanceWithoutEvents(revision, undefined);
  }

  /**
   * Advances the hub to `revision` without the events in between. Watchers that may have missed events become
   * unsynced.
   *
   * @param changedPrefixes The prefixes of the changed keys, or `undefined` if any key may have changed.
   */
  #advanceWithoutEvents(
    revision: Revision,
    changedPrefixes: KeyPrefixes | undefined,
    mayReadCompacted = true,
  ): void {
    if (revision <= this.revision) return;
    const firstMissingRevision = (this.revision + 1) as Revision;
    for (const stream of this.#streams.values()) {
      for (const watcher of stream.watchers.values()) {
        // A watcher that starts after the gap misses nothing.
        if (!watcher.synced || watcher.next > revision) continue;
        if (changedPrefixes !== undefined && !watcher.ranges.some((range) => changedPrefixes.overlaps(range)))
          continue;
        watcher.wasSynced = mayReadCompacted;
        this.#markUnsynced(watcher, firstMissingRevision);
      }
    }
    const oldRevision = this.revision;
    this.#eventWindow.restart(revision);
    this.#wakeWaitingWatchers(oldRevision);
  }

  /** Called when the feed reports that everything before `revision` was compacted. */
  compacted(revision: Revision): void {
    this.#onCompacted(revision);
  }

  /**
   * Returns the revision from which the raft node should retain history for this fan-out, despite any
   * compaction. The result changes only after a compaction, so the raft node rarely has to be notified.
   */
  retainFromRevision(): Revision {
    const compactRevision = this.#compactRevision;
    if (this.#releasedCompactRevision === compactRevision) return compactRevision;
    if (this.revision + 1 < compactRevision) return this.#releasedCompactRevision;
    for (const { unsynced } of this.#laggingStreams)
      for (const { wasSynced, next } of unsynced)
        if (wasSynced && next < compactRevision) return this.#releasedCompactRevision;
    this.#elapsedGraceTicks = 0;
    return (this.#releasedCompactRevision = compactRevision);
  }

  /**
   * Counts down the grace period during which compacted history is retained for lagging watchers. Call this
   * method once a second. Without the time limit, one subscriber that doesn't read would delay every later
   * physical compaction.
   */
  tick(): void {
    if (this.retainFromRevision() === this.#compactRevision) return;
    this.#elapsedGraceTicks += 1;
    if (this.#elapsedGraceTicks < GRACE_TICKS) return;
    for (const { unsynced } of this.#laggingStreams)
      for (const watcher of unsynced) watcher.wasSynced = false;
    this.#catchUpAll();
  }

  /**
   * Returns the query for past events that the hub's owner should send to a raft node next, or `undefined` if
   * no watcher needs any.
   */
  nextHistoryQuery(): HistoryQuery | undefined {
    this.#catchUp();
    if (this.#laggingStreams.size === 0) return undefined;
    const waitingWatchers = [...this.#servableWatchers(this.#laggingStreams)].filter(
      (watcher) => !this.#isInWindow(watcher) && (watcher.stream.partialWatcher ?? watcher) === watcher,
    );
    const chosenWatcher = this.#historyScheduler.choose(waitingWatchers);
    if (chosenWatcher === undefined) return undefined;
    const from = { main: chosenWatcher.next, sub: chosenWatcher.sub };
    const watchersAtStart = waitingWatchers.filter(({ next, sub }) => next === from.main && sub === from.sub);
    const withPrevious = watchersAtStart.some(({ spec }) => spec.prevKv);
    const wasSynced = watchersAtStart.some((watcher) => watcher.wasSynced);
    // It isn't known yet at which revision the response will end. So the query includes the keys of every
    // watcher that needs events from `from` or later.
    const widestChunk = { from, next: { main: Infinity as Revision, sub: 0 }, withPrevious };
    const ranges = rangesToRead(waitingWatchers.filter((watcher) => isServedBy(widestChunk, watcher)));
    const roomBytes = chosenWatcher.stream.queue.freeBytes;
    return { from, withPrevious, roomBytes, ...(wasSynced && { wasSynced }), ...(ranges && { ranges }) };
  }

  /**
   * Accepts the response to {@link nextHistoryQuery}. Serves every unsynced watcher for which the chunk has
   * both the next revision and all watched keys.
   */
  history(chunk: HistoryChunk): void {
    const { events, next, skipped = 0 } = chunk;
    this.#historyScheduler.served(events.length + skipped);
    const isCovered = coveredBy(chunk.ranges);
    const coveredWatchers: Watcher[] = [];
    for (const watcher of this.#servableWatchers(this.#laggingStreams)) {
      if (this.#isCompacted(watcher)) continue;
      if (isServedBy(chunk, watcher) && isCovered(watcher)) coveredWatchers.push(watcher);
    }
    if (chunk.from.sub > 0 || next.sub > 0) this.#replayPart(coveredWatchers, events, next);
    else this.#replay(coveredWatchers, events, next.main);
    this.#catchUpAll();
  }

  /** Called when history can't be read because everything before `compactRevision` was compacted. */
  historyCompacted(compactRevision: Revision, query: HistoryQuery): void {
    this.#historyScheduler.served(0);
    // The raft node has not retained the compacted events that these watchers need, so their grace period
    // ends.
    for (const { unsynced } of query.wasSynced ? this.#laggingStreams : [])
      for (const watcher of unsynced) if (watcher.next <= query.from.main) watcher.wasSynced = false;
    this.#onCompacted(compactRevision);
    this.#catchUpAll();
  }

  /**
   * Takes everything that can be delivered now, as one delivery for each watch stream. Large deliveries are
   * taken only until they add up to `largeBytesBudget`.
   */
  takeDeliveries(largeBytesBudget = Infinity): WatchDelivery[] {
    this.#catchUp();
    this.#replayedEventCount = 0;
    return this.#deliveryScheduler.take(largeBytesBudget).map((stream) => this.#takeDelivery(stream));
  }

  /**
   * Returns a delivery that reports up to which revision the watch stream has been sent its events. The
   * delivery includes the queued items, unless they are large. Returns `undefined` if the stream doesn't
   * exist.
   */
  position(id: StreamId): WatchDelivery | undefined {
    const stream = this.#streams.get(id);
    if (stream === undefined) return undefined;
    this.#catchUp();
    // The queued items are large, and must wait for their turn. So repeat the revision that was last
    // reported. With a newer one, the subscriber could skip the queued events.
    if (this.#deliveryScheduler.isLarge(stream))
      return { stream: id, sequence: stream.queue.sequence, items: [], ...stream.reportedPosition };
    this.#deliveryScheduler.delete(stream);
    return this.#takeDelivery(stream);
  }

  #takeDelivery(stream: HubStream): WatchDelivery {
    const items = stream.queue.take();
    const { commands } = stream;
    const { revision } = this;
    const unsyncedWatcherNumbers = Array.from(stream.unsynced, (watcher) => watcher.number);
    stream.reportedPosition = { commands, revision, behind: unsyncedWatcherNumbers };
    return {
      stream: stream.id,
      sequence: stream.queue.sequence,
      commands,
      items,
      revision,
      behind: unsyncedWatcherNumbers,
    };
  }

  #execute(stream: HubStream, command: Exclude<WatchCommand, CreateCommand>): void {
    switch (command.kind) {
      case "cancel": {
        const watcher = stream.watchers.get(command.watcher);
        if (watcher !== undefined) this.#removeWatcher(watcher);
        return;
      }
      case "progress":
        return this.#sendProgressNotification(stream, command.watchers);
      default:
        return assertNever(command);
    }
  }

  /** Creates one watcher for the ranges of all these commands. */
  #createWatcher(stream: HubStream, createCommands: readonly CreateCommand[]): void {
    const command = createCommands[0]!;
    const specs = createCommands.map((create) => create.spec);
    const { spec, seen, nextSub } = command;
    const currentRevision = Math.max(this.revision, seen) as Revision;
    const startRevision = command.next > 0 ? command.next : ((currentRevision + 1) as Revision);
    const watcher = new Watcher(stream, command.watcher, specs, seen, startRevision, nextSub);
    stream.watchers.set(command.watcher, watcher);
    for (const range of watcher.requestedRanges) this.#trackMemory(stream, estimateWatcherBytes(range));
    if (spec.prevKv) this.#prevKvWatchers.add(watcher);
    if (watcher.sub > 0) stream.partialWatcher = watcher;
    const nextSubField = nextSub === undefined ? {} : { nextSub };
    this.#queueItem(stream, {
      kind: "created",
      watcher: command.watcher,
      next: startRevision,
      ...nextSubField,
      revision: currentRevision,
    });
    if (startRevision > currentRevision) return this.#syncedWatchers.addAll(watcher.ranges, watcher);
    watcher.synced = false;
    this.#highestSeenRevision = Math.max(this.#highestSeenRevision, seen) as Revision;
    this.#addUnsynced(watcher);
  }

  #sendProgressNotification(stream: HubStream, requestedWatcherNumbers: readonly WatcherNumber[]): void {
    const watchers =
      requestedWatcherNumbers.length === 0
        ? [...stream.watchers.values()]
        : requestedWatcherNumbers.flatMap((number) => stream.watchers.get(number) ?? []);
    const { revision } = this;
    const upToDateWatchers = watchers.filter((watcher) => watcher.synced && watcher.next <= revision + 1);
    const mayReportProgress =
      requestedWatcherNumbers.length > 0 || upToDateWatchers.length === watchers.length;
    if (upToDateWatchers.length === 0 || !mayReportProgress) return;
    const watcherNumbers =
      requestedWatcherNumbers.length === 0 ? [] : upToDateWatchers.map((watcher) => watcher.number);
    this.#queueItem(stream, { kind: "progress", revision, watchers: watcherNumbers });
  }

  /** Delivers one revision to the synced watchers. */
  #deliverLive(events: readonly WatchEvent[], startIndex: number, endIndex: number): void {
    const firstEvent = events[startIndex]!;
    if (endIndex - startIndex === 1) return this.#deliverEvent(firstEvent);
    const matchedEventsByWatcher = new Map<Watcher, Uint8Array[]>();
    const watchersToGroup: Watcher[] = [];
    for (let index = startIndex; index < endIndex; index += 1)
      this.#match(events[index]!, matchedEventsByWatcher, watchersToGroup);
    if (watchersToGroup.length > 0)
      this.#deliverToGroups(watchersToGroup, events.slice(startIndex, endIndex));
    for (const [watcher, matchedEvents] of matchedEventsByWatcher) {
      if (watcher.stream.queue.isFull) this.#markUnsynced(watcher, firstEvent.main);
      else this.#pushEvents(watcher.stream, [watcher.number], firstEvent.main, matchedEvents);
    }
  }

  /**
   * Delivers one revision with several events. Watchers of a stream that get the same events share one item.
   */
  #deliverToGroups(watchers: readonly Watcher[], events: readonly WatchEvent[]): void {
    const { main: revision } = events[0]!;
    const markGroupUnsynced = (group: ReplayGroup): void =>
      group.watchers.forEach((watcher) => this.#markUnsynced(watcher, revision));
    const send = (group: ReplayGroup, part: ReplayPart): boolean => {
      const { stream } = group.first;
      if (stream.queue.isFull) markGroupUnsynced(group);
      else
        this.#pushEvents(
          stream,
          group.watchers.map(({ number }) => number),
          revision,
          part.events,
        );
      return true;
    };
    // `replay` groups only watchers with the same next revision. So advance all watchers to this revision, to
    // let them share a group regardless of where they started.
    for (const watcher of watchers) watcher.advance(revision);
    replay(watchers, events, Number.POSITIVE_INFINITY, send, markGroupUnsynced);
  }

  #deliverEvent(event: WatchEvent): void {
    const matchedWatchers = new MatchedWatchers(event);
    this.#syncedWatchers.visit(event.key, matchedWatchers.add);
    for (const { stream, watchers, events } of matchedWatchers.groups())
      this.#pushEvents(stream, watchers, event.main, events);
    for (const watcher of matchedWatchers.blocked) this.#markUnsynced(watcher, event.main);
  }

  /**
   * Adds `event` to the matched events of each synced watcher that wants it. A watcher whose stream has many
   * watchers is instead added to `watchersToGroup`, once for each revision.
   */
  #match(
    event: WatchEvent,
    matchedEventsByWatcher: Map<Watcher, Uint8Array[]>,
    watchersToGroup: Watcher[],
  ): void {
    this.#syncedWatchers.visit(event.key, (watcher) => {
      if (watcher.lastMatchedRevision === event.main || !watcher.wants(event)) return;
      if (watcher.stream.watchers.size > WATCHER_GROUPING_THRESHOLD) {
        watcher.lastMatchedRevision = event.main;
        return void watchersToGroup.push(watcher);
      }
      const matchedEvents = matchedEventsByWatcher.get(watcher);
      if (matchedEvents === undefined) matchedEventsByWatcher.set(watcher, [watcher.encodedEvent(event)]);
      else matchedEvents.push(watcher.encodedEvent(event));
    });
  }

  #pushEvents(
    stream: HubStream,
    watchers: readonly WatcherNumber[],
    revision: Revision,
    events: readonly Uint8Array[],
  ): void {
    this.#queueItem(stream, { kind: "events", watchers, revision, next: (revision + 1) as Revision, events });
  }

  /**
   * Ends the watchers whose next revision was compacted, and serves other unsynced watchers from the cache of
   * recent events.
   */
  #catchUp(): void {
    if (this.#streamsToCatchUp.size === 0 && this.#streamsToReplay.size === 0) return;
    for (const stream of this.#streamsToCatchUp) {
      this.#streamsToReplay.add(stream);
      for (const watcher of stream.unsynced) if (this.#isCompacted(watcher)) this.#endCompacted(watcher);
    }
    this.#streamsToCatchUp.clear();
    const { replayEventsMax = Number.POSITIVE_INFINITY } = this.options;
    while (this.#streamsToReplay.size > 0 && this.#replayedEventCount < replayEventsMax)
      this.#replayWindow(replayEventsMax);
  }

  /**
   * Replays up to about `eventsMax` cached events. The replay starts at the next revision of the watcher that
   * the scheduler picks. It also serves all other watchers whose next revision is among the replayed ones.
   */
  #replayWindow(eventsMax: number): void {
    const waitingWatchers = [...this.#servableWatchers(this.#streamsToReplay)].filter((watcher) =>
      this.#isInWindow(watcher),
    );
    this.#streamsToReplay.clear();
    const from = this.#cacheReplayScheduler.choose(waitingWatchers)?.next;
    if (from === undefined) return;
    const { events, next } = this.#eventWindow.readFrom(from, this.#compactRevision, eventsMax);
    const servedWatchers = waitingWatchers.filter(
      (watcher) => watcher.next >= from && (watcher.next < next || next > this.revision),
    );
    this.#replay(servedWatchers, events, next);
    this.#cacheReplayScheduler.served(events.length);
    this.#replayedEventCount += events.length + waitingWatchers.length;
    for (const { synced, stream } of waitingWatchers)
      if (!synced && !stream.queue.isFull) this.#streamsToReplay.add(stream);
  }

  /**
   * Sends past events to unsynced watchers. If a stream is full, its watchers stay at the first revision that
   * was not sent.
   *
   * @param events All events before `next`, starting at the lowest `next` of the watchers.
   */
  #replay(watchers: Iterable<Watcher>, events: readonly WatchEvent[], next: Revision): void {
    const { itemBytesMax } = this.options;
    const servedGroups = replay(
      watchers,
      events,
      itemBytesMax,
      (group, part, isGroupsLastPart) =>
        this.#sendPart(group, part, isGroupsLastPart ? ((next - 1) as Revision) : part.last),
      postpone,
    );
    for (const { watchers: servedWatchers } of servedGroups) {
      for (const watcher of servedWatchers) {
        watcher.advance(next);
        if (watcher.next > this.revision) this.#markSynced(watcher);
      }
    }
  }

  /**
   * Like `#replay`, but for one part of a revision that is too large for one message. `next` is the position
   * after these events, and may lie within the same revision.
   */
  #replayPart(watchers: Iterable<Watcher>, events: readonly WatchEvent[], next: EventPosition): void {
    const { itemBytesMax } = this.options;
    const servedGroups = replay(watchers, events, itemBytesMax, (group, part) =>
      this.#sendRevisionPart(group, part.events, next),
    );
    for (const group of servedGroups) {
      // The revision's last part may have no event for this watcher. If the watcher got earlier parts, it is
      // sent an empty part, so that it learns that the revision is complete.
      const hasIncompleteRevision = group.first.stream.partialWatcher === group.first;
      if (hasIncompleteRevision && next.sub === 0 && !this.#sendRevisionPart(group, [], next)) continue;
      for (const watcher of group.watchers) {
        if (watcher.stream.watchers.get(watcher.number) !== watcher) continue; // the watcher has ended
        watcher.advanceTo(next);
        if (watcher.next > this.revision && next.sub === 0) this.#markSynced(watcher);
      }
    }
  }

  #sendRevisionPart(
    { first, watchers }: ReplayGroup,
    events: readonly Uint8Array[],
    next: EventPosition,
  ): boolean {
    const { stream } = first;
    const { main, sub } = next;
    if (stream.queue.isFull) return false;
    if (sub > 0) {
      if (stream.partialWatcher !== undefined && stream.partialWatcher !== first) return false;
      stream.partialWatcher = first;
      watchers.length = 1; // only one watcher gets parts at a time; the others are served later
    } else if (stream.partialWatcher === first) stream.partialWatcher = undefined;
    const eventsItem = {
      kind: "events",
      watchers: watchers.map(({ number }) => number),
      revision: (main - 1) as Revision,
      next: main,
      ...(sub > 0 ? { nextSub: sub } : {}),
      events,
    } as const;
    for (const outgoingItem of stream.joiner?.join(eventsItem) ?? [eventsItem]) {
      this.#queueItem(stream, outgoingItem);
      if (outgoingItem.kind === "compacted") this.#removeWatcher(stream.watchers.get(outgoingItem.watcher)!);
    }
    return true;
  }

  /**
   * Queues a batch of past events for a group of watchers. If the watch stream's queue is full, postpones the
   * batch and returns false.
   *
   * @param revision After this batch, the group has been sent all its events up to this revision.
   */
  #sendPart(group: ReplayGroup, part: ReplayPart, revision: Revision): boolean {
    const {
      first: { stream },
      watchers,
    } = group;
    if (stream.queue.isFull) {
      postpone(group, part);
      return false;
    }
    this.#queueItem(stream, {
      kind: "events",
      watchers: watchers.map(({ number }) => number),
      revision,
      next: (part.last + 1) as Revision,
      events: part.events,
    });
    return true;
  }

  #onCompacted(compactRevision: Revision): void {
    if (compactRevision <= this.#compactRevision) return;
    this.#compactRevision = compactRevision;
    const needsCompactedEvents = ({ unsynced }: HubStream): boolean =>
      [...unsynced].some(({ wasSynced }) => wasSynced);
    if (![...this.#laggingStreams].some(needsCompactedEvents)) this.#eventWindow.dropBefore(compactRevision);
    this.#catchUpAll();
  }

  #catchUpAll(): void {
    for (const stream of this.#laggingStreams) this.#streamsToCatchUp.add(stream);
  }

  /**
   * Schedules a catch-up after the event feed has advanced. This is for watchers whose subscriber had already
   * seen a newer revision than the feed: they wait until the feed reaches that revision.
   *
   * @param oldRevision The hub's revision before the feed advanced.
   */
  #wakeWaitingWatchers(oldRevision: Revision): void {
    if (this.#highestSeenRevision > oldRevision) this.#catchUpAll();
  }

  /**
   * Yields the unsynced watchers that can be served now: their stream's queue has space, and the event feed
   * has reached the revision that their subscriber had seen.
   */
  *#servableWatchers(streams: Iterable<HubStream>): Iterable<Watcher> {
    const { revision } = this;
    for (const { queue, unsynced } of streams) {
      if (queue.isFull) continue;
      for (const watcher of unsynced) if (watcher.seen <= revision) yield watcher;
    }
  }

  /**
   * True if the watcher can be served from the cache of recent events. The cache is read in complete
   * revisions, so it can't serve a watcher that is in the middle of a revision.
   */
  #isInWindow({ next, sub, spec }: Watcher): boolean {
    return (
      next >= this.#eventWindow.start && sub === 0 && (!spec.prevKv || next >= this.#prevKvAvailableFrom)
    );
  }

  #isCompacted(watcher: Watcher): boolean {
    return watcher.next < this.#compactRevision && !watcher.wasSynced;
  }

  #endCompacted(watcher: Watcher): void {
    this.#removeWatcher(watcher);
    this.#queueItem(watcher.stream, {
      kind: "compacted",
      watcher: watcher.number,
      compactRevision: this.#compactRevision,
    });
  }

  #markUnsynced(watcher: Watcher, next: Revision): void {
    invariant(watcher.synced, "only a synced watcher becomes unsynced");
    this.#syncedWatchers.deleteAll(watcher.ranges, watcher);
    watcher.synced = false;
    watcher.advance(next);
    this.#addUnsynced(watcher);
  }

  #addUnsynced(watcher: Watcher): void {
    const { stream } = watcher;
    stream.unsynced.add(watcher);
    this.#laggingStreams.add(stream);
    this.#streamsToCatchUp.add(stream);
  }

  #markSynced(watcher: Watcher): void {
    invariant(watcher.next > this.revision, "a watcher is synced only when it has been sent every event");
    this.#removeUnsynced(watcher);
    watcher.synced = true;
    watcher.wasSynced = false;
    this.#syncedWatchers.addAll(watcher.ranges, watcher);
  }

  #removeUnsynced(watcher: Watcher): void {
    const { stream } = watcher;
    stream.unsynced.delete(watcher);
    if (stream.unsynced.size > 0) return;
    this.#laggingStreams.delete(stream);
    this.#streamsToCatchUp.delete(stream);
    this.#streamsToReplay.delete(stream);
  }

  #removeWatcher(watcher: Watcher): void {
    if (watcher.synced) this.#syncedWatchers.deleteAll(watcher.ranges, watcher);
    else this.#removeUnsynced(watcher);
    const { stream, number } = watcher;
    if (stream.watchers.delete(number))
      for (const range of watcher.requestedRanges) this.#trackMemory(stream, -estimateWatcherBytes(range));
    this.#prevKvWatchers.delete(watcher);
    if (stream.partialWatcher === watcher) stream.partialWatcher = undefined;
    stream.joiner?.forget(number);
  }

  #trackMemory(stream: HubStream, bytes: number): void {
    stream.bytes += bytes;
    this.memory?.charge(stream.flow, bytes);
  }

  #queueItem(stream: HubStream, item: WatchDelivery["items"][number]): void {
    stream.queue.push(item);
    this.#deliveryScheduler.add(stream);
  }
}

/**
 * Postpones a batch of past events: the group's watchers are served again later, starting at the batch's
 * first revision.
 */
function postpone({ watchers }: ReplayGroup, part: ReplayPart): void {
  for (const watcher of watchers) watcher.advance(part.first);
}

/**
 * True if the history chunk contains the next events that the watcher needs, with previous key-values if it
 * wants them. Doesn't check the key ranges.
 */
function isServedBy(
  { from, next, withPrevious }: Pick<HistoryChunk, "from" | "next" | "withPrevious">,
  watcher: Watcher,
): boolean {
  if (watcher.spec.prevKv && !withPrevious) return false;
  if (watcher.sub > 0 || from.sub > 0) return watcher.next === from.main && watcher.sub === from.sub;
  const lastRevision = next.sub > 0 ? next.main : next.main - 1;
  return watcher.next >= from.main && watcher.next <= lastRevision;
}
