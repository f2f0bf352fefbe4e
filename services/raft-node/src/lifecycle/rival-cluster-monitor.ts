import { hexId, pause, type Clock } from "@quorate/base";
import { unstartedVoterProblem } from "@quorate/inspection";
import {
  advertisedPeerUrls,
  applyChange,
  copiesText,
  describeRefusal,
  fencedBy,
  hearsPredecessor,
  isUnledRestore,
  knowsNoWrite,
  mayBeClone,
  observeVoters,
  otherClusterText,
  remedyFor,
  remedyText,
  review,
  surroundingsOf,
  watchedUrls,
  type Answers,
  type CopyStatus,
  type MemberRecord,
  type OtherCluster,
  type RecordChange,
  type Remedy,
  type Review,
  type RunningFacts,
  type SideReport,
  type Surroundings,
} from "@quorate/lifecycle";
import type { Lineage } from "@quorate/lineage";
import { hasVote } from "@quorate/quorum";
import type { Logger } from "@quorate/telemetry";
import type { NodeStatus } from "@quorate/wire";
import { collectNotices, type PeerAccess } from "../healing/ask-leader";
import { Founders } from "./founders";
import { StartRefusedError, type LifecycleHost } from "./run-lifecycle";

/** What a running member needs of its host. */
export interface WatchedHost extends Pick<LifecycleHost, "flags" | "write"> {
  record(): MemberRecord;
  /** `--data-dir`. */
  readonly givenDir: string;
  /** Whether `quorate recover` has left an order. A hanging disk must not block the thread. */
  hasOrder(): Promise<boolean>;
  /** The brokers of other clusters that have called lately. */
  callers?(): Answers["callers"];
  /**
   * Listens to the brokers at the peer URLs of other members.
   *
   * @param connected The peer URLs of the members that have just answered over the open connections. They need no new connection.
   */
  hearBrokers?(
    peerUrls: readonly string[],
    connected?: readonly string[],
  ): Promise<Pick<RunningFacts["heard"], "greetings" | "callers" | "sideReports">>;
  /** Lets the broker call these peer URLs too. */
  call?(peerUrls: readonly string[]): void;
  /** Tells the member at this peer URL that a clone of its cluster runs. */
  announceClone?(peerUrl: string): void;
  /** Whether a clone has said that lately. */
  isCalledByClone?(): boolean;
  /** Sends a report to the member of another cluster at this peer URL. */
  tell?(peerUrl: string, report: SideReport): void;
}

export interface RivalClusterMonitorOptions {
  readonly memberId: bigint;
  readonly cluster: string;
  readonly lineage: Lineage;
}

export interface RivalClusterMonitorDependencies extends PeerAccess {
  readonly host: WatchedHost;
  readonly clock: Clock;
  readonly logger: Pick<Logger, "warn" | "error">;
  /** Before the node runs, this is what it has found on its disk. */
  readonly status: () => Pick<NodeStatus, "revision" | "lastIndex" | "appliedIndex" | "leader" | "members">;
  readonly writes: () => RunningFacts["writes"];
  /** Returns the site of a standby that answers. */
  readonly standbySite: () => string | undefined;
  /** Called at each check, to answer `quorate recover`. */
  readonly answerSurvey?: () => Promise<void>;
  /** Raft may run, although the member has started fenced. */
  readonly release: () => void;
  /** Whether members that this one doesn't hear may have failed over. Default: no. */
  readonly mayBeReplaced?: () => boolean;
  /** Whether a restore has listed members that have not taken part yet. Default: no. */
  readonly lacksRestored?: () => boolean;
  /** The process must start again, and decide anew. */
  readonly restart: () => void;
  /** The process must end. The text is for the operator. */
  readonly refused: (text: string) => void;
}

const CHECK_MS = 1000;
/** A member with a leader looks around at every tenth check, and at the first ones, while the brokers find each other. */
const LED_CHECKS = 10;
const FIRST_CHECKS = 3;
/** It also does at so many first checks while members are missing after a restore. They may start with another restore point. */
const RESTORED_CHECKS = 600;
/** Much longer than an election takes. */
const LEADERLESS_MS = 10_000;
/** A predecessor with a leader looks around within this time, and sends its report. */
const REPORT_MS = (LED_CHECKS + 3) * CHECK_MS;
const REPEAT_TEXT_MS = 60_000;

/** Carries out `review` while a member runs, and answers the initial members that ask about its data. */
export class RivalClusterMonitor implements Disposable {
  /** What the operator can do. Set while this member has been without a leader for longer than an election takes. */
  quorumLoss: Extract<Remedy, { kind: "restore-majority" }> | undefined;
  readonly #founders: Founders;
  #lastReview: Review = {};
  /** Set while an unused successor waits for its predecessor's report before it serves. */
  #waitsUntil: number | undefined;
  #record: MemberRecord;
  #isDisposed = false;
  #metSince: number | undefined;
  #leaderlessLogAt: number;
  #otherLogAt = -Infinity;

  constructor(
    private readonly options: RivalClusterMonitorOptions,
    private readonly dependencies: RivalClusterMonitorDependencies,
  ) {
    const { host, status, clock } = dependencies;
    this.#record = host.record();
    this.#leaderlessLogAt = clock.now() + LEADERLESS_MS;
    this.#founders = new Founders(
      {
        self: options.memberId,
        others: () =>
          status()
            .members.filter((member) => hasVote(member) && member.id !== options.memberId)
            .map(({ id, name }) => ({ id, name: name || hexId(id) })),
        answer: () => ({ kind: "begun", agreement: this.#record.agreement, copy: this.#own() }),
      },
      dependencies,
    );
  }

  get otherCluster(): OtherCluster | undefined {
    return this.#lastReview.otherCluster;
  }

  get surroundings(): Surroundings & { readonly lineage: Lineage } {
    return { ...surroundingsOf(this.#writesAndRecord, this.#lastReview), lineage: this.#lineage };
  }

  /** Whether Raft must stand still. */
  get isFenced(): boolean {
    return this.#waitsUntil !== undefined || fencedBy(this.#record, this.#lineage.clusterId) !== undefined;
  }

  get #writesAndRecord(): Pick<RunningFacts, "writes" | "record"> {
    return { writes: this.dependencies.writes(), record: this.#record };
  }

  /** What the cluster has outlived changes while the member runs. */
  get #lineage(): Lineage {
    const { lineage } = this.options;
    const stored = this.#record.lineage;
    return stored?.clusterId === lineage.clusterId ? { ...lineage, outlived: stored.outlived } : lineage;
  }

  get mayBeClone(): boolean {
    return mayBeClone(this.#record.addresses);
  }

  /**
   * Makes sure that the other voters have not begun another cluster, and that no successor has started meanwhile, as after a power
   * cut. This comes before the member's first message.
   *
   * @throws {StartRefusedError} Or another error, if the process starts again.
   */
  async checkVoters(): Promise<void> {
    const { host, restart } = this.dependencies;
    const [founders, notices] = await Promise.all([
      this.#founders.ask(),
      host.flags().hasOwnBroker ? [] : collectNotices(this.dependencies),
    ]);
    // A peer whose machine is off makes greetings slow, so they are asked for only if another cluster has called.
    const brokers = host.callers?.().length ? await host.hearBrokers?.(this.#peerUrls()) : undefined;
    const { refusal, restarts, changes = [] } = review(this.#facts({ founders, notices, ...brokers }));
    if (refusal !== undefined) throw new StartRefusedError(refusal.reason, host.flags(), host.givenDir);
    if (restarts !== true) return;
    await this.#store(changes);
    restart();
    throw new Error("a failover or quorate recover has replaced this member's cluster");
  }

  /**
   * Fences an unused successor for a moment while its predecessor runs, which may have served on. A single write of a client that knows the addresses
   * of both would turn a recovery that cancels itself into a split brain.
   */
  async awaitPredecessor(): Promise<void> {
    const { host, clock } = this.dependencies;
    if (!knowsNoWrite(this.#writesAndRecord)) return;
    const brokers = await host.hearBrokers?.(this.#peerUrls());
    const notices = host.flags().hasOwnBroker ? [] : await collectNotices(this.dependencies);
    if (hearsPredecessor(this.#facts({ notices, ...brokers }))) this.#waitsUntil = clock.now() + REPORT_MS;
  }

  /** Looks around until it is disposed. */
  async run(): Promise<void> {
    for (let checks = 1; ; checks += 1) {
      await pause(CHECK_MS, this.dependencies.clock);
      if (this.#isDisposed) return;
      // Files and sockets may fail for a moment, as when file descriptors run out.
      await this.#check(checks).catch(() => undefined);
    }
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#founders[Symbol.dispose]();
  }

  async #check(checks: number): Promise<void> {
    const { host, clock } = this.dependencies;
    if (await host.hasOrder()) return await this.#act({ ...this.#facts({}), hasOrder: true });
    await this.dependencies.answerSurvey?.();
    const { hasLeader } = this.#own();
    if (hasLeader || this.isFenced) {
      this.#leaderlessLogAt = clock.now() + LEADERLESS_MS;
      this.quorumLoss = undefined;
    }
    const isMeeting =
      this.otherCluster !== undefined || this.#metSince !== undefined || (host.callers?.().length ?? 0) > 0;
    const isCalm =
      hasLeader &&
      !isMeeting &&
      host.isCalledByClone?.() !== true &&
      this.dependencies.mayBeReplaced?.() !== true;
    const lacksRestored = this.dependencies.lacksRestored?.() === true;
    const isRoutine = isCalm && checks > (lacksRestored ? RESTORED_CHECKS : FIRST_CHECKS);
    if (isRoutine && checks % LED_CHECKS !== 0) return;
    const asksVoters = clock.now() >= this.#leaderlessLogAt;
    const collected = collectNotices(this.dependencies);
    // A greeting costs both members a TLS handshake. So a routine look first finds out who answers over the open connections.
    const connected = isRoutine ? advertisedPeerUrls(this.#facts({ notices: await collected })) : [];
    const [notices, brokers, founders] = await Promise.all([
      collected,
      host.hearBrokers?.(this.#peerUrls(), connected),
      asksVoters ? this.#founders.ask() : undefined,
    ]);
    if (this.#isDisposed) return;
    const facts = this.#facts({ notices, ...brokers, ...(founders && { founders }) });
    await this.#act(facts);
    if (asksVoters && !this.#isDisposed) this.#logLeaderless(facts);
  }

  async #act(facts: RunningFacts): Promise<void> {
    const { host, clock, logger, restart, refused } = this.dependencies;
    const result = review(facts);
    const { changes = [], restarts, refusal, otherCluster, meetsOtherBrokers, calls = [], tells } = result;
    const now = clock.now();
    this.#metSince = meetsOtherBrokers === true ? (this.#metSince ?? now) : undefined;
    await this.#store(changes);
    if (restarts === true || refusal !== undefined) {
      this[Symbol.dispose]();
      return refusal ? refused(describeRefusal(refusal.reason, facts.flags, host.givenDir).text) : restart();
    }
    const before = this.otherCluster;
    this.#lastReview = result;
    for (const url of tells?.urls ?? []) host.tell?.(url, tells!.report);
    const waits =
      now < (this.#waitsUntil ?? 0) && otherCluster?.split === undefined && hearsPredecessor(facts);
    if (!waits) this.#waitsUntil = undefined;
    if (!this.isFenced) this.dependencies.release();
    if (calls.length > 0) host.call?.(calls);
    if (otherCluster?.twin === "original") host.announceClone?.(otherCluster.url);
    if (otherCluster === undefined || otherCluster.split !== before?.split) this.#otherLogAt = -Infinity;
    if (otherCluster === undefined || now < this.#otherLogAt) return;
    this.#otherLogAt = now + REPEAT_TEXT_MS;
    logger.error(`TWO CLUSTERS: ${otherClusterText(otherCluster)}`, {
      other: otherCluster.url,
      remedy: remedyText(remedyFor(otherCluster, { name: facts.flags.name, dataDir: host.givenDir })),
    });
  }

  /** The record is read again, because other parts of the member write it too. */
  async #store(changes: readonly RecordChange[]): Promise<void> {
    const { host } = this.dependencies;
    if (changes.length === 0) return;
    const record = changes.reduce(applyChange, host.record());
    await host.write(record);
    this.#record = record;
  }

  #logLeaderless(facts: RunningFacts): void {
    const { logger, status, clock, host, standbySite } = this.dependencies;
    this.#leaderlessLogAt = clock.now() + REPEAT_TEXT_MS;
    const { empty, silent, copies } = observeVoters(facts);
    // The advice for a quorum loss is wrong here: empty members do bring the first majority.
    if (isUnledRestore(facts)) {
      const remedy = remedyText({ kind: "start-after-restore", members: silent });
      if (this.otherCluster === undefined)
        logger.warn("this member was restored, and waits for a majority", { remedy });
      return;
    }
    const at = { name: facts.flags.name, dataDir: host.givenDir };
    this.quorumLoss = {
      kind: "restore-majority",
      at,
      standbySite: standbySite(),
      // A member that waits for the source of a recovery still lists the voters of the replaced cluster.
      silent: facts.writes.isUnused ? undefined : silent,
    };
    const unstarted = unstartedVoterProblem(
      status()
        .members.filter(hasVote)
        .map(({ id, name }) => ({
          id: hexId(id),
          isUnstarted: name === "",
          answers: !silent.includes(name || hexId(id)),
        })),
    );
    logger.warn(
      unstarted?.text ?? "this member sees no leader: a majority of the voters must run with their data",
      {
        data: copiesText([{ name: facts.flags.name, copy: facts.own }, ...copies]),
        ...(empty.length > 0 && { emptyDisks: empty.join(", ") }),
        ...(silent.length > 0 && { noAnswer: silent.join(", ") }),
        remedy: unstarted?.remedy ?? remedyText(this.quorumLoss),
      },
    );
  }

  #facts(heard: RunningFacts["heard"]): RunningFacts {
    const { host, status, clock } = this.dependencies;
    return {
      ...this.options,
      heard,
      flags: host.flags(),
      record: this.#record,
      own: this.#own(),
      lineage: this.#lineage,
      writes: this.dependencies.writes(),
      members: status().members,
      isCalledByClone: host.isCalledByClone?.(),
      otherRestores: this.#lastReview.otherRestores,
      metMs: clock.now() - (this.#metSince ?? clock.now()),
    };
  }

  #peerUrls(): string[] {
    return watchedUrls({ record: this.#record, members: this.dependencies.status().members });
  }

  #own(): CopyStatus {
    const { clusterId, mark } = this.options.lineage;
    const { revision, lastIndex, appliedIndex, leader } = this.dependencies.status();
    return { clusterId, mark, revision, lastIndex, appliedIndex, hasLeader: leader !== undefined };
  }
}
