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
  /**
   * The id of the service's home member (the member whose id and status a gateway reports). That member's
   * cluster is preferred.
   */
  readonly homeMember?: bigint | undefined;
  /** The name of the service's home member. The name is used if no member has the id `homeMember`. */
  readonly homeName?: string | undefined;
  /**
   * Lets the service switch to an unrelated cluster of the same name once the current cluster is
   * unresponsive. The service must then validate the new cluster's data itself.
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

/**
 * The content of a member's last leader notice, the message in which a member announces its cluster and
 * leader.
 */
interface MemberNotice {
  readonly sender: bigint;
  readonly name: string;
  readonly lineage: Lineage;
  readonly hasLeader: boolean;
  /** True if no client has written to the member's cluster. */
  readonly isUnused: boolean;
  /** The polling round in which the notice arrived. */
  readonly round: number;
}

/** How long a polling round waits for the members' responses while no cluster is chosen yet. */
const CHOOSING_ROUND_MS = 200;
/** The length of a polling round after the cluster is chosen. */
const MONITORING_ROUND_MS = 2000;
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
  #pollingRound = 0;
  /**
   * The last known lineage (identity and ancestor clusters) of the chosen cluster. It is kept in case that
   * cluster becomes unresponsive.
   */
  #lineage: Lineage | undefined;
  /**
   * The other clusters that were seen while the chosen cluster had a leader. These clusters can't have been
   * created to replace the chosen cluster.
   */
  readonly #concurrentClusters = new Set<string>();
  #clusterHasHadLeader = false;
  #isReplaced = false;
  #conflictDescription: string | undefined;
  #loggedRemedy: string | undefined;

  constructor(
    private readonly options: ClusterBindingOptions,
    private readonly dependencies: ClusterBindingDependencies,
  ) {
    this.#clusterIdentity = options.clusterIdentity;
    this.#clusterHasHadLeader = options.clusterIdentity !== undefined;
  }

  get clusterIdentity(): ClusterIdentity | undefined {
    return this.#clusterIdentity;
  }

  get isChoosing(): boolean {
    return this.#clusterIdentity === undefined;
  }

  /** A description of the other cluster with the same name, or `undefined` while there is none. */
  get fault(): string | undefined {
    return this.#conflictDescription;
  }

  onLeaderSeen(): void {
    this.#clusterHasHadLeader = true;
  }

  /**
   * Keeps asking the members which cluster they belong to, until the result is disposed. Resolves at once if
   * the cluster is already chosen, and otherwise after the first polling round.
   */
  async watch(transport: Transport, subjects: Subjects): Promise<Disposable> {
    const { clock } = this.dependencies;
    // The responses go to a private inbox. On the shared leader subject, `ClusterLink` would filter out the
    // notices of other clusters, which are needed here.
    const inbox = transport.openInbox(({ payload }) => this.#recordNotice(payload));
    let timer: Timer | undefined;
    await new Promise<void>((resolve) => {
      const poll = (): void => {
        const { isChoosing } = this;
        if (!isChoosing) resolve();
        // A round counts only if the request was sent. Without a broker, missing responses say nothing about
        // the members.
        if (transport.publish(subjects.leader, EMPTY_BYTES, { reply: inbox.subject }))
          this.#pollingRound += 1;
        const endRound = (): void => {
          this.#evaluateRound();
          // While no cluster was chosen, all leader notices to the service were filtered out. So ask the
          // members to send their notices again.
          if (isChoosing && !this.isChoosing) transport.publish(subjects.leader, EMPTY_BYTES);
          resolve();
          poll();
        };
        timer = isChoosing
          ? clock.setTimer(CHOOSING_ROUND_MS, endRound)
          : setAlignedTimer(clock, MONITORING_ROUND_MS, endRound);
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
      round: this.#pollingRound,
    };
    this.#notices.set(`${identityText(lineage)}/${sender}`, memberNotice);
  }

  /**
   * Ends a polling round. Chooses a cluster if none is chosen yet. Then switches to a cluster that has
   * replaced the chosen cluster, or logs the conflict with other clusters of the same name.
   */
  #evaluateRound(): void {
    for (const [key, { round }] of this.#notices)
      if (this.#pollingRound - round >= MISSED_ROUNDS_MAX) this.#notices.delete(key);
    const notices = [...this.#notices.values()];
    this.#clusterIdentity ??= commonCluster(this.#preferredNotices(notices));
    const clusterIdentity = this.#clusterIdentity;
    if (clusterIdentity === undefined)
      return this.#reportOtherClusters(
        this.#preferredNotices(notices),
        "This process serves neither until one is left.",
      );
    const ownNotices = notices.filter(({ lineage }) => isSameCluster(lineage, clusterIdentity));
    const ownLineage = reportedLineage(ownNotices) ?? this.#lineage ?? { ...clusterIdentity, ancestors: [] };
    this.#lineage = ownLineage;
    // Clusters that the chosen cluster has replaced are ignored, because their members stop by themselves.
    const otherClusterNotices = notices.filter(
      (notice) =>
        notice.hasLeader &&
        !ownNotices.includes(notice) &&
        (ownNotices.length === 0 || !supersedes(ownLineage, notice.lineage)),
    );
    this.#clusterHasHadLeader ||= ownNotices.some(({ hasLeader }) => hasLeader);
    // The chosen cluster may have been created to replace an older cluster that has in fact kept running. The
    // older cluster has then "outlived" it, and wins if no client has written to the chosen cluster. If a
    // client has, this is a split brain, and the older cluster is about to be fenced.
    const hasClientWrites = ownNotices.some(({ isUnused }) => !isUnused);
    const replacementCluster = commonCluster(
      withoutSuperseded(otherClusterNotices).filter(
        ({ lineage }) =>
          supersedes(lineage, ownLineage) && !(hasClientWrites && hasOutlived(lineage, ownLineage)),
      ),
    );
    for (const notice of notices)
      if (
        !ownNotices.includes(notice) &&
        ownNotices.some(({ hasLeader, round }) => hasLeader && round >= notice.round)
      )
        this.#concurrentClusters.add(identityText(notice.lineage));
    // An unrelated cluster may be just a member that started on an empty disk. Such a cluster must not
    // replace a cluster that has served clients, unless an operator has just created it by a restore or by
    // `--force-new-cluster`.
    const isDeliberateReplacement = ({ lineage }: MemberNotice): boolean =>
      lineage.restoredIndex !== undefined &&
      !this.#concurrentClusters.has(identityText(lineage)) &&
      !supersedes(ownLineage, lineage);
    const maySwitchCluster =
      ownNotices.length === 0 &&
      (!this.#clusterHasHadLeader ||
        this.options.followsUnrelated === true ||
        otherClusterNotices.every(isDeliberateReplacement));
    const nextCluster =
      replacementCluster ??
      (maySwitchCluster && this.#pollingRound >= MISSED_ROUNDS_MAX
        ? commonCluster(otherClusterNotices)
        : undefined);
    const { replaced: onReplaced } = this.dependencies;
    if (this.#isReplaced) return;
    if (nextCluster !== undefined && onReplaced !== undefined) {
      this.#isReplaced = true;
      return onReplaced(nextCluster, replacementCluster !== undefined);
    }
    const restartAdvice = onReplaced === undefined ? "" : " Restart it if you choose the other one.";
    // The member names tell the clusters apart, because both may have the same id.
    const memberNames = ownNotices.map(({ name }) => name).sort();
    const ownMembersText = ownNotices.length === 0 ? "" : `, that of ${memberNames.join(", ")}`;
    this.#reportOtherClusters(
      otherClusterNotices,
      `This process serves cluster ${hexId(clusterIdentity.clusterId)}${ownMembersText}.${restartAdvice}`,
      ownNotices.length === 0 && onReplaced !== undefined
        ? "No member of this process's cluster answers. If the other cluster has replaced it, as after a restore, only restart this process. "
        : "",
    );
  }

  /**
   * Returns the leader notices from which the cluster is chosen. The service's home member is preferred, and
   * then members that know a leader. A member without a leader is acceptable, because it still serves status
   * requests and stale reads.
   */
  #preferredNotices(notices: readonly MemberNotice[]): readonly MemberNotice[] {
    const notSuperseded = withoutSuperseded(notices);
    const { homeMember, homeName } = this.options;
    const noticesWithHomeId = notSuperseded.filter(({ sender }) => sender === homeMember);
    const homeNotices =
      noticesWithHomeId.length > 0
        ? noticesWithHomeId
        : notSuperseded.filter(({ name }) => name === homeName);
    const candidates = homeNotices.length > 0 ? homeNotices : notSuperseded;
    const withLeader = candidates.filter(({ hasLeader }) => hasLeader);
    return withLeader.length > 0 ? withLeader : candidates;
  }

  #reportOtherClusters(
    otherClusterNotices: readonly MemberNotice[],
    consequenceText: string,
    firstAdvice = "",
  ): void {
    const { logger } = this.dependencies;
    const otherMemberLabels = otherClusterNotices
      .map(({ name, lineage }) => `${name} (cluster ${hexId(lineage.clusterId)})`)
      .sort();
    const remedy =
      otherMemberLabels.length === 0
        ? undefined
        : `${firstAdvice}${remedyText({ kind: "choose-cluster" })} ${consequenceText}`;
    this.#conflictDescription =
      remedy && `another cluster of the same name runs, with other data: ${otherMemberLabels.join(", ")}`;
    if (remedy === this.#loggedRemedy) return;
    this.#loggedRemedy = remedy;
    if (remedy === undefined) logger.info("the other cluster is gone");
    else
      logger.error("TWO CLUSTERS: another cluster of the same name runs, with other data", {
        members: otherMemberLabels,
        remedy,
      });
  }
}

/** Returns the notices of the members whose cluster has not been replaced by another member's cluster. */
function withoutSuperseded(members: readonly MemberNotice[]): MemberNotice[] {
  const lineageOf = ({ lineage }: MemberNotice): Lineage =>
    reportedLineage(members.filter((member) => isSameCluster(member.lineage, lineage)))!;
  const lineages = members.map(lineageOf);
  return members.filter((_, index) => !lineages.some((other) => supersedes(other, lineages[index]!)));
}

/**
 * Returns the lineage (identity and ancestors) that the members of one cluster report. The cluster may have
 * kept running after another one was created to replace it. The field `outlived` records that, but some
 * members may not know it yet. So a lineage with that field is preferred.
 */
function reportedLineage(members: readonly MemberNotice[]): Lineage | undefined {
  return (members.find(({ lineage }) => lineage.outlived !== undefined) ?? members[0])?.lineage;
}

/** Returns the cluster of these members, or `undefined` if they belong to different clusters. */
function commonCluster(members: readonly MemberNotice[]): ClusterIdentity | undefined {
  // `mark` is a nonce that distinguishes clusters with the same id. A lineage without the nonce matches every
  // nonce, so compare against a lineage that has it.
  const referenceLineage = (members.find(({ lineage }) => lineage.mark !== undefined) ?? members[0])?.lineage;
  return referenceLineage && members.every(({ lineage }) => isSameCluster(lineage, referenceLineage))
    ? referenceLineage
    : undefined;
}
