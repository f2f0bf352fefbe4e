import type { ActorRef, Clock } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { AuthStamp } from "@quorate/protocol";
import { traceHeaders, type TraceContext } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import type { EventPosition, HistoryChunk, HistoryQuery } from "@quorate/watch";
import type { HistoryResponse, Subjects } from "@quorate/wire";
import type { FeedFollower } from "./feed-follower";
import { HistoryRequests } from "./history-requests";
import type { MemberId } from "./node-directory";

/**
 * The minimum and maximum timeout of a history read. The timeout grows while reads from the same node keep
 * timing out, because a chunk may need longer on a slow link.
 */
const READ_TIMEOUT_MS = { min: 2000, max: 60_000 };

/**
 * How many empty responses the member in this process may give before the reader stops waiting for it to
 * catch up. With 100 ms between reads, that is about five seconds. Reads are counted instead of time, because
 * this process may have been paused.
 */
const EMPTY_HOME_READS_MAX = 50;

/**
 * How long history reads avoid the member in this process. If the member hadn't reached some revisions yet,
 * it is avoided for those revisions, for `lacking`. After a failed read it is avoided for all revisions, for
 * `failed`.
 */
const AVOID_HOME_MS = { lacking: 1000, failed: 30_000 };

/** The result of a history query whose revisions have been compacted. */
type CompactedHistoryResult = HistoryQuery & { readonly compactRevision: Revision };

export interface HistoryMessage {
  readonly kind: "history";
  /** The events that were read. If they are compacted, it holds the compact revision instead. */
  readonly read: (HistoryChunk & AuthStamp) | CompactedHistoryResult;
}

export interface HistoryReaderDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly follower: FeedFollower;
  /**
   * The member that runs in this process. It keeps compacted history for as long as this fan-out's watchers
   * need it.
   */
  readonly homeMember?: MemberId | undefined;
  readonly fanout: ActorRef<HistoryMessage>;
  readonly nextQuery: () => HistoryQuery | undefined;
  /** Returns the trace context of a watcher that waits for history, if any such watcher is traced. */
  readonly trace: () => TraceContext | undefined;
}

/**
 * Reads past events one chunk at a time, for as long as a watcher needs them. The reader prefers the home
 * member (the member in this process), because its responses don't cross the network. Revisions that the home
 * member lacks are read from the node whose feed the fan-out follows.
 *
 * For watchers that were synced and then fell behind, the order is reversed. The followed node is asked
 * first, because it has announced their events. If that node has compacted the events, the home member is
 * tried.
 */
export class HistoryReader {
  readonly #requests: HistoryRequests;
  /** Where the previous read went, and how long it took. The next timeout is based on it. */
  #lastRead: { readonly member: MemberId; readonly tookMs: number } | undefined;
  /**
   * The "compacted" response from the node whose feed is followed. It is kept while the read is repeated at
   * the member in this process, which may still have the events.
   */
  #deferredCompactedResult: CompactedHistoryResult | undefined;
  /** The number of consecutive reads for which the member in this process returned no events. */
  #emptyHomeReads = 0;
  /**
   * The revisions that the member in this process is assumed to lack: those starting at `from`. Until the
   * time `until`, they are read from the followed node.
   */
  #homeMemberGap = { from: 0, until: -Infinity };
  /** True while the current read goes to the member in this process instead of the followed node. */
  #isTryingHomeMemberFirst = false;

  constructor(
    /**
     * How many bytes of events one read requests. A read requests up to twice as much if the watch stream's
     * queue has room.
     */
    private readonly chunkBytes: number,
    private readonly dependencies: HistoryReaderDependencies,
  ) {
    const { transport, subjects, clock } = dependencies;
    this.#requests = new HistoryRequests(transport, subjects, clock, () => this.readNext());
  }

  /** Starts the next read, if a watcher needs history and no read is in progress. */
  readNext(): void {
    const { follower, homeMember, clock } = this.dependencies;
    const defaultMember = this.#deferredCompactedResult === undefined ? follower.followed : homeMember;
    this.#requests.cancelUnlessSentTo(this.#isTryingHomeMemberFirst ? homeMember : defaultMember);
    if (!this.#requests.isReady) return;
    const query = this.dependencies.nextQuery();
    if (query === undefined) {
      this.#deferredCompactedResult = undefined;
      this.#emptyHomeReads = 0;
      return;
    }

    if (defaultMember === undefined) return this.#requests.pause();
    const member = this.#mayTryHomeFirst(query) ? homeMember! : defaultMember;
    this.#isTryingHomeMemberFirst = member !== defaultMember;
    const sentAt = clock.now();
    const previousReadMs = this.#lastRead?.member === member ? this.#lastRead.tookMs : 0;
    const timeoutMs = Math.min(READ_TIMEOUT_MS.max, Math.max(READ_TIMEOUT_MS.min, 2 * previousReadMs));
    const options = { timeoutMs, headers: traceHeaders(this.dependencies.trace()) };
    const bytesMax = Math.max(this.chunkBytes, Math.min(2 * this.chunkBytes, query.roomBytes ?? 0));
    this.#requests.send(member, { ...query, bytesMax }, options, (response) => {
      this.#lastRead = { member, tookMs: clock.now() - sentAt };
      if (this.#isTryingHomeMemberFirst && !this.#acceptHomeResponse(query, response)) return this.readNext();
      const mayHomeMemberRetainEvents =
        query.wasSynced === true && homeMember !== undefined && member !== homeMember;
      const earlierCompactedResult = this.#deferredCompactedResult;
      this.#deferredCompactedResult =
        mayHomeMemberRetainEvents && response?.kind === "compacted"
          ? { ...query, compactRevision: response.compactRevision }
          : undefined;
      if (this.#deferredCompactedResult !== undefined) return this.readNext();
      const isRefused = response === undefined && this.#lastRead.tookMs < timeoutMs;
      const isEmpty = response?.kind === "events" && !isAfter(response.next, query.from);
      if (earlierCompactedResult !== undefined && this.#shouldGiveUpOnHomeMember(isRefused, isEmpty))
        return this.dependencies.fanout.tell({ kind: "history", read: earlierCompactedResult });
      // A revision may have several events. Discard a response that starts at another one of them than
      // requested, because it would repeat events.
      if (response === undefined || (response.kind === "events" && response.fromSub !== query.from.sub)) {
        follower.checkNode(member);
        return this.#requests.pause();
      }
      const readResult =
        response.kind === "compacted"
          ? { ...query, compactRevision: response.compactRevision }
          : {
              ...query,
              next: response.next,
              events: response.events,
              skipped: response.skipped,
              authVersion: response.authVersion,
            };
      this.dependencies.fanout.tell({ kind: "history", read: readResult });
      // The response has no new events, so the node is lagging. Wait before the next read.
      if ("next" in readResult && !isAfter(readResult.next, query.from)) this.#requests.pause();
    });
  }

  #mayTryHomeFirst({ from, wasSynced }: HistoryQuery): boolean {
    const { homeMember, clock } = this.dependencies;
    if (homeMember === undefined || wasSynced === true) return false;
    return from.main < this.#homeMemberGap.from || clock.now() >= this.#homeMemberGap.until;
  }

  /**
   * Handles a response from the member in this process: records which revisions that member lacks, and
   * returns whether the response can be used.
   */
  #acceptHomeResponse({ from }: HistoryQuery, response: HistoryResponse | undefined): boolean {
    const now = this.dependencies.clock.now();
    if (response?.kind === "compacted") return true;
    if (response?.fromSub !== from.sub) {
      this.#homeMemberGap = { from: 0, until: now + AVOID_HOME_MS.failed };
      return false;
    }
    if (response.next.main > response.revision)
      this.#homeMemberGap = { from: response.revision + 1, until: now + AVOID_HOME_MS.lacking };
    return isAfter(response.next, from);
  }

  /**
   * Decides whether to stop waiting for the member in this process. That member may not be serving (as in
   * repair mode) or may be cut off, and the watchers must not wait for it forever.
   */
  #shouldGiveUpOnHomeMember(isRefused: boolean, isEmpty: boolean): boolean {
    this.#emptyHomeReads = isEmpty ? this.#emptyHomeReads + 1 : 0;
    return isRefused || this.#emptyHomeReads > EMPTY_HOME_READS_MAX;
  }

  close(): void {
    this.#requests.close();
  }
}

function isAfter(position: EventPosition, other: EventPosition): boolean {
  return position.main > other.main || (position.main === other.main && position.sub > other.sub);
}
