import { EMPTY_BYTES } from "@quorate/base";
import type { MemberReport } from "@quorate/lifecycle";
import { requestOnce } from "@quorate/transport";
import { decodeLeaderNotice, decodeNodeStatus, encodeNodeQuery, type NodeStatus } from "@quorate/wire";
import type { PeerAccess } from "../healing/query-leader";

type BrokerAccess = Pick<PeerAccess, "transport" | "subjects">;

const RESPONSE_TIMEOUT_MS = 1500;

/**
 * Asks the running members for their status, which includes their member lists.
 *
 * @param knownMembers Members to ask in any case. The first member that answers may have no data yet, and so
 *   know no other members.
 */
export async function queryMemberReports(
  brokerAccess: BrokerAccess,
  knownMembers: readonly bigint[] = [],
): Promise<MemberReport[]> {
  const leaderNotice = await requestOnce(
    brokerAccess.transport,
    brokerAccess.subjects.leader,
    EMPTY_BYTES,
    RESPONSE_TIMEOUT_MS,
  );
  const firstStatus =
    leaderNotice && (await queryNodeStatus(decodeLeaderNotice(leaderNotice).sender, brokerAccess));
  const ids = new Set([...(firstStatus?.members ?? []).map(({ id }) => id), ...knownMembers]);
  const responses = await Promise.all([...ids].map((id) => queryNodeStatus(id, brokerAccess)));
  return responses.filter((status) => status !== undefined);
}

export async function queryNodeStatus(
  member: bigint,
  { transport, subjects }: BrokerAccess,
): Promise<NodeStatus | undefined> {
  const request = encodeNodeQuery({ kind: "status" });
  const status = await requestOnce(transport, subjects.node(member, "status"), request, RESPONSE_TIMEOUT_MS);
  return status && decodeNodeStatus(status);
}
