import type { ActorRef, Clock } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { Transport } from "@quorate/transport";
import type { HistoryRequest, Subjects } from "@quorate/wire";
import type { UsersResponse } from "../watch-permissions";
import type { MemberId } from "./node-directory";
import { HistoryRequests } from "./history-requests";

const QUERY_TIMEOUT_MS = 1000;

/** A fan-out's query for the cluster's current revision and for its users and roles. */
export interface RevisionQuery {
  /**
   * The sequence number of the newest watch request that is waiting for this query's response, or 0 if no
   * request is waiting.
   */
  readonly requestNumber: number;
  /**
   * False if the query needs no quorum. That is so when the followed node's version of the users and roles is
   * sufficient.
   */
  readonly linearizable: boolean;
}

/**
 * The cluster's revision, users and roles, as read after the watch request with the number `requestNumber`
 * arrived.
 */
export interface RevisionMessage extends UsersResponse {
  readonly kind: "revision";
  readonly revision: Revision;
  /** The number of the newest watch request at the time when the leader was queried. */
  readonly requestNumber: number;
}

export interface RevisionReaderDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  /** Returns the Raft leader, if it is known. */
  readonly leader: () => MemberId | undefined;
  /**
   * Returns the node whose events the fan-out is subscribed to. That node is queried if the leader doesn't
   * respond.
   */
  readonly followed: () => MemberId | undefined;
  readonly fanout: ActorRef<RevisionMessage>;
  readonly nextQuery: () => RevisionQuery | undefined;
}

/**
 * Asks the leader for the store's current revision, and for the users and roles. A watch that starts "now"
 * needs that revision, because the events received by the fan-out may lag behind writes that are already
 * acknowledged. Only one query is in flight at a time, and it serves all watches that were requested before
 * it was sent.
 */
export class RevisionReader {
  readonly #requests: HistoryRequests;
  /** True if the previous query to the leader failed. The next query then goes to the followed node. */
  #hasLeaderFailed = false;

  constructor(private readonly dependencies: RevisionReaderDependencies) {
    const { transport, subjects, clock } = dependencies;
    this.#requests = new HistoryRequests(transport, subjects, clock, () => this.readNext());
  }

  /** Sends a query if a watch is waiting for the revision and no other query is in flight. */
  readNext(): void {
    if (!this.#requests.isReady) return;
    const query = this.dependencies.nextQuery();
    if (query === undefined) return;
    const { requestNumber, linearizable } = query;
    const { leader, followed, fanout } = this.dependencies;
    const member =
      this.#hasLeaderFailed || !linearizable ? (followed() ?? leader()) : (leader() ?? followed());
    if (member === undefined) return this.#requests.pause();
    const request: HistoryRequest = linearizable
      ? { ...REVISION_ONLY_REQUEST, linearizable }
      : REVISION_ONLY_REQUEST;
    this.#requests.send(member, request, { timeoutMs: QUERY_TIMEOUT_MS }, (response) => {
      const isCurrent = response?.kind === "events" && response.isUnconfirmed !== true;
      this.#hasLeaderFailed = !isCurrent && !this.#hasLeaderFailed;
      if (!isCurrent) this.#requests.pause();
      if (response?.kind !== "events" || response.users === undefined) return;
      const { revision, users } = response;
      fanout.tell({ kind: "revision", revision, users, isCurrent: linearizable && isCurrent, requestNumber });
    });
  }

  close(): void {
    this.#requests.close();
  }
}

/**
 * A history request that starts beyond any real revision, so its response has no events and only reports the
 * current revision. The response comes from the thread that applies writes, so no acknowledged write is newer
 * than that revision.
 */
const REVISION_ONLY_REQUEST: HistoryRequest = {
  from: { main: Number.MAX_SAFE_INTEGER as Revision, sub: 0 },
  bytesMax: 1,
  withPrevious: false,
  withUsers: true,
};
