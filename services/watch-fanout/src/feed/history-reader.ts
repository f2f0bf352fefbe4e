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
 * The bounds of a read's timeout. It grows while the same node fails, because a chunk may need longer on a
 * slow link.
 */
const READ_TIMEOUT_MS = { min: 2000, max: 60_000 };

/**
 * How many empty reads the home member gets to catch up, which is about five seconds. Reads are counted, not
 * time, because this process may have been paused.
 */
const EMPTY_HOME_READS_MAX = 50;

/**
 * How long the home member is avoided: for the revisions that it has lacked, and for all revisions after a
 * failure.
 */
const AVOID_HOME_MS = { lacking: 1000, failed: 30_000 };

type Compacted = HistoryQuery & { readonly compactRevision: Revision };

export interface HistoryMessage {
  readonly kind: "history";
  /** The events, or the first revision that is not compacted. */
  readonly read: (HistoryChunk & AuthStamp) | Compacted;
}

export interface HistoryReaderDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly follower: FeedFollower;
  /** The member of this process, which keeps compacted history for the watchers here. */
  readonly homeMember?: MemberId | undefined;
  readonly fanout: ActorRef<HistoryMessage>;
  readonly nextQuery: () => HistoryQuery | undefined;
  /** The trace of a watcher that waits for history, if one is traced. */
  readonly trace: () => TraceContext | undefined;
}

/**
 * Reads history one chunk at a time, while a watcher needs it. It reads from the home member as far as that
 * has the revisions, because its responses stay in the process, and otherwise from the followed node.
 *
 * Watchers that were synced begin with the followed node, which has announced their events. If that node has
 * compacted them, the home member is tried.
 */
export class HistoryReader {
  readonly #requests: HistoryRequests;
  #lastRead: { readonly member: MemberId; readonly tookMs: number } | undefined;
  /** The "compacted" response of the followed node. Set while the read is repeated at the home member. */
  #compacted: Compacted | undefined;
  #emptyHomeReads = 0;
  /** Revisions from `from` on are read from the followed node until this time. */
  #homeMissing = { from: 0, until: -Infinity };
  /** Set while the running read goes to the home member in place of the followed node. */
  #isHomeFirst = false;

  constructor(
    /** Bytes of events that one read requests. Up to twice as many, if the stream's queue can take them. */
    private readonly chunkBytes: number,
    private readonly dependencies: HistoryReaderDependencies,
  ) {
    const { transport, subjects, clock } = dependencies;
    this.#requests = new HistoryRequests(transport, subjects, clock, () => this.readNext());
  }

  /** Starts the next read, if history is needed and none is running. */
  readNext(): void {
    const { follower, homeMember, clock } = this.dependencies;
    const defaultMember = this.#compacted === undefined ? follower.followed : homeMember;
    this.#requests.cancelUnlessAt(this.#isHomeFirst ? homeMember : defaultMember);
    if (!this.#requests.isReady) return;
    const query = this.dependencies.nextQuery();
    if (query === undefined) {
      this.#compacted = undefined;
      this.#emptyHomeReads = 0;
      return;
    }

    if (defaultMember === undefined) return this.#requests.pause();
    const member = this.#mayTryHomeFirst(query) ? homeMember! : defaultMember;
    this.#isHomeFirst = member !== defaultMember;
    const sentAt = clock.now();
    const lastMs = this.#lastRead?.member === member ? this.#lastRead.tookMs : 0;
    const timeoutMs = Math.min(READ_TIMEOUT_MS.max, Math.max(READ_TIMEOUT_MS.min, 2 * lastMs));
    const options = { timeoutMs, headers: traceHeaders(this.dependencies.trace()) };
    const bytesMax = Math.max(this.chunkBytes, Math.min(2 * this.chunkBytes, query.roomBytes ?? 0));
    this.#requests.send(member, { ...query, bytesMax }, options, (response) => {
      this.#lastRead = { member, tookMs: clock.now() - sentAt };
      if (this.#isHomeFirst && !this.#acceptHomeResponse(query, response)) return this.readNext();
      const homeMayRetain = query.wasSynced === true && homeMember !== undefined && member !== homeMember;
      const earlierCompacted = this.#compacted;
      this.#compacted =
        homeMayRetain && response?.kind === "compacted"
          ? { ...query, compactRevision: response.compactRevision }
          : undefined;
      if (this.#compacted !== undefined) return this.readNext();
      const isRefused = response === undefined && this.#lastRead.tookMs < timeoutMs;
      const isEmpty = response?.kind === "events" && !isAfter(response.next, query.from);
      if (earlierCompacted !== undefined && this.#givesUpOnHome(isRefused, isEmpty))
        return this.dependencies.fanout.tell({ kind: "history", read: earlierCompacted });
      // A response from another position would repeat events.
      if (response === undefined || (response.kind === "events" && response.fromSub !== query.from.sub)) {
        follower.checkNode(member);
        return this.#requests.pause();
      }
      const read =
        response.kind === "compacted"
          ? { ...query, compactRevision: response.compactRevision }
          : {
              ...query,
              next: response.next,
              events: response.events,
              skipped: response.skipped,
              authVersion: response.authVersion,
            };
      this.dependencies.fanout.tell({ kind: "history", read });
      if ("next" in read && !isAfter(read.next, query.from)) this.#requests.pause(); // the node lags
    });
  }

  #mayTryHomeFirst({ from, wasSynced }: HistoryQuery): boolean {
    const { homeMember, clock } = this.dependencies;
    if (homeMember === undefined || wasSynced === true) return false;
    return from.main < this.#homeMissing.from || clock.now() >= this.#homeMissing.until;
  }

  /** Records which revisions the home member lacks, and returns whether its response makes progress. */
  #acceptHomeResponse({ from }: HistoryQuery, response: HistoryResponse | undefined): boolean {
    const now = this.dependencies.clock.now();
    if (response?.kind === "compacted") return true;
    if (response?.fromSub !== from.sub) {
      this.#homeMissing = { from: 0, until: now + AVOID_HOME_MS.failed };
      return false;
    }
    if (response.next.main > response.revision)
      this.#homeMissing = { from: response.revision + 1, until: now + AVOID_HOME_MS.lacking };
    return isAfter(response.next, from);
  }

  /**
   * Whether to stop waiting for the home member. It may not serve, as in repair mode, or may be cut off, and
   * the watchers must not wait for it without end.
   */
  #givesUpOnHome(isRefused: boolean, isEmpty: boolean): boolean {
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
