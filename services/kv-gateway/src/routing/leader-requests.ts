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

/** The limit for pending requests. They are rare, and one more is refused. */
const REQUESTS_MAX = 64;
/** The time for a leader to answer a repeatable request. */
const ATTEMPT_TIMEOUT_MS = 2000;
/** The delay before a refused request is sent again. */
const RETRY_DELAY_MS = 100;

/** The limits of a request. */
export interface RequestLimits {
  readonly deadline: Instant;
  /** Sends the request only to this member, and only while it leads. */
  readonly requiredLeader?: MemberId;
}

export type RequestOutcome =
  /** The bytes are borrowed: valid until the callback returns. */
  | { readonly kind: "ok"; readonly bytes: Uint8Array; readonly responder: MemberId }
  | { readonly kind: "failed"; readonly failure: RequestFailure };

interface PendingRequest extends RequestLimits {
  readonly payload: Uint8Array;
  /** True for a change: it has an id, so the cluster ignores a repeated one. */
  readonly repeatable: boolean;
  readonly startedAt: Instant;
  readonly done: (outcome: RequestOutcome) => void;
  /**
   * True after an attempt without a response. The request may take effect then, even if a later attempt
   * fails.
   */
  mayHaveTakenEffect: boolean;
  /** The failure that explains the last refusal. */
  lastRefusal: FailureCode | undefined;
  retryTimer: Timer | undefined;
}

/**
 * Sends requests about the membership to the leader, one in each message.
 *
 * Invariants:
 * - A refused request is sent again. A request without a response is sent again only if it is repeatable.
 * - After an attempt without a response, a failure is never definite.
 */
export class LeaderRequests {
  readonly #pending = new Set<PendingRequest>();
  readonly #target: LeaderTarget;
  #closed = false;

  constructor(
    private readonly transport: Transport,
    private readonly subjects: Subjects,
    private readonly clock: Clock,
    tracker: LeaderTracker,
    private readonly timeoutCause: TimeoutCause,
  ) {
    this.#target = new LeaderTarget(tracker);
  }

  get idle(): boolean {
    return this.#pending.size === 0;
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
    const refusalCode = this.#closed ? "stopped" : "too-many-requests";
    if (this.#closed || this.#pending.size >= REQUESTS_MAX)
      return done({ kind: "failed", failure: definiteFailure(refusalCode) });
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
    this.#pending.add(request);
    this.#attempt(request);
  }

  /** Fails all pending requests. */
  close(): void {
    this.#closed = true;
    for (const request of this.#pending) this.#fail(request, unknownOutcome("stopped"));
  }

  #attempt(request: PendingRequest): void {
    const { transport, subjects, clock, timeoutCause } = this;
    const remainingMs = request.deadline - clock.now();
    const leader = this.#target.choose();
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
      if (this.#pending.has(request)) this.#onResult(request, leader, result);
    });
  }

  #onResult(request: PendingRequest, leader: MemberId, result: RequestResult): void {
    switch (result.kind) {
      case "answer":
        return this.#onResponse(request, leader, result.payload);
      case "no-responders":
        this.#target.failed(leader, { kind: "absent" });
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
      this.#target.failed(leader, { kind: "refused", refusal });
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
    this.#pending.delete(request);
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
    this.#pending.delete(request);
    request.retryTimer?.cancel();
    request.done({
      kind: "failed",
      failure: request.mayHaveTakenEffect ? { ...failure, unknownOutcome: true } : failure,
    });
  }
}
