import type { Instant } from "@quorate/base";
import type { InstanceState } from "../transport";

/** A request leaves at once only if its instance has answered within this time. So an idle client loses no write to one that hangs. */
const HEARD_MS = 1000;
/**
 * A response may have waited in the socket while this process paused, and the broker may have closed the connection since. So the
 * request that it answers must be recent too. A member's broker closes a connection after some seconds without a pong.
 */
const ASKED_MS = 2000;
/** An instance is silent if it leaves a check unanswered for so long, and answers nothing else. */
const SILENT_MS = 400;

/** What a client knows of one instance of a service. */
export class Instance<Request> {
  /** Those that it has not answered yet, with the time of sending, oldest first. */
  readonly requests = new Map<Request, Instant>();
  state: InstanceState = "ready";
  /** True if its subject has stopped working. It may still answer the requests that it has. */
  isGone = false;
  /** Since when another instance is known to be better. */
  replacedAt: Instant | undefined;
  checkedAt = -Infinity;
  #heardAt = -Infinity;
  #askedAt = -Infinity;
  #silentSince: Instant | undefined;

  constructor(
    readonly id: string,
    public subject: string,
  ) {}

  /** Called for each response. */
  heard(sentAt: Instant, now: Instant): void {
    this.#heardAt = now;
    this.#askedAt = Math.max(this.#askedAt, sentAt);
    this.#silentSince = undefined;
  }

  /** Called when a check is sent. */
  checked(now: Instant): void {
    this.checkedAt = now;
    this.#silentSince ??= now;
  }

  isHeardLately(now: Instant): boolean {
    return now - this.#heardAt < HEARD_MS && now - this.#askedAt < ASKED_MS;
  }

  isSilent(now: Instant): boolean {
    return now - (this.#silentSince ?? now) >= SILENT_MS;
  }

  isBetterThan(other: Instance<Request>, now: Instant): boolean {
    if (other === this || this.isSilent(now)) return false;
    return other.isSilent(now) || (this.state !== "unready" && other.state === "unready");
  }

  /** True if any instance that works would be better. */
  isFailing(now: Instant): boolean {
    return this.state === "unready" || this.isSilent(now);
  }
}
