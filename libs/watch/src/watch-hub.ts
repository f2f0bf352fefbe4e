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
  /** Bytes of recent events kept in memory for watchers that are a little behind. */
  readonly windowBytesMax: number;
  /** Deliveries to one subscriber that may be unacknowledged. */
  readonly deliveriesMax: number;
  /** An item of past events ends at the end of the revision in which it reaches this size. */
  readonly itemBytesMax: number;
  /** Events from the window that are replayed between two calls of `takeDeliveries`. Default: no limit. */
  readonly replayEventsMax?: number;
  /** Deliveries above this size go through a fair queue. Default: none does. */
  readonly smallDeliveryBytesMax?: number;
}

/**
 * In a stream with more watchers than this, the watchers that get the same events of a revision are grouped
 * first, and share one item.
 */
const GROUPING_THRESHOLD = 32;
/** The memory of a stream without watchers. */
const STREAM_BYTES = 3 * 1024;
/**
 * The grace period, in ticks, in which watchers that were synced before a gap may still read compacted
 * history. A node keeps that history no longer.
 */
export const GRACE_TICKS = 30;
const DEFAULT_FLOW: StreamFlow = ["", ""];

/** All events of the revisions after `prevRevision` up to `revision`. */
export interface FeedBatch {
  readonly prevRevision: Revision;
  readonly revision: Revision;
  readonly compactRevision: Revision;
  readonly events: readonly WatchEvent[];
  /** The events lack their previous key-values. Watchers that need them read these revisions from history. */
  readonly withoutPrevious?: boolean;
}

/** A request for past events from a raft node. */
export interface HistoryQuery {
  readonly from: EventPosition;
  /** Whether a watcher needs previous key-values. */
  readonly withPrevious: boolean;
  /** Set if the node may respond with history that it has retained beyond a compaction. */
  readonly wasSynced?: true;
  /** The keys whose events are needed, in order. Default: all. */
  readonly ranges?: readonly KeyRange[];
  /** The free bytes in the queue of the stream for which the history is read. */
  readonly roomBytes?: number;
}

/**
 * Every event of the query's keys from `from` up to `next`. A chunk that begins or ends within a revision has
 * only events of that revision.
 */
export interface HistoryChunk extends HistoryQuery {
  readonly next: EventPosition;
  readonly events: readonly WatchEvent[];
  /** The work that the node spent on events which it filtered out, counted in events. Default: 0. */
  readonly skipped?: number;
}

/**
 * The streams and watchers of a fan-out. The hub does no I/O: its owner passes events in and takes deliveries
 * out.
 */
export class WatchHub {
  readonly #streams = new Map<StreamId, HubStream>();
  readonly #synced = new WatcherIndex<Watcher>();
  /** Streams with unsynced watchers. */
  readonly #lagging = new Set<HubStream>();
  readonly #pending: DeliveryScheduler;
  readonly #window: EventWindow;
  /**
   * The watchers that need previous key-values. The window has these values from the revision `#previousFrom`
   * on.
   */
  readonly #prevKvWatchers = new Set<Watcher>();
  #previousFrom = 0 as Revision;
  #compactRevision: Revision;
  /**
   * The newest compaction that the feed and all watchers with `wasSynced` have passed. `#graceTicks` counts
   * the ticks since a later one became known.
   */
  #passedCompaction: Revision;
  #graceTicks = 0;
  /** Streams whose unsynced watchers may be servable now. */
  readonly #catchUpDue = new Set<HubStream>();
  /** Streams that may have watchers which the window can serve. */
  readonly #replayDue = new Set<HubStream>();
  /** The work spent on replaying the window since the last `takeDeliveries`, counted in events. */
  #replayedEvents = 0;
  readonly #windowScheduler = new CatchUpScheduler();
  readonly #historyScheduler = new CatchUpScheduler();
  /** The newest revision that a subscriber has seen. Watchers may wait until the feed reaches it. */
  #highestSeen = 0 as Revision;

  constructor(
    private readonly options: WatchHubOptions,
    /** The position at which the feed starts. */
    start: { readonly revision: Revision; readonly compactRevision: Revision },
    /** Is notified when streams and watchers allocate or free memory. */
    private readonly memory?: { charge(flow: StreamFlow, bytes: number): void },
  ) {
    this.#pending = new DeliveryScheduler(options.smallDeliveryBytesMax);
    this.#window = new EventWindow(options.windowBytesMax, start.revision);
    this.#compactRevision = this.#passedCompaction = start.compactRevision;
  }

  /** The newest revision whose events have arrived in the feed, or can be read from history. */
  get revision(): Revision {
    return this.#window.revision;
  }

  get streamCount(): number {
    return this.#streams.size;
  }

  get watcherCount(): number {
    return this.#synced.size + this.unsyncedCount;
  }

  /** Whether the feed should include previous key-values. */
  get wantsPrevious(): boolean {
    return this.#prevKvWatchers.size > 0;
  }

  /** True if the owner should take deliveries again soon, because the window has more for some watchers. */
  get isReplaying(): boolean {
    return this.#replayDue.size > 0;
  }

  get deliveryScheduler(): Readonly<Pick<DeliveryScheduler, "hasLarge" | "takenBytes">> {
    return this.#pending;
  }

  get unsyncedCount(): number {
    let count = 0;
    for (const { unsynced } of this.#lagging) for (const { ranges } of unsynced) count += ranges.length;
    return count;
  }

  has(id: StreamId): boolean {
    return this.#streams.has(id);
  }

  /** Returns the ranges of all watchers of the stream. */
  rangesOf(id: StreamId): readonly KeyRange[] {
    return this.#packedRangesOf(id).map((range) => range.unpacked());
  }

  /** The length of {@link rangesOf}. */
  rangeCountOf(id: StreamId): number {
    return this.#packedRangesOf(id).length;
  }

  #packedRangesOf(id: StreamId): readonly PackedRange[] {
    return [...(this.#streams.get(id)?.watchers.values() ?? [])].flatMap(
      ({ requestedRanges: requested }) => requested,
    );
  }

  /** The number of commands that the stream has carried out. */
  commandCountOf(id: StreamId): number {
    return this.#streams.get(id)?.commands ?? 0;
  }

  /** True if the stream has an unsynced watcher. */
  isBehind(id: StreamId): boolean {
    const stream = this.#streams.get(id);
    return stream !== undefined && stream.unsynced.size > 0;
  }

  /**
   * Opens a stream, unless it is open already.
   *
   * @param windowBytes Bytes that may be unacknowledged.
   * @param takesParts Whether the subscriber accepts large revisions in parts.
   */
  open(id: StreamId, windowBytes: number, takesParts: boolean, flow = DEFAULT_FLOW): void {
    if (this.#streams.has(id)) return;
    const { deliveriesMax } = this.options;
    const stream = new HubStream(id, flow, { windowBytes, deliveriesMax, takesParts });
    this.#streams.set(id, stream);
    this.#trackMemory(stream, STREAM_BYTES);
  }

  close(id: StreamId): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    for (const watcher of stream.watchers.values()) this.#remove(watcher);
    this.#streams.delete(id);
    this.#pending.delete(stream);
    this.#trackMemory(stream, -stream.bytes);
  }

  /** Reports all memory as freed. The hub must not be used afterwards. */
  abandon(): void {
    for (const stream of this.#streams.values()) this.#trackMemory(stream, -stream.bytes);
  }

  /**
   * Carries out `commands`, numbered from `first` on. Skips repeated commands, and all commands after a lost
   * one.
   */
  command(id: StreamId, first: number, commands: readonly WatchCommand[]): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    const merged: CreateCommand[] = [];
    commands.forEach((command, index) => {
      if (first + index !== stream.commands + 1) return;
      stream.commands += 1;
      if (command.kind !== "create") return this.#execute(stream, command);
      merged.push(command);
      if (!mergesWith(command, commands[index + 1])) this.#create(stream, merged.splice(0));
    });
  }

  /** Called when the subscriber has consumed all deliveries up to `sequence`. */
  acknowledge(id: StreamId, sequence: number): void {
    const stream = this.#streams.get(id);
    if (stream?.queue.acknowledge(sequence) === true && stream.unsynced.size > 0)
      this.#catchUpDue.add(stream);
  }

  /**
   * Adds events that a raft node applied. Known revisions are ignored. After a gap, watchers get the missing
   * events from history.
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
    for (let from = 0; from < events.length;) {
      const to = endOfRevision(events, from);
      this.#deliverLive(events, from, to);
      from = to;
    }
    this.#window.append(events, batch.revision);
    this.#wakeWaiting(oldRevision);
  }

  #onBatchWithoutPrevious(revision: Revision): void {
    this.#previousFrom = (revision + 1) as Revision;
    for (const watcher of this.#prevKvWatchers)
      if (watcher.synced && watcher.next <= revision) this.#desync(watcher, (this.revision + 1) as Revision);
  }

  /**
   * Handles a batch that was too large for the feed, and so came without events. Watchers of other keys stay
   * synced.
   *
   * @param changedPrefixes Each changed key starts with one of them.
   */
  skipLarge(batch: Omit<FeedBatch, "events">, changedPrefixes: readonly Uint8Array[]): void {
    this.skipTo(batch.prevRevision);
    this.#skip(batch.revision, new KeyPrefixes(changedPrefixes));
    this.#onCompacted(batch.compactRevision);
  }

  /**
   * Handles a batch that has no events because there were no watchers. It may be older than the watchers
   * created since, so they don't count as synced before it: a watcher that starts at a compacted revision
   * must be rejected.
   */
  skipUnwatched(batch: Omit<FeedBatch, "events">): void {
    this.skipTo(batch.prevRevision);
    this.#skip(batch.revision, undefined, false);
    this.#onCompacted(batch.compactRevision);
  }

  /** Marks a gap in the feed: events up to `revision` exist but were not received. */
  skipTo(revision: Revision): void {
    this.#skip(revision, undefined);
  }

  /**
   * Advances the hub to `revision` without events. The watchers that may have missed some become unsynced.
   *
   * @param changed The prefixes of the changed keys. `undefined`: any key may have changed.
   */
  #skip(revision: Revision, changed: KeyPrefixes | undefined, wasSynced = true): void {
    if (revision <= this.revision) return;
    const firstMissing = (this.revision + 1) as Revision;
    for (const stream of this.#streams.values()) {
      for (const watcher of stream.watchers.values()) {
        // A watcher that starts after the gap misses nothing.
        if (!watcher.synced || watcher.next > revision) continue;
        if (changed !== undefined && !watcher.ranges.some((range) => changed.overlaps(range))) continue;
        watcher.wasSynced = wasSynced;
        this.#desync(watcher, firstMissing);
      }
    }
    const oldRevision = this.revision;
    this.#window.restart(revision);
    this.#wakeWaiting(oldRevision);
  }

  /** Called when the feed reports that everything before `revision` was compacted. */
  compacted(revision: Revision): void {
    this.#onCompacted(revision);
  }

  /**
   * Returns the revision from which a node should retain its history, even if it is compacted. Only
   * compactions move it, so the owner rarely has to notify the node.
   */
  retainFromRevision(): Revision {
    const compactRevision = this.#compactRevision;
    if (this.#passedCompaction === compactRevision) return compactRevision;
    if (this.revision + 1 < compactRevision) return this.#passedCompaction;
    for (const { unsynced } of this.#lagging)
      for (const { wasSynced, next } of unsynced)
        if (wasSynced && next < compactRevision) return this.#passedCompaction;
    this.#graceTicks = 0;
    return (this.#passedCompaction = compactRevision);
  }

  /**
   * Counts down the grace period; call it once a second. Without that limit, one subscriber that doesn't read
   * would delay every later physical compaction.
   */
  tick(): void {
    if (this.retainFromRevision() === this.#compactRevision) return;
    this.#graceTicks += 1;
    if (this.#graceTicks < GRACE_TICKS) return;
    for (const { unsynced } of this.#lagging) for (const watcher of unsynced) watcher.wasSynced = false;
    this.#catchUpAll();
  }

  /** Returns the history that the owner should read next, if a watcher needs some. */
  nextHistoryQuery(): HistoryQuery | undefined {
    this.#catchUp();
    if (this.#lagging.size === 0) return undefined;
    const waiting = [...this.#servableWatchers(this.#lagging)].filter(
      (watcher) => !this.#isInWindow(watcher) && (watcher.stream.partialWatcher ?? watcher) === watcher,
    );
    const chosen = this.#historyScheduler.choose(waiting);
    if (chosen === undefined) return undefined;
    const from = { main: chosen.next, sub: chosen.sub };
    const watchersAtStart = waiting.filter(({ next, sub }) => next === from.main && sub === from.sub);
    const withPrevious = watchersAtStart.some(({ spec }) => spec.prevKv);
    const wasSynced = watchersAtStart.some((watcher) => watcher.wasSynced);
    // The end of the chunk isn't known yet, so it may reach every watcher after its start.
    const widestChunk = { from, next: { main: Infinity as Revision, sub: 0 }, withPrevious };
    const ranges = rangesToRead(waiting.filter((watcher) => isServedBy(widestChunk, watcher)));
    const roomBytes = chosen.stream.queue.freeBytes;
    return { from, withPrevious, roomBytes, ...(wasSynced && { wasSynced }), ...(ranges && { ranges }) };
  }

  /** Takes the response to {@link nextHistoryQuery} and serves every unsynced watcher that it fits. */
  history(chunk: HistoryChunk): void {
    const { events, next, skipped = 0 } = chunk;
    this.#historyScheduler.served(events.length + skipped);
    const isCovered = coveredBy(chunk.ranges);
    const waiting: Watcher[] = [];
    for (const watcher of this.#servableWatchers(this.#lagging)) {
      if (this.#isCompacted(watcher)) continue;
      if (isServedBy(chunk, watcher) && isCovered(watcher)) waiting.push(watcher);
    }
    if (chunk.from.sub > 0 || next.sub > 0) this.#replayPart(waiting, events, next);
    else this.#replay(waiting, events, next.main);
    this.#catchUpAll();
  }

  /** Called when history can't be read because everything before `compactRevision` was compacted. */
  historyCompacted(compactRevision: Revision, query: HistoryQuery): void {
    this.#historyScheduler.served(0);
    // The node has not retained the events of these watchers.
    for (const { unsynced } of query.wasSynced ? this.#lagging : [])
      for (const watcher of unsynced) if (watcher.next <= query.from.main) watcher.wasSynced = false;
    this.#onCompacted(compactRevision);
    this.#catchUpAll();
  }

  /**
   * Takes everything that can be delivered now, with one delivery for each stream. Large ones are taken until
   * they reach `largeBytes`.
   */
  takeDeliveries(largeBytes = Infinity): WatchDelivery[] {
    this.#catchUp();
    this.#replayedEvents = 0;
    return this.#pending.take(largeBytes).map((stream) => this.#delivery(stream));
  }

  /**
   * Returns a delivery with the stream's position, and with waiting items unless they are large. `undefined`:
   * no such stream.
   */
  position(id: StreamId): WatchDelivery | undefined {
    const stream = this.#streams.get(id);
    if (stream === undefined) return undefined;
    this.#catchUp();
    // A newer position would let the subscriber skip the items that are still queued.
    if (this.#pending.isLarge(stream))
      return { stream: id, sequence: stream.queue.sequence, items: [], ...stream.reportedPosition };
    this.#pending.delete(stream);
    return this.#delivery(stream);
  }

  #delivery(stream: HubStream): WatchDelivery {
    const items = stream.queue.take();
    const { commands } = stream;
    const { revision } = this;
    const behind = Array.from(stream.unsynced, (watcher) => watcher.number);
    stream.reportedPosition = { commands, revision, behind };
    return { stream: stream.id, sequence: stream.queue.sequence, commands, items, revision, behind };
  }

  #execute(stream: HubStream, command: Exclude<WatchCommand, CreateCommand>): void {
    switch (command.kind) {
      case "cancel": {
        const watcher = stream.watchers.get(command.watcher);
        if (watcher !== undefined) this.#remove(watcher);
        return;
      }
      case "progress":
        return this.#progress(stream, command.watchers);
      default:
        return assertNever(command);
    }
  }

  /** Creates one watcher for the ranges of all these commands. */
  #create(stream: HubStream, merged: readonly CreateCommand[]): void {
    const command = merged[0]!;
    const specs = merged.map((create) => create.spec);
    const { spec, seen, nextSub } = command;
    const currentRevision = Math.max(this.revision, seen) as Revision;
    const next = command.next > 0 ? command.next : ((currentRevision + 1) as Revision);
    const watcher = new Watcher(stream, command.watcher, specs, seen, next, nextSub);
    stream.watchers.set(command.watcher, watcher);
    for (const range of watcher.requestedRanges) this.#trackMemory(stream, estimateWatcherBytes(range));
    if (spec.prevKv) this.#prevKvWatchers.add(watcher);
    if (watcher.sub > 0) stream.partialWatcher = watcher;
    const sub = nextSub === undefined ? {} : { nextSub };
    this.#push(stream, {
      kind: "created",
      watcher: command.watcher,
      next,
      ...sub,
      revision: currentRevision,
    });
    if (next > currentRevision) return this.#synced.addAll(watcher.ranges, watcher);
    watcher.synced = false;
    this.#highestSeen = Math.max(this.#highestSeen, seen) as Revision;
    this.#addUnsynced(watcher);
  }

  #progress(stream: HubStream, numbers: readonly WatcherNumber[]): void {
    const watchers =
      numbers.length === 0
        ? [...stream.watchers.values()]
        : numbers.flatMap((number) => stream.watchers.get(number) ?? []);
    const { revision } = this;
    const upToDate = watchers.filter((watcher) => watcher.synced && watcher.next <= revision + 1);
    const isComplete = numbers.length > 0 || upToDate.length === watchers.length;
    if (upToDate.length === 0 || !isComplete) return;
    const watcherNumbers = numbers.length === 0 ? [] : upToDate.map((watcher) => watcher.number);
    this.#push(stream, { kind: "progress", revision, watchers: watcherNumbers });
  }

  /** Delivers one revision to the synced watchers. */
  #deliverLive(events: readonly WatchEvent[], from: number, to: number): void {
    const first = events[from]!;
    if (to - from === 1) return this.#deliverEvent(first);
    const matches = new Map<Watcher, Uint8Array[]>();
    const watchersToGroup: Watcher[] = [];
    for (let index = from; index < to; index += 1) this.#match(events[index]!, matches, watchersToGroup);
    if (watchersToGroup.length > 0) this.#deliverShared(watchersToGroup, events.slice(from, to));
    for (const [watcher, matched] of matches) {
      if (watcher.stream.queue.isFull) this.#desync(watcher, first.main);
      else this.#pushEvents(watcher.stream, [watcher.number], first.main, matched);
    }
  }

  /**
   * Delivers one revision with several events. Watchers of a stream that get the same events share one item.
   */
  #deliverShared(watchers: readonly Watcher[], events: readonly WatchEvent[]): void {
    const { main } = events[0]!;
    const desync = (group: ReplayGroup): void =>
      group.watchers.forEach((watcher) => this.#desync(watcher, main));
    const send = (group: ReplayGroup, part: ReplayPart): boolean => {
      const { stream } = group.first;
      if (stream.queue.isFull) desync(group);
      else
        this.#pushEvents(
          stream,
          group.watchers.map(({ number }) => number),
          main,
          part.events,
        );
      return true;
    };
    // Equal positions put them in one group, whenever they started.
    for (const watcher of watchers) watcher.advance(main);
    replay(watchers, events, Number.POSITIVE_INFINITY, send, desync);
  }

  #deliverEvent(event: WatchEvent): void {
    const matched = new MatchedWatchers(event);
    this.#synced.visit(event.key, matched.add);
    for (const { stream, watchers, events } of matched.groups())
      this.#pushEvents(stream, watchers, event.main, events);
    for (const watcher of matched.blocked) this.#desync(watcher, event.main);
  }

  #match(event: WatchEvent, matches: Map<Watcher, Uint8Array[]>, watchersToGroup: Watcher[]): void {
    this.#synced.visit(event.key, (watcher) => {
      if (watcher.lastMatchedRevision === event.main || !watcher.wants(event)) return;
      if (watcher.stream.watchers.size > GROUPING_THRESHOLD) {
        watcher.lastMatchedRevision = event.main;
        return void watchersToGroup.push(watcher);
      }
      const matched = matches.get(watcher);
      if (matched === undefined) matches.set(watcher, [watcher.encodedEvent(event)]);
      else matched.push(watcher.encodedEvent(event));
    });
  }

  #pushEvents(
    stream: HubStream,
    watchers: readonly WatcherNumber[],
    revision: Revision,
    events: readonly Uint8Array[],
  ): void {
    this.#push(stream, { kind: "events", watchers, revision, next: (revision + 1) as Revision, events });
  }

  /** Ends watchers whose next revision was compacted, and serves watchers from the window. */
  #catchUp(): void {
    if (this.#catchUpDue.size === 0 && this.#replayDue.size === 0) return;
    for (const stream of this.#catchUpDue) {
      this.#replayDue.add(stream);
      for (const watcher of stream.unsynced) if (this.#isCompacted(watcher)) this.#endCompacted(watcher);
    }
    this.#catchUpDue.clear();
    const { replayEventsMax = Number.POSITIVE_INFINITY } = this.options;
    while (this.#replayDue.size > 0 && this.#replayedEvents < replayEventsMax)
      this.#replayWindow(replayEventsMax);
  }

  /**
   * Replays a part of the window for the client that the scheduler picks, and for all other watchers whose
   * position is in that part.
   */
  #replayWindow(eventsMax: number): void {
    const waiting = [...this.#servableWatchers(this.#replayDue)].filter((watcher) =>
      this.#isInWindow(watcher),
    );
    this.#replayDue.clear();
    const from = this.#windowScheduler.choose(waiting)?.next;
    if (from === undefined) return;
    const { events, next } = this.#window.readFrom(from, this.#compactRevision, eventsMax);
    const served = waiting.filter(
      (watcher) => watcher.next >= from && (watcher.next < next || next > this.revision),
    );
    this.#replay(served, events, next);
    this.#windowScheduler.served(events.length);
    this.#replayedEvents += events.length + waiting.length;
    for (const { synced, stream } of waiting)
      if (!synced && !stream.queue.isFull) this.#replayDue.add(stream);
  }

  /**
   * Sends past events to unsynced watchers. If a stream is full, its watchers stay at the first revision that
   * was not sent.
   *
   * @param events All events before `next`, starting at the lowest `next` of the watchers.
   */
  #replay(watchers: Iterable<Watcher>, events: readonly WatchEvent[], next: Revision): void {
    const { itemBytesMax } = this.options;
    const served = replay(
      watchers,
      events,
      itemBytesMax,
      (group, part, isLast) => this.#sendPart(group, part, isLast ? ((next - 1) as Revision) : part.last),
      postpone,
    );
    for (const { watchers: upToDate } of served) {
      for (const watcher of upToDate) {
        watcher.advance(next);
        if (watcher.next > this.revision) this.#sync(watcher);
      }
    }
  }

  /** Like `#replay`, for a part of one revision. More events of it may follow from `next` on. */
  #replayPart(watchers: Iterable<Watcher>, events: readonly WatchEvent[], next: EventPosition): void {
    const { itemBytesMax } = this.options;
    const served = replay(watchers, events, itemBytesMax, (group, part) =>
      this.#sendRevisionPart(group, part.events, next),
    );
    for (const group of served) {
      // The last part has no event for this watcher, but it got earlier parts, so it must learn that the
      // revision is complete.
      const isIncomplete = group.first.stream.partialWatcher === group.first;
      if (isIncomplete && next.sub === 0 && !this.#sendRevisionPart(group, [], next)) continue;
      for (const watcher of group.watchers) {
        if (watcher.stream.watchers.get(watcher.number) !== watcher) continue; // it has ended
        watcher.advanceTo(next);
        if (watcher.next > this.revision && next.sub === 0) this.#sync(watcher);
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
      watchers.length = 1; // the others are served later
    } else if (stream.partialWatcher === first) stream.partialWatcher = undefined;
    const item = {
      kind: "events",
      watchers: watchers.map(({ number }) => number),
      revision: (main - 1) as Revision,
      next: main,
      ...(sub > 0 ? { nextSub: sub } : {}),
      events,
    } as const;
    for (const joined of stream.joiner?.join(item) ?? [item]) {
      this.#push(stream, joined);
      if (joined.kind === "compacted") this.#remove(stream.watchers.get(joined.watcher)!);
    }
    return true;
  }

  /**
   * Queues a part for a group, or postpones it if the stream is full.
   *
   * @param revision With this part, the group has all its events up to this revision.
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
    this.#push(stream, {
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
    if (![...this.#lagging].some(needsCompactedEvents)) this.#window.dropBefore(compactRevision);
    this.#catchUpAll();
  }

  #catchUpAll(): void {
    for (const stream of this.#lagging) this.#catchUpDue.add(stream);
  }

  /**
   * Serves watchers that wait for the feed to reach the revision their subscriber had seen.
   *
   * @param oldRevision The feed's old revision.
   */
  #wakeWaiting(oldRevision: Revision): void {
    if (this.#highestSeen > oldRevision) this.#catchUpAll();
  }

  /** Yields the unsynced watchers whose stream isn't full and whose `seen` revision the feed has reached. */
  *#servableWatchers(streams: Iterable<HubStream>): Iterable<Watcher> {
    const { revision } = this;
    for (const { queue, unsynced } of streams) {
      if (queue.isFull) continue;
      for (const watcher of unsynced) if (watcher.seen <= revision) yield watcher;
    }
  }

  /**
   * Whether the window can serve the watcher. It can't if the watcher is in the middle of a revision, because
   * the window is read in complete revisions.
   */
  #isInWindow({ next, sub, spec }: Watcher): boolean {
    return next >= this.#window.start && sub === 0 && (!spec.prevKv || next >= this.#previousFrom);
  }

  #isCompacted(watcher: Watcher): boolean {
    return watcher.next < this.#compactRevision && !watcher.wasSynced;
  }

  #endCompacted(watcher: Watcher): void {
    this.#remove(watcher);
    this.#push(watcher.stream, {
      kind: "compacted",
      watcher: watcher.number,
      compactRevision: this.#compactRevision,
    });
  }

  #desync(watcher: Watcher, next: Revision): void {
    invariant(watcher.synced, "only a synced watcher becomes unsynced");
    this.#synced.deleteAll(watcher.ranges, watcher);
    watcher.synced = false;
    watcher.advance(next);
    this.#addUnsynced(watcher);
  }

  #addUnsynced(watcher: Watcher): void {
    const { stream } = watcher;
    stream.unsynced.add(watcher);
    this.#lagging.add(stream);
    this.#catchUpDue.add(stream);
  }

  #sync(watcher: Watcher): void {
    invariant(watcher.next > this.revision, "a watcher is synced only when it has been sent every event");
    this.#removeUnsynced(watcher);
    watcher.synced = true;
    watcher.wasSynced = false;
    this.#synced.addAll(watcher.ranges, watcher);
  }

  #removeUnsynced(watcher: Watcher): void {
    const { stream } = watcher;
    stream.unsynced.delete(watcher);
    if (stream.unsynced.size > 0) return;
    this.#lagging.delete(stream);
    this.#catchUpDue.delete(stream);
    this.#replayDue.delete(stream);
  }

  #remove(watcher: Watcher): void {
    if (watcher.synced) this.#synced.deleteAll(watcher.ranges, watcher);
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

  #push(stream: HubStream, item: WatchDelivery["items"][number]): void {
    stream.queue.push(item);
    this.#pending.add(stream);
  }
}

/** Postpones a part: its watchers are served again later, from its first revision on. */
function postpone({ watchers }: ReplayGroup, part: ReplayPart): void {
  for (const watcher of watchers) watcher.advance(part.first);
}

/** Whether the chunk has the watcher's position and the fields that it needs. */
function isServedBy(
  { from, next, withPrevious }: Pick<HistoryChunk, "from" | "next" | "withPrevious">,
  watcher: Watcher,
): boolean {
  if (watcher.spec.prevKv && !withPrevious) return false;
  if (watcher.sub > 0 || from.sub > 0) return watcher.next === from.main && watcher.sub === from.sub;
  const last = next.sub > 0 ? next.main : next.main - 1;
  return watcher.next >= from.main && watcher.next <= last;
}
