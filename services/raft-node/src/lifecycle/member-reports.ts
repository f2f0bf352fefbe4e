import { EMPTY_BYTES } from "@quorate/base";
import type { MemberReport } from "@quorate/lifecycle";
import { answerTo } from "@quorate/transport";
import { decodeLeaderNotice, decodeNodeStatus, encodeNodeQuestion, type NodeStatus } from "@quorate/wire";
import type { PeerAccess } from "../healing/ask-leader";

type Access = Pick<PeerAccess, "transport" | "subjects">;

const ANSWER_MS = 1500;

/**
 * Asks the running members for their lists of members.
 *
 * @param known Members to ask in any case. The first one that answers may have no data yet, and so know no others.
 */
export async function askForReports(access: Access, known: readonly bigint[] = []): Promise<MemberReport[]> {
  const notice = await answerTo(access.transport, access.subjects.leader, EMPTY_BYTES, ANSWER_MS);
  const first = notice && (await askForStatus(decodeLeaderNotice(notice).sender, access));
  const ids = new Set([...(first?.members ?? []).map(({ id }) => id), ...known]);
  const answers = await Promise.all([...ids].map((id) => askForStatus(id, access)));
  return answers.filter((status) => status !== undefined);
}

export async function askForStatus(
  member: bigint,
  { transport, subjects }: Access,
): Promise<NodeStatus | undefined> {
  const question = encodeNodeQuestion({ kind: "status" });
  const status = await answerTo(transport, subjects.node(member, "status"), question, ANSWER_MS);
  return status && decodeNodeStatus(status);
}
