import { EMPTY_BYTES, hexId, type Clock, type Timer, onBeat } from "@quorate/base";
import { remedyText } from "@quorate/lifecycle";
import { hasOutlived, isSameCluster, supersedes, type ClusterIdentity, type Lineage } from "@quorate/lineage";
import { tryDecode } from "@quorate/protocol";
import type { Logger } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import { decodeLeaderNotice, type Subjects } from "@quorate/wire";
import { identityText, type ClusterScope } from "./cluster-link";

export interface ClusterBindingOptions {
  /** Default: the cluster is chosen among those that answer. */
  readonly clusterIdentity?: ClusterIdentity | undefined;
  /** Its cluster is preferred. */
  readonly homeMember?: bigint | undefined;
  /** The same by name, if no member has that id. */
  readonly homeName?: string | undefined;
  /** The service also changes to an unrelated cluster once its own is silent. It must then check that cluster's data itself. */
  readonly followsUnrelated?: boolean | undefined;
}

export interface ClusterBindingDependencies {
  readonly clock: Clock;
  readonly logger: Pick<Logger, "info" | "error">;
  /** The service must start again, for the cluster `next`. Called once. Default: it stays with its cluster. */
  readonly replaced?: ((next: ClusterIdentity, isSuccessor: boolean) => void) | undefined;
}

/** A member's last leader notice. */
interface Heard {
  readonly sender: bigint;
  readonly name: string;
  readonly lineage: Lineage;
  readonly hasLeader: boolean;
  readonly isUnused: boolean;
  readonly round: number;
}

/** The time for the members' responses while the cluster isn't chosen. */
const CHOOSE_MS = 200;
const WATCH_MS = 2000;
/** A member is gone after this many rounds without a response. Rounds count, not time, because this process may have stood still. */
const SILENT_ROUNDS = 4;

/** Chooses the one cluster that a gateway, fan-out or backup agent serves, and watches for other clusters of the same name. */
export class ClusterBinding implements ClusterScope {
  #clusterIdentity: ClusterIdentity | undefined;
  /** By cluster and member. */
  readonly #heard = new Map<string, Heard>();
  #round = 0;
  /** That of its cluster, which may be silent by now. */
  #lineage: Lineage | undefined;
  /** The clusters that have run while its own had a leader. So they were not made to take its place. */
  readonly #bystanders = new Set<string>();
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

  /** Describes the other cluster; `undefined` while there is none. */
  get fault(): string | undefined {
    return this.#fault;
  }

  heardLeader(): void {
    this.#hasHadLeader = true;
  }

  /**
   * Asks the members for their cluster, again and again until the result is disposed. Resolves at once if the cluster is known, and else
   * after the first answers had time to come.
   */
  async watch(transport: Transport, subjects: Subjects): Promise<Disposable> {
    const { clock } = this.dependencies;
    // Notices of other clusters arrive only in an inbox. The link hides them on the common subject.
    const inbox = transport.openInbox(({ payload }) => this.#hear(payload));
    let timer: Timer | undefined;
    await new Promise<void>((firstAnswered) => {
      const ask = (): void => {
        const { isChoosing } = this;
        if (!isChoosing) firstAnswered();
        // Without a broker, the silence of members says nothing about them.
        if (transport.publish(subjects.leader, EMPTY_BYTES, { reply: inbox.subject })) this.#round += 1;
        const judge = (): void => {
          this.#judge();
          // The service has missed the notices that came while they were hidden.
          if (isChoosing && !this.isChoosing) transport.publish(subjects.leader, EMPTY_BYTES);
          firstAnswered();
          ask();
        };
        timer = isChoosing ? clock.setTimer(CHOOSE_MS, judge) : onBeat(clock, WATCH_MS, judge);
      };
      ask();
    });
    return {
      [Symbol.dispose]: () => {
        timer?.cancel();
        inbox.unsubscribe();
      },
    };
  }

  #hear(payload: Uint8Array): void {
    const notice = tryDecode(decodeLeaderNotice, payload);
    if (notice?.lineage === undefined) return;
    const { sender, member, leader, lineage, isUnused = false } = notice;
    const name = member?.name ?? hexId(sender);
    const heard = { sender, name, lineage, hasLeader: leader !== undefined, isUnused, round: this.#round };
    this.#heard.set(`${identityText(lineage)}/${sender}`, heard);
  }

  #judge(): void {
    for (const [key, { round }] of this.#heard)
      if (this.#round - round >= SILENT_ROUNDS) this.#heard.delete(key);
    const all = [...this.#heard.values()];
    const clusterIdentity = (this.#clusterIdentity ??= onlyClusterOf(this.#preferred(all)));
    if (clusterIdentity === undefined)
      return this.#report(this.#preferred(all), "This process serves neither until one is left.");
    const own = all.filter(({ lineage }) => isSameCluster(lineage, clusterIdentity));
    const ownLineage = (this.#lineage = toldBy(own) ??
      this.#lineage ?? { ...clusterIdentity, ancestors: [] });
    // The members of a superseded cluster stop by themselves.
    const others = all.filter(
      (heard) =>
        heard.hasLeader &&
        !own.includes(heard) &&
        (own.length === 0 || !supersedes(ownLineage, heard.lineage)),
    );
    this.#hasHadLeader ||= own.some(({ hasLeader }) => hasLeader);
    // A cluster that has outlived this one takes its place only if this one is unused. Otherwise it is about to be held.
    const isUsed = own.some(({ isUnused }) => !isUnused);
    const successor = onlyClusterOf(
      current(others).filter(
        ({ lineage }) => supersedes(lineage, ownLineage) && !(isUsed && hasOutlived(lineage, ownLineage)),
      ),
    );
    for (const other of all)
      if (!own.includes(other) && own.some(({ hasLeader, round }) => hasLeader && round >= other.round))
        this.#bystanders.add(identityText(other.lineage));
    // An unrelated cluster may be a member that started on an empty disk. It must not take the place of one that has served, unless an
    // operator has just made it by a restore or by force.
    const isMeant = ({ lineage }: Heard): boolean =>
      lineage.restoredIndex !== undefined &&
      !this.#bystanders.has(identityText(lineage)) &&
      !supersedes(ownLineage, lineage);
    const mayLeave =
      own.length === 0 &&
      (!this.#hasHadLeader || this.options.followsUnrelated === true || others.every(isMeant));
    const next = successor ?? (mayLeave && this.#round >= SILENT_ROUNDS ? onlyClusterOf(others) : undefined);
    const { replaced } = this.dependencies;
    if (this.#isReplaced) return;
    if (next !== undefined && replaced !== undefined) {
      this.#isReplaced = true;
      return replaced(next, successor !== undefined);
    }
    const restart = replaced === undefined ? "" : " Restart it if you choose the other one.";
    // Both may have the same id.
    const ownNames =
      own.length === 0
        ? ""
        : `, that of ${own
            .map(({ name }) => name)
            .sort()
            .join(", ")}`;
    this.#report(
      others,
      `This process serves cluster ${hexId(clusterIdentity.clusterId)}${ownNames}.${restart}`,
      own.length === 0 && replaced !== undefined
        ? "No member of this process's cluster answers. If the other cluster has replaced it, as after a restore, only restart this process. "
        : "",
    );
  }

  /** The members among which the cluster is chosen. One without a leader will do, because it still serves status and stale reads. */
  #preferred(all: readonly Heard[]): readonly Heard[] {
    const live = current(all);
    const { homeMember, homeName } = this.options;
    const byId = live.filter(({ sender }) => sender === homeMember);
    const atHome = byId.length > 0 ? byId : live.filter(({ name }) => name === homeName);
    const candidates = atHome.length > 0 ? atHome : live;
    const withLeader = candidates.filter(({ hasLeader }) => hasLeader);
    return withLeader.length > 0 ? withLeader : candidates;
  }

  #report(others: readonly Heard[], consequence: string, firstAdvice = ""): void {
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
function current(members: readonly Heard[]): Heard[] {
  const lineageOf = ({ lineage }: Heard): Lineage =>
    toldBy(members.filter((one) => isSameCluster(one.lineage, lineage)))!;
  const lineages = members.map(lineageOf);
  return members.filter((_, at) => !lineages.some((other) => supersedes(other, lineages[at]!)));
}

/** Returns the lineage of these members of one cluster. Not all of them may know yet that it has outlived a successor. */
function toldBy(members: readonly Heard[]): Lineage | undefined {
  return (members.find(({ lineage }) => lineage.outlived !== undefined) ?? members[0])?.lineage;
}

/** Returns the cluster of these members, if they all have the same. */
function onlyClusterOf(members: readonly Heard[]): ClusterIdentity | undefined {
  // A lineage without a mark matches every mark, so it can't show that two others differ.
  const first = (members.find(({ lineage }) => lineage.mark !== undefined) ?? members[0])?.lineage;
  return first && members.every(({ lineage }) => isSameCluster(lineage, first)) ? first : undefined;
}
