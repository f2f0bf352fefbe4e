import type { MemberId, RaftStatus } from "@quorate/raft";
import type { SurveyReport } from "./heal-messages";
import type { MemberHealth } from "./heal-rules";

/** What the leader has learned about one member in a health survey. */
export interface MemberObservation {
  readonly member: MemberId;
  /** The member's report, or `undefined` if it has not answered the survey. */
  readonly report: SurveyReport | undefined;
  /** True if the leader's Raft has recently received messages from the member. */
  readonly isActive: boolean;
  /** True if the member answers Raft's heartbeats, but stores no new entries. */
  readonly isStalled?: boolean | undefined;
  /**
   * True if the member needs no snapshot, has the same effect hash as the leader, and has no CORRUPT alarm.
   */
  readonly isConsistent: boolean;
}

export interface SurveyResult {
  readonly observations: readonly MemberObservation[];
  readonly beganAt: number;
  readonly endedAt: number;
  /** The leader's applied index when the survey began. */
  readonly applied: number;
}

interface HealthHistory {
  readonly health: MemberHealth;
  readonly unresponsiveSince: number | undefined;
  readonly stableSince: number | undefined;
  /**
   * The number of the member's process start in its last report. A change means that the member has
   * restarted.
   */
  readonly incarnation: number | undefined;
}

const UNKNOWN_HEALTH: MemberHealth = { isHealthy: false, unresponsiveMs: undefined, stableMs: 0 };

/**
 * Derives the health of each member from consecutive health surveys, in which the leader asks all members for
 * a report. Time without surveys counts neither as stable nor as unresponsive.
 */
export class HealthTracker {
  #histories = new Map<MemberId, HealthHistory>();
  #lastSurvey: SurveyResult | undefined;

  /**
   * @param gapMsMax The maximum pause between two health surveys. After a longer pause, the measured
   *   durations restart.
   */
  constructor(private readonly gapMsMax: number) {}

  healthOf(member: MemberId): MemberHealth {
    return this.#histories.get(member)?.health ?? UNKNOWN_HEALTH;
  }

  recordSurvey(survey: SurveyResult): void {
    const { observations, beganAt, endedAt } = survey;
    const previousSurvey =
      this.#lastSurvey !== undefined && beganAt - this.#lastSurvey.endedAt <= this.gapMsMax
        ? this.#lastSurvey
        : undefined;
    const reachedByPeers = new Set(observations.flatMap(({ report }) => report?.answering ?? []));
    const histories = observations.map(({ member, report, isActive, isStalled, isConsistent }) => {
      const previousHistory = previousSurvey && this.#histories.get(member);
      const isUnreachable = report === undefined && !isActive && !reachedByPeers.has(member);
      // The member's survey report proves that the network works. So if the member is inactive in Raft, its
      // Raft messages are being dropped.
      const cannotParticipate = report !== undefined && (!isActive || isStalled === true || report.isStuck);
      const isUnresponsive = isUnreachable || cannotParticipate;
      const isHealthy = report?.isServing === true && !isUnresponsive && isConsistent;
      // Under load no follower is ever fully caught up. So a member counts as keeping up if it has applied
      // everything that the leader had applied at the previous survey.
      const keepsUp = isHealthy && report.applied >= (previousSurvey ?? survey).applied;
      const isSameIncarnation = previousHistory?.incarnation === report?.incarnation;
      const unresponsiveSince = isUnresponsive ? (previousHistory?.unresponsiveSince ?? endedAt) : undefined;
      const stableSince = keepsUp
        ? ((isSameIncarnation ? previousHistory?.stableSince : undefined) ?? endedAt)
        : undefined;
      const health = {
        isHealthy,
        unresponsiveMs:
          unresponsiveSince === undefined ? undefined : Math.max(0, beganAt - unresponsiveSince),
        stableMs: Math.max(0, beganAt - (stableSince ?? beganAt)),
        ...(report?.peerUrls && { peerUrls: report.peerUrls }),
        ...(report && { leaderPriority: report.leaderPriority }),
      };
      return [member, { health, unresponsiveSince, stableSince, incarnation: report?.incarnation }] as const;
    });
    this.#histories = new Map(histories);
    this.#lastSurvey = survey;
  }

  /** Called when a leadership begins or ends. */
  reset(): void {
    this.#lastSurvey = undefined;
    this.#histories.clear();
  }
}

/**
 * Finds the members whose logs are behind and don't grow. A member whose disk hangs still answers heartbeats,
 * so Raft considers it active.
 */
export class LogStalls {
  /**
   * For each member whose log is behind: the last index that it has stored (`synced`), and since when that
   * index is unchanged.
   */
  #laggingLogs = new Map<MemberId, { readonly synced: number; readonly since: number }>();
  #lastRecordedAt = 0;

  /** @param stallMs A lagging log counts as stalled if it hasn't grown for this long. */
  constructor(private readonly stallMs: number) {}

  /**
   * Records the progress of the logs. Every member knows its own log's progress, and a leader also knows the
   * followers' progress. A follower that is receiving a snapshot is left out, because the transfer may take
   * long.
   */
  recordProgress(
    { memberId, durable, last, peers }: Pick<RaftStatus, "memberId" | "durable" | "last" | "peers">,
    now: number,
  ): void {
    const followers = peers.filter(({ active, state }) => active && state !== "snapshot");
    const laggingMembers = [{ member: memberId, match: durable }, ...followers].filter(
      ({ match }) => match < last.index,
    );
    this.#laggingLogs = new Map(
      laggingMembers.map(({ member, match }) => {
        const previousProgress = this.#laggingLogs.get(member);
        return [
          member,
          previousProgress?.synced === match ? previousProgress : { synced: match, since: now },
        ];
      }),
    );
    this.#lastRecordedAt = now;
  }

  isStalled(member: MemberId): boolean {
    return this.#lastRecordedAt - (this.#laggingLogs.get(member)?.since ?? Infinity) >= this.stallMs;
  }
}
