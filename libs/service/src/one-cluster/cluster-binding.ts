import { EMPTY_BYTES, hexId, type Clock, type Timer, onBeat } from "@quorate/base";
import {
  ancestorIn,
  isSameCluster,
  remedyText,
  hasFailedOverFrom,
  type ClusterIdentity,
  type Lineage,
} from "@quorate/lifecycle";
import { tryDecode } from "@quorate/protocol";
import type { Transport } from "@quorate/transport";
import { decodeLeaderNotice, type Subjects } from "@quorate/wire";
import type { Logger } from "../telemetry/logger";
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
  readonly round: number;
}

/** The time for the members' answers while the cluster isn't chosen. */
const CHOOSE_MS = 200;
const WATCH_MS = 2000;
/** A member is gone after this many rounds without an answer. Rounds count, not time, because this process may have stood still. */
const SILENT_ROUNDS = 4;

/** Chooses the one cluster that a gateway, fan-out or backup agent serves, and watches for other clusters of the same name. */
export class ClusterBinding implements ClusterScope {
  #clusterIdentity: ClusterIdentity | undefined;
  /** By cluster and member. */
  readonly #heard = new Map<string, Heard>();
  #round = 0;
  #hasEarlierBuild = false;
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
    return this.#clusterIdentity === undefined && !this.#hasEarlierBuild;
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
    if (notice === undefined) return;
    const { sender, member, leader, lineage } = notice;
    if (lineage === undefined) return void (this.#hasEarlierBuild = true);
    const name = member?.name ?? hexId(sender);
    const heard = { sender, name, lineage, hasLeader: leader !== undefined, round: this.#round };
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
    // The members from before a failover stop by themselves.
    const others = all.filter(
      (heard) =>
        heard.hasLeader && !own.includes(heard) && !hasFailedOverFrom(own[0]?.lineage, heard.lineage),
    );
    this.#hasHadLeader ||= own.some(({ hasLeader }) => hasLeader);
    const successor = onlyClusterOf(others.filter(({ lineage }) => ancestorIn(lineage, clusterIdentity)));
    // An unrelated cluster may be a member that started on an empty disk. It must not take the place of one that has served.
    const mayLeave = own.length === 0 && (!this.#hasHadLeader || this.options.followsUnrelated === true);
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
    const current = all.filter((one) => !all.some(({ lineage }) => ancestorIn(lineage, one.lineage)));
    const { homeMember, homeName } = this.options;
    const byId = current.filter(({ sender }) => sender === homeMember);
    const atHome = byId.length > 0 ? byId : current.filter(({ name }) => name === homeName);
    const candidates = atHome.length > 0 ? atHome : current;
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

/** Returns the cluster of these members, if they all have the same. */
function onlyClusterOf(members: readonly Heard[]): ClusterIdentity | undefined {
  // A lineage without a mark matches every mark, so it can't show that two others differ.
  const first = (members.find(({ lineage }) => lineage.mark !== undefined) ?? members[0])?.lineage;
  return first && members.every(({ lineage }) => isSameCluster(lineage, first)) ? first : undefined;
}
