import { hexId, messageOf, type ActorRef, type Clock } from "@quorate/base";
import type { Lag } from "@quorate/inspection";
import { orderFor, type MemberRecord, type InPlaceOrder } from "@quorate/lifecycle";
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
  type SiteOrder,
  type SitePlan,
  type SiteRefusal,
  type Subjects,
} from "@quorate/wire";
import * as z from "zod";
import { askFounding, serveFounding } from "../messages/founding-subject";
import { answerWith, refusal } from "../messages/node-answers";
import { ownChange, type NodeView, type RaftMessage } from "../messages/raft-messages";
import { judgeFailover } from "./failover-rules";
import { hasStandbys, judgeSwitch, type SiteReport } from "./site-rules";
import { StandbyLag } from "./standby-lag";

export interface SiteOrdersDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly raft: ActorRef<RaftMessage>;
  readonly view: () => NodeView;
  readonly clock: Clock;
  /** As of the applied state. */
  readonly membership: Membership;
  /** It has whole data, and can apply entries. */
  readonly isWorking: () => boolean;
  /** Returns the milliseconds since 1970. */
  readonly wallClock: () => number;
  /** See `SiteReport`. */
  readonly writtenAt: () => number | undefined;
  /** Default: this member can't be the source of one. */
  readonly failover?: {
    drawId(): bigint;
    record(): Pick<MemberRecord, "proposedFailovers" | "splitBrain">;
    /** Stores them in the record. */
    note(proposals: readonly bigint[]): Promise<void>;
    /** Stores the order, and lets this member start again soon. */
    begin(order: InPlaceOrder): Promise<void>;
  };
}

const MEMBER = ID.transform((id) => id as MemberId);

/** JSON on `Subjects.founding`, where only members may publish. */
const QUESTION = z.object({
  kind: z.literal("site"),
  cluster: z.object({ clusterId: ID, mark: z.number().optional() }),
  /**
   * Asks the receiver to note a failover before it begins. Its source is silent while it starts again, and may die there. Nobody else then
   * knows whether the new cluster exists, so the next failover must replace that one too. `seen` has the proposals that the sender
   * knows of. The receiver refuses if it has noted another one since, so two operators at once don't make two clusters.
   */
  proposed: z.object({ source: MEMBER, clusterId: ID, seen: z.array(ID).optional() }).optional(),
  /** All have noted it, and the receiver is the source. See `FailoverPlan` for `sites`. */
  begin: z.object({ abandoned: z.array(ID), sites: z.array(z.string()).readonly().optional() }).optional(),
});

const ANSWER = z.object({
  id: MEMBER,
  last: z.object({ term: z.number(), index: z.number() }),
  applied: z.number(),
  revision: z.number(),
  isSound: z.boolean(),
  hasLeader: z.boolean(),
  isAwaiting: z.boolean().optional(),
  writtenAt: z.number().optional(),
  /** That of the proposal, once it is noted. */
  source: MEMBER.optional(),
  /** An id for the cluster that this member would begin. */
  offer: ID.optional(),
  abandoned: z.array(ID).readonly().optional(),
  /** The new cluster id, from a source that has begun. */
  begun: ID.optional(),
  failure: z.string().optional(),
});

type Question = z.infer<typeof QUESTION>;
type Answer = z.infer<typeof ANSWER>;

/** The members of a lost site cost this much, until the brokers have noticed the loss. */
const ANSWER_MS = 1000;
/** The source syncs its order first. */
const BEGIN_MS = 3000;
/** A lineage has room for no more. An unnamed cluster keeps its writes until a person decides. */
const PROPOSALS_MAX = 2;
/** A switch waits for standbys that lag by more. */
const LAG_MS_MAX = 1000;

/** Carries out an operator's switch or failover by their rules, answers the other members about them, and knows the lag of the standbys. */
export class SiteOrders {
  #lag = new StandbyLag();
  #membership: Membership;
  #subscription: Subscription | undefined;
  #offer: bigint | undefined;
  #beginning: Promise<bigint> | undefined;

  constructor(
    private readonly lineage: Lineage,
    private readonly dependencies: SiteOrdersDependencies,
  ) {
    this.#membership = dependencies.membership;
  }

  /** By their ids in hexadecimal. Only a leader tells them. The lag is unknown until a standby has acknowledged an entry to it. */
  get standbys(): Record<string, { readonly name: string; readonly lag?: Lag | undefined }> {
    const { view, clock } = this.dependencies;
    const { peers } = view().raft;
    return Object.fromEntries(
      standbysOf(this.#membership).flatMap(({ id, name }) => {
        const peer = peers.find(({ member }) => member === id);
        if (peer === undefined) return [];
        return [
          [hexId(id), { name, lag: peer.match > 0 ? this.#lag.of(peer.match, clock.now()) : undefined }],
        ];
      }),
    );
  }

  open(): void {
    const { view } = this.dependencies;
    const self = view().raft.memberId;
    this.#subscription = serveFounding(this.dependencies, self, ["sites", QUESTION], (question, answer) => {
      if (isSameCluster(question.cluster, this.lineage)) void this.#answer(question).then(answer);
    });
    this.applied(view().position);
  }

  close(): void {
    this.#subscription?.unsubscribe();
  }

  membershipApplied(membership: Membership): void {
    // The jump of the revision in a failover is no lag.
    if (membership.clusterId !== this.#membership.clusterId) this.#lag = new StandbyLag();
    this.#membership = membership;
  }

  applied({ index, revision }: AppliedPosition): void {
    if (this.hasStandbys) this.#lag.applied({ index, revision, at: this.dependencies.clock.now() });
  }

  /** @returns The response for the gateway. */
  async take(order: SiteOrder): Promise<Uint8Array> {
    return order.isFailover ? encoded(await this.#failOver(order)) : await this.#switch(order);
  }

  get hasStandbys(): boolean {
    return hasStandbys(this.#membership);
  }

  async #switch({ site, dryRun }: SiteOrder): Promise<Uint8Array> {
    const { view, clock, raft } = this.dependencies;
    if (view().raft.role !== "leader") return refusal("not-leader", view().raft);
    const recentIndex = this.#lag.indexAt(clock.now() - LAG_MS_MAX);
    const plan = judgeSwitch(site, await this.#survey(), recentIndex);
    if ("refusal" in plan || plan.change === undefined || dryRun) return encoded(plan);
    const { change } = plan;
    return await new Promise((resolve) =>
      raft.tell(
        ownChange(change, (isApplied, answer) =>
          resolve(isApplied ? encoded(plan) : Uint8Array.from(answer)),
        ),
      ),
    );
  }

  async #failOver(order: SiteOrder): Promise<SitePlan | SiteRefusal> {
    const { failover, wallClock } = this.dependencies;
    if (failover?.record().splitBrain.state === "fenced")
      return {
        refusal:
          "this side of a split brain has stopped serving. `quorate doctor` gives the command that keeps a side",
      };
    const survey = await this.#survey();
    const plan = judgeFailover(order, survey, wallClock());
    if ("refusal" in plan || order.dryRun) return plan;
    const { id: source, offer: clusterId = 0n } = survey.reports.find(({ id }) => id === plan.sourceId)!;
    const seen = new Set(survey.reports.flatMap((report) => report.abandoned ?? []));
    const abandoned = [...seen].filter((id) => id !== clusterId);
    const proposed = { source, clusterId, seen: abandoned };
    const answers = await Promise.all(survey.reports.map(({ id }) => this.#ask(id, { proposed })));
    if (answers.some((answer) => answer?.source !== source))
      return {
        refusal:
          "a member has stopped, has found a leader, or takes part in another failover. Look at `quorate status`, and try again",
      };
    const answer = await this.#ask(source, { proposed, begin: { abandoned, sites: plan.sites } }, BEGIN_MS);
    if (answer?.begun !== undefined) return { ...plan, clusterId: answer.begun };
    return {
      refusal:
        answer === undefined
          ? "the chosen member has not answered, and may have begun the failover. Run the command again: that is safe"
          : `the chosen member can't begin: ${answer.failure ?? "it has found a leader"}`,
    };
  }

  async #survey(): Promise<{ readonly membership: Membership; readonly reports: readonly Answer[] }> {
    const answers = await Promise.all(this.#membership.members.map(({ id }) => this.#ask(id, {})));
    return { membership: this.#membership, reports: answers.filter((answer) => answer !== undefined) };
  }

  async #ask(
    member: MemberId,
    asked: Pick<Question, "proposed" | "begin">,
    withinMs = ANSWER_MS,
  ): Promise<Answer | undefined> {
    const { clusterId, mark } = this.lineage;
    const question: Question = { kind: "site", cluster: { clusterId, mark }, ...asked };
    if (member === this.dependencies.view().raft.memberId) return await this.#answer(question);
    return await askFounding(this.dependencies, member, question, ANSWER, withinMs);
  }

  async #answer({ proposed, begin }: Question): Promise<Answer> {
    const { failover } = this.dependencies;
    const report = this.#report();
    if (proposed === undefined) return { ...report, offer: (this.#offer ??= failover?.drawId()) };
    const { source, clusterId, seen } = proposed;
    const others = (report.abandoned ?? []).filter((id) => id !== clusterId);
    if (report.hasLeader || others.some((id) => seen?.includes(id) === false)) return report;
    try {
      if (begin === undefined) await failover?.note([clusterId, ...others].slice(0, PROPOSALS_MAX));
      else
        this.#beginning ??= failover?.begin(this.#orderFor(clusterId, begin, report)).then(() => clusterId);
      return { ...report, source, begun: await this.#beginning };
    } catch (error) {
      // A member that can't take notes must not keep the others from failing over.
      this.#beginning = undefined;
      return { ...report, source, failure: messageOf(error) };
    }
  }

  #orderFor(
    clusterId: bigint,
    { abandoned, sites }: NonNullable<Question["begin"]>,
    { last, revision }: SiteReport,
  ): InPlaceOrder {
    const at = this.dependencies.wallClock();
    // This member may lack the entry of the last recovery, whose revisions clients have seen.
    const newest = Math.max(revision, this.lineage.ancestors[0]?.nextRevision ?? 0);
    return orderFor({
      clusterId,
      at,
      sites,
      isFailover: true,
      source: this.lineage,
      fork: { term: last.term, index: last.index, revision },
      others: abandoned.map((id) => ({ clusterId: id, ancestors: [] })),
      revision: revisionAfterFailover(newest, at),
    });
  }

  #report(): SiteReport {
    const { view, isWorking, writtenAt, failover } = this.dependencies;
    const { raft, position, condition } = view();
    const { memberId: id, last, leader } = raft;
    const isAlarmed = condition.alarms.some(({ type, memberId }) => type === "corrupt" && memberId === id);
    return {
      id,
      last,
      applied: position.index,
      revision: position.revision,
      isSound: isWorking() && !isAlarmed,
      hasLeader: leader !== undefined,
      isAwaiting: raft.repairUntil !== undefined,
      writtenAt: writtenAt(),
      abandoned: failover?.record().proposedFailovers,
    };
  }
}

function encoded(result: SitePlan | SiteRefusal): Uint8Array {
  return answerWith([{ ok: true, bytes: encodeSiteResult(result) }]);
}
