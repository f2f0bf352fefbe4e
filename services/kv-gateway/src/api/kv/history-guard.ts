/**
 * Refuses the clients that would fill the store with history, in the compaction mode "space".
 *
 * That mode never compacts history that is younger than a set time. So a client that rewrites one large value
 * in a loop can fill the store, although the current keys are small. etcd accepts all writes until the quota
 * is reached, and then raises the alarm NOSPACE. That stops the writes of all clients because of one.
 *
 * Instead, the last 15% of the space for history is a *reserve* for the clients that write little. The guard
 * counts what each client has written recently under each prefix. Once the free space has shrunk to the
 * reserve, it refuses more and more writes:
 *
 * 1. First those of a client that has recently written more under the same prefix than is still free.
 * 2. If the space goes on shrinking, also those of a client that spreads such a flood over many prefixes, or
 *    of a host that spreads it over many connections.
 * 3. Whoever the client is, a write above a size limit that falls steeply as the reserve is used up.
 *
 * In the code, `reserveFraction` is the fraction of the reserve that would be left after a write: 1 at the
 * edge of the reserve, and 0 in a full store. If the current keys fill the store and there is little history,
 * the guard refuses nobody: waiting wouldn't help, so NOSPACE is the right response.
 *
 * The gateway learns the free space from the leader's notices, which are always a little behind. A burst
 * could fill the store between two of them. So the guard subtracts the writes that it has admitted, until a
 * notice includes them. It doesn't know the writes of other gateways. The leader guards the second half of
 * the reserve against their sum.
 */
import { Deque, type Clock } from "@quorate/base";
import { durationText } from "@quorate/inspection";
import { hasQuotaMarginFlag, isUser, flowOfSender, type FlowKey } from "@quorate/protocol";
import { wouldCompactionHelp, reservedStoreBytes } from "@quorate/wire";
import type { CallContext } from "../../call/api-method";
import { definiteFailure, type RequestFailure } from "../../call/request-failure";
import type { CallOutcome, RoutedCall } from "../../call/routed-call";
import { flowOfCall } from "../../call/flows";
import type { LimitListener } from "../../middleware/limits/limit-counters";
import { NO_NAME, PrefixNames } from "../../middleware/metrics/prefix-names";
import type { ReportedSpace, LeaderTracker } from "../../routing/leader-tracker";
import { RecentWrites, type WriteTotals } from "./recent-writes";

/**
 * The size limit for a write when the free space has just shrunk to the reserve. It falls steeply as the
 * reserve is used up.
 */
const RESERVE_WRITE_BYTES = 2 * 1024 * 1024;
/**
 * The size limit for a write never falls below `bytes`, or below the fraction `fractionMax` of the free space
 * if that is less.
 */
const WRITE_LIMIT_FLOOR = { bytes: 1024, fractionMax: 1 / 256 };
/**
 * With less than this fraction of the reserve left, the first stage of refusals was not enough, and the
 * second begins.
 */
const SECOND_STAGE_FRACTION = 0.8;
/**
 * The shortest period for which a client's writes are remembered. A shorter one would forget a client between
 * two of its bursts.
 */
const RECENT_MS_MIN = 10_000;
/**
 * How long a completed write stays pending if no report of the leader includes it. The leader reports only
 * large changes.
 */
const UNREPORTED_MS_MAX = 1000;
/**
 * A write that is smaller than this fraction of the free space stops being pending with its response. It is
 * too small to matter.
 */
const UNREPORTED_FRACTION_MIN = 2 ** -16;
/** With less free space, a few batches of writes with `ignore_value` could fill the store. */
const NEARLY_FULL_BYTES = 512 * 1024 * 1024;
const RETRY_MS_MIN = 100;
/**
 * How many path segments of a key make its prefix. With 2, each resource of Kubernetes has its own prefix.
 */
const PREFIX_DEPTH = 2;

/** Checks each write that may add data against the free space that the leader has last reported. */
export class HistoryGuard {
  readonly #recentByClient = new RecentWrites();
  /** The recent writes by host. Only clients without a user are counted here. */
  readonly #recentByHost = new RecentWrites();
  readonly #prefixes = new PrefixNames(PREFIX_DEPTH);
  /**
   * The estimated bytes of the writes that this gateway has admitted, but that the leader's last report of
   * the free space doesn't include yet. These are the writes in flight, and those in `#unreportedWrites`.
   */
  #pendingBytes = 0;
  /**
   * The completed writes that the leader's last report doesn't include, oldest first. A response arrives
   * sooner than the next report.
   */
  readonly #unreportedWrites = new Deque<{
    readonly bytes: number;
    readonly revision: number;
    readonly completedAt: number;
  }>();

  constructor(
    private readonly routing: {
      readonly tracker: Pick<LeaderTracker, "storeSpace">;
      readonly newestSeen: { readonly revision: number };
    },
    private readonly clock: Clock,
    private readonly limitReached: LimitListener,
  ) {}

  /** True if a few batches of writes with `ignore_value` could fill the store. */
  get isNearlyFull(): boolean {
    return (this.routing.tracker.storeSpace?.freeBytes ?? Infinity) < NEARLY_FULL_BYTES;
  }

  /**
   * Checks a write that may add data, and returns the failure if it is refused. {@link ended} must be called
   * afterwards.
   */
  checkWrite(call: RoutedCall, context: CallContext): RequestFailure | undefined {
    const { storeSpace: space } = this.routing.tracker;
    if (space === undefined) return undefined;
    // The store is full already. The leader decides how far the workers of a queue may go beyond the quota.
    if (space.freeBytes === 0 && hasQuotaMarginFlag(call.bytes)) return undefined;
    this.#forgetReportedWrites(space, call.startedAt);
    const bytes = estimateStoredBytes(call.bytes.length);
    const historyBytes = space.historyBytes + this.#pendingBytes;
    const reserveBytes = reservedStoreBytes(space);
    // The leader refuses pending writes that would take the second half of the reserve.
    const remainingBytes =
      Math.max(space.freeBytes - this.#pendingBytes, Math.min(space.freeBytes, reserveBytes / 2)) - bytes;
    // The writes of each client are counted only once history takes more than half of the space that it may
    // have.
    if (historyBytes > remainingBytes) {
      const [client, host] = writerNames(flowOfCall(context));
      const prefix = this.#prefixes.nameOf(call.key);
      const periodMs = Math.max(RECENT_MS_MIN, space.keptMs);
      this.#recentByClient.rotateIfDue(call.startedAt, periodMs);
      this.#recentByHost.rotateIfDue(call.startedAt, periodMs);
      const reserveFraction = remainingBytes / reserveBytes;
      if (reserveFraction < 1 && wouldCompactionHelp(historyBytes, space.quotaBytes)) {
        const isOffender =
          isLargeWriter(
            this.#recentByClient.totalsFor(client, prefix),
            bytes,
            remainingBytes,
            reserveFraction,
          ) ||
          (host !== undefined &&
            isPartOfFlood(
              this.#recentByHost.totalsFor(host, prefix),
              bytes,
              remainingBytes,
              reserveFraction,
            ));
        if (isOffender || isTooLarge(bytes, remainingBytes, reserveFraction))
          return this.#refusal(space, prefix, isOffender);
      }
      this.#recentByClient.add(client, prefix, bytes);
      if (host !== undefined) this.#recentByHost.add(host, prefix, bytes);
    }
    call.pendingBytes = bytes;
    this.#pendingBytes += bytes;
    return undefined;
  }

  ended({ pendingBytes: bytes }: RoutedCall, outcome: CallOutcome | undefined): void {
    if (bytes === 0) return;
    const { tracker, newestSeen } = this.routing;
    if (
      outcome?.kind === "ok" &&
      bytes > UNREPORTED_FRACTION_MIN * (tracker.storeSpace?.freeBytes ?? Infinity)
    )
      this.#unreportedWrites.push({ bytes, revision: newestSeen.revision, completedAt: this.clock.now() });
    else this.#pendingBytes -= bytes;
  }

  /** Counts the values that a write has stored beyond those of its request. */
  valuesRewritten(call: RoutedCall): void {
    const { storeSpace: space } = this.routing.tracker;
    if (space === undefined) return;
    const { rewrittenBytes: bytes } = call;
    this.#pendingBytes += bytes;
    this.#unreportedWrites.push({
      bytes,
      revision: this.routing.newestSeen.revision,
      completedAt: this.clock.now(),
    });
    if (space.historyBytes + this.#pendingBytes <= space.freeBytes - this.#pendingBytes) return;
    const [client, host] = writerNames(flowOfSender(call));
    const prefix = this.#prefixes.nameOf(call.key);
    this.#recentByClient.add(client, prefix, bytes);
    if (host !== undefined) this.#recentByHost.add(host, prefix, bytes);
  }

  #forgetReportedWrites({ revision }: ReportedSpace, now: number): void {
    for (
      let write = this.#unreportedWrites.peek();
      write !== undefined;
      write = this.#unreportedWrites.peek()
    ) {
      if (write.revision > revision && now - write.completedAt < UNREPORTED_MS_MAX) return;
      this.#pendingBytes -= write.bytes;
      this.#unreportedWrites.shift();
    }
  }

  #refusal({ keptMs, waitMs, since }: ReportedSpace, prefix: string, isOffender: boolean): RequestFailure {
    this.limitReached("history");
    const retryMs = Math.ceil(Math.max(RETRY_MS_MIN, since + waitMs - this.clock.now()));
    const where = prefix === NO_NAME ? "" : ` under ${prefix}`;
    const retentionText = `history younger than ${durationText(keptMs / 1000)} is not compacted`;
    const reason = isOffender
      ? `this client writes too much${where}: ${retentionText}, and would fill the store`
      : `the store is nearly full of history, and takes only smaller writes: ${retentionText}`;
    const text = `quorate: ${reason}. Try again in ${durationText(Math.ceil(retryMs / 1000))}`;
    return { ...definiteFailure("too-much-history", text), retryMs };
  }
}

/**
 * Returns the names under which a write is counted. A client with a user is counted as that user alone.
 * Otherwise each service or connection is a client, because a host may run many programs, and its host is
 * counted separately.
 */
function writerNames([userOrHost, connection]: FlowKey): readonly [client: string, host?: string] {
  return isUser(userOrHost) ? [userOrHost] : [connection, userOrHost];
}

/**
 * Whether a client has recently written more than is still free, so that this write is refused.
 *
 * @param reserveFraction The fraction of the reserve that would be left.
 */
function isLargeWriter(
  written: WriteTotals,
  bytes: number,
  remainingBytes: number,
  reserveFraction: number,
): boolean {
  if (written.prefixBytes + bytes > remainingBytes) return true;
  // A client may spread its writes over many prefixes, so that none stands out. Its total counts then, but it
  // is refused only under the prefixes that get at least half of its average.
  const isUsualPrefix = 2 * (written.prefixBytes + bytes) * written.prefixes >= written.clientBytes;
  return reserveFraction < SECOND_STAGE_FRACTION && written.clientBytes > remainingBytes && isUsualPrefix;
}

/**
 * A host may spread a flood over many connections. Writes that are much smaller than the flood's are taken to
 * be another program's.
 */
function isPartOfFlood(
  hostWrites: WriteTotals,
  bytes: number,
  remainingBytes: number,
  reserveFraction: number,
): boolean {
  const { prefixBytes, prefixWrites } = hostWrites;
  return (
    reserveFraction < SECOND_STAGE_FRACTION &&
    prefixBytes > remainingBytes &&
    2 * bytes * prefixWrites >= prefixBytes
  );
}

/**
 * Whether a write exceeds the size limit for all clients. This limit protects the reserve when no single
 * offender is found.
 */
function isTooLarge(bytes: number, remainingBytes: number, reserveFraction: number): boolean {
  return (
    bytes >
    Math.max(
      RESERVE_WRITE_BYTES * reserveFraction ** 6,
      Math.min(WRITE_LIMIT_FLOOR.bytes, WRITE_LIMIT_FLOOR.fractionMax * remainingBytes),
    )
  );
}

/**
 * Estimates the space that a write takes in the store. A small value is stored twice until its event is
 * compacted.
 */
function estimateStoredBytes(requestBytes: number): number {
  return requestBytes + Math.min(requestBytes, 1024) + 64;
}
