import type { Instant } from "@quorate/base";
import { isAllowedReplySubject } from "@quorate/wire";
import type { FeedMode } from "../messages/applier-messages";

/**
 * The maximum number of fan-outs that get the event feed on a NATS subject of their own. Further fan-outs
 * share one subject, and the broker copies the messages.
 */
const OWN_SUBJECTS_MAX = 8;

/** What the fan-outs on one subject have asked for, and until when. */
interface FeedSubscription {
  /** Until when any messages are published on the subject. */
  readonly until: Instant;
  /** Until when the published messages include events, and not only the store's revision. */
  readonly eventsUntil: Instant;
  /** Until when the events include the previous key-values. */
  readonly previousUntil: Instant;
}

/**
 * For each feed mode, the field of a subscription that says until when that mode is wanted. The most detailed
 * mode comes first.
 */
const EXPIRY_FIELD_BY_MODE = [
  ["full", "previousUntil"],
  ["events", "eventsUntil"],
  ["bare", "until"],
] as const;

/** The NATS subjects on which the event feed must be published. */
export interface FeedSubjects {
  readonly withEvents: readonly string[];
  readonly withoutEvents: readonly string[];
}

/**
 * Tracks the fan-outs that subscribe to this member's event feed. A fan-out gets the feed either on a NATS
 * subject of its own, which may use a direct connection, or on the subject that all fan-outs share. Fan-outs
 * without watchers get only the store's revision, without events.
 */
export class FeedSubscribers {
  readonly #subscriptionsBySubject = new Map<string, FeedSubscription>();

  constructor(private readonly sharedSubject: string) {}

  /**
   * Adds a fan-out's subscription, or renews it.
   *
   * @param ownSubject The fan-out's own subject, or "" if it has named none.
   * @returns False if the fan-out must use the shared subject.
   */
  renew(
    ownSubject: string,
    wantsEvents: boolean,
    now: Instant,
    until: Instant,
    wantsPrevious = true,
  ): boolean {
    this.#dropExpired(now);
    const hasCapacity =
      this.#subscriptionsBySubject.has(ownSubject) || this.#subscriptionsBySubject.size < OWN_SUBJECTS_MAX;
    const usesOwnSubject = ownSubject !== "" && isAllowedReplySubject(ownSubject) && hasCapacity;
    const subject = usesOwnSubject ? ownSubject : this.sharedSubject;
    const { eventsUntil = -Infinity, previousUntil = -Infinity } =
      this.#subscriptionsBySubject.get(subject) ?? {};
    this.#subscriptionsBySubject.set(subject, {
      until,
      eventsUntil: wantsEvents ? until : eventsUntil,
      previousUntil: wantsEvents && wantsPrevious ? until : previousUntil,
    });
    return usesOwnSubject;
  }

  /** Returns the most detailed feed mode that any fan-out requests, and when that request expires. */
  requiredMode(now: Instant): { readonly mode: FeedMode; readonly until: Instant } {
    for (const [mode, expiryField] of EXPIRY_FIELD_BY_MODE) {
      let until = -Infinity;
      for (const subscription of this.#subscriptionsBySubject.values())
        until = Math.max(until, subscription[expiryField]);
      if (until > now) return { mode, until };
    }
    return { mode: "off", until: Infinity };
  }

  subjects(now: Instant): FeedSubjects {
    this.#dropExpired(now);
    const withEvents: string[] = [];
    const withoutEvents: string[] = [];
    for (const [subject, { eventsUntil }] of this.#subscriptionsBySubject)
      (eventsUntil > now ? withEvents : withoutEvents).push(subject);
    return { withEvents, withoutEvents };
  }

  wantsPrevious(subject: string, now: Instant): boolean {
    return (this.#subscriptionsBySubject.get(subject)?.previousUntil ?? -Infinity) > now;
  }

  #dropExpired(now: Instant): void {
    for (const [subject, { until }] of this.#subscriptionsBySubject)
      if (until <= now) this.#subscriptionsBySubject.delete(subject);
  }
}
