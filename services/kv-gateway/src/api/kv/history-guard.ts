/**
 * Refuses the clients that would fill the store with history, in the compaction mode "space".
 *
 * That mode never compacts history that is younger than a set time. So a client that rewrites one large value in a loop can fill the store,
 * although the current keys are small. etcd's way is to take all writes until the quota is reached, and then to raise the alarm NOSPACE.
 * That stops the writes of all clients because of one.
 *
 * Instead, the last 15% of the space for history is a *reserve* for the clients that write little. The guard counts what each client has
 * written lately under each prefix. Once the free space has shrunk to the reserve, it refuses more and more writes:
 *
 * 1. First those of a client that has lately written more under the same prefix than is still free.
 * 2. If the space goes on shrinking, also those of a client that spreads such a flood over many prefixes, or of a host that spreads it over
 *    many connections.
 * 3. Whoever the client is, a write above a size limit that falls steeply as the reserve is used up.
 *
 * In the code, `depth` is the part of the reserve that would be left after a write: 1 at the edge of the reserve, and 0 in a full store. If
 * the current keys fill the store and there is little history, the guard refuses nobody: waiting wouldn't help, so NOSPACE is the right
 * answer.
 *
 * The gateway learns the free space from the leader's notices, which are always a little behind. A burst could fill the store between two
 * of them. So the guard subtracts the writes that it has let pass, until a notice includes them. It doesn't know the writes of other
 * gateways. The leader guards the second half of the reserve against their sum.
 */
import { Deque, type Clock } from "@quorate/base";
import { durationText } from "@quorate/inspection";
import { hasMarginMark, isUser, shareOfSender, type Share } from "@quorate/protocol";
import { isHistoryToBlame, reserveBytesOf } from "@quorate/wire";
import type { CallContext } from "../../call/api-method";
import { definite, type RequestFailure } from "../../call/request-failure";
import type { CallOutcome, RoutedCall } from "../../call/routed-call";
import { shareOf } from "../../call/shares";
import type { LimitListener } from "../../middleware/limits/limit-counters";
import { NO_NAME, PrefixNames } from "../../middleware/metrics/prefix-names";
import type { KnownRoom, LeaderTracker } from "../../routing/leader-tracker";
import { RecentWrites, type Written } from "./recent-writes";

/** The size limit for a write when the free space has just shrunk to the reserve. It falls steeply as the reserve is used up. */
const RESERVE_WRITE_BYTES = 2 * 1024 * 1024;
/** The size limit for a write never falls below `bytes`, or below the part `partMax` of the free space if that is less. */
const TINY = { bytes: 1024, partMax: 1 / 256 };
/** With less than this part of the reserve left, the first refusals were not enough. */
const SHRINKING_DEPTH = 0.8;
/** The shortest period for which a client's writes are remembered. A shorter one would forget a client between two of its bursts. */
const RECENT_MS_MIN = 10_000;
/** The leader reports only large changes. So an answered write is pending until the leader's report, but no longer than this. */
const UNCOUNTED_MS_MAX = 1000;
/** A write that is smaller than this part of the free space stops being pending with its response. It is too small to matter. */
const UNCOUNTED_PART_MIN = 2 ** -16;
/** With less free space, a few batches of writes with `ignore_value` could fill the store. */
const NEARLY_FULL_BYTES = 512 * 1024 * 1024;
const RETRY_MS_MIN = 100;
/** With depth 2, each resource of Kubernetes has its own prefix. */
const PREFIX_DEPTH = 2;

/** Checks each write that may add data against the room that the leader has last reported. */
export class HistoryGuard {
  readonly #recent = new RecentWrites();
  /** Like `#recent`, but by host instead of by client. Only clients without a user are counted here. */
  readonly #recentOfHosts = new RecentWrites();
  readonly #prefixes = new PrefixNames(PREFIX_DEPTH);
  /**
   * The estimated bytes of the writes that this gateway has let pass, but that the leader's last report of the free space doesn't include
   * yet. These are the unanswered writes, and those in `#uncountedWrites`.
   */
  #pendingBytes = 0;
  /** The answered writes that the leader's last report doesn't include, oldest first. A response arrives sooner than the next report. */
  readonly #uncountedWrites = new Deque<{
    readonly bytes: number;
    readonly revision: number;
    readonly at: number;
  }>();

  constructor(
    private readonly routing: {
      readonly tracker: Pick<LeaderTracker, "room">;
      readonly newest: { readonly revision: number };
    },
    private readonly clock: Clock,
    private readonly limitReached: LimitListener,
  ) {}

  /** True if a few batches of writes with `ignore_value` could fill the store. */
  get isNearlyFull(): boolean {
    return (this.routing.tracker.room?.freeBytes ?? Infinity) < NEARLY_FULL_BYTES;
  }

  /** Checks a write that may add data. {@link ended} must follow. */
  refusalOf(call: RoutedCall, context: CallContext): RequestFailure | undefined {
    const { room } = this.routing.tracker;
    if (room === undefined) return undefined;
    // The store is full already. The leader decides how far the workers of a queue may go beyond the quota.
    if (room.freeBytes === 0 && hasMarginMark(call.bytes)) return undefined;
    this.#forgetCountedWrites(room, call.startedAt);
    const bytes = storedBytesOf(call.bytes.length);
    const historyBytes = room.historyBytes + this.#pendingBytes;
    const reserveBytes = reserveBytesOf(room);
    // The leader refuses pending writes that would take the second half of the reserve.
    const leftBytes =
      Math.max(room.freeBytes - this.#pendingBytes, Math.min(room.freeBytes, reserveBytes / 2)) - bytes;
    // The writes of each client are counted only once history takes more than half of the space that it may have.
    if (historyBytes > leftBytes) {
      const [client, host] = writerOf(shareOf(context));
      const prefix = this.#prefixes.of(call.key);
      const periodMs = Math.max(RECENT_MS_MIN, room.keptMs);
      this.#recent.age(call.startedAt, periodMs);
      this.#recentOfHosts.age(call.startedAt, periodMs);
      const depth = leftBytes / reserveBytes;
      if (depth < 1 && isHistoryToBlame(historyBytes, room.quotaBytes)) {
        const isToBlame =
          isLargeWriter(this.#recent.of(client, prefix), bytes, leftBytes, depth) ||
          (host !== undefined &&
            isPartOfFlood(this.#recentOfHosts.of(host, prefix), bytes, leftBytes, depth));
        if (isToBlame || isTooLarge(bytes, leftBytes, depth)) return this.#refusal(room, prefix, isToBlame);
      }
      this.#recent.add(client, prefix, bytes);
      if (host !== undefined) this.#recentOfHosts.add(host, prefix, bytes);
    }
    call.pendingBytes = bytes;
    this.#pendingBytes += bytes;
    return undefined;
  }

  ended({ pendingBytes: bytes }: RoutedCall, outcome: CallOutcome | undefined): void {
    if (bytes === 0) return;
    const { tracker, newest } = this.routing;
    if (outcome?.kind === "ok" && bytes > UNCOUNTED_PART_MIN * (tracker.room?.freeBytes ?? Infinity))
      this.#uncountedWrites.push({ bytes, revision: newest.revision, at: this.clock.now() });
    else this.#pendingBytes -= bytes;
  }

  /** Counts the values that a write has stored beyond those of its request. */
  valuesRewritten(call: RoutedCall): void {
    const { room } = this.routing.tracker;
    if (room === undefined) return;
    const { rewrittenBytes: bytes } = call;
    this.#pendingBytes += bytes;
    this.#uncountedWrites.push({ bytes, revision: this.routing.newest.revision, at: this.clock.now() });
    if (room.historyBytes + this.#pendingBytes <= room.freeBytes - this.#pendingBytes) return;
    const [client, host] = writerOf(shareOfSender(call));
    const prefix = this.#prefixes.of(call.key);
    this.#recent.add(client, prefix, bytes);
    if (host !== undefined) this.#recentOfHosts.add(host, prefix, bytes);
  }

  #forgetCountedWrites({ revision }: KnownRoom, now: number): void {
    for (
      let write = this.#uncountedWrites.peek();
      write !== undefined;
      write = this.#uncountedWrites.peek()
    ) {
      if (write.revision > revision && now - write.at < UNCOUNTED_MS_MAX) return;
      this.#pendingBytes -= write.bytes;
      this.#uncountedWrites.shift();
    }
  }

  #refusal({ keptMs, waitMs, since }: KnownRoom, prefix: string, isToBlame: boolean): RequestFailure {
    this.limitReached("history");
    const retryMs = Math.ceil(Math.max(RETRY_MS_MIN, since + waitMs - this.clock.now()));
    const where = prefix === NO_NAME ? "" : ` under ${prefix}`;
    const young = `history younger than ${durationText(keptMs / 1000)} is not compacted`;
    const why = isToBlame
      ? `this client writes too much${where}: ${young}, and would fill the store`
      : `the store is nearly full of history, and takes only smaller writes: ${young}`;
    const text = `quorate: ${why}. Try again in ${durationText(Math.ceil(retryMs / 1000))}`;
    return { ...definite("too-much-history", text), retryMs };
  }
}

/**
 * Returns the names under which a write is counted. A client with a user is counted as that user alone. Otherwise each service or
 * connection is a client, because a host may run many programs, and its host is counted separately.
 */
function writerOf([whole, part]: Share): readonly [client: string, host?: string] {
  return isUser(whole) ? [whole] : [part, whole];
}

/**
 * Whether a client has lately written more than is still free, so that this write is refused.
 *
 * @param depth The part of the reserve that would be left.
 */
function isLargeWriter(written: Written, bytes: number, leftBytes: number, depth: number): boolean {
  if (written.prefixBytes + bytes > leftBytes) return true;
  // A client may spread its writes over many prefixes, so that none stands out. Its total counts then, but it is refused only under the
  // prefixes that get at least half of its average.
  const isUsualPrefix = 2 * (written.prefixBytes + bytes) * written.prefixes >= written.clientBytes;
  return depth < SHRINKING_DEPTH && written.clientBytes > leftBytes && isUsualPrefix;
}

/** A host may spread a flood over many connections. Writes that are much smaller than the flood's are taken to be another program's. */
function isPartOfFlood(ofHost: Written, bytes: number, leftBytes: number, depth: number): boolean {
  const { prefixBytes, prefixWrites } = ofHost;
  return depth < SHRINKING_DEPTH && prefixBytes > leftBytes && 2 * bytes * prefixWrites >= prefixBytes;
}

/** If nobody is found to blame and the reserve goes on shrinking, only the size of a write decides. */
function isTooLarge(bytes: number, leftBytes: number, depth: number): boolean {
  return bytes > Math.max(RESERVE_WRITE_BYTES * depth ** 6, Math.min(TINY.bytes, TINY.partMax * leftBytes));
}

/** A small value is stored twice until its event is compacted. */
function storedBytesOf(requestBytes: number): number {
  return requestBytes + Math.min(requestBytes, 1024) + 64;
}
