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

/** The largest write at the edge of the reserve. Deeper in it, the limit falls steeply. */
const RESERVE_WRITE_BYTES = 2 * 1024 * 1024;
/** The limit never falls below this size, unless that is more than this part of the free space. */
const TINY = { bytes: 1024, partMax: 1 / 256 };
/** With less than this part of the reserve left, the first refusals were not enough. */
const SHRINKING_DEPTH = 0.8;
/** Shorter times would forget a client between two of its bursts. */
const RECENT_MS_MIN = 10_000;
/** The leader reports only large changes. So an answered write is pending until the leader's report, but no longer than this. */
const UNCOUNTED_MS_MAX = 1000;
/** A write that is smaller than this part of the free space can't matter in that time. */
const UNCOUNTED_PART_MIN = 2 ** -16;
/** With less free space, a few batches of writes with `ignore_value` could fill the store. */
const NEARLY_FULL_BYTES = 512 * 1024 * 1024;
const RETRY_MS_MIN = 100;
/** With depth 2, each resource of Kubernetes has its own prefix. */
const PREFIX_DEPTH = 2;

/**
 * In the mode "space", refuses those who would fill the store with history that is too young to be compacted. So the alarm NOSPACE,
 * which stops everybody, is not raised.
 */
export class HistoryGuard {
  readonly #recent = new RecentWrites();
  /** The same for the hosts of clients without a user. */
  readonly #recentOfHosts = new RecentWrites();
  readonly #prefixes = new PrefixNames(PREFIX_DEPTH);
  /** The space for the writes that the leader's figures lack: those on their way, and those in `#uncountedWrites`. */
  #pendingBytes = 0;
  /** Answered writes, oldest first. An answer is faster than the leader's notice. */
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
    // Nobody is counted until history takes half of its space.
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

/** A host may run many programs, so each of its services or connections is blamed on its own. A user has no host. */
function writerOf([whole, part]: Share): readonly [client: string, host?: string] {
  return isUser(whole) ? [whole] : [part, whole];
}

/**
 * Decides who is refused once the reserve is reached.
 *
 * @param depth The part of the reserve that would be left.
 */
function isLargeWriter(written: Written, bytes: number, leftBytes: number, depth: number): boolean {
  if (written.prefixBytes + bytes > leftBytes) return true;
  // The reserve goes on shrinking if a client spreads its writes over many prefixes.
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
