/**
 * Matches events to all watchers of a fan-out.
 *
 * Each watcher must get every event of its keys, once and in order. But subscribers read at different speeds, a watcher may start in the
 * past, and the feed of events from the raft-node may have gaps. Waiting for the slowest subscriber would hold up all others. Queueing its
 * events would take memory without a limit.
 *
 * So the hub keeps a position for each watcher, the revision `next`, and reads events again when a watcher needs them. As in etcd, a
 * watcher is *synced* if it has been sent everything, and new events are matched to synced watchers at once. A watcher is *unsynced* if it
 * starts in the past, if its stream had no room for an event, or if the feed had a gap. It is then served from `next` on: from the *window*
 * of recent events in memory, or from history that the owner reads from a raft-node. Clients take turns at both sources. A read of
 * history names the keys of all watchers that it may reach, so the raft-node need not read or send the events of others.
 *
 * For example, a stream is full when revision 100 arrives, so its watcher becomes unsynced with `next` = 100. When the subscriber
 * acknowledges, the feed is at 180, and the window begins at 150. The watcher gets the older revisions from history and the rest from the
 * window, and is synced again.
 *
 * etcd has a third group, the victims, for which it keeps the events that could not be sent. The hub has none, so a slow subscriber takes
 * memory only for its unacknowledged deliveries.
 *
 * A gap is not the fault of the watchers that were synced before it. So a compaction doesn't end them while a raft-node still has their
 * events, and {@link WatchHub.neededFrom} tells which history a node should keep for them.
 *
 * A subscriber may have seen a newer revision than the feed has brought. Its watchers wait until the feed reaches that revision.
 *
 * Events are delivered in whole revisions. Only a revision that is too large for one message is sent in parts, to one watcher of a stream
 * at a time. So a subscriber never keeps more than one incomplete revision.
 */
import { assertNever, invariant } from "@quorate/base";
import type { KeyRange, Revision } from "@quorate/mvcc";
import { CatchUpTurns } from "./catch-up-turns";
import { DeliveryTurns } from "./delivery-turns";
import { coveredBy, rangesToRead } from "./history-ranges";
import { KeyPrefixes } from "./key-prefixes";
import { MatchedWatchers } from "./matched-watchers";
import { mergesWith, type CreateCommand } from "./merged-watchers";
import type { PackedRange } from "./packed-range";
import { EventWindow } from "./event-window";
import { endOfRevision, replay, type Part, type ReplayGroup } from "./replay";
import type {
  EventPosition,
  StreamId,
  StreamShare,
  WatchCommand,
  WatchDelivery,
  WatcherNumber,
  WatchEvent,
} from "./types";
import { hubBytesOf, HubStream, Watcher } from "./watcher";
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
  /** Larger deliveries take turns. Default: none does. */
  readonly smallDeliveryBytesMax?: number;
}

/** In a stream with more watchers, those that get the same events of a revision are found first, and share one item. */
const CROWDED_WATCHERS = 32;
/** The memory of a stream without watchers. */
const STREAM_BYTES = 3 * 1024;
/** Watchers that were synced before a gap get this many ticks to pass a compaction. A node keeps their history no longer. */
export const GRACE_TICKS = 30;
const NO_CLIENT: StreamShare = ["", ""];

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
  /** Set if the node may answer from what it has kept beyond a compaction. */
  readonly wasSynced?: true;
  /** The keys whose events are needed, in order. Default: all. */
  readonly ranges?: readonly KeyRange[];
  /** Bytes that the stream for which it is read can take now. */
  readonly roomBytes?: number;
}

/** Every event of the query's keys from `from` up to `next`. A chunk that begins or ends within a revision has only events of that revision. */
export interface HistoryChunk extends HistoryQuery {
  readonly next: EventPosition;
  readonly events: readonly WatchEvent[];
  /** The node's work for what it has not sent, counted in events. Default: 0. */
  readonly skipped?: number;
}

/** The streams and watchers of a fan-out. The hub does no I/O: its owner passes events in and takes deliveries out. */
export class WatchHub {
  readonly #streams = new Map<StreamId, HubStream>();
  readonly #synced = new WatcherIndex<Watcher>();
  /** Streams with unsynced watchers. */
  readonly #lagging = new Set<HubStream>();
  readonly #pending: DeliveryTurns;
  readonly #window: EventWindow;
  /** The watchers that need previous key-values, and the first revision from which on the window has these. */
  readonly #needPrevious = new Set<Watcher>();
  #previousFrom = 0 as Revision;
  #compactRevision: Revision;
  /** The newest compaction that the feed and all watchers with `wasSynced` have passed, and the ticks since a later one is known. */
  #passedCompaction: Revision;
  #graceTicks = 0;
  /** Streams whose unsynced watchers may be servable now. */
  readonly #catchUpDue = new Set<HubStream>();
  /** Streams that may have watchers which the window can serve. */
  readonly #replayDue = new Set<HubStream>();
  /** The work for the window since the last `takeDeliveries`, counted in events. */
  #replayed = 0;
  readonly #windowTurns = new CatchUpTurns();
  readonly #historyTurns = new CatchUpTurns();
  /** The newest revision that a subscriber has seen. Watchers may wait until the feed reaches it. */
  #highestSeen = 0 as Revision;

  constructor(
    private readonly options: WatchHubOptions,
    /** The position at which the feed starts. */
    at: { readonly revision: Revision; readonly compactRevision: Revision },
    /** Hears of the memory that streams and watchers take and free. */
    private readonly memory?: { count(share: StreamShare, bytes: number): void },
  ) {
    this.#pending = new DeliveryTurns(options.smallDeliveryBytesMax);
    this.#window = new EventWindow(options.windowBytesMax, at.revision);
    this.#compactRevision = this.#passedCompaction = at.compactRevision;
  }

  /** The newest revision whose events the feed has brought, or that can be read from history. */
  get revision(): Revision {
    return this.#window.revision;
  }

  get streamCount(): number {
    return this.#streams.size;
  }

  get watcherCount(): number {
    return this.#synced.size + this.unsyncedCount;
  }

  /** Whether the feed should bring previous key-values. */
  get wantsPrevious(): boolean {
    return this.#needPrevious.size > 0;
  }

  /** True if the owner should take deliveries again soon, because the window has more for some watchers. */
  get isReplaying(): boolean {
    return this.#replayDue.size > 0;
  }

  get deliveryTurns(): Readonly<Pick<DeliveryTurns, "hasLarge" | "takenBytes">> {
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
    return [...(this.#streams.get(id)?.watchers.values() ?? [])].flatMap(({ requested }) => requested);
  }

  /** The number of commands that the stream has carried out. */
  commandsOf(id: StreamId): number {
    return this.#streams.get(id)?.commands ?? 0;
  }

  /** True if the stream has an unsynced watcher. */
  isBehind(id: StreamId): boolean {
    const stream = this.#streams.get(id);
    return stream !== undefined && stream.unsynced.size > 0;
  }

  /**
   * @param windowBytes Bytes that may be unacknowledged.
   * @param takesParts Whether the subscriber accepts large revisions in parts.
   */
  open(id: StreamId, windowBytes: number, takesParts: boolean, share = NO_CLIENT): void {
    if (this.#streams.has(id)) return;
    const { deliveriesMax } = this.options;
    const stream = new HubStream(id, share, { windowBytes, deliveriesMax, takesParts });
    this.#streams.set(id, stream);
    this.#count(stream, STREAM_BYTES);
  }

  close(id: StreamId): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    for (const watcher of stream.watchers.values()) this.#remove(watcher);
    this.#streams.delete(id);
    this.#pending.delete(stream);
    this.#count(stream, -stream.bytes);
  }

  /** Reports all memory as freed. The hub must not be used afterwards. */
  abandon(): void {
    for (const stream of this.#streams.values()) this.#count(stream, -stream.bytes);
  }

  /** Carries out `commands`, numbered from `first` on. Skips repeated commands, and all commands after a lost one. */
  command(id: StreamId, first: number, commands: readonly WatchCommand[]): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    const merged: CreateCommand[] = [];
    commands.forEach((command, at) => {
      if (first + at !== stream.commands + 1) return;
      stream.commands += 1;
      if (command.kind !== "create") return this.#perform(stream, command);
      merged.push(command);
      if (!mergesWith(command, commands[at + 1])) this.#create(stream, merged.splice(0));
    });
  }

  /** Called when the subscriber has consumed all deliveries up to `sequence`. */
  acknowledge(id: StreamId, sequence: number): void {
    const stream = this.#streams.get(id);
    if (stream?.queue.acknowledge(sequence) === true && stream.unsynced.size > 0)
      this.#catchUpDue.add(stream);
  }

  /**
   * Adds events that a raft node applied. Known revisions are ignored. After a gap, watchers get the missing events from
   * history.
   */
  feed(batch: FeedBatch): void {
    this.#compacted(batch.compactRevision);
    if (batch.revision <= this.revision) return;
    if (batch.prevRevision > this.revision) this.skipTo(batch.prevRevision);
    const known = this.revision;
    invariant(
      batch.prevRevision <= known,
      "watchers read a gap in the feed from history before they get what follows it",
    );
    if (batch.withoutPrevious === true) this.#lackPrevious(batch.revision);
    const events = batch.events.filter((event) => event.main > known);
    for (let from = 0; from < events.length;) {
      const to = endOfRevision(events, from);
      this.#deliverLive(events, from, to);
      from = to;
    }
    this.#window.append(events, batch.revision);
    this.#wakeWaiting(known);
  }

  #lackPrevious(revision: Revision): void {
    this.#previousFrom = (revision + 1) as Revision;
    for (const watcher of this.#needPrevious)
      if (watcher.synced && watcher.next <= revision) this.#desync(watcher, (this.revision + 1) as Revision);
  }

  /**
   * Takes a batch that was too large for the feed. Watchers of other keys stay synced.
   *
   * @param changedPrefixes Each changed key starts with one of them.
   */
  skipLarge(batch: Omit<FeedBatch, "events">, changedPrefixes: readonly Uint8Array[]): void {
    this.skipTo(batch.prevRevision);
    this.#skip(batch.revision, new KeyPrefixes(changedPrefixes));
    this.#compacted(batch.compactRevision);
  }

  /**
   * Takes a batch that has no events because there were no watchers. It may be older than the watchers that have come since, so they
   * don't count as synced before it: one that begins at a compacted revision must be refused.
   */
  skipUnwatched(batch: Omit<FeedBatch, "events">): void {
    this.skipTo(batch.prevRevision);
    this.#skip(batch.revision, undefined, false);
    this.#compacted(batch.compactRevision);
  }

  /** Marks a gap in the feed: events up to `revision` exist but were not received. */
  skipTo(revision: Revision): void {
    this.#skip(revision, undefined);
  }

  /** @param changed `undefined`: any key may have changed. */
  #skip(revision: Revision, changed: KeyPrefixes | undefined, wasSynced = true): void {
    if (revision <= this.revision) return;
    const missing = (this.revision + 1) as Revision;
    for (const stream of this.#streams.values()) {
      for (const watcher of stream.watchers.values()) {
        // A watcher that starts after the gap misses nothing.
        if (!watcher.synced || watcher.next > revision) continue;
        if (changed !== undefined && !watcher.ranges.some((range) => changed.overlaps(range))) continue;
        watcher.wasSynced = wasSynced;
        this.#desync(watcher, missing);
      }
    }
    const known = this.revision;
    this.#window.restart(revision);
    this.#wakeWaiting(known);
  }

  /** Called when the feed reports that everything before `revision` was compacted. */
  compacted(revision: Revision): void {
    this.#compacted(revision);
  }

  /**
   * Returns the revision from which a node should keep its history, even if it is compacted. Only compactions move it, so the owner
   * rarely has to tell the node.
   */
  neededFrom(): Revision {
    const compactRevision = this.#compactRevision;
    if (this.#passedCompaction === compactRevision) return compactRevision;
    if (this.revision + 1 < compactRevision) return this.#passedCompaction;
    for (const { unsynced } of this.#lagging)
      for (const { wasSynced, next } of unsynced)
        if (wasSynced && next < compactRevision) return this.#passedCompaction;
    this.#graceTicks = 0;
    return (this.#passedCompaction = compactRevision);
  }

  /** Called once a second. Without a limit, one subscriber that doesn't read would delay every later physical compaction. */
  tick(): void {
    if (this.neededFrom() === this.#compactRevision) return;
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
      (watcher) => !this.#isInWindow(watcher) && (watcher.stream.inParts ?? watcher) === watcher,
    );
    const chosen = this.#historyTurns.choose(waiting);
    if (chosen === undefined) return undefined;
    const from = { main: chosen.next, sub: chosen.sub };
    const there = waiting.filter(({ next, sub }) => next === from.main && sub === from.sub);
    const withPrevious = there.some(({ spec }) => spec.prevKv);
    const wasSynced = there.some((watcher) => watcher.wasSynced);
    // The end of the chunk isn't known yet, so it may reach every watcher after its start.
    const reach = { from, next: { main: Infinity as Revision, sub: 0 }, withPrevious };
    const ranges = rangesToRead(waiting.filter((watcher) => isServedBy(reach, watcher)));
    const roomBytes = chosen.stream.queue.room;
    return { from, withPrevious, roomBytes, ...(wasSynced && { wasSynced }), ...(ranges && { ranges }) };
  }

  /** Takes the response to {@link nextHistoryQuery} and serves every unsynced watcher that it fits. */
  history(chunk: HistoryChunk): void {
    const { events, next, skipped = 0 } = chunk;
    this.#historyTurns.served(events.length + skipped);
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
    this.#historyTurns.served(0);
    // The node has not kept the events of these watchers.
    for (const { unsynced } of query.wasSynced ? this.#lagging : [])
      for (const watcher of unsynced) if (watcher.next <= query.from.main) watcher.wasSynced = false;
    this.#compacted(compactRevision);
    this.#catchUpAll();
  }

  /** Takes everything that can be delivered now, with one delivery for each stream. Large ones are taken until they reach `largeBytes`. */
  takeDeliveries(largeBytes = Infinity): WatchDelivery[] {
    this.#catchUp();
    this.#replayed = 0;
    return this.#pending.take(largeBytes).map((stream) => this.#delivery(stream));
  }

  /** Returns a delivery with the stream's position, and with waiting items unless they are large. `undefined`: no such stream. */
  position(id: StreamId): WatchDelivery | undefined {
    const stream = this.#streams.get(id);
    if (stream === undefined) return undefined;
    this.#catchUp();
    // A newer position would let the subscriber skip the items that wait for their turn.
    if (this.#pending.isLarge(stream))
      return { stream: id, sequence: stream.queue.sequence, items: [], ...stream.told };
    this.#pending.delete(stream);
    return this.#delivery(stream);
  }

  #delivery(stream: HubStream): WatchDelivery {
    const items = stream.queue.take();
    const { commands } = stream;
    const { revision } = this;
    const behind = Array.from(stream.unsynced, (watcher) => watcher.number);
    stream.told = { commands, revision, behind };
    return { stream: stream.id, sequence: stream.queue.sequence, commands, items, revision, behind };
  }

  #perform(stream: HubStream, command: Exclude<WatchCommand, CreateCommand>): void {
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
    const specs = merged.map((each) => each.spec);
    const { spec, seen, nextSub } = command;
    const now = Math.max(this.revision, seen) as Revision;
    const next = command.next > 0 ? command.next : ((now + 1) as Revision);
    const watcher = new Watcher(stream, command.watcher, specs, seen, next, nextSub);
    stream.watchers.set(command.watcher, watcher);
    for (const range of watcher.requested) this.#count(stream, hubBytesOf(range));
    if (spec.prevKv) this.#needPrevious.add(watcher);
    if (watcher.sub > 0) stream.inParts = watcher;
    const sub = nextSub === undefined ? {} : { nextSub };
    this.#push(stream, { kind: "created", watcher: command.watcher, next, ...sub, revision: now });
    if (next > now) return this.#synced.addAll(watcher.ranges, watcher);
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
    const named = numbers.length === 0 ? [] : upToDate.map((watcher) => watcher.number);
    this.#push(stream, { kind: "progress", revision, watchers: named });
  }

  /** Delivers one revision to the synced watchers. */
  #deliverLive(events: readonly WatchEvent[], from: number, to: number): void {
    const first = events[from]!;
    if (to - from === 1) return this.#deliverEvent(first);
    const matches = new Map<Watcher, Uint8Array[]>();
    const crowded: Watcher[] = [];
    for (let at = from; at < to; at += 1) this.#match(events[at]!, matches, crowded);
    if (crowded.length > 0) this.#deliverShared(crowded, events.slice(from, to));
    for (const [watcher, matched] of matches) {
      if (watcher.stream.queue.isFull) this.#desync(watcher, first.main);
      else this.#pushEvents(watcher.stream, [watcher.number], first.main, matched);
    }
  }

  /** Delivers one revision with several events. Watchers of a stream that want the same share one item. */
  #deliverShared(watchers: readonly Watcher[], events: readonly WatchEvent[]): void {
    const { main } = events[0]!;
    const desync = (group: ReplayGroup): void => group.watchers.forEach((one) => this.#desync(one, main));
    const send = (group: ReplayGroup, part: Part): boolean => {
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
    for (const watcher of watchers) watcher.advance(main); // so that they are equal, whenever they began
    replay(watchers, events, Number.POSITIVE_INFINITY, send, desync);
  }

  #deliverEvent(event: WatchEvent): void {
    const matched = new MatchedWatchers(event);
    this.#synced.visit(event.key, matched.add);
    for (const { stream, watchers, events } of matched.groups())
      this.#pushEvents(stream, watchers, event.main, events);
    for (const watcher of matched.blocked) this.#desync(watcher, event.main);
  }

  #match(event: WatchEvent, matches: Map<Watcher, Uint8Array[]>, crowded: Watcher[]): void {
    this.#synced.visit(event.key, (watcher) => {
      if (watcher.matchedAt === event.main || !watcher.wants(event)) return;
      if (watcher.stream.watchers.size > CROWDED_WATCHERS) {
        watcher.matchedAt = event.main;
        return void crowded.push(watcher);
      }
      const matched = matches.get(watcher);
      if (matched === undefined) matches.set(watcher, [watcher.bytesOf(event)]);
      else matched.push(watcher.bytesOf(event));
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
    while (this.#replayDue.size > 0 && this.#replayed < replayEventsMax) this.#replayWindow(replayEventsMax);
  }

  /** Replays a part of the window for the client whose turn it is, and for all other watchers that this part fits. */
  #replayWindow(eventsMax: number): void {
    const waiting = [...this.#servableWatchers(this.#replayDue)].filter((one) => this.#isInWindow(one));
    this.#replayDue.clear();
    const from = this.#windowTurns.choose(waiting)?.next;
    if (from === undefined) return;
    const { events, next } = this.#window.from(from, this.#compactRevision, eventsMax);
    const served = waiting.filter((one) => one.next >= from && (one.next < next || next > this.revision));
    this.#replay(served, events, next);
    this.#windowTurns.served(events.length);
    this.#replayed += events.length + waiting.length;
    for (const { synced, stream } of waiting)
      if (!synced && !stream.queue.isFull) this.#replayDue.add(stream);
  }

  /**
   * Sends past events to unsynced watchers. If a stream is full, its watchers stay at the first revision that was not sent.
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
      putOff,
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
      // The last part has no event for this watcher, but it got earlier parts, so it must learn that the revision is complete.
      const isIncomplete = group.first.stream.inParts === group.first;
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
      if (stream.inParts !== undefined && stream.inParts !== first) return false;
      stream.inParts = first;
      watchers.length = 1; // the others are served later
    } else if (stream.inParts === first) stream.inParts = undefined;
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

  /** @param revision With this part, the group has all its events up to here. */
  #sendPart(group: ReplayGroup, part: Part, revision: Revision): boolean {
    const {
      first: { stream },
      watchers,
    } = group;
    if (stream.queue.isFull) {
      putOff(group, part);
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

  #compacted(compactRevision: Revision): void {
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
   * @param known The feed's old revision.
   */
  #wakeWaiting(known: Revision): void {
    if (this.#highestSeen > known) this.#catchUpAll();
  }

  /** Yields unsynced watchers whose stream has room and whose `seen` revision the feed has reached. */
  *#servableWatchers(streams: Iterable<HubStream>): Iterable<Watcher> {
    const { revision } = this;
    for (const { queue, unsynced } of streams) {
      if (queue.isFull) continue;
      for (const watcher of unsynced) if (watcher.seen <= revision) yield watcher;
    }
  }

  /** A watcher that has a part of a revision can't use the window, which starts at whole revisions. */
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
      for (const range of watcher.requested) this.#count(stream, -hubBytesOf(range));
    this.#needPrevious.delete(watcher);
    if (stream.inParts === watcher) stream.inParts = undefined;
    stream.joiner?.forget(number);
  }

  #count(stream: HubStream, bytes: number): void {
    stream.bytes += bytes;
    this.memory?.count(stream.share, bytes);
  }

  #push(stream: HubStream, item: WatchDelivery["items"][number]): void {
    stream.queue.push(item);
    this.#pending.add(stream);
  }
}

/** The watchers are served again from the first revision of the part on. */
function putOff({ watchers }: ReplayGroup, part: Part): void {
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
