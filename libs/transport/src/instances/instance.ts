import type { Instant } from "@quorate/base";
import type { InstanceInfo } from "../core/instance-subjects";
import type { InstanceState } from "../transport";

/**
 * A request is sent without a prior probe only if the selected instance has responded within this time.
 * Otherwise a client that has been idle could send a write to an instance that hangs by now, and lose the
 * write.
 */
const RECENT_RESPONSE_MS = 1000;
/**
 * A response counts as recent only if its request was sent within this time. The response to an older request
 * may have waited in the socket while this process was paused. The broker may have closed the connection
 * meanwhile: a member's embedded broker does so after some seconds without a PONG.
 */
const RECENT_REQUEST_MS = 2000;
/** An instance is unresponsive if it sends no response at all for this long after a health check. */
const UNRESPONSIVE_MS = 400;

/** Whether the instance has responded since its last health check. */
type Liveness =
  | { readonly kind: "responded" }
  /** `since` is the send time of the oldest unanswered health check. */
  | { readonly kind: "awaiting-response"; readonly since: Instant };

/** Whether the in-flight requests of the instance are failing over to another one. */
type Failover =
  | { readonly kind: "none" }
  /** A healthier instance has been selected in place of this one. `since` is when the failover began. */
  | { readonly kind: "replaced"; readonly since: Instant };

const RESPONDED: Liveness = { kind: "responded" };
const NO_FAILOVER: Failover = { kind: "none" };

/**
 * A client's view of one instance of a service: its reported readiness, the validity of its subject, its
 * liveness and its failover state. These four states change independently of each other.
 */
export class Instance<Request> {
  /** The requests that await a response from this instance, with the time of sending, oldest first. */
  readonly inFlight = new Map<Request, Instant>();
  /** The readiness that the instance reported in its last response to a probe. */
  state: InstanceState = "ready";
  /**
   * Whether the instance's private subject is usable. "gone" means that the subject has expired or can't be
   * reached. The instance may still respond to its in-flight requests.
   */
  subjectState: "valid" | "gone" = "valid";
  /** When the last health check was sent to the instance. */
  lastCheckAt = -Infinity;
  #liveness = RESPONDED;
  #failover = NO_FAILOVER;
  #lastResponseAt = -Infinity;
  /** The send time of the newest request that has got a response. */
  #newestAnsweredRequestSentAt = -Infinity;

  constructor(
    /**
     * The instance's inbox prefix, or the queue group's subject if this object stands for the whole group.
     */
    readonly id: string,
    /** The subject to which requests for this instance are sent. */
    public subject: string,
  ) {}

  /** True if this instance's in-flight requests are failing over to a healthier instance. */
  get isReplaced(): boolean {
    return this.#failover.kind === "replaced";
  }

  /** Adopts the state and the subject from the instance's response to a discovery probe. */
  update({ state, subject }: InstanceInfo): void {
    this.state = state;
    this.subject = subject;
    this.subjectState = "valid";
  }

  recordResponse(sentAt: Instant, now: Instant): void {
    this.#lastResponseAt = now;
    this.#newestAnsweredRequestSentAt = Math.max(this.#newestAnsweredRequestSentAt, sentAt);
    this.#liveness = RESPONDED;
  }

  recordCheckSent(now: Instant): void {
    this.lastCheckAt = now;
    if (this.#liveness.kind === "responded") this.#liveness = { kind: "awaiting-response", since: now };
  }

  /**
   * Records that a message to `subject` has not reached any service. Does nothing if the instance has
   * reported a newer subject since.
   */
  recordUndelivered(subject: string): void {
    if (subject === this.subject) this.subjectState = "gone";
  }

  markReplaced(now: Instant): void {
    if (this.#failover.kind === "none") this.#failover = { kind: "replaced", since: now };
  }

  cancelFailover(): void {
    this.#failover = NO_FAILOVER;
  }

  /** Returns how long ago a healthier instance replaced this one, or 0 if no failover is in progress. */
  replacedForMs(now: Instant): number {
    return this.#failover.kind === "replaced" ? now - this.#failover.since : 0;
  }

  hasRespondedRecently(now: Instant): boolean {
    return (
      now - this.#lastResponseAt < RECENT_RESPONSE_MS &&
      now - this.#newestAnsweredRequestSentAt < RECENT_REQUEST_MS
    );
  }

  isUnresponsive(now: Instant): boolean {
    return this.#liveness.kind === "awaiting-response" && now - this.#liveness.since >= UNRESPONSIVE_MS;
  }

  isBetterThan(other: Instance<Request>, now: Instant): boolean {
    if (other === this || this.isUnresponsive(now)) return false;
    return other.isUnresponsive(now) || (this.state !== "unready" && other.state === "unready");
  }

  /** True if any healthy instance would be better than this one. */
  isFailing(now: Instant): boolean {
    return this.state === "unready" || this.isUnresponsive(now);
  }
}
