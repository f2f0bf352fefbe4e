import type { Instant } from "@quorate/base";
import { isAllowedReplySubject } from "@quorate/wire";
import type { FeedMode } from "../messages/applier-messages";

/**
 * The most fan-outs that get the feed on a subject of their own. Further ones share one subject, and the
 * broker makes the copies.
 */
const OWN_SUBJECTS_MAX = 8;

/** What the fan-outs on one subject have asked for, and until when. */
interface Interest {
  /** Until when the feed is sent to the subject. */
  readonly until: Instant;
  /** Until when the feed has events. */
  readonly eventsUntil: Instant;
  /** Until when the events have previous key-values. */
  readonly previousUntil: Instant;
}

const MODES = [
  ["full", "previousUntil"],
  ["events", "eventsUntil"],
  ["bare", "until"],
] as const;

/** Where the feed has to be sent. */
export interface FeedSubjects {
  readonly withEvents: readonly string[];
  readonly withoutEvents: readonly string[];
}

/**
 * Where the feed of a member goes. A fan-out gets it at a subject of its own, which may take a direct
 * connection, or at the subject that all fan-outs share. Fan-outs without watchers get no events.
 */
export class FeedSubscribers {
  readonly #interests = new Map<string, Interest>();

  constructor(private readonly sharedSubject: string) {}

  /**
   * Adds a fan-out, or renews its interest.
   *
   * @param ownSubject Its own subject, if it has named one.
   * @returns False if it has to read the shared subject.
   */
  renew(
    ownSubject: string,
    wantsEvents: boolean,
    now: Instant,
    until: Instant,
    wantsPrevious = true,
  ): boolean {
    this.#dropExpired(now);
    const hasCapacity = this.#interests.has(ownSubject) || this.#interests.size < OWN_SUBJECTS_MAX;
    const isOwn = ownSubject !== "" && isAllowedReplySubject(ownSubject) && hasCapacity;
    const subject = isOwn ? ownSubject : this.sharedSubject;
    const { eventsUntil = -Infinity, previousUntil = -Infinity } = this.#interests.get(subject) ?? {};
    this.#interests.set(subject, {
      until,
      eventsUntil: wantsEvents ? until : eventsUntil,
      previousUntil: wantsEvents && wantsPrevious ? until : previousUntil,
    });
    return isOwn;
  }

  /** Returns the fullest feed mode that any fan-out wants, and until when. */
  requiredMode(now: Instant): { readonly mode: FeedMode; readonly until: Instant } {
    for (const [mode, field] of MODES) {
      let until = -Infinity;
      for (const interest of this.#interests.values()) until = Math.max(until, interest[field]);
      if (until > now) return { mode, until };
    }
    return { mode: "off", until: Infinity };
  }

  subjects(now: Instant): FeedSubjects {
    this.#dropExpired(now);
    const withEvents: string[] = [];
    const withoutEvents: string[] = [];
    for (const [subject, { eventsUntil }] of this.#interests)
      (eventsUntil > now ? withEvents : withoutEvents).push(subject);
    return { withEvents, withoutEvents };
  }

  wantsPrevious(subject: string, now: Instant): boolean {
    return (this.#interests.get(subject)?.previousUntil ?? -Infinity) > now;
  }

  #dropExpired(now: Instant): void {
    for (const [subject, { until }] of this.#interests) if (until <= now) this.#interests.delete(subject);
  }
}
