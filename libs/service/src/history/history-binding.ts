import { EMPTY_BYTES, hexId, type Clock, type Timer, onBeat } from "@quorate/base";
import { ancestorIn, isSameHistory, remedyText, type History, type Lineage } from "@quorate/lifecycle";
import { tryDecode } from "@quorate/protocol";
import type { Transport } from "@quorate/transport";
import { decodeLeaderNotice, type Subjects } from "@quorate/wire";
import type { Logger } from "../telemetry/logger";
import { historyText, type HistoryScope } from "./history-link";

export interface HistoryBindingOptions {
  /** Default: the history is chosen among those that answer. */
  readonly history?: History | undefined;
  /** Its history is preferred. */
  readonly homeMember?: bigint | undefined;
  /** The service also changes to an unrelated cluster once its own is silent. It must then check that cluster's data itself. */
  readonly followsUnrelated?: boolean | undefined;
}

export interface HistoryBindingDependencies {
  readonly clock: Clock;
  readonly logger: Pick<Logger, "info" | "error">;
  /** The service must start again, for the history `next`. Called once. Default: it stays with its history. */
  readonly replaced?: ((next: History, isSuccessor: boolean) => void) | undefined;
}

/** A member's last leader notice. */
interface Heard {
  readonly sender: bigint;
  readonly name: string;
  readonly lineage: Lineage;
  readonly hasLeader: boolean;
  readonly round: number;
}

/** The time for the members' answers while the history isn't chosen. */
const CHOOSE_MS = 200;
const WATCH_MS = 2000;
/** A member is gone after this many rounds without an answer. Rounds count, not time, because this process may have stood still. */
const SILENT_ROUNDS = 4;

/** Chooses the one history that a gateway, fan-out or backup agent serves, and watches for other clusters of the same name. */
export class HistoryBinding implements HistoryScope {
  #history: History | undefined;
  /** By history and member. */
  readonly #heard = new Map<string, Heard>();
  #round = 0;
  #hasEarlierBuild = false;
  #hasHadLeader = false;
  #isReplaced = false;
  #fault: string | undefined;
  #remedy: string | undefined;

  constructor(
    private readonly options: HistoryBindingOptions,
    private readonly dependencies: HistoryBindingDependencies,
  ) {
    this.#history = options.history;
    this.#hasHadLeader = options.history !== undefined;
  }

  get history(): History | undefined {
    return this.#history;
  }

  get isChoosing(): boolean {
    return this.#history === undefined && !this.#hasEarlierBuild;
  }

  /** Describes the other cluster; `undefined` while there is none. */
  get fault(): string | undefined {
    return this.#fault;
  }

  heardLeader(): void {
    this.#hasHadLeader = true;
  }

  /**
   * Asks the members for their history, again and again until the result is disposed. Resolves at once if the history is known, and else
   * after the first answers had time to come.
   */
  async watch(transport: Transport, subjects: Subjects): Promise<Disposable> {
    const { clock } = this.dependencies;
    // Notices of other histories arrive only in an inbox. The link hides them on the common subject.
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
    this.#heard.set(`${historyText(lineage)}/${sender}`, heard);
  }

  #judge(): void {
    for (const [key, { round }] of this.#heard)
      if (this.#round - round >= SILENT_ROUNDS) this.#heard.delete(key);
    const all = [...this.#heard.values()];
    const history = (this.#history ??= onlyHistoryOf(this.#preferred(all)));
    if (history === undefined)
      return this.#report(this.#preferred(all), "This process serves neither until one is left.");
    const own = all.filter(({ lineage }) => isSameHistory(lineage, history));
    const others = all.filter((heard) => heard.hasLeader && !own.includes(heard));
    this.#hasHadLeader ||= own.some(({ hasLeader }) => hasLeader);
    const successor = onlyHistoryOf(others.filter(({ lineage }) => ancestorIn(lineage, history)));
    // An unrelated cluster may be a member that started on an empty disk. It must not take the place of one that has served.
    const mayLeave = own.length === 0 && (!this.#hasHadLeader || this.options.followsUnrelated === true);
    const next = successor ?? (mayLeave && this.#round >= SILENT_ROUNDS ? onlyHistoryOf(others) : undefined);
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
    this.#report(others, `This process serves cluster ${hexId(history.clusterId)}${ownNames}.${restart}`);
  }

  /** The members among which the history is chosen. One without a leader will do, because it still serves status and stale reads. */
  #preferred(all: readonly Heard[]): readonly Heard[] {
    const current = all.filter((one) => !all.some(({ lineage }) => ancestorIn(lineage, one.lineage)));
    const atHome = current.filter(({ sender }) => sender === this.options.homeMember);
    const candidates = atHome.length > 0 ? atHome : current;
    const withLeader = candidates.filter(({ hasLeader }) => hasLeader);
    return withLeader.length > 0 ? withLeader : candidates;
  }

  #report(others: readonly Heard[], consequence: string): void {
    const { logger } = this.dependencies;
    const names = others.map(({ name, lineage }) => `${name} (cluster ${hexId(lineage.clusterId)})`).sort();
    const remedy =
      names.length === 0 ? undefined : `${remedyText({ kind: "choose-cluster" })} ${consequence}`;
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

/** Returns the history of these members, if they all have the same. */
function onlyHistoryOf(members: readonly Heard[]): History | undefined {
  // A lineage without a mark matches every mark, so it can't show that two others differ.
  const first = (members.find(({ lineage }) => lineage.mark !== undefined) ?? members[0])?.lineage;
  return first && members.every(({ lineage }) => isSameHistory(lineage, first)) ? first : undefined;
}
