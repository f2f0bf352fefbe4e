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
  /** The initial members from this member's configuration. */
  readonly initialMembers: readonly ClusterMember[];
}

/** The requester for the leader's own proposals, which need no response. */
const NO_REQUESTER: Requester = { respond: () => undefined, span: undefined };

const SUCCESS_RESPONSE = encodeResults([{ ok: true, bytes: EMPTY_BYTES }]);

/**
 * Passes membership changes and leadership transfers to Raft. Only a leader can perform them. Any other
 * member refuses the request, and names the leader.
 */
export class MembershipChanges {
  /** The callback for each running leadership transfer, by transfer id. */
  readonly #transferCallbacks = new Map<number, (outcome: TransferOutcome) => void>();
  #membership: Membership;
  #nextTransferId = 1;
  /**
   * The last membership change that {@link proposeSetupChangeIfDue} has proposed. `undefined` if that
   * proposal has failed.
   */
  #proposedSetupChange: { readonly term: Term; readonly kind: MembershipChange["kind"] } | undefined;

  constructor(
    private readonly options: MembershipChangesOptions,
    private readonly dependencies: {
      readonly raft: Raft;
      readonly proposals: Proposals;
      /** The membership in the applied state at the start. */
      readonly membership: Membership;
      /** Returns the store's applied revision. */
      readonly revision: () => number;
      /** Returns the milliseconds since 1970. */
      readonly wallClock: () => number;
    },
  ) {
    this.#membership = dependencies.membership;
  }

  applied(membership: Membership): void {
    this.#membership = membership;
  }

  /**
   * Proposes the entries that a leader needs before it accepts writes:
   *
   * - The list of initial members, in a new cluster. Members that join later read that entry, and apply all
   *   later changes to it.
   * - The jump to a much higher revision, in a cluster that was restored or started with
   *   `--force-new-cluster`.
   * - The raise of a cluster version that is below this build's minimum.
   *
   * A duplicate of any such entry has no effect. A failed proposal is repeated in the next turn of the Raft
   * loop. A proposal fails if another change is not applied yet, or if no member can apply the entry.
   */
  proposeSetupChangeIfDue({
    term,
    established,
  }: {
    readonly term: Term;
    readonly established: boolean;
  }): void {
    const change = established ? this.#nextSetupChange() : undefined;
    if (change === undefined) return;
    if (this.#proposedSetupChange?.term === term && this.#proposedSetupChange.kind === change.kind) return;
    this.#proposedSetupChange = { term, kind: change.kind };
    this.#propose({ changeId: 0n, change }, term, {
      ...NO_REQUESTER,
      respond: (bytes) => {
        const response = decodeNodeResponse(bytes);
        if (response.kind === "refused" || response.results.some(({ ok }) => !ok))
          this.#proposedSetupChange = undefined;
      },
    });
  }

  #nextSetupChange(): MembershipChange | undefined {
    const { isBootstrapped, clusterVersion, jumpAbove } = this.#membership;
    const { revision, wallClock } = this.dependencies;
    if (!isBootstrapped)
      return { kind: "found", clusterId: this.options.clusterId, members: this.options.initialMembers };
    if (jumpAbove !== undefined)
      return { kind: "jump", revision: revisionAfterFailover(Math.max(revision(), jumpAbove), wallClock()) };
    return isOldVersion(clusterVersion) ? { kind: "raise-version", version: CLUSTER_VERSION_MIN } : undefined;
  }

  /**
   * Proposes to raise the cluster version. Called on the leader, once every member can apply `version`. A
   * second call does no harm.
   */
  raiseClusterVersion(version: number): void {
    const { term } = this.dependencies.raft.status();
    this.#propose({ changeId: 0n, change: { kind: "raise-version", version } }, term, NO_REQUESTER);
  }

  handleRequest(
    { operation, skipHealthCheck }: MembershipChangeRequest,
    requester: Requester,
    leadership: LeadershipView,
  ): void {
    if (operation.kind === "move-leader") return this.#moveLeader(operation.to, requester, leadership);
    // Other handlers answer requests about sites and the witness.
    if (operation.kind === "site" || operation.kind === "witness")
      return requester.respond(encodeRefusalResponse("malformed", leadership));
    const { change } = operation.request;
    // Clients must not request the kinds of change below. The leader proposes the first four itself.
    // "refound", "recover" and "failover" are written directly into the log of a stopped member.
    if (
      change.kind === "found" ||
      change.kind === "jump" ||
      change.kind === "leave-joint" ||
      change.kind === "raise-version" ||
      change.kind === "refound" ||
      change.kind === "recover" ||
      change.kind === "failover"
    )
      return requester.respond(encodeRefusalResponse("malformed", leadership));
    const status = this.dependencies.raft.status();
    if (status.role === "leader") {
      if (isOldVersion(this.#membership.clusterVersion) || hasPendingRevisionJump(this.#membership))
        return requester.respond(encodeRefusalResponse("configuration-pending", leadership));
      // A member publishes its name and URLs with a "publish" request. A lagging member repeats that request
      // until it has applied the entry. Appending a new entry for each repeat could keep that member behind
      // forever.
      if (change.kind === "publish" && isPublished(change, this.#membership))
        return requester.respond(SUCCESS_RESPONSE);
      const { members } = this.#membership;
      const startedMemberIds = members.filter(({ clientUrls }) => clientUrls.length > 0).map(({ id }) => id);
      const unnamedMemberIds = members.filter(({ name }) => name === "").map(({ id }) => id);
      const refusalReason = skipHealthCheck
        ? undefined
        : checkReconfiguration(change, status, startedMemberIds, unnamedMemberIds);
      if (refusalReason !== undefined) return requester.respond(encodeFailure(refusalReason));
    }
    this.#propose(operation.request, status.term, requester);
  }

  /**
   * Transfers the leadership to `preferredTarget`, or else to the reachable voter with the longest log. Does
   * nothing if this member does not lead.
   *
   * @param settled Called once, at the latest when Raft gives the transfer up.
   * @param minSyncedIndex The index that the target must have synced.
   */
  transferLeadership(settled: () => void, minSyncedIndex = 0 as LogIndex, preferredTarget?: MemberId): void {
    const target = preferredTarget ?? transferTarget(this.dependencies.raft.status(), minSyncedIndex);
    if (target === undefined) settled();
    else this.#transfer(target, settled);
  }

  transferEnded(id: number, outcome: TransferOutcome): void {
    this.#transferCallbacks.get(id)?.(outcome);
    this.#transferCallbacks.delete(id);
  }

  #moveLeader(to: MemberId, requester: Requester, leadership: LeadershipView): void {
    this.#transfer(to, (outcome) => {
      switch (outcome) {
        case "done":
          return requester.respond(SUCCESS_RESPONSE);
        case "not-leader":
          return requester.respond(encodeRefusalResponse("not-leader", leadership));
        case "not-established":
          return requester.respond(encodeRefusalResponse("configuration-pending", leadership));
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

  #transfer(to: MemberId, onEnded: (outcome: TransferOutcome) => void): void {
    const id = this.#nextTransferId;
    this.#nextTransferId += 1;
    this.#transferCallbacks.set(id, onEnded);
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
 * @param minSyncedIndex The index that the target must have synced.
 * @returns `undefined` if this member does not lead, or no voter can take over.
 */
export function transferTarget(
  { role, peers, configuration, witness }: Pick<RaftStatus, "role" | "peers" | "configuration" | "witness">,
  minSyncedIndex: LogIndex,
): MemberId | undefined {
  if (role !== "leader") return undefined;
  const candidates = peers.filter(
    ({ member, active, state, match }) =>
      active &&
      state !== "snapshot" &&
      match >= minSyncedIndex &&
      configuration.incoming.includes(member) &&
      witness?.stopping.includes(member) !== true,
  );
  return candidates.sort((a, b) => b.match - a.match)[0]?.member;
}
