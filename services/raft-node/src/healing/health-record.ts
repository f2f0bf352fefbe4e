import type { MemberId, RaftStatus } from "@quorate/raft";
import type { SurveyReport } from "./heal-messages";
import type { MemberHealth } from "./heal-rules";

/** What the leader has learned about one member in a survey. */
export interface Sighting {
  readonly member: MemberId;
  /** `undefined`: it has not answered the survey. */
  readonly report: SurveyReport | undefined;
  /** Raft on the leader hears it. */
  readonly isActive: boolean;
  /** It answers Raft's heartbeats, but stores no new entries. */
  readonly isStalled?: boolean | undefined;
  /** It needs no snapshot, has the leader's hash, and no alarm names it. */
  readonly isSound: boolean;
}

export interface SurveyResult {
  readonly sightings: readonly Sighting[];
  readonly beganAt: number;
  readonly endedAt: number;
  /** The leader's applied index at the beginning. */
  readonly applied: number;
}

interface Course {
  readonly health: MemberHealth;
  readonly silentSince: number | undefined;
  readonly stableSince: number | undefined;
  readonly incarnation: number | undefined;
}

const UNKNOWN: MemberHealth = { isHealthy: false, silentMs: undefined, stableMs: 0 };

/** Turns an unbroken run of surveys into the health of each member. Time in which nobody asked counts for nothing. */
export class HealthRecord {
  #courses = new Map<MemberId, Course>();
  #last: SurveyResult | undefined;

  /** @param gapMsMax A longer pause between two surveys begins a new run. */
  constructor(private readonly gapMsMax: number) {}

  healthOf(member: MemberId): MemberHealth {
    return this.#courses.get(member)?.health ?? UNKNOWN;
  }

  note(survey: SurveyResult): void {
    const { sightings, beganAt, endedAt } = survey;
    const last =
      this.#last !== undefined && beganAt - this.#last.endedAt <= this.gapMsMax ? this.#last : undefined;
    const heard = new Set(sightings.flatMap(({ report }) => report?.answering ?? []));
    const courses = sightings.map(({ member, report, isActive, isStalled, isSound }) => {
      const before = last && this.#courses.get(member);
      const isUnheard = report === undefined && !isActive && !heard.has(member);
      // Its report proves that the network works. So if Raft doesn't hear it, its messages are dropped.
      const isLeftOut = report !== undefined && (!isActive || isStalled === true || report.isStuck);
      const isSilent = isUnheard || isLeftOut;
      const isHealthy = report?.isServing === true && !isSilent && isSound;
      // Under load nobody is ever level with the leader. It is enough to be where the leader was one survey ago.
      const keepsUp = isHealthy && report.applied >= (last ?? survey).applied;
      const isSameStart = before?.incarnation === report?.incarnation;
      const silentSince = isSilent ? (before?.silentSince ?? endedAt) : undefined;
      const stableSince = keepsUp ? ((isSameStart ? before?.stableSince : undefined) ?? endedAt) : undefined;
      const health = {
        isHealthy,
        silentMs: silentSince === undefined ? undefined : Math.max(0, beganAt - silentSince),
        stableMs: Math.max(0, beganAt - (stableSince ?? beganAt)),
        ...(report?.peerUrls && { peerUrls: report.peerUrls }),
        ...(report && { leaderPriority: report.leaderPriority }),
      };
      return [member, { health, silentSince, stableSince, incarnation: report?.incarnation }] as const;
    });
    this.#courses = new Map(courses);
    this.#last = survey;
  }

  /** Called when a leadership begins or ends. */
  forget(): void {
    this.#last = undefined;
    this.#courses.clear();
  }
}

/** Finds the logs that lack entries and don't grow. A member whose disk hangs still answers heartbeats, so Raft calls it active. */
export class LogStalls {
  #behind = new Map<MemberId, { readonly synced: number; readonly since: number }>();
  #now = 0;

  /** @param stallMs How long a log may stand still. */
  constructor(private readonly stallMs: number) {}

  /** Every member knows its own log, and a leader also those of the others. A snapshot may take long, so its receiver is left out. */
  note(
    { memberId, durable, last, peers }: Pick<RaftStatus, "memberId" | "durable" | "last" | "peers">,
    now: number,
  ): void {
    const followers = peers.filter(({ active, state }) => active && state !== "snapshot");
    const behind = [{ member: memberId, match: durable }, ...followers].filter(
      ({ match }) => match < last.index,
    );
    this.#behind = new Map(
      behind.map(({ member, match }) => {
        const before = this.#behind.get(member);
        return [member, before?.synced === match ? before : { synced: match, since: now }];
      }),
    );
    this.#now = now;
  }

  has(member: MemberId): boolean {
    return this.#now - (this.#behind.get(member)?.since ?? Infinity) >= this.stallMs;
  }
}
