import { brokerCheck, synchronousCheck, type HealthCheck } from "@quorate/http-server";
import { tryDecode } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import type { Transport } from "@quorate/transport";
import { decodeNodeStatus, type NodeStatus, type Subjects } from "@quorate/wire";

export interface ReadinessOptions {
  readonly memberId: MemberId;
  /** The maximum number of committed but unapplied entries with which a member still counts as ready. */
  readonly lagEntriesMax: number;
  /** How long the leader may take to answer, in milliseconds. */
  readonly responseTimeoutMs: number;
}

/** The readiness checks of one member. */
export interface Readiness {
  /** Checks the connection to the broker. */
  readonly broker: HealthCheck;
  /**
   * The checks of the member itself. Every process that contains the member shows them on its health
   * endpoints.
   */
  readonly member: readonly HealthCheck[];
}

/**
 * Creates the readiness checks, which tell a rolling restart that it may stop the next member. The member's
 * own commit index is not enough for that: a member that has just joined, or was down for long, has applied
 * the few entries that it knows of. So the check asks the leader for its commit index. Without a response the
 * member is not ready, because it can't be following that leader.
 */
export function nodeReadiness(
  options: ReadinessOptions,
  dependencies: {
    readonly status: () => Pick<NodeStatus, "leader" | "appliedIndex" | "commitIndex">;
    /** Whether the member serves clients, which requires a complete log and state. */
    readonly isServing: () => boolean;
    /**
     * Whether the member waits for the leader to create a new object at the witness, one that this member
     * could claim. See `NodeWitness`. Default: false.
     */
    readonly awaitsRenewal?: () => boolean;
    readonly transport: Pick<Transport, "status" | "request">;
    readonly subjects: Pick<Subjects, "node">;
  },
): Readiness {
  const { memberId, lagEntriesMax, responseTimeoutMs } = options;
  const { status, isServing, transport, subjects } = dependencies;
  // The leader's commit index at the first check. The member must reach this index once. The lag limit alone
  // is not enough: a small cluster may have fewer entries than the limit, so a new member without data would
  // look ready.
  let catchUpTargetIndex: number | undefined;
  let hasCaughtUp = false;
  const checkLag = (leaderCommitIndex: number): string | undefined => {
    const { appliedIndex } = status();
    catchUpTargetIndex ??= leaderCommitIndex;
    hasCaughtUp ||= appliedIndex >= catchUpTargetIndex;
    const lag = leaderCommitIndex - appliedIndex;
    if (!hasCaughtUp || lag > lagEntriesMax) return `${lag} entries behind the leader`;
    return dependencies.awaitsRenewal?.() === true
      ? "it counts again once the leader has renewed the witness"
      : undefined;
  };
  const caughtUpCheck: HealthCheck = {
    name: "caught_up",
    run: (reportVerdict) => {
      const { leader, commitIndex } = status();
      if (leader === undefined) return reportVerdict("no leader is known");
      if (leader === memberId) return reportVerdict(checkLag(commitIndex));
      const subject = subjects.node(leader, "status");
      transport.request(subject, new Uint8Array(0), { timeoutMs: responseTimeoutMs }, (result) => {
        const leaderCommitIndex =
          result.kind === "answer" ? tryDecode(decodeNodeStatus, result.payload)?.commitIndex : undefined;
        reportVerdict(
          leaderCommitIndex === undefined ? "the leader does not answer" : checkLag(leaderCommitIndex),
        );
      });
    },
  };
  const servingCheck = synchronousCheck("serving", () =>
    isServing()
      ? undefined
      : "its log or its state is incomplete, or is still being compared with the other members",
  );
  return { broker: brokerCheck(() => transport.status), member: [servingCheck, caughtUpCheck] };
}
