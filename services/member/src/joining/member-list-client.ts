import { EMPTY_BYTES } from "@quorate/base";
import { AccessError, QuorateClient } from "@quorate/client";
import type { MemberList, MemberReport } from "@quorate/lifecycle";
import type { ClusterName } from "@quorate/protocol";
import { roleOfLearnerFlag } from "@quorate/quorum";
import { queryMemberReports, queryNodeStatus } from "@quorate/raft-node";
import { requestOnce, type Transport } from "@quorate/transport";
import {
  decodeLeaderNotice,
  decodeNodeResponse,
  encodeReadRequest,
  Subjects,
  type NodeStatus,
} from "@quorate/wire";

const REQUEST_TIMEOUT_MS = 1500;

/** Asks a cluster for its members, on behalf of a process that is not a member yet. */
export class MemberListClient {
  readonly #subjects: Subjects;

  constructor(
    private readonly cluster: ClusterName,
    private readonly transport: Transport,
  ) {
    this.#subjects = new Subjects(cluster);
  }

  /**
   * Returns the member list, or `undefined` if no majority confirms it. If no gateway is running, the call
   * returns at once instead of waiting for a timeout.
   */
  async confirmedMembers(): Promise<MemberList | undefined> {
    const { cluster, transport } = this;
    if ((await this.#request(this.#subjects.api("cluster", "memberlist"))) === undefined) return undefined;
    const client = new QuorateClient({ cluster, timeoutMs: REQUEST_TIMEOUT_MS }, { transport });
    try {
      const members = (await client.members()).map((member) => ({
        ...member,
        role: roleOfLearnerFlag(member.isLearner),
      }));
      return { members, clusterId: (await client.status()).clusterId };
    } catch (error) {
      return error instanceof AccessError ? await this.#leaderStatus() : undefined;
    }
  }

  reports(requiredIds: readonly bigint[] = []): Promise<MemberReport[]> {
    return queryMemberReports({ transport: this.transport, subjects: this.#subjects }, requiredIds);
  }

  /**
   * Gets the member list from the leader instead of from a gateway. This is needed while authentication is
   * on, because a member has no user with which to log in at a gateway.
   */
  async #leaderStatus(): Promise<NodeStatus | undefined> {
    const notice = await this.#request(this.#subjects.leader);
    const leader = notice && decodeLeaderNotice(notice).leader;
    if (leader === undefined) return undefined;
    // A linearizable read without keys confirms that this member is still the leader.
    const emptyRead = encodeReadRequest({ reads: [], serializable: false });
    const confirmation = await this.#request(this.#subjects.node(leader, "read"), emptyRead);
    if (confirmation === undefined || decodeNodeResponse(confirmation).kind !== "results") return undefined;
    return queryNodeStatus(leader, { transport: this.transport, subjects: this.#subjects });
  }

  #request(subject: string, request: Uint8Array = EMPTY_BYTES): Promise<Uint8Array | undefined> {
    return requestOnce(this.transport, subject, request, REQUEST_TIMEOUT_MS);
  }
}
