import { hexId, messageOf, type ActorRef, type Clock, type Instant } from "@quorate/base";
import type { Lag } from "@quorate/inspection";
import { isSameCluster, type ClusterIdentity, type FailoverOrder } from "@quorate/lifecycle";
import type { MemberId } from "@quorate/raft";
import { SINCE, standbysOf, type AppliedPosition, type Membership } from "@quorate/state-machine";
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
import { FailoverAgreements } from "./failover-agreements";
import { judgeFailover, judgeSwitch, type SiteReport } from "./site-rules";
import { StandbyLag } from "./standby-lag";

export interface SiteOrdersDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly raft: ActorRef<RaftMessage>;
  readonly view: () => NodeView;
  readonly clock: Clock;
  /** As of the applied state. */
  readonly membership: Membership;
  /** It serves, and can apply entries. */
  readonly isWorking: () => boolean;
  /** Default: this member can't be the source of one. */
  readonly failover?: {
    drawId(): bigint;
    /** Stores the order, and lets this member start again soon. */
    begin(order: Omit<FailoverOrder, "orderedAt">): Promise<void>;
  };
}

const MEMBER = ID.transform((id) => id as MemberId);

/** JSON on `Subjects.founding`, where only members may publish. */
const QUESTION = z.object({
  kind: z.literal("site"),
  cluster: z.object({ clusterId: ID, mark: z.number().optional() }),
  /** Asks the receiver to agree. */
  proposed: z.object({ source: MEMBER, clusterId: ID }).optional(),
  /** All have agreed, and the receiver is the source. */
  begin: z.object({ abandoned: z.array(ID) }).optional(),
});

const ANSWER = z.object({
  id: MEMBER,
  last: z.object({ term: z.number(), index: z.number() }),
  applied: z.number(),
  revision: z.number(),
  isSound: z.boolean(),
  hasLeader: z.boolean(),
  leaderlessMs: z.number().optional(),
  source: MEMBER.optional(),
  /** See {@link FailoverAgreements}. */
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
/** A switch waits for standbys that lag by more. */
const LAG_MS_MAX = 1000;

/** Carries out an operator's switch or failover by `site-rules.ts`, answers the other members about them, and knows the lag of the standbys. */
export class SiteOrders {
  #lag = new StandbyLag();
  #membership: Membership;
  #subscription: Subscription | undefined;
  #ledAt: Instant | undefined;
  readonly #agreements = new FailoverAgreements(() => this.dependencies.failover?.drawId() ?? 0n);
  #beginning: Promise<bigint> | undefined;

  constructor(
    private readonly cluster: ClusterIdentity,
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
      if (this.hasSites && isSameCluster(question.cluster, this.cluster))
        void this.#answer(question).then(answer);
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
    if (this.hasSites) this.#lag.applied({ index, revision, at: this.dependencies.clock.now() });
  }

  tick(): void {
    const { view, clock } = this.dependencies;
    if (this.hasSites && view().raft.leader !== undefined) this.#ledAt = clock.now();
  }

  /** @returns The answer for the gateway. */
  async take(order: SiteOrder): Promise<Uint8Array> {
    return order.isFailover ? encoded(await this.#failOver(order)) : await this.#switch(order);
  }

  get hasSites(): boolean {
    return this.#membership.clusterVersion >= SINCE.standbys;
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
    const survey = await this.#survey();
    const plan = judgeFailover(order, survey);
    if ("refusal" in plan || order.dryRun) return plan;
    const { id: source, offer: clusterId = 0n } = survey.reports.find(({ id }) => id === plan.sourceId)!;
    const proposed = { source, clusterId };
    const answers = await Promise.all(survey.reports.map(({ id }) => this.#ask(id, { proposed })));
    if (answers.some((answer) => answer?.source !== source))
      return {
        refusal:
          "a member has stopped, has found a leader, or takes part in another failover. Look at `quorate status`, and try again",
      };
    const abandoned = [...new Set(answers.flatMap((answer) => answer!.abandoned ?? []))];
    const answer = await this.#ask(source, { proposed, begin: { abandoned } }, BEGIN_MS);
    if (answer?.begun !== undefined) return { ...plan, clusterId: answer.begun };
    return {
      refusal:
        answer === undefined
          ? "the chosen member has not answered, and may have begun the failover. Look at `quorate status` before you try again"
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
    const question: Question = { kind: "site", cluster: this.cluster, ...asked };
    if (member === this.dependencies.view().raft.memberId) return await this.#answer(question);
    return await askFounding(this.dependencies, member, question, ANSWER, withinMs);
  }

  async #answer({ proposed, begin }: Question): Promise<Answer> {
    const { clock, failover } = this.dependencies;
    const [report, now, agreements] = [this.#report(), clock.now(), this.#agreements];
    if (proposed === undefined) return { ...report, offer: agreements.offer(now) };
    const { source, clusterId } = proposed;
    if (report.hasLeader || !agreements.agree(proposed, now)) return { ...report, source: undefined };
    if (begin === undefined) return { ...report, source };
    if (!agreements.isOffered(clusterId, now))
      return { ...report, failure: "the order is out of date. Try again" };
    try {
      const held = { term: report.last.term, index: report.last.index, revision: report.revision };
      this.#beginning ??= failover?.begin({ ...begin, clusterId, held }).then(() => clusterId);
      return { ...report, begun: await this.#beginning };
    } catch (error) {
      this.#beginning = undefined;
      return { ...report, failure: messageOf(error) };
    }
  }

  #report(): SiteReport {
    const { view, clock, isWorking } = this.dependencies;
    const { raft, position, condition } = view();
    const { memberId: id, last, leader } = raft;
    const now = clock.now();
    const isAlarmed = condition.alarms.some(({ type, memberId }) => type === "corrupt" && memberId === id);
    return {
      id,
      last,
      applied: position.index,
      revision: position.revision,
      isSound: isWorking() && !isAlarmed,
      hasLeader: leader !== undefined,
      leaderlessMs: this.#ledAt === undefined ? undefined : now - this.#ledAt,
      source: this.#agreements.source(now),
      abandoned: this.#agreements.abandoned(now),
    };
  }
}

function encoded(result: SitePlan | SiteRefusal): Uint8Array {
  return answerWith([{ ok: true, bytes: encodeSiteResult(result) }]);
}
