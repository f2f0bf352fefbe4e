import { EMPTY_BYTES } from "@quorate/base";
import { AccessError, QuorateClient, type Member } from "@quorate/client";
import type { Transport } from "@quorate/transport";
import {
  decodeLeaderNotice,
  decodeNodeStatus,
  decodeNodeAnswer,
  encodeNodeStatusRequest,
  encodeReadRequest,
  Subjects,
  type ClusterName,
  type NodeStatus,
} from "@quorate/wire";
import type { ClusterView, JoiningView } from "./admission";

const TIMEOUT_MS = 1500;

/** Asks the cluster over `transport`. `members` returns `undefined` at once while no gateway runs, instead of after a timeout. */
export function clusterViewOf(cluster: ClusterName, transport: Transport): ClusterView & JoiningView {
  const client = new QuorateClient({ cluster, timeoutMs: TIMEOUT_MS }, { transport });
  const subjects = new Subjects(cluster);
  const answerOf = (subject: string, request: Uint8Array): Promise<Uint8Array | undefined> =>
    new Promise((resolve) => {
      transport.request(subject, request, { timeoutMs: TIMEOUT_MS }, (result) =>
        resolve(result.kind === "answer" ? Uint8Array.from(result.payload) : undefined),
      );
    });
  const statusOf = async (member: NodeStatus["memberId"]): Promise<NodeStatus | undefined> => {
    const status = await answerOf(
      subjects.node(member, "status"),
      encodeNodeStatusRequest({ metrics: false }),
    );
    return status && decodeNodeStatus(status);
  };
  /** A member has no user. While authentication is on, it asks the leader in place of a gateway. */
  const leaderStatus = async (): Promise<NodeStatus | undefined> => {
    const notice = await answerOf(subjects.leader, EMPTY_BYTES);
    const leader = notice && decodeLeaderNotice(notice).leader;
    if (leader === undefined) return undefined;
    // A read without keys confirms that it still leads.
    const nothing = encodeReadRequest({ reads: [], serializable: false });
    const confirmation = await answerOf(subjects.node(leader, "read"), nothing);
    if (confirmation === undefined || decodeNodeAnswer(confirmation).kind !== "results") return undefined;
    return statusOf(leader);
  };
  return {
    members: async () => {
      const isServing = (await answerOf(subjects.api("cluster", "memberlist"), EMPTY_BYTES)) !== undefined;
      if (!isServing) return undefined;
      try {
        return await client.members();
      } catch (error) {
        return error instanceof AccessError ? (await leaderStatus())?.members.map(memberOf) : undefined;
      }
    },
    awaiting: async (isSelf, known = []) => {
      const notice = await answerOf(subjects.leader, EMPTY_BYTES);
      const first = notice && (await statusOf(decodeLeaderNotice(notice).sender));
      const ids = new Set([
        ...(first?.members ?? []).map(({ id }) => id),
        ...(known as NodeStatus["memberId"][]),
      ]);
      const statuses = await Promise.all([...ids].map(statusOf));
      const report = reportForAwaitedVoter(
        statuses.filter((status) => status !== undefined),
        isSelf,
      );
      return report && { clusterId: report.clusterId, members: report.members.map(memberOf) };
    },
    clusterId: async () => {
      try {
        return (await client.status()).clusterId;
      } catch (error) {
        const status = error instanceof AccessError ? await leaderStatus() : undefined;
        if (status === undefined) throw error;
        return status.clusterId;
      }
    },
  };
}

function memberOf({ learner: isLearner, ...member }: NodeStatus["members"][number]): Member {
  return { ...member, isLearner };
}

/** What one member has applied about the cluster. */
export type MemberReport = Pick<NodeStatus, "clusterId" | "memberId" | "appliedIndex" | "members">;

/**
 * Returns the newest report if the cluster lacks a majority, and gets one with the voter that `isSelf` selects and other voters that have
 * never run. No majority can then confirm the list of members before they run, so they must go by what the others have applied, as in etcd.
 */
export function reportForAwaitedVoter(
  reports: readonly MemberReport[],
  isSelf: (member: MemberReport["members"][number]) => boolean,
): MemberReport | undefined {
  const newest = reports.toSorted((one, other) => other.appliedIndex - one.appliedIndex)[0];
  const voters = newest?.members.filter(({ learner }) => !learner) ?? [];
  const self = voters.find(isSelf);
  if (self === undefined) return undefined;
  const answering = voters.filter(({ id }) => reports.some(({ memberId }) => memberId === id));
  const majority = Math.floor(voters.length / 2) + 1;
  if (answering.includes(self) || answering.length >= majority) return undefined;
  const coming = voters.filter((voter) => voter === self || voter.clientUrls.length === 0);
  return new Set([...answering, ...coming]).size >= majority ? newest : undefined;
}
