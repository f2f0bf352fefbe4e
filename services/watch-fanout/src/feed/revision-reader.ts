import type { ActorRef, Clock, Timer } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { lastingPayload, type RequestResult, type Transport } from "@quorate/transport";
import {
  decodeHistoryResponse,
  encodeHistoryRequest,
  type HistoryRequest,
  type Subjects,
  tryDecode,
} from "@quorate/wire";
import type { ToldUsers } from "../watch-permissions";
import type { MemberId } from "./node-directory";

export interface RevisionReaderOptions {
  readonly answerMs: number;
  /** The pause after a failed read. */
  readonly retryMs: number;
}

/** What a fan-out needs to know from the cluster. */
export interface RevisionQuestion {
  /** The newest watch that waits for the answer. 0: none does. */
  readonly requested: number;
  /** False: the followed node's users and roles will do, so no majority is needed. */
  readonly linearizable: boolean;
}

/** The state of the cluster after the watch with this number was requested. */
export interface RevisionMessage extends ToldUsers {
  readonly kind: "revision";
  readonly revision: Revision;
  /** The newest watch that had been requested when the leader was asked. */
  readonly requested: number;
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
  readonly wanted: () => RevisionQuestion | undefined;
}

/**
 * Asks the leader for the revision of the store, for watches that begin now, and for the users and roles. The feed may lag behind writes
 * that are already acknowledged. One question at a time serves all watches that were requested before it.
 */
export class RevisionReader {
  #isReading = false;
  #pause: Timer | undefined;
  #hasLeaderFailed = false;
  #closed = false;

  constructor(
    private readonly options: RevisionReaderOptions,
    private readonly dependencies: RevisionReaderDependencies,
  ) {}

  /** Asks if a watch waits and no question is under way. */
  readNext(): void {
    if (this.#isReading || this.#pause !== undefined || this.#closed) return;
    const question = this.dependencies.wanted();
    if (question === undefined) return;
    const { requested, linearizable } = question;
    const { transport, subjects, leader, followed, fanout } = this.dependencies;
    const member =
      this.#hasLeaderFailed || !linearizable ? (followed() ?? leader()) : (leader() ?? followed());
    if (member === undefined) return this.#later();
    this.#isReading = true;
    const { answerMs: timeoutMs } = this.options;
    const request = encodeHistoryRequest(linearizable ? { ...NO_EVENTS, linearizable } : NO_EVENTS);
    transport.request(subjects.node(member, "history"), request, { timeoutMs }, (result) => {
      this.#isReading = false;
      if (this.#closed) return;
      const state = stateOf(result);
      this.#hasLeaderFailed = state?.isCurrent !== true && !this.#hasLeaderFailed;
      if (state?.isCurrent !== true) this.#later();
      if (state === undefined) return;
      fanout.tell({ kind: "revision", ...state, isCurrent: linearizable && state.isCurrent, requested });
    });
  }

  close(): void {
    this.#closed = true;
    this.#pause?.cancel();
  }

  #later(): void {
    this.#pause = this.dependencies.clock.setTimer(this.options.retryMs, () => {
      this.#pause = undefined;
      this.readNext();
    });
  }
}

/**
 * A read of history after the last revision. Its answer has no events. It comes from the thread that applies writes, so no
 * acknowledged write is newer than the revision in it.
 */
const NO_EVENTS: HistoryRequest = {
  from: { main: Number.MAX_SAFE_INTEGER as Revision, sub: 0 },
  bytesMax: 1,

  withPrevious: false,
  withUsers: true,
};

function stateOf(
  result: RequestResult,
): Pick<RevisionMessage, "revision" | "users" | "isCurrent"> | undefined {
  if (result.kind !== "answer") return undefined;
  const response = tryDecode(decodeHistoryResponse, lastingPayload(result));
  if (response?.kind !== "events") return undefined;
  return { revision: response.revision, users: response.users, isCurrent: response.isUnconfirmed !== true };
}
