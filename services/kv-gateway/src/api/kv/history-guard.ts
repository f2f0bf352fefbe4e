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
 * The maximum size of a write at the moment when the store's free space has shrunk to the reserve (the space
 * kept for clients that write little). The limit falls steeply as the reserve is used up.
 */
const WRITE_BYTES_MAX_AT_RESERVE = 2 * 1024 * 1024;
/**
 * The lower bound of the size limit for a write. It is the smaller of `bytes` and `fractionMax` times the
 * free space.
 */
const WRITE_LIMIT_FLOOR = { bytes: 1024, fractionMax: 1 / 256 };
/**
 * When less than this fraction of the reserved space is left, the guard becomes stricter. It then also
 * refuses clients that spread heavy writes over many prefixes or connections.
 */
const SECOND_STAGE_RESERVE_FRACTION = 0.8;
/**
 * The minimum period for which a client's writes are remembered. With a shorter period, the guard would
 * forget a client between two bursts of writes.
 */
const RECENT_WRITES_PERIOD_MS_MIN = 10_000;
/**
 * The maximum time for which a completed write is subtracted from the free space that the leader last
 * reported. Normally the leader's next report ends this. But the leader sends a new report only after a large
 * change, so that report may never come.
 */
const UNREPORTED_WRITE_MS_MAX = 1000;
/**
 * A write that is smaller than this fraction of the free space is too small to matter. It is removed from the
 * pending bytes as soon as it completes, without waiting for the leader's next space report.
 */
const TRACKED_WRITE_FRACTION_MIN = 2 ** -16;
/**
 * With less free space than this, the store counts as nearly full: a few batches of puts with `ignore_value`,
 * which rewrite existing values, could fill it.
 */
const NEARLY_FULL_BYTES = 512 * 1024 * 1024;
/** The shortest retry delay that is suggested to a refused client. */
const RETRY_MS_MIN = 100;
/**
 * How many path segments of a key make its prefix. With 2, each resource of Kubernetes has its own prefix.
 */
const PREFIX_DEPTH = 2;

/** Checks each write that may add data against the free space that the leader has last reported. */
export class HistoryGuard {
  readonly #recentWritesByClient = new RecentWrites();
  /** The recent writes by host. Only clients without a user are counted here. */
  readonly #recentWritesByHost = new RecentWrites();
  readonly #prefixNames = new PrefixNames(PREFIX_DEPTH);
  /**
   * The estimated bytes of the writes that this gateway has admitted, but that the leader's last report of
   * the free space doesn't include yet. These are the writes in flight, and those in `#unreportedWrites`.
   */
  #pendingBytes = 0;
  /**
   * The completed writes that the leader's last report of the free space doesn't include yet, oldest first. A
   * write's response arrives before the report that includes the write.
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
   * Checks a write that may add data, and returns the failure if the write is refused. The caller must call
   * {@link ended} when the write has ended.
   */
  checkWrite(call: RoutedCall, context: CallContext): RequestFailure | undefined {
    const { storeSpace: space } = this.routing.tracker;
    if (space === undefined) return undefined;
    // The store is already full. But the worker of a work queue may flag a write as allowed to exceed the
    // storage quota by a small margin. Such a write is let through here, and the leader enforces the margin.
    if (space.freeBytes === 0 && hasQuotaMarginFlag(call.bytes)) return undefined;
    this.#forgetReportedWrites(space, call.startedAt);
    const writeBytes = estimateStoredBytes(call.bytes.length);
    const historyBytes = space.historyBytes + this.#pendingBytes;
    const reserveBytes = reservedStoreBytes(space);
    // The leader itself refuses writes that would use the second half of the reserve. So the pending writes
    // can't reduce the free space below half of the reserve.
    const freeBytesAfterWrite =
      Math.max(space.freeBytes - this.#pendingBytes, Math.min(space.freeBytes, reserveBytes / 2)) -
      writeBytes;
    // Writes are tracked per client only once the history is larger than the remaining free space.
    if (historyBytes > freeBytesAfterWrite) {
      const [client, host] = writerNames(flowOfCall(context));
      const prefix = this.#prefixNames.nameOf(call.key);
      const periodMs = Math.max(RECENT_WRITES_PERIOD_MS_MIN, space.keptMs);
      this.#recentWritesByClient.rotateIfDue(call.startedAt, periodMs);
      this.#recentWritesByHost.rotateIfDue(call.startedAt, periodMs);
      /**
       * The fraction of the reserved space that would be left after this write. 1 or more means that the
       * reserve is untouched.
       */
      const reserveFraction = freeBytesAfterWrite / reserveBytes;
      if (reserveFraction < 1 && wouldCompactionHelp(historyBytes, space.quotaBytes)) {
        const isHeavyWriter =
          isLargeWriter(
            this.#recentWritesByClient.totalsFor(client, prefix),
            writeBytes,
            freeBytesAfterWrite,
            reserveFraction,
          ) ||
          (host !== undefined &&
            isPartOfFlood(
              this.#recentWritesByHost.totalsFor(host, prefix),
              writeBytes,
              freeBytesAfterWrite,
              reserveFraction,
            ));
        if (isHeavyWriter || isTooLarge(writeBytes, freeBytesAfterWrite, reserveFraction))
          return this.#refuseWrite(space, prefix, isHeavyWriter);
      }
      this.#recentWritesByClient.add(client, prefix, writeBytes);
      if (host !== undefined) this.#recentWritesByHost.add(host, prefix, writeBytes);
    }
    call.pendingBytes = writeBytes;
    this.#pendingBytes += writeBytes;
    return undefined;
  }

  ended({ pendingBytes: bytes }: RoutedCall, outcome: CallOutcome | undefined): void {
    if (bytes === 0) return;
    const { tracker, newestSeen } = this.routing;
    if (
      outcome?.kind === "ok" &&
      bytes > TRACKED_WRITE_FRACTION_MIN * (tracker.storeSpace?.freeBytes ?? Infinity)
    )
      this.#unreportedWrites.push({ bytes, revision: newestSeen.revision, completedAt: this.clock.now() });
    else this.#pendingBytes -= bytes;
  }

  /**
   * Accounts for the existing values that a write with `ignore_value` has stored again. The size of the
   * request didn't include them.
   */
  recordRewrittenValues(call: RoutedCall): void {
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
    const prefix = this.#prefixNames.nameOf(call.key);
    this.#recentWritesByClient.add(client, prefix, bytes);
    if (host !== undefined) this.#recentWritesByHost.add(host, prefix, bytes);
  }

  #forgetReportedWrites({ revision }: ReportedSpace, now: number): void {
    for (
      let write = this.#unreportedWrites.peek();
      write !== undefined;
      write = this.#unreportedWrites.peek()
    ) {
      if (write.revision > revision && now - write.completedAt < UNREPORTED_WRITE_MS_MAX) return;
      this.#pendingBytes -= write.bytes;
      this.#unreportedWrites.shift();
    }
  }

  #refuseWrite(
    { keptMs, waitMs, since: reportedAt }: ReportedSpace,
    prefix: string,
    isHeavyWriter: boolean,
  ): RequestFailure {
    this.limitReached("history");
    const retryMs = Math.ceil(Math.max(RETRY_MS_MIN, reportedAt + waitMs - this.clock.now()));
    const prefixText = prefix === NO_NAME ? "" : ` under ${prefix}`;
    const retentionText = `history younger than ${durationText(keptMs / 1000)} is not compacted`;
    const reason = isHeavyWriter
      ? `this client writes too much${prefixText}: ${retentionText}, and would fill the store`
      : `the store is nearly full of history, and takes only smaller writes: ${retentionText}`;
    const text = `quorate: ${reason}. Try again in ${durationText(Math.ceil(retryMs / 1000))}`;
    return { ...definiteFailure("too-much-history", text), retryMs };
  }
}

/**
 * Returns the client name and the host name under which a write is counted. An authenticated client is
 * counted by its user name only. Without a user, each service or connection counts as a client, because one
 * host may run many programs. The write is then also counted for the host.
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
  recentWrites: WriteTotals,
  writeBytes: number,
  freeBytesAfterWrite: number,
  reserveFraction: number,
): boolean {
  if (recentWrites.prefixBytes + writeBytes > freeBytesAfterWrite) return true;
  // A client may spread its writes over many prefixes, so that no single prefix is over the limit. Then the
  // client's total is checked. Only its busy prefixes are refused: those with at least half of its average
  // bytes per prefix.
  const isBusyPrefix =
    2 * (recentWrites.prefixBytes + writeBytes) * recentWrites.prefixes >= recentWrites.clientBytes;
  return (
    reserveFraction < SECOND_STAGE_RESERVE_FRACTION &&
    recentWrites.clientBytes > freeBytesAfterWrite &&
    isBusyPrefix
  );
}

/**
 * Whether a write belongs to a flood of writes that one host spreads over many connections. A write of less
 * than half the host's average size is assumed to come from another program on that host.
 */
function isPartOfFlood(
  hostWrites: WriteTotals,
  writeBytes: number,
  freeBytesAfterWrite: number,
  reserveFraction: number,
): boolean {
  const { prefixBytes, prefixWrites } = hostWrites;
  return (
    reserveFraction < SECOND_STAGE_RESERVE_FRACTION &&
    prefixBytes > freeBytesAfterWrite &&
    2 * writeBytes * prefixWrites >= prefixBytes
  );
}

/**
 * Whether a write exceeds the size limit for all clients. This limit protects the reserve when no single
 * heavy writer is found.
 */
function isTooLarge(writeBytes: number, freeBytesAfterWrite: number, reserveFraction: number): boolean {
  return (
    writeBytes >
    Math.max(
      WRITE_BYTES_MAX_AT_RESERVE * reserveFraction ** 6,
      Math.min(WRITE_LIMIT_FLOOR.bytes, WRITE_LIMIT_FLOOR.fractionMax * freeBytesAfterWrite),
    )
  );
}

/**
 * Estimates the space that a write takes in the store. A value of up to 1 KiB is stored twice, under its key
 * and in its history event, until that event is compacted.
 */
function estimateStoredBytes(requestBytes: number): number {
  return requestBytes + Math.min(requestBytes, 1024) + 64;
}
