import { hexId, messageOf, type ActorRef, type Clock } from "@quorate/base";
import type { Lag } from "@quorate/inspection";
import { createSourceIntent, type MemberRecord, type RecoveryIntent } from "@quorate/lifecycle";
import { isSameCluster, type Lineage } from "@quorate/lineage";
import type { MemberId } from "@quorate/raft";
import {
  revisionAfterFailover,
  standbysOf,
  type AppliedPosition,
  type Membership,
} from "@quorate/state-machine";
import { ID } from "@quorate/storage";
import type { Subscription, Transport } from "@quorate/transport";
import {
  encodeSiteResult,
  type SiteChangeRequest,
  type SitePlan,
  type SiteRefusal,
  type Subjects,
} from "@quorate/wire";
import * as z from "zod";
import { requestOnBootstrapSubject, serveBootstrapSubject } from "../messages/bootstrap-subject";
import { encodeResults, encodeRefusalResponse } from "../messages/node-responses";
import { ownMembershipChange, type NodeView, type RaftMessage } from "../messages/raft-messages";
import type { VoterActivityReport } from "../witness/voter-activity";
import { planFailover } from "./failover-rules";
import { hasStandbys, planSwitch, type SiteReport } from "./site-rules";
import { StandbyLag } from "./standby-lag";

export interface SiteRequestHandlerDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly raft: ActorRef<RaftMessage>;
  /** Returns this member's current Raft status and applied state. */
  readonly view: () => NodeView;
  readonly clock: Clock;
  /** The membership in the applied state at the start. */
  readonly membership: Membership;
  /** Whether this member has intact data, and can apply entries. */
  readonly isWorking: () => boolean;
  /** Returns the milliseconds since 1970. */
  readonly wallClock: () => number;
  /** Returns when the leader wrote the newest revision that this member has, in milliseconds since 1970. */
  readonly writtenAt: () => number | undefined;
  readonly voterActivity: () => VoterActivityReport | undefined;
  /**
   * The hooks that this member needs to take part in a site failover. Without them, the cluster can't
   * continue from this member's data.
   */
  readonly failover?: {
    randomClusterId(): bigint;
    /** Returns the stored facts about earlier failover proposals and about a split brain. */
    record(): Pick<MemberRecord, "proposedFailovers" | "splitBrain">;
    /** Stores the cluster ids of the proposed failovers in the member's record. */
    storeProposals(proposals: readonly bigint[]): Promise<void>;
    /**
     * Stores the recovery intent (the decision to continue as a new cluster) on disk, and schedules this
     * member's restart.
     */
    begin(intent: RecoveryIntent): Promise<void>;
  };
}

const MEMBER_ID = ID.transform((id) => id as MemberId);

/**
 * The schema of the queries that members exchange for a site switch or failover. They are sent as JSON on the
 * NATS bootstrap subject, where only members may publish.
 */
const SITE_QUERY = z.object({
  kind: z.literal("site"),
  cluster: z.object({ clusterId: ID, mark: z.number().optional() }),
  /**
   * Asks the receiver to record a proposed failover before the failover begins. The source member (whose data
   * the cluster continues with) restarts to begin the new cluster, and may die at that moment. No other
   * member would then know whether the new cluster exists. With the recorded proposal, the next failover can
   * replace that cluster too.
   *
   * `seen` lists the proposals that the sender knows of. The receiver refuses if it has recorded any other
   * proposal, so that two concurrent operators don't create two clusters.
   */
  proposed: z.object({ source: MEMBER_ID, clusterId: ID, seen: z.array(ID).optional() }).optional(),
  /**
   * Tells the source member (whose data the cluster continues with) to begin the failover. It is sent once
   * all members have recorded the proposal. `abandoned` lists the cluster ids of earlier proposals. `sites`
   * lists the sites that will vote.
   */
  begin: z.object({ abandoned: z.array(ID), sites: z.array(z.string()).readonly().optional() }).optional(),
});

const SITE_RESPONSE = z.object({
  id: MEMBER_ID,
  /** The last entry of the responder's log. */
  last: z.object({ term: z.number(), index: z.number() }),
  /** The responder's applied index. */
  applied: z.number(),
  revision: z.number(),
  /** True if the responder serves, can apply entries, and has no corruption alarm. */
  isSound: z.boolean(),
  hasLeader: z.boolean(),
  /** True if the responder still waits for missing log entries, and so can't help to elect a leader. */
  isAwaiting: z.boolean().optional(),
  /** When the leader wrote the responder's newest revision, in milliseconds since 1970. */
  writtenAt: z.number().optional(),
  /**
   * The member whose data the proposed failover continues with. Set once the responder has recorded the
   * proposal.
   */
  source: MEMBER_ID.optional(),
  /** The id that the new cluster would get if the responder became the source of the failover. */
  offer: ID.optional(),
  /** The cluster ids of the earlier failovers that were proposed to the responder. */
  abandoned: z.array(ID).readonly().optional(),
  /** The id of the new cluster. Set by the source member once it has begun the failover. */
  begun: ID.optional(),
  failure: z.string().optional(),
});

type SiteQuery = z.infer<typeof SITE_QUERY>;
type SiteResponse = z.infer<typeof SITE_RESPONSE>;

/**
 * How long to wait for a member's response. A request to a member of a lost site runs into this timeout,
 * until the brokers have noticed the loss.
 */
const RESPONSE_TIMEOUT_MS = 1000;
/**
 * How long to wait for the source member (whose data the cluster continues with) to begin the failover. This
 * is longer than `RESPONSE_TIMEOUT_MS`, because that member first syncs its decision to disk.
 */
const BEGIN_TIMEOUT_MS = 3000;
/**
 * The maximum number of proposed failovers that a member records. The next failover lists the proposed
 * clusters in its lineage, in order to replace them, and a lineage has no room for more. A proposed cluster
 * that is not listed is not replaced: it keeps its writes until an operator decides.
 */
const PROPOSED_FAILOVERS_MAX = 2;
/** The maximum replication lag of a standby at which a site switch is still allowed. */
const STANDBY_LAG_MS_MAX = 1000;

/**
 * Carries out an operator's site switch or failover, answers the other members' queries for these operations,
 * and tracks the replication lag of the standbys.
 */
export class SiteRequestHandler {
  #standbyLag = new StandbyLag();
  #membership: Membership;
  #subscription: Subscription | undefined;
  /** The id that the new cluster gets if a failover continues with this member's data. */
  #offeredClusterId: bigint | undefined;
  #begunFailoverClusterId: Promise<bigint> | undefined;

  constructor(
    private readonly lineage: Lineage,
    private readonly dependencies: SiteRequestHandlerDependencies,
  ) {
    this.#membership = dependencies.membership;
  }

  /**
   * The name and replication lag of each standby, by member id in hexadecimal. Only the leader has this
   * information. A standby's lag is unknown until the standby has acknowledged an entry to this leader.
   */
  get standbys(): Record<string, { readonly name: string; readonly lag?: Lag | undefined }> {
    const { view, clock } = this.dependencies;
    const { peers } = view().raft;
    return Object.fromEntries(
      standbysOf(this.#membership).flatMap(({ id, name }) => {
        const peer = peers.find(({ member }) => member === id);
        if (peer === undefined) return [];
        return [
          [
            hexId(id),
            { name, lag: peer.match > 0 ? this.#standbyLag.measure(peer.match, clock.now()) : undefined },
          ],
        ];
      }),
    );
  }

  /** Starts answering this cluster's queries about sites, and processes the state that is already applied. */
  open(): void {
    const { view } = this.dependencies;
    const ownMemberId = view().raft.memberId;
    this.#subscription = serveBootstrapSubject(
      this.dependencies,
      ownMemberId,
      ["sites", SITE_QUERY],
      (query, respond) => {
        if (isSameCluster(query.cluster, this.lineage)) void this.#respondToQuery(query).then(respond);
      },
    );
    this.applied(view().position);
  }

  close(): void {
    this.#subscription?.unsubscribe();
  }

  membershipApplied(membership: Membership): void {
    // A failover changes the cluster id, and makes the revision jump to a higher value. Start the measurement
    // anew, so that this jump doesn't count as replication lag.
    if (membership.clusterId !== this.#membership.clusterId) this.#standbyLag = new StandbyLag();
    this.#membership = membership;
  }

  applied({ index, revision }: AppliedPosition): void {
    if (this.hasStandbys) this.#standbyLag.applied({ index, revision, at: this.dependencies.clock.now() });
  }

  /**
   * Performs a switch or a failover.
   *
   * @returns The response for the gateway.
   */
  async handle(request: SiteChangeRequest): Promise<Uint8Array> {
    return request.isFailover
      ? encodeResponse(await this.#failOver(request))
      : await this.#switchSite(request);
  }

  get hasStandbys(): boolean {
    return hasStandbys(this.#membership);
  }

  async #switchSite({ site, dryRun }: SiteChangeRequest): Promise<Uint8Array> {
    const { view, clock, raft } = this.dependencies;
    if (view().raft.role !== "leader") return encodeRefusalResponse("not-leader", view().raft);
    const indexStandbysMustReach = this.#standbyLag.indexAt(clock.now() - STANDBY_LAG_MS_MAX);
    const plan = planSwitch(site, await this.#surveyMembers(), indexStandbysMustReach);
    if ("refusal" in plan || plan.change === undefined || dryRun) return encodeResponse(plan);
    const { change } = plan;
    return await new Promise((resolve) =>
      raft.tell(
        ownMembershipChange(change, (isApplied, response) =>
          resolve(isApplied ? encodeResponse(plan) : Uint8Array.from(response)),
        ),
      ),
    );
  }

  async #failOver(request: SiteChangeRequest): Promise<SitePlan | SiteRefusal> {
    const { failover, wallClock, voterActivity } = this.dependencies;
    if (failover?.record().splitBrain.state === "fenced")
      return {
        refusal:
          "this side of a split brain has stopped serving. `quorate doctor` gives the command that keeps a side",
      };
    const survey = await this.#surveyMembers();
    const plan = planFailover(request, { ...survey, voterActivity: voterActivity() }, wallClock());
    if ("refusal" in plan || request.dryRun) return plan;
    const { id: sourceMemberId, offer: clusterId = 0n } = survey.reports.find(
      ({ id }) => id === plan.sourceId,
    )!;
    const knownProposals = new Set(survey.reports.flatMap((report) => report.abandoned ?? []));
    const abandonedClusterIds = [...knownProposals].filter((id) => id !== clusterId);
    const proposal = { source: sourceMemberId, clusterId, seen: abandonedClusterIds };
    const responses = await Promise.all(
      survey.reports.map(({ id }) => this.#queryMember(id, { proposed: proposal })),
    );
    if (responses.some((response) => response?.source !== sourceMemberId))
      return {
        refusal:
          "a member has stopped, has found a leader, or takes part in another failover. Look at `quorate status`, and try again",
      };
    const response = await this.#queryMember(
      sourceMemberId,
      { proposed: proposal, begin: { abandoned: abandonedClusterIds, sites: plan.sites } },
      BEGIN_TIMEOUT_MS,
    );
    if (response?.begun !== undefined) return { ...plan, clusterId: response.begun };
    return {
      refusal:
        response === undefined
          ? "the chosen member has not answered, and may have begun the failover. Run the command again: that is safe"
          : `the chosen member can't begin: ${response.failure ?? "it has found a leader"}`,
    };
  }

  async #surveyMembers(): Promise<{
    readonly membership: Membership;
    readonly reports: readonly SiteResponse[];
  }> {
    const responses = await Promise.all(this.#membership.members.map(({ id }) => this.#queryMember(id, {})));
    return { membership: this.#membership, reports: responses.filter((response) => response !== undefined) };
  }

  async #queryMember(
    member: MemberId,
    fields: Pick<SiteQuery, "proposed" | "begin">,
    withinMs = RESPONSE_TIMEOUT_MS,
  ): Promise<SiteResponse | undefined> {
    const { clusterId, mark } = this.lineage;
    const query: SiteQuery = { kind: "site", cluster: { clusterId, mark }, ...fields };
    if (member === this.dependencies.view().raft.memberId) return await this.#respondToQuery(query);
    return await requestOnBootstrapSubject(this.dependencies, member, query, SITE_RESPONSE, withinMs);
  }

  async #respondToQuery({ proposed, begin }: SiteQuery): Promise<SiteResponse> {
    const { failover } = this.dependencies;
    const report = this.#buildReport();
    if (proposed === undefined)
      return { ...report, offer: (this.#offeredClusterId ??= failover?.randomClusterId()) };
    const { source, clusterId, seen: proposalsKnownToSender } = proposed;
    const otherProposalIds = (report.abandoned ?? []).filter((id) => id !== clusterId);
    if (report.hasLeader || otherProposalIds.some((id) => proposalsKnownToSender?.includes(id) === false))
      return report;
    try {
      if (begin === undefined)
        await failover?.storeProposals([clusterId, ...otherProposalIds].slice(0, PROPOSED_FAILOVERS_MAX));
      else
        this.#begunFailoverClusterId ??= failover
          ?.begin(this.#createRecoveryIntent(clusterId, begin, report))
          .then(() => clusterId);
      return { ...report, source, begun: await this.#begunFailoverClusterId };
    } catch (error) {
      // A member that can't store the proposal must not keep the others from failing over.
      this.#begunFailoverClusterId = undefined;
      return { ...report, source, failure: messageOf(error) };
    }
  }

  #createRecoveryIntent(
    clusterId: bigint,
    { abandoned, sites }: NonNullable<SiteQuery["begin"]>,
    { last, revision }: SiteReport,
  ): RecoveryIntent {
    const confirmedAt = this.dependencies.wallClock();
    // The last recovery made the revision jump. This member may not have applied that jump yet, but clients
    // may already have seen the higher revisions.
    const highestUsedRevision = Math.max(revision, this.lineage.ancestors[0]?.nextRevision ?? 0);
    return createSourceIntent({
      clusterId,
      confirmedAt,
      sites,
      isFailover: true,
      source: this.lineage,
      fork: { term: last.term, index: last.index, revision },
      others: abandoned.map((abandonedClusterId) => ({ clusterId: abandonedClusterId, ancestors: [] })),
      revision: revisionAfterFailover(highestUsedRevision, confirmedAt),
    });
  }

  #buildReport(): SiteReport {
    const { view, isWorking, writtenAt, failover } = this.dependencies;
    const { raft, position, condition } = view();
    const { memberId: id, last, leader } = raft;
    const hasCorruptionAlarm = condition.alarms.some(
      ({ type, memberId }) => type === "corrupt" && memberId === id,
    );
    return {
      id,
      last,
      applied: position.index,
      revision: position.revision,
      isSound: isWorking() && !hasCorruptionAlarm,
      hasLeader: leader !== undefined,
      isAwaiting: raft.repairUntil !== undefined,
      writtenAt: writtenAt(),
      abandoned: failover?.record().proposedFailovers,
    };
  }
}

function encodeResponse(result: SitePlan | SiteRefusal): Uint8Array {
  return encodeResults([{ ok: true, bytes: encodeSiteResult(result) }]);
}
