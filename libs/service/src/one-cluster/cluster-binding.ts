import { EMPTY_BYTES, hexId, type Clock, type Timer, setAlignedTimer } from "@quorate/base";
import { remedyText } from "@quorate/lifecycle";
import { hasOutlived, isSameCluster, supersedes, type ClusterIdentity, type Lineage } from "@quorate/lineage";
import { tryDecode } from "@quorate/protocol";
import type { Logger } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import { decodeLeaderNotice, type Subjects } from "@quorate/wire";
import { identityText, type ClusterScope } from "./cluster-link";

export interface ClusterBindingOptions {
  /** The cluster to serve. By default it is chosen among the clusters that respond. */
  readonly clusterIdentity?: ClusterIdentity | undefined;
  /** The id of the service's home member, whose cluster is preferred. */
  readonly homeMember?: bigint | undefined;
  /** The name of the home member. It is used if no member has that id. */
  readonly homeName?: string | undefined;
  /**
   * Lets the service switch even to an unrelated cluster once its own is unresponsive. The service must then
   * check that cluster's data itself.
   */
  readonly followsUnrelated?: boolean | undefined;
}

export interface ClusterBindingDependencies {
  readonly clock: Clock;
  readonly logger: Pick<Logger, "info" | "error">;
  /**
   * Called once when the service must restart to serve the cluster `next`. Without this callback, the service
   * stays with its cluster.
   */
  readonly replaced?: ((next: ClusterIdentity, isSuccessor: boolean) => void) | undefined;
}

/** What a member has said in its last leader notice. */
interface MemberNotice {
  readonly sender: bigint;
  readonly name: string;
  readonly lineage: Lineage;
  readonly hasLeader: boolean;
  readonly isUnused: boolean;
  readonly round: number;
}

/** How long a polling round waits for the members' responses while no cluster is chosen yet. */
const CHOOSING_ROUND_MS = 200;
const WATCHING_ROUND_MS = 2000;
/**
 * A member is forgotten after this many polling rounds without a response. Rounds are counted instead of
 * time, because this process may have been paused.
 */
const MISSED_ROUNDS_MAX = 4;

/**
 * Chooses the one cluster that a gateway, fan-out or backup agent serves, and watches for other clusters of
 * the same name.
 */
export class ClusterBinding implements ClusterScope {
  #clusterIdentity: ClusterIdentity | undefined;
  /** The last notice of each member, keyed by cluster and member. */
  readonly #notices = new Map<string, MemberNotice>();
  #round = 0;
  /** The last known lineage of the chosen cluster, which may be unresponsive by now. */
  #lineage: Lineage | undefined;
  /**
   * The clusters that were seen while the chosen cluster had a leader. So they were not created to replace
   * it.
   */
  readonly #concurrentClusters = new Set<string>();
  #hasHadLeader = false;
  #isReplaced = false;
  #fault: string | undefined;
  #remedy: string | undefined;

  constructor(
    private readonly options: ClusterBindingOptions,
    private readonly dependencies: ClusterBindingDependencies,
  ) {
    this.#clusterIdentity = options.clusterIdentity;
    this.#hasHadLeader = options.clusterIdentity !== undefined;
  }

  get clusterIdentity(): ClusterIdentity | undefined {
    return this.#clusterIdentity;
  }

  get isChoosing(): boolean {
    return this.#clusterIdentity === undefined;
  }

  /** A description of the other cluster with the same name, or `undefined` while there is none. */
  get fault(): string | undefined {
    return this.#fault;
  }

  onLeaderSeen(): void {
    this.#hasHadLeader = true;
  }

  /**
   * Polls the members for their cluster, until the result is disposed. Resolves at once if the cluster is
   * known, and otherwise after the first round.
   */
  async watch(transport: Transport, subjects: Subjects): Promise<Disposable> {
    const { clock } = this.dependencies;
    // The responses go to an inbox, because `ClusterLink` filters the notices of other clusters out of the
    // shared subject.
    const inbox = transport.openInbox(({ payload }) => this.#recordNotice(payload));
    let timer: Timer | undefined;
    await new Promise<void>((resolve) => {
      const poll = (): void => {
        const { isChoosing } = this;
        if (!isChoosing) resolve();
        // A round counts only if the request was sent. Without a broker, missing responses say nothing about
        // the members.
        if (transport.publish(subjects.leader, EMPTY_BYTES, { reply: inbox.subject })) this.#round += 1;
        const endRound = (): void => {
          this.#evaluate();
          // The service's notices were filtered out while no cluster was chosen, so the members are asked to
          // send them again.
          if (isChoosing && !this.isChoosing) transport.publish(subjects.leader, EMPTY_BYTES);
          resolve();
          poll();
        };
        timer = isChoosing
          ? clock.setTimer(CHOOSING_ROUND_MS, endRound)
          : setAlignedTimer(clock, WATCHING_ROUND_MS, endRound);
      };
      poll();
    });
    return {
      [Symbol.dispose]: () => {
        timer?.cancel();
        inbox.unsubscribe();
      },
    };
  }

  #recordNotice(payload: Uint8Array): void {
    const notice = tryDecode(decodeLeaderNotice, payload);
    if (notice?.lineage === undefined) return;
    const { sender, member, leader, lineage, isUnused = false } = notice;
    const name = member?.name ?? hexId(sender);
    const memberNotice = {
      sender,
      name,
      lineage,
      hasLeader: leader !== undefined,
      isUnused,
      round: this.#round,
    };
    this.#notices.set(`${identityText(lineage)}/${sender}`, memberNotice);
  }

  /**
   * Ends a polling round: chooses the cluster if needed, and then switches to its replacement, or reports
   * other clusters.
   */
  #evaluate(): void {
    for (const [key, { round }] of this.#notices)
      if (this.#round - round >= MISSED_ROUNDS_MAX) this.#notices.delete(key);
    const notices = [...this.#notices.values()];
    this.#clusterIdentity ??= commonCluster(this.#preferredNotices(notices));
    const clusterIdentity = this.#clusterIdentity;
    if (clusterIdentity === undefined)
      return this.#report(this.#preferredNotices(notices), "This process serves neither until one is left.");
    const ownNotices = notices.filter(({ lineage }) => isSameCluster(lineage, clusterIdentity));
    const ownLineage = reportedLineage(ownNotices) ?? this.#lineage ?? { ...clusterIdentity, ancestors: [] };
    this.#lineage = ownLineage;
    // The members of a superseded cluster stop by themselves.
    const others = notices.filter(
      (notice) =>
        notice.hasLeader &&
        !ownNotices.includes(notice) &&
        (ownNotices.length === 0 || !supersedes(ownLineage, notice.lineage)),
    );
    this.#hasHadLeader ||= ownNotices.some(({ hasLeader }) => hasLeader);
    // A cluster that has outlived this one replaces it only if no client has written to this one. Otherwise
    // it is a split brain, and that cluster is about to be fenced.
    const isUsed = ownNotices.some(({ isUnused }) => !isUnused);
    const successor = commonCluster(
      withoutSuperseded(others).filter(
        ({ lineage }) => supersedes(lineage, ownLineage) && !(isUsed && hasOutlived(lineage, ownLineage)),
      ),
    );
    for (const other of notices)
      if (
        !ownNotices.includes(other) &&
        ownNotices.some(({ hasLeader, round }) => hasLeader && round >= other.round)
      )
        this.#concurrentClusters.add(identityText(other.lineage));
    // An unrelated cluster may be a member that started on an empty disk. It must not take the place of one
    // that has served, unless an operator has just made it by a restore or by force.
    const isDeliberateReplacement = ({ lineage }: MemberNotice): boolean =>
      lineage.restoredIndex !== undefined &&
      !this.#concurrentClusters.has(identityText(lineage)) &&
      !supersedes(ownLineage, lineage);
    const mayLeave =
      ownNotices.length === 0 &&
      (!this.#hasHadLeader ||
        this.options.followsUnrelated === true ||
        others.every(isDeliberateReplacement));
    const next =
      successor ?? (mayLeave && this.#round >= MISSED_ROUNDS_MAX ? commonCluster(others) : undefined);
    const { replaced } = this.dependencies;
    if (this.#isReplaced) return;
    if (next !== undefined && replaced !== undefined) {
      this.#isReplaced = true;
      return replaced(next, successor !== undefined);
    }
    const restart = replaced === undefined ? "" : " Restart it if you choose the other one.";
    // The member names tell the clusters apart, because both may have the same id.
    const memberNames = ownNotices.map(({ name }) => name).sort();
    const ownNames = ownNotices.length === 0 ? "" : `, that of ${memberNames.join(", ")}`;
    this.#report(
      others,
      `This process serves cluster ${hexId(clusterIdentity.clusterId)}${ownNames}.${restart}`,
      ownNotices.length === 0 && replaced !== undefined
        ? "No member of this process's cluster answers. If the other cluster has replaced it, as after a restore, only restart this process. "
        : "",
    );
  }

  /**
   * Returns the notices among which the cluster is chosen. It prefers the home member, and then members with
   * a leader. A member without a leader will do, because it still serves status and stale reads.
   */
  #preferredNotices(notices: readonly MemberNotice[]): readonly MemberNotice[] {
    const live = withoutSuperseded(notices);
    const { homeMember, homeName } = this.options;
    const byId = live.filter(({ sender }) => sender === homeMember);
    const homeNotices = byId.length > 0 ? byId : live.filter(({ name }) => name === homeName);
    const candidates = homeNotices.length > 0 ? homeNotices : live;
    const withLeader = candidates.filter(({ hasLeader }) => hasLeader);
    return withLeader.length > 0 ? withLeader : candidates;
  }

  #report(others: readonly MemberNotice[], consequence: string, firstAdvice = ""): void {
    const { logger } = this.dependencies;
    const names = others.map(({ name, lineage }) => `${name} (cluster ${hexId(lineage.clusterId)})`).sort();
    const remedy =
      names.length === 0
        ? undefined
        : `${firstAdvice}${remedyText({ kind: "choose-cluster" })} ${consequence}`;
    this.#fault = remedy && `another cluster of the same name runs, with other data: ${names.join(", ")}`;
    if (remedy === this.#remedy) return;
    this.#remedy = remedy;
    if (remedy === undefined) logger.info("the other cluster is gone");
    else
      logger.error("TWO CLUSTERS: another cluster of the same name runs, with other data", {
        members: names,
        remedy,
      });
  }
}

/** Returns the members whose cluster no other one supersedes. */
function withoutSuperseded(members: readonly MemberNotice[]): MemberNotice[] {
  const lineageOf = ({ lineage }: MemberNotice): Lineage =>
    reportedLineage(members.filter((member) => isSameCluster(member.lineage, lineage)))!;
  const lineages = members.map(lineageOf);
  return members.filter((_, index) => !lineages.some((other) => supersedes(other, lineages[index]!)));
}

/**
 * Returns the lineage of these members of one cluster. Not all of them may know yet that it has outlived a
 * successor.
 */
function reportedLineage(members: readonly MemberNotice[]): Lineage | undefined {
  return (members.find(({ lineage }) => lineage.outlived !== undefined) ?? members[0])?.lineage;
}

/** Returns the cluster of these members, if they all have the same. */
function commonCluster(members: readonly MemberNotice[]): ClusterIdentity | undefined {
  // A lineage without a mark matches every mark, so it can't show that two others differ.
  const first = (members.find(({ lineage }) => lineage.mark !== undefined) ?? members[0])?.lineage;
  return first && members.every(({ lineage }) => isSameCluster(lineage, first)) ? first : undefined;
}
