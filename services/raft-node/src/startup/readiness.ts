import { brokerCheck, synchronousCheck, type HealthCheck } from "@quorate/http-server";
import { tryDecode } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import type { Transport } from "@quorate/transport";
import { decodeNodeStatus, type NodeStatus, type Subjects } from "@quorate/wire";

export interface ReadinessOptions {
  readonly memberId: MemberId;
  /** Committed entries that a ready member may still have to apply. */
  readonly lagEntriesMax: number;
  /** How long the leader may take to answer, in milliseconds. */
  readonly responseTimeoutMs: number;
}

/** The checks of one member. */
export interface Readiness {
  readonly broker: HealthCheck;
  /** The checks of the member itself. The health endpoints of every process that contains it show them. */
  readonly member: readonly HealthCheck[];
}

/**
 * Checks whether a member is ready, so that another one may be stopped. Its own commit index is not enough: a
 * member that has just joined, or was away for long, has applied the few entries that it knows of. So the
 * leader is asked for its commit index. Without a response the member is not ready, because it can't be
 * following that leader.
 */
export function nodeReadiness(
  options: ReadinessOptions,
  dependencies: {
    readonly status: () => Pick<NodeStatus, "leader" | "appliedIndex" | "commitIndex">;
    /** Whether it answers clients, which needs a complete log and state. */
    readonly isServing: () => boolean;
    /** Whether the member waits for the leader to renew the witness. See `NodeWitness`. Default: no. */
    readonly awaitsRenewal?: () => boolean;
    readonly transport: Pick<Transport, "status" | "request">;
    readonly subjects: Pick<Subjects, "node">;
  },
): Readiness {
  const { memberId, lagEntriesMax, responseTimeoutMs } = options;
  const { status, isServing, transport, subjects } = dependencies;
  // The commit index at the first check. The member must reach it once, because the limit for the lag is not
  // enough: a small cluster may have fewer entries, and a new member without data would look ready.
  let target: number | undefined;
  let hasCaughtUp = false;
  const checkLag = (committed: number): string | undefined => {
    const { appliedIndex } = status();
    target ??= committed;
    hasCaughtUp ||= appliedIndex >= target;
    const lag = committed - appliedIndex;
    if (!hasCaughtUp || lag > lagEntriesMax) return `${lag} entries behind the leader`;
    return dependencies.awaitsRenewal?.() === true
      ? "it counts again once the leader has renewed the witness"
      : undefined;
  };
  const caughtUp: HealthCheck = {
    name: "caught_up",
    run: (verdict) => {
      const { leader, commitIndex } = status();
      if (leader === undefined) return verdict("no leader is known");
      if (leader === memberId) return verdict(checkLag(commitIndex));
      const subject = subjects.node(leader, "status");
      transport.request(subject, new Uint8Array(0), { timeoutMs: responseTimeoutMs }, (result) => {
        const committed =
          result.kind === "answer" ? tryDecode(decodeNodeStatus, result.payload)?.commitIndex : undefined;
        verdict(committed === undefined ? "the leader does not answer" : checkLag(committed));
      });
    },
  };
  const serving = synchronousCheck("serving", () =>
    isServing()
      ? undefined
      : "its log or its state is incomplete, or is still being compared with the other members",
  );
  return { broker: brokerCheck(() => transport.status), member: [serving, caughtUp] };
}
