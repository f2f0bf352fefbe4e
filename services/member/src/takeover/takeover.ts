/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { hexId, pause, type Clock } from "@quorate/base";
import type { Logger } from "@quorate/service";
import { continueCluster, prepareFounding } from "@quorate/raft-node";
import type { Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import type { ClusterView, JoiningView } from "../joining/admission";
import { OtherNameError } from "../joining/shared-name";
import { StoredMemberError } from "../folder/member-file";
import {
  answerBallot,
  missingVoters,
  proposeSource,
  type BallotQuestion,
  type Choice,
  type Report,
} from "./ballot";
import { convertState } from "./convert";
import type { EtcdFolder } from "./etcd-folder";
import { nameOf } from "./etcd-members";
import { TakeoverPeers, type PeerAnswer } from "./takeover-peers";
import { beginTakeover, readTakeover, writeTakeover, type TakeoverRecord } from "./takeover-record";

export interface TakeoverOptions {
  readonly name: string;
  /** Name of the cluster. */
  readonly cluster: string;
  readonly folder: EtcdFolder;
  /** Quorate's directory inside the folder of etcd. */
  readonly dataDir: string;
  /** The raft-node's directory in it. */
  readonly nodeDir: string;
  readonly electionTimeoutMs: number;
  /** `--force-new-cluster`: this member's data count, whatever the others have. */
  readonly isAlone?: boolean;
}

export interface TakeoverDependencies {
  /** Called only if etcd's cluster has other members. */
  readonly connect: () => Promise<{
    readonly transport: Transport;
    readonly subjects: Subjects;
    readonly cluster: ClusterView & JoiningView;
  }>;
  /** Called while no choice is known. @throws {OtherNameError} The other members are under another name. */
  readonly checkName?: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

type Connection = Awaited<ReturnType<TakeoverDependencies["connect"]>>;
type Answers = ReadonlyMap<bigint, PeerAnswer>;

const PAUSE_MS = 300;
/** How long a member waits for the same thing before it says so. Members rarely start at the same moment. */
const SILENT_MS = 5000;
const REPEAT_TEXT_MS = 30_000;

/**
 * The first start on data that etcd has left. The members agree whose data the new cluster continues. That member, the source, converts
 * them. The others begin without data when the source runs, and get its state as a snapshot.
 *
 * Each step is on disk before the next one, so a member that ends at any point goes on from there.
 */
export class Takeover {
  readonly #folder: EtcdFolder;
  readonly #directoryId: string;
  #record: TakeoverRecord;
  /** What this member waits for, and when it says so next. */
  #waiting = { text: "", logAt: Infinity };

  constructor(
    private readonly options: TakeoverOptions,
    private readonly dependencies: TakeoverDependencies,
  ) {
    const { folder, dataDir, nodeDir } = options;
    this.#folder = folder;
    this.#record = readTakeover(dataDir) ?? beginTakeover(dataDir, folder.last);
    this.#directoryId = prepareFounding(nodeDir).directoryId;
  }

  /**
   * @returns Whether this member is the source, and has its data now, or begins without data.
   * @throws {StoredMemberError} This member must not start.
   */
  async run(): Promise<"source" | "joined"> {
    const others = this.#folder.members.all.map(({ id }) => id).filter((id) => id !== this.#folder.memberId);
    if (others.length === 0 || this.options.isAlone === true) {
      const source = this.#folder.memberId;
      this.#keepChoice({ source, directories: new Map([[source, this.#directoryId]]) });
      await this.#convert();
      return "source";
    }
    const connection = await this.dependencies.connect();
    using peers = new TakeoverPeers(
      {
        self: this.#folder.memberId,
        clusterId: this.#folder.clusterId,
        answer: (question) => this.#answer(question),
      },
      connection,
    );
    for (;;) {
      const answers = await peers.ask(others, { kind: "report" });
      if (await this.#mayJoin(answers, connection)) return "joined";
      if (this.#choice === undefined) await this.#choose(answers, (question) => peers.ask(others, question));
      if (this.#choice?.source === this.#folder.memberId) {
        await this.#convert();
        return "source";
      }
      if (this.#choice === undefined) this.dependencies.checkName?.();
      this.#logWaiting(answers);
      await pause(PAUSE_MS, this.dependencies.clock);
    }
  }

  get #choice(): Choice | undefined {
    return this.#record.acceptor.chosen;
  }

  get #report(): Report {
    const { memberId, last, voters } = this.#folder;
    return {
      memberId,
      directoryId: this.#directoryId,
      last,
      voters,
      acceptor: this.#record.acceptor,
      cluster: this.options.cluster,
    };
  }

  #answer(question: BallotQuestion): { readonly report: Report; readonly agrees: boolean } {
    const { acceptor, agrees } = answerBallot(this.#record.acceptor, question);
    this.#keep({ ...this.#record, acceptor });
    return { report: this.#report, agrees };
  }

  #keepChoice(chosen: Choice): void {
    this.#keep({ ...this.#record, acceptor: { ...this.#record.acceptor, chosen } });
    const { cluster = this.options.cluster } = chosen;
    if (cluster !== this.options.cluster) throw new OtherNameError(cluster);
  }

  #keep(record: TakeoverRecord): void {
    if (record.acceptor === this.#record.acceptor) return;
    writeTakeover(this.options.dataDir, record);
    this.#record = record;
  }

  /** Learns the choice from another member, or proposes one. */
  async #choose(answers: Answers, ask: (question: BallotQuestion) => Promise<Answers>): Promise<void> {
    const reports = [this.#report, ...reportsIn(answers)];
    const known = reports.find(({ acceptor }) => acceptor.chosen !== undefined)?.acceptor.chosen;
    if (known !== undefined) return this.#keepChoice(known);
    const choice = await proposeSource(this.#folder.memberId, reports, async (question) => {
      const own = this.#answer(question);
      return own.agrees ? [own.report, ...reportsIn(await ask(question), true)] : [];
    });
    if (choice !== undefined) this.#keepChoice(choice);
  }

  /**
   * Whether this member may begin without data. The source must run, because nobody else has the state. And this member must never have
   * run: an empty member that has forgotten its votes and entries could make the cluster lose writes.
   */
  async #mayJoin(answers: Answers, { cluster }: Connection): Promise<boolean> {
    const { memberId, clusterId } = this.#folder;
    const running = [...answers].flatMap(([id, answer]) =>
      answer.kind === "running" ? [{ id, ...answer }] : [],
    );
    const stranger = running.find((other) => other.clusterId !== undefined && other.clusterId !== clusterId);
    if (stranger !== undefined)
      throw new StoredMemberError(
        `Cannot take over the data of ${String(this.#folder)}: ${this.#nameOf(stranger.id)} runs in the cluster ` +
          `${hexId(stranger.clusterId!)}. If that was made with --force-new-cluster, add this member again. Otherwise give each cluster an --initial-cluster-token of its own.`,
      );
    if (running.length === 0) return false;
    if (this.#choice?.source === memberId) throw this.#lostData();
    const directory =
      running.map(({ directories }) => directories.get(memberId)).find((id) => id !== undefined) ??
      this.#choice?.directories.get(memberId);
    if (directory !== undefined && directory !== this.#directoryId) throw this.#lostData();
    if (directory !== undefined) return true;
    // It was down when the others chose. Only the cluster knows whether it has run since then, and the cluster may need its vote.
    const asked = running.map(({ id }) => id);
    const members =
      (await cluster.members()) ?? (await cluster.awaiting(({ id }) => id === memberId, asked))?.members;
    if (members === undefined) return false;
    const self = members.find(({ id }) => id === memberId);
    if (self === undefined)
      throw new StoredMemberError(
        `Cannot start ${this.options.name}: the cluster runs, and has removed this member. Add it again, and start it with an empty directory.`,
      );
    if (self.clientUrls.length > 0) throw this.#lostData();
    return true;
  }

  async #convert(): Promise<void> {
    const { dataDir, nodeDir, cluster, name, electionTimeoutMs } = this.options;
    const { logger } = this.dependencies;
    const folder = this.#folder;
    const { memberId, clusterId, members } = folder;
    logger.info("taking over the data of etcd", {
      member: hexId(memberId),
      cluster: hexId(clusterId),
      index: folder.last.index,
      entriesBehindDatabase: folder.behindDatabase.length,
      into: dataDir,
    });
    // An earlier start may have ended in the middle. Nothing has used its files. The log goes first: no member starts from a state alone.
    const removeParts = (): void => {
      for (const part of ["raft", "anchor", "state"])
        rmSync(join(nodeDir, part), { recursive: true, force: true });
    };
    removeParts();
    const converted = convertState(folder, nodeDir, { electionTimeoutMs });
    const { index, term, revision, effectHash } = await converted.catch((error: unknown) => {
      // etcd needs the room if the operator goes back. An empty state keeps a raft-node from founding a cluster here.
      removeParts();
      mkdirSync(join(nodeDir, "state"));
      throw error;
    });
    type Configuration = Parameters<typeof continueCluster>[1]["configuration"];
    const learners = members.all.filter(({ isLearner }) => isLearner).map(({ id }) => id);
    await continueCluster(nodeDir, {
      ...{ cluster, clusterId, memberId, memberName: name },
      directoryId: this.#directoryId,
      directories: this.#choice!.directories,
      configuration: { incoming: members.voters, outgoing: [], learners } as unknown as Configuration,
      at: { index, term },
      seed: effectHash,
    });
    logger.info("took over the data of etcd, which stay as they are", { revision, index, term });
  }

  #lostData(): StoredMemberError {
    const { name, dataDir } = this.options;
    const { memberId } = this.#folder;
    return new StoredMemberError(
      `Cannot start ${name} from the data of etcd: the cluster has gone on without them, and this member has taken part, but its newer data in ` +
        `${dataDir} are gone. The others serve without it. Remove it from the cluster (\`etcdctl member remove ${hexId(memberId)}\`), add it ` +
        "again, and start it with an empty directory and --initial-cluster-state existing.",
    );
  }

  #logWaiting(answers: Answers): void {
    const { clock, logger } = this.dependencies;
    const text = this.#waitingFor(answers);
    const now = clock.now();
    if (text !== this.#waiting.text) this.#waiting = { text, logAt: now + SILENT_MS };
    if (now < this.#waiting.logAt) return;
    this.#waiting.logAt = now + REPEAT_TEXT_MS;
    logger.warn(text);
  }

  #waitingFor(answers: Answers): string {
    const choice = this.#choice;
    if (choice !== undefined)
      return (
        `waiting for ${this.#nameOf(choice.source)}, which has the newest data of etcd: the others get them from there. If it is lost for good ` +
        `and no member serves as Quorate yet, move ${this.options.dataDir} away on all members, and start them again`
      );
    const missing = missingVoters([this.#report, ...reportsIn(answers)]).map((id) => {
      const isEmpty = answers.get(id)?.kind === "empty";
      return this.#nameOf(id) + (isEmpty ? " (its disk is empty)" : "");
    });
    missing.sort();
    return missing.length === 0
      ? "waiting for the other members to agree who has the newest data of etcd"
      : `waiting for ${missing.join(", ")}: a majority of the members must show how new their data of etcd are. Switch them to Quorate, too`;
  }

  #nameOf(id: bigint): string {
    return nameOf(this.#folder.members.all.find((member) => member.id === id) ?? { id, name: "" });
  }
}

function reportsIn(answers: Answers, onlyAgreeing = false): readonly Report[] {
  return [...answers.values()].flatMap((answer) =>
    answer.kind === "report" && (answer.agrees || !onlyAgreeing) ? [answer.report] : [],
  );
}
