import type { Clock, Instant, Timer } from "@quorate/base";
import type { RequestResult, Transport } from "@quorate/transport";
import { encodeMembershipChangeRequest, type MembershipChangeRequest, type Subjects } from "@quorate/wire";
import {
  definiteFailure,
  unknownOutcome,
  type FailureCode,
  type RequestFailure,
} from "../call/request-failure";
import { LeaderTarget } from "./read-targets";
import type { LeaderTracker } from "./leader-tracker";
import type { MemberId } from "./leader-view";
import { decodeBatchResults } from "./node-result";
import type { TimeoutCause } from "./timeout-cause";

/**
 * The maximum number of pending membership requests. Such requests are rare, and any further request is
 * refused.
 */
const PENDING_REQUESTS_MAX = 64;
/** The timeout for one attempt of a request that is safe to repeat. */
const ATTEMPT_TIMEOUT_MS = 2000;
/** The delay before a refused request is sent again. */
const RETRY_DELAY_MS = 100;

/** The deadline of a membership request, and optionally the leader that must handle it. */
export interface RequestLimits {
  readonly deadline: Instant;
  /** If set, the request is sent only to this member, and fails if this member is not the leader. */
  readonly requiredLeader?: MemberId;
}

export type RequestOutcome =
  /** The bytes are borrowed: valid until the callback returns. */
  | { readonly kind: "ok"; readonly bytes: Uint8Array; readonly responder: MemberId }
  | { readonly kind: "failed"; readonly failure: RequestFailure };

interface PendingRequest extends RequestLimits {
  readonly payload: Uint8Array;
  /**
   * True if the request is safe to send again. A membership change is, because it has an id by which the
   * cluster ignores duplicates.
   */
  readonly repeatable: boolean;
  readonly startedAt: Instant;
  readonly done: (outcome: RequestOutcome) => void;
  /**
   * True once an attempt has got no response. That attempt may have taken effect, even if a later attempt
   * fails.
   */
  mayHaveTakenEffect: boolean;
  /**
   * Set once the leader has refused the request because another membership change is pending. At the
   * deadline, this code is reported instead of a timeout.
   */
  lastRefusal: FailureCode | undefined;
  retryTimer: Timer | undefined;
}

/**
 * Sends membership requests to the leader, without batching.
 *
 * Invariants:
 * - A refused request is sent again. A request without a response is sent again only if it is repeatable.
 * - After an attempt without a response, every failure is reported with an unknown outcome.
 */
export class LeaderRequests {
  readonly #pendingRequests = new Set<PendingRequest>();
  readonly #leaderTarget: LeaderTarget;
  #isClosed = false;

  constructor(
    private readonly transport: Transport,
    private readonly subjects: Subjects,
    private readonly clock: Clock,
    tracker: LeaderTracker,
    private readonly timeoutCause: TimeoutCause,
  ) {
    this.#leaderTarget = new LeaderTarget(tracker);
  }

  get idle(): boolean {
    return this.#pendingRequests.size === 0;
  }

  /**
   * Sends a request to the leader.
   *
   * @param done Called exactly once.
   */
  send(
    change: MembershipChangeRequest,
    limits: RequestLimits,
    done: (outcome: RequestOutcome) => void,
  ): void {
    const codeIfRefused = this.#isClosed ? "stopped" : "too-many-requests";
    if (this.#isClosed || this.#pendingRequests.size >= PENDING_REQUESTS_MAX)
      return done({ kind: "failed", failure: definiteFailure(codeIfRefused) });
    const request: PendingRequest = {
      ...limits,
      payload: encodeMembershipChangeRequest(change),
      repeatable: change.operation.kind === "change",
      startedAt: this.clock.now(),
      done,
      mayHaveTakenEffect: false,
      lastRefusal: undefined,
      retryTimer: undefined,
    };
    this.#pendingRequests.add(request);
    this.#attempt(request);
  }

  /** Fails all pending requests. */
  close(): void {
    this.#isClosed = true;
    for (const request of this.#pendingRequests) this.#fail(request, unknownOutcome("stopped"));
  }

  #attempt(request: PendingRequest): void {
    const { transport, subjects, clock, timeoutCause } = this;
    const remainingMs = request.deadline - clock.now();
    const leader = this.#leaderTarget.choose();
    if (request.requiredLeader !== undefined && leader !== request.requiredLeader)
      return this.#fail(request, definiteFailure("not-leader"));
    if (remainingMs <= 0) {
      return this.#fail(
        request,
        definiteFailure(request.lastRefusal ?? timeoutCause.classify(request.startedAt)),
      );
    }
    if (leader === undefined) return this.#retryLater(request, remainingMs);
    const timeoutMs = Math.max(
      1,
      request.repeatable ? Math.min(remainingMs, ATTEMPT_TIMEOUT_MS) : remainingMs,
    );
    transport.request(subjects.node(leader, "membership"), request.payload, { timeoutMs }, (result) => {
      if (this.#pendingRequests.has(request)) this.#onResult(request, leader, result);
    });
  }

  #onResult(request: PendingRequest, leader: MemberId, result: RequestResult): void {
    switch (result.kind) {
      case "answer":
        return this.#onResponse(request, leader, result.payload);
      case "no-responders":
        this.#leaderTarget.failed(leader, { kind: "absent" });
        return this.#retryLater(request);
      case "not-sent":
        return this.#retryLater(request);
      case "no-answer":
        return this.#onNoResponse(request);
    }
  }

  #onResponse(request: PendingRequest, leader: MemberId, payload: Uint8Array): void {
    const response = decodeBatchResults(payload, 1);
    if (response === undefined) return this.#onNoResponse(request);
    if (response.kind === "refused") {
      const { refusal } = response;
      this.#leaderTarget.failed(leader, { kind: "refused", refusal });
      if (refusal.reason === "malformed")
        return this.#fail(request, definiteFailure("internal", "the leader could not read the order"));
      if (refusal.reason === "not-leader" && request.requiredLeader !== undefined)
        return this.#fail(request, definiteFailure("not-leader"));
      if (refusal.reason === "configuration-pending") request.lastRefusal = "membership-unsettled";
      return this.#retryLater(request);
    }
    const [result] = response.results;
    if (!result!.ok)
      return this.#fail(request, definiteFailure(result!.failure.code, result!.failure.detail));
    this.#pendingRequests.delete(request);
    request.done({ kind: "ok", bytes: result!.bytes, responder: leader });
  }

  #onNoResponse(request: PendingRequest): void {
    request.mayHaveTakenEffect = true;
    if (request.repeatable) this.#retryLater(request);
    else this.#fail(request, unknownOutcome(this.timeoutCause.classify(request.startedAt)));
  }

  #retryLater(request: PendingRequest, remainingMs = Infinity): void {
    const waitMs = Math.min(RETRY_DELAY_MS, remainingMs);
    request.retryTimer = this.clock.setTimer(waitMs, () => this.#attempt(request));
  }

  #fail(request: PendingRequest, failure: RequestFailure): void {
    this.#pendingRequests.delete(request);
    request.retryTimer?.cancel();
    request.done({
      kind: "failed",
      failure: request.mayHaveTakenEffect ? { ...failure, unknownOutcome: true } : failure,
    });
  }
}
