import { EMPTY_BYTES } from "@quorate/base";
import type { LogIndex, MemberId, Raft, Term, TransferOutcome, RaftStatus } from "@quorate/raft";
import {
  CLUSTER_VERSION_MIN,
  isOldVersion,
  isPublished,
  hasPendingRevisionJump,
  revisionAfterFailover,
  type ClusterMember,
  type Membership,
  type MembershipChange,
  type MembershipRequest,
} from "@quorate/state-machine";
import {
  decodeNodeResponse,
  encodeMembershipEntry,
  type LeaderRefusal,
  type MembershipChangeRequest,
} from "@quorate/wire";
import type { Proposals } from "./proposals";
import type { Requester, LeadershipView } from "../messages/raft-messages";
import { checkReconfiguration } from "./reconfiguration-check";
import { encodeResults, encodeRefusalResponse } from "../messages/node-responses";

export interface MembershipChangesOptions {
  readonly clusterId: bigint;
  /** The initial members, as the options give them. */
  readonly initialMembers: readonly ClusterMember[];
}

/** The requester for the leader's own proposals, which need no response. */
const NO_REQUESTER: Requester = { respond: () => undefined, span: undefined };

const SUCCESS_RESPONSE = encodeResults([{ ok: true, bytes: EMPTY_BYTES }]);

/**
 * Passes changes of the membership and transfers of the leadership to Raft. Only a leader can do them. Other
 * members refuse, and name the leader.
 */
export class MembershipChanges {
  readonly #transfers = new Map<number, (outcome: TransferOutcome) => void>();
  #membership: Membership;
  #nextTransferId = 1;
  /** The last change that {@link prepareIfDue} has proposed. `undefined` if that proposal has failed. */
  #proposedPreparation: { readonly term: Term; readonly kind: MembershipChange["kind"] } | undefined;

  constructor(
    private readonly options: MembershipChangesOptions,
    private readonly dependencies: {
      readonly raft: Raft;
      readonly proposals: Proposals;
      /** The membership in the applied state at the start. */
      readonly membership: Membership;
      readonly revision: () => number;
      readonly wallClock: () => number;
    },
  ) {
    this.#membership = dependencies.membership;
  }

  applied(membership: Membership): void {
    this.#membership = membership;
  }

  /**
   * Proposes the entries that a leader needs before it takes writes: the initial members of a new cluster,
   * the revision jump of a restored or forced one, and the raise of an old cluster version. Members that join
   * later read the initial members there, and apply all changes from there on.
   *
   * A second entry of any kind has no effect. The next turn repeats a proposal that has failed: Raft refuses
   * it while another change is not applied yet, and an entry that no member can apply is voided.
   */
  prepareIfDue({ term, established }: { readonly term: Term; readonly established: boolean }): void {
    const change = established ? this.#dueChange() : undefined;
    if (change === undefined) return;
    if (this.#proposedPreparation?.term === term && this.#proposedPreparation.kind === change.kind) return;
    this.#proposedPreparation = { term, kind: change.kind };
    this.#propose({ changeId: 0n, change }, term, {
      ...NO_REQUESTER,
      respond: (bytes) => {
        const response = decodeNodeResponse(bytes);
        if (response.kind === "refused" || response.results.some(({ ok }) => !ok))
          this.#proposedPreparation = undefined;
      },
    });
  }

  #dueChange(): MembershipChange | undefined {
    const { isBootstrapped: founded, clusterVersion, jumpAbove } = this.#membership;
    const { revision, wallClock } = this.dependencies;
    if (!founded)
      return { kind: "found", clusterId: this.options.clusterId, members: this.options.initialMembers };
    if (jumpAbove !== undefined)
      return { kind: "jump", revision: revisionAfterFailover(Math.max(revision(), jumpAbove), wallClock()) };
    return isOldVersion(clusterVersion) ? { kind: "raise-version", version: CLUSTER_VERSION_MIN } : undefined;
  }

  /** Called on the leader, once every member can apply `version`. A second call does no harm. */
  raiseClusterVersion(version: number): void {
    const { term } = this.dependencies.raft.status();
    this.#propose({ changeId: 0n, change: { kind: "raise-version", version } }, term, NO_REQUESTER);
  }

  handleRequest(
    { operation: order, skipHealthCheck }: MembershipChangeRequest,
    requester: Requester,
    view: LeadershipView,
  ): void {
    if (order.kind === "move-leader") return this.#moveLeader(order.to, requester, view);
    // Other handlers answer requests about sites and the witness.
    if (order.kind === "site" || order.kind === "witness")
      return requester.respond(encodeRefusalResponse("malformed", view));
    const { change } = order.request;
    // Only the leader itself proposes these. "refound", "recover" and "failover" are written into the log of
    // a stopped member.
    if (
      change.kind === "found" ||
      change.kind === "jump" ||
      change.kind === "leave-joint" ||
      change.kind === "raise-version" ||
      change.kind === "refound" ||
      change.kind === "recover" ||
      change.kind === "failover"
    )
      return requester.respond(encodeRefusalResponse("malformed", view));
    const status = this.dependencies.raft.status();
    if (status.role === "leader") {
      if (isOldVersion(this.#membership.clusterVersion) || hasPendingRevisionJump(this.#membership))
        return requester.respond(encodeRefusalResponse("configuration-pending", view));
      // A member that lags behind repeats this request. One more entry each time could keep it behind for
      // ever.
      if (change.kind === "publish" && isPublished(change, this.#membership))
        return requester.respond(SUCCESS_RESPONSE);
      const { members } = this.#membership;
      const started = members.filter(({ clientUrls }) => clientUrls.length > 0).map(({ id }) => id);
      const unnamed = members.filter(({ name }) => name === "").map(({ id }) => id);
      const refusalReason = skipHealthCheck
        ? undefined
        : checkReconfiguration(change, status, started, unnamed);
      if (refusalReason !== undefined) return requester.respond(encodeFailure(refusalReason));
    }
    this.#propose(order.request, status.term, requester);
  }

  /**
   * Transfers the leadership to `preferred`, or else to the reachable voter with the longest log. Does
   * nothing if this member does not lead.
   *
   * @param settled Called once, at the latest when Raft gives the transfer up.
   * @param synced The index that the target must have synced.
   */
  transferLeadership(settled: () => void, synced = 0 as LogIndex, preferred?: MemberId): void {
    const to = preferred ?? transferTarget(this.dependencies.raft.status(), synced);
    if (to === undefined) settled();
    else this.#transfer(to, settled);
  }

  transferEnded(id: number, outcome: TransferOutcome): void {
    this.#transfers.get(id)?.(outcome);
    this.#transfers.delete(id);
  }

  #moveLeader(to: MemberId, requester: Requester, view: LeadershipView): void {
    this.#transfer(to, (outcome) => {
      switch (outcome) {
        case "done":
          return requester.respond(SUCCESS_RESPONSE);
        case "not-leader":
          return requester.respond(encodeRefusalResponse("not-leader", view));
        case "not-established":
          return requester.respond(encodeRefusalResponse("configuration-pending", view));
        case "not-a-voter":
          return requester.respond(encodeFailure("bad-transferee"));
        case "not-caught-up":
        case "transferring":
        case "timed-out":
        case "another-leader":
          return requester.respond(encodeFailure("transfer-failed"));
      }
    });
  }

  #transfer(to: MemberId, ended: (outcome: TransferOutcome) => void): void {
    const id = this.#nextTransferId;
    this.#nextTransferId += 1;
    this.#transfers.set(id, ended);
    this.dependencies.raft.step({ kind: "transfer-leadership", id, to });
  }

  #propose(request: MembershipRequest, expectedTerm: Term, requester: Requester): void {
    const { raft, proposals } = this.dependencies;
    const data = encodeMembershipEntry(request);
    raft.step({ kind: "propose-configuration", id: proposals.open(requester), expectedTerm, data });
  }
}

function encodeFailure(code: LeaderRefusal): Uint8Array {
  return encodeResults([{ ok: false, failure: { code, detail: "" } }]);
}

/**
 * Picks the transfer target: the reachable voter with the longest log. A voter that needs a snapshot can't
 * lead.
 *
 * @param synced The index that the target must have synced.
 * @returns `undefined` if this member does not lead, or no voter can take over.
 */
export function transferTarget(
  { role, peers, configuration, witness }: Pick<RaftStatus, "role" | "peers" | "configuration" | "witness">,
  synced: LogIndex,
): MemberId | undefined {
  if (role !== "leader") return undefined;
  const candidates = peers.filter(
    ({ member, active, state, match }) =>
      active &&
      state !== "snapshot" &&
      match >= synced &&
      configuration.incoming.includes(member) &&
      witness?.stopping.includes(member) !== true,
  );
  return candidates.sort((a, b) => b.match - a.match)[0]?.member;
}
