import type { Instant } from "@quorate/base";
import { isReplySubject } from "@quorate/wire";
import type { FeedMode } from "../messages/applier-messages";

/** Further fan-outs share one subject, and the broker makes the copies. */
const OWN_SUBJECTS_MAX = 8;

interface Interest {
  /** Until when the feed is sent there. */
  readonly until: Instant;
  /** Until when it has events. */
  readonly eventsUntil: Instant;
  /** Until when these have previous key-values. */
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
 * Where the feed of a member goes. A fan-out gets it at a subject of its own, which may take a direct connection, or at the
 * subject that all fan-outs share. Fan-outs without watchers get no events.
 */
export class FeedReaders {
  readonly #interests = new Map<string, Interest>();

  constructor(private readonly shared: string) {}

  /**
   * Adds a fan-out, or renews its interest.
   *
   * @param own Its own subject, if it has named one.
   * @returns False if it has to read the shared subject.
   */
  renew(own: string, wantsEvents: boolean, now: Instant, until: Instant, wantsPrevious = true): boolean {
    this.#forget(now);
    const hasRoom = this.#interests.has(own) || this.#interests.size < OWN_SUBJECTS_MAX;
    const isOwn = own !== "" && isReplySubject(own) && hasRoom;
    const subject = isOwn ? own : this.shared;
    const { eventsUntil = -Infinity, previousUntil = -Infinity } = this.#interests.get(subject) ?? {};
    this.#interests.set(subject, {
      until,
      eventsUntil: wantsEvents ? until : eventsUntil,
      previousUntil: wantsEvents && wantsPrevious ? until : previousUntil,
    });
    return isOwn;
  }

  /** The most that any fan-out wants, and until when. */
  wanted(now: Instant): { readonly mode: FeedMode; readonly until: Instant } {
    for (const [mode, field] of MODES) {
      let until = -Infinity;
      for (const interest of this.#interests.values()) until = Math.max(until, interest[field]);
      if (until > now) return { mode, until };
    }
    return { mode: "off", until: Infinity };
  }

  subjects(now: Instant): FeedSubjects {
    this.#forget(now);
    const withEvents: string[] = [];
    const withoutEvents: string[] = [];
    for (const [subject, { eventsUntil }] of this.#interests)
      (eventsUntil > now ? withEvents : withoutEvents).push(subject);
    return { withEvents, withoutEvents };
  }

  wantsPrevious(subject: string, now: Instant): boolean {
    return (this.#interests.get(subject)?.previousUntil ?? -Infinity) > now;
  }

  #forget(now: Instant): void {
    for (const [subject, { until }] of this.#interests) if (until <= now) this.#interests.delete(subject);
  }
}
