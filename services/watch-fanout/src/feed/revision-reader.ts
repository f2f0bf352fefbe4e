import type { ActorRef, Clock } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { Transport } from "@quorate/transport";
import type { HistoryRequest, Subjects } from "@quorate/wire";
import type { UsersResponse } from "../watch-permissions";
import type { MemberId } from "./node-directory";
import { HistoryRequests } from "./history-requests";

const QUERY_TIMEOUT_MS = 1000;

/** What a fan-out needs to know from the cluster. */
export interface RevisionQuery {
  /** The number of the newest watch request that waits for the response. 0: none does. */
  readonly requestNumber: number;
  /** False: the followed node's users and roles will do, so no quorum is needed. */
  readonly linearizable: boolean;
}

/** The state of the cluster after the watch with this number was requested. */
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
  /** The node that acknowledges writes. */
  readonly leader: () => MemberId | undefined;
  /** The node whose feed is followed. It is asked when the leader does not answer. */
  readonly followed: () => MemberId | undefined;
  readonly fanout: ActorRef<RevisionMessage>;
  readonly nextQuery: () => RevisionQuery | undefined;
}

/**
 * Asks the leader for the revision of the store, for watches that begin now, and for the users and roles. The
 * feed may lag behind writes that are already acknowledged. One query at a time serves all watches that were
 * requested before it.
 */
export class RevisionReader {
  readonly #requests: HistoryRequests;
  #hasLeaderFailed = false;

  constructor(private readonly dependencies: RevisionReaderDependencies) {
    const { transport, subjects, clock } = dependencies;
    this.#requests = new HistoryRequests(transport, subjects, clock, () => this.readNext());
  }

  /** Sends a query if a watch waits and none is in flight. */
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
 * A read of history after the last revision. Its response has no events. It comes from the thread that
 * applies writes, so no acknowledged write is newer than the revision in it.
 */
const REVISION_ONLY_REQUEST: HistoryRequest = {
  from: { main: Number.MAX_SAFE_INTEGER as Revision, sub: 0 },
  bytesMax: 1,
  withPrevious: false,
  withUsers: true,
};
