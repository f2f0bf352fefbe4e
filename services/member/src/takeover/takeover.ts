import { hexId, messageOf, pause, type Clock } from "@quorate/base";
import { remedyText, reportForAwaitedVoter } from "@quorate/lifecycle";
import { ensureDirectoryId, readRecord, StoredMemberError } from "@quorate/member-directory";
import { continueCluster } from "@quorate/raft-node";
import type { Logger } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import type { MemberListClient } from "../joining/member-list-client";
import { OtherClusterNameError } from "../joining/cluster-name-negotiation";
import {
  handleBallotRequest,
  areFromDifferentSnapshots,
  missingVoters,
  proposeSource,
  type BallotRequest,
  type SourceChoice,
  type TakeoverReport,
} from "./ballot";
import { Conversion, type ConvertedState } from "./convert";
import type { EtcdDirectory } from "./etcd-directory";
import { displayName } from "./etcd-members";
import { HandoverService, type HandoverDependencies, type ServedSourceState } from "./handover";
import { isUnusedRestore } from "./restored-directory";
import { TakeoverPeers, type PeerResponse } from "./takeover-peers";
import { beginTakeover, readTakeover, writeTakeover, type TakeoverRecord } from "./takeover-record";

export interface TakeoverOptions {
  readonly name: string;
  /** Name of the cluster. */
  readonly cluster: string;
  readonly directory: EtcdDirectory;
  /** Quorate's directory inside the directory of etcd. */
  readonly dataDir: string;
  /** The raft-node's directory in it. */
  readonly nodeDir: string;
  readonly electionTimeoutMs: number;
  /** Set by `--force-new-cluster`: this member's data count, whatever the others have. */
  readonly isAlone?: boolean;
  /** See `ConversionOptions`. */
  readonly keepRevisions?: boolean | undefined;
}

export interface TakeoverDependencies {
  /** Called only if etcd's cluster has other members. */
  readonly connect: () => Promise<{
    readonly transport: Transport;
    readonly subjects: Subjects;
    readonly cluster: MemberListClient;
  }>;
  /**
   * Called while no choice is known.
   *
   * @throws {OtherClusterNameError} The other members use another cluster name.
   */
  readonly checkName?: () => void;
  /** Another connection, whose responses only members can read. It may stay open after the takeover. */
  readonly connectAsNode: () => Promise<HandoverDependencies>;
  /**
   * Stores the identity of the member. With `hasData`, the member must never start without its data again.
   */
  readonly storeIdentity: (hasData: boolean) => Promise<void>;
  readonly clock: Clock;
  readonly logger: Logger;
}

type Connection = Awaited<ReturnType<TakeoverDependencies["connect"]>>;
interface FollowerContext {
  readonly conversion: Conversion;
  readonly handovers: HandoverService;
}
type ResponsesByMember = ReadonlyMap<bigint, PeerResponse>;

/** Clients wait meanwhile, so the members ask each other often. */
const PAUSE_MS = 40;
/** The source serves its handover for this long. Members that come later get a snapshot. */
const HANDOVER_SERVE_MS = 3_600_000;
/**
 * The maximum number of etcd's WAL files that the source reads for a member that is behind. It responds to
 * nothing else meanwhile.
 */
const HANDOVER_FILES_MAX = 3;
/**
 * How long a member asks a running cluster for a handover. The source's broker may connect seconds after that
 * of another member.
 */
const HANDOVER_WAIT_MS = 15_000;
const HANDOVER_POLL_MS = 200;
/** How often a member asks for a handover while it can reach the others. */
const HANDOVER_ATTEMPTS = 3;
/**
 * How long a member waits for the same thing before it logs that. Members rarely start at the same moment.
 */
const WAIT_LOG_DELAY_MS = 5000;
const WAIT_LOG_INTERVAL_MS = 30_000;

/**
 * The first start on data that etcd has left. Each member converts its database, and meanwhile they agree
 * whose log the new cluster continues. That member, the source, gives the others the rest of its log. One
 * whose state then differs begins without data, and gets a snapshot.
 *
 * Each step is on disk before the next one, so a member that ends at any point goes on from there.
 */
export class Takeover {
  readonly #directory: EtcdDirectory;
  readonly #directoryId: string;
  readonly #restoredRevision: number | undefined;
  #record: TakeoverRecord;
  /** What this member waits for, and when it says so next. */
  #waiting = { text: "", logAt: Infinity };

  constructor(
    private readonly options: TakeoverOptions,
    private readonly dependencies: TakeoverDependencies,
  ) {
    const { directory, dataDir, nodeDir } = options;
    this.#directory = directory;
    this.#restoredRevision = isUnusedRestore(directory)
      ? directory.withStore(({ revision }) => revision)
      : undefined;
    this.#record = readTakeover(dataDir) ?? beginTakeover(dataDir, directory.last);
    // Its log is gone. What is left of its state may be the only copy, and a conversion would replace it.
    if (readRecord(nodeDir).membership.state === "active") throw this.#lostDataError();
    this.#directoryId = ensureDirectoryId(nodeDir);
  }

  /** @throws {StoredMemberError} This member must not start. */
  async run(): Promise<void> {
    const { memberId, clusterId, members } = this.#directory;
    await using conversion = new Conversion(this.options, this.dependencies);
    const others = members.all.map(({ id }) => id).filter((id) => id !== memberId);
    if (others.length === 0 || this.options.isAlone === true) {
      this.#saveChoice({ source: memberId, directories: new Map([[memberId, this.#directoryId]]) });
      return void (await this.#runAsSource(conversion));
    }
    const { clock } = this.dependencies;
    await using stack = new AsyncDisposableStack();
    const [connection, asNode] = await Promise.all([
      this.dependencies.connect(),
      this.dependencies.connectAsNode(),
    ]);
    const handovers = stack.use(new HandoverService({ memberId, clusterId }, asNode));
    using peers = new TakeoverPeers(
      { self: memberId, clusterId, handleRequest: (question) => this.#handleRequest(question) },
      connection,
    );
    for (;;) {
      const responses = await peers.broadcast(others, { kind: "report" });
      if (await this.#mayJoin(responses, connection))
        return await this.#follow(await this.#findServingSource(others, peers, handovers), {
          conversion,
          handovers,
        });
      if (this.#choice === undefined)
        await this.#choose(responses, (question) => peers.broadcast(others, question));
      const choice = this.#choice;
      if (choice?.source === memberId) {
        handovers.serve(await this.#runAsSource(conversion));
        const resources = stack.move();
        return void clock.setTimer(HANDOVER_SERVE_MS, () => void resources.disposeAsync());
      }
      if (this.#choice === undefined) this.dependencies.checkName?.();
      // A member that took part with this directory has never run, so it needn't wait until the source does.
      const tookPart = choice?.directories.get(memberId) === this.#directoryId;
      if (tookPart && (await handovers.isReady(choice.source)))
        return await this.#follow(choice.source, { conversion, handovers });
      this.#logWaiting(responses);
      await pause(PAUSE_MS, clock);
    }
  }

  get #choice(): SourceChoice | undefined {
    return this.#record.acceptor.chosen;
  }

  get #report(): TakeoverReport {
    const { memberId, last, voters } = this.#directory;
    return {
      memberId,
      directoryId: this.#directoryId,
      last,
      voters,
      acceptor: this.#record.acceptor,
      restoredRevision: this.#restoredRevision,
      cluster: this.options.cluster,
    };
  }

  #handleRequest(request: BallotRequest): { readonly report: TakeoverReport; readonly agrees: boolean } {
    const { acceptor, agrees } = handleBallotRequest(this.#record.acceptor, request);
    this.#saveRecord({ ...this.#record, acceptor });
    return { report: this.#report, agrees };
  }

  #saveChoice(chosen: SourceChoice): void {
    this.#saveRecord({ ...this.#record, acceptor: { ...this.#record.acceptor, chosen } });
    const { cluster = this.options.cluster } = chosen;
    if (cluster !== this.options.cluster) throw new OtherClusterNameError(cluster);
  }

  #saveRecord(record: TakeoverRecord): void {
    if (record.acceptor === this.#record.acceptor) return;
    writeTakeover(this.options.dataDir, record);
    this.#record = record;
  }

  /** Learns the choice from another member, or proposes one. */
  async #choose(
    responses: ResponsesByMember,
    broadcast: (question: BallotRequest) => Promise<ResponsesByMember>,
  ): Promise<void> {
    const reports = [this.#report, ...reportsIn(responses)];
    if (areFromDifferentSnapshots(reports)) return;
    const { memberId: source } = this.#directory;
    // If all others are empty, nobody else can be chosen. And a restore has no writes that only a majority
    // would have.
    if (this.#restoredRevision !== undefined && responses.values().every(({ kind }) => kind === "empty"))
      return this.#saveChoice({ source, directories: new Map([[source, this.#directoryId]]) });
    const chosen = reports.find(({ acceptor }) => acceptor.chosen !== undefined)?.acceptor.chosen;
    if (chosen !== undefined) return this.#saveChoice(chosen);
    const choice = await proposeSource(source, reports, async (question) => {
      const own = this.#handleRequest(question);
      return own.agrees ? [own.report, ...reportsIn(await broadcast(question), true)] : [];
    });
    if (choice !== undefined) this.#saveChoice(choice);
  }

  /**
   * Whether this member may begin without data. The source must run, because nobody else has the state. And
   * this member must never have run: an empty member that has forgotten its votes and entries could make the
   * cluster lose writes.
   */
  async #mayJoin(responses: ResponsesByMember, { cluster }: Connection): Promise<boolean> {
    const { memberId, clusterId } = this.#directory;
    const running = [...responses].flatMap(([id, response]) =>
      response.kind === "running" ? [{ id, ...response }] : [],
    );
    const foreignMember = running.find(
      (other) => other.clusterId !== undefined && other.clusterId !== clusterId,
    );
    if (foreignMember !== undefined)
      throw new StoredMemberError(
        `Cannot take over the data of ${String(this.#directory)}: ${this.#nameOf(foreignMember.id)} runs in the cluster ` +
          `${hexId(foreignMember.clusterId!)}. If that was made with --force-new-cluster, add this member again. Otherwise give each cluster an --initial-cluster-token of its own.`,
      );
    if (running.length === 0) return false;
    if (this.#choice?.source === memberId) throw this.#lostDataError();
    const directory =
      running.map(({ directories }) => directories.get(memberId)).find((id) => id !== undefined) ??
      this.#choice?.directories.get(memberId);
    if (directory !== undefined && directory !== this.#directoryId) throw this.#lostDataError();
    if (directory !== undefined) return true;
    // It was down when the others chose. Only the cluster knows whether it has run since then, and the
    // cluster may need its vote.
    const runningIds = running.map(({ id }) => id);
    const list =
      (await cluster.confirmedMembers()) ??
      reportForAwaitedVoter(await cluster.reports(runningIds), ({ id }) => id === memberId);
    if (list === undefined) return false;
    const self = list.members.find(({ id }) => id === memberId);
    if (self === undefined)
      throw new StoredMemberError(
        `Cannot start ${this.options.name}: the cluster runs, and has removed this member. Add it again, and start it with an empty directory.`,
      );
    if (self.clientUrls.length > 0) throw this.#lostDataError();
    return true;
  }

  async #runAsSource(conversion: Conversion): Promise<ServedSourceState> {
    const directory = this.#directory;
    this.dependencies.logger.info("taking over the data of etcd", {
      member: hexId(directory.memberId),
      cluster: hexId(directory.clusterId),
      index: directory.last.index,
      entriesBehindDatabase: directory.unappliedEntries.length,
      into: this.options.dataDir,
    });
    const { directories } = this.#choice!;
    const state = await conversion.finishAsSource();
    await this.#begin(state, directories);
    const entriesAfter: ServedSourceState["entriesAfter"] = (index) => {
      const log = directory.logAfter(index, HANDOVER_FILES_MAX);
      return log?.changes(log.after(index));
    };
    return { hash: state.hash, rows: state.rows, directories, entriesAfter };
  }

  /**
   * Returns the source, if it has a handover ready. An attempt without a handover counts only if all the
   * members that were asked are reachable.
   */
  async #findServingSource(
    others: readonly bigint[],
    peers: TakeoverPeers,
    handovers: HandoverService,
  ): Promise<bigint | undefined> {
    const { clock } = this.dependencies;
    const candidates = this.#choice === undefined ? others : [this.#choice.source];
    let failedAttempts = 0;
    for (const endAt = clock.now() + HANDOVER_WAIT_MS; ; await pause(HANDOVER_POLL_MS, clock)) {
      const responses = [...(await peers.broadcast(candidates, { kind: "report" })).values()];
      const readyChecks = candidates.map(async (id) =>
        (await handovers.isReady(id)) ? id : Promise.reject(new Error()),
      );
      const source = await Promise.any(readyChecks).catch(() => undefined);
      if (source !== undefined || clock.now() >= endAt) return source;
      if (responses.some(({ kind }) => kind === "none")) continue;
      failedAttempts += 1;
      if (failedAttempts >= HANDOVER_ATTEMPTS) return undefined;
    }
  }

  /** Begins with this member's own copy if it equals the source's state, and else without data. */
  async #follow(source: bigint | undefined, context: FollowerContext): Promise<void> {
    const ownCopy =
      source === undefined
        ? "the member with the newest data offers them no more"
        : await this.#ownCopy(source, context).catch((error: unknown) => {
            if (error instanceof StoredMemberError) throw error;
            return messageOf(error);
          });
    if (typeof ownCopy !== "string") return this.#begin(ownCopy.state, ownCopy.directories);
    this.dependencies.logger.warn(
      `this member gets a snapshot, and doesn't use its own data of etcd: ${ownCopy}`,
    );
    await context.conversion.discard();
    await this.dependencies.storeIdentity(false);
  }

  /**
   * Completes this member's own copy with the source's handover. If the copy is of no use, returns the reason
   * as a text.
   *
   * @returns Why the copy is of no use, as a text.
   */
  async #ownCopy(
    source: bigint,
    { conversion, handovers }: FollowerContext,
  ): Promise<{ readonly state: ConvertedState; readonly directories: SourceChoice["directories"] } | string> {
    const handover = await handovers.fetch(source, await conversion.awaitCopiedIndex());
    if (typeof handover === "string") return handover;
    const state = await conversion.finishFromHandover(handover);
    if (state === undefined && this.#restoredRevision !== undefined)
      throw new StoredMemberError(
        `Cannot start ${this.options.name}: it was restored from another snapshot than ${this.#nameOf(source)}, whose cluster runs. Its own has ` +
          `revision ${this.#restoredRevision}. ${remedyText({ kind: "choose-restore" })}`,
      );
    if (state === undefined) return `their hash differs from that of ${this.#nameOf(source)}`;
    if (!state.membership.members.some(({ id }) => id === this.#directory.memberId))
      return `${this.#nameOf(source)} doesn't know this member`;
    this.dependencies.logger.info(
      `this member uses its own copy, whose hash is that of ${this.#nameOf(source)}`,
      {
        entries: handover.entries.length,
      },
    );
    return { state, directories: handover.directories };
  }

  async #begin(
    { position, membership, hash }: ConvertedState,
    directories: SourceChoice["directories"],
  ): Promise<void> {
    const { nodeDir, cluster, name } = this.options;
    const { memberId, clusterId } = this.#directory;
    const { index, term, revision, effectHash } = position;
    await continueCluster(nodeDir, {
      cluster,
      clusterId,
      memberId,
      memberName: name,
      directoryId: this.#directoryId,
      directories,
      configuration: membership.configuration,
      at: { index, term },
      seed: effectHash,
    });
    await this.dependencies.storeIdentity(true);
    this.dependencies.logger.info("took over the data of etcd", {
      revision,
      index,
      term,
      hash,
    });
  }

  #lostDataError(): StoredMemberError {
    const { name, dataDir } = this.options;
    const { memberId } = this.#directory;
    return new StoredMemberError(
      `Cannot start ${name} from the data of etcd: the cluster has gone on without them, and this member has taken part, but its newer data in ` +
        `${dataDir} are gone. The others serve without it. Remove it from the cluster (\`etcdctl member remove ${hexId(memberId)}\`), add it ` +
        "again, and start it with an empty directory and --initial-cluster-state existing.",
    );
  }

  #logWaiting(responses: ResponsesByMember): void {
    const { clock, logger } = this.dependencies;
    const text = this.#waitingFor(responses);
    const now = clock.now();
    if (text !== this.#waiting.text) this.#waiting = { text, logAt: now + WAIT_LOG_DELAY_MS };
    if (now < this.#waiting.logAt) return;
    this.#waiting.logAt = now + WAIT_LOG_INTERVAL_MS;
    logger.warn(text);
  }

  #waitingFor(responses: ResponsesByMember): string {
    const choice = this.#choice;
    if (choice !== undefined)
      return (
        `waiting for ${this.#nameOf(choice.source)}, which has the newest data of etcd: the others get the end of its log. If it is lost for good ` +
        `and no member serves as Quorate yet, move ${this.options.dataDir} away on all members, and start them again`
      );
    const reports = [this.#report, ...reportsIn(responses)];
    if (areFromDifferentSnapshots(reports)) {
      const points = reports.flatMap(({ memberId, restoredRevision }) =>
        restoredRevision === undefined ? [] : `${this.#nameOf(memberId)} has revision ${restoredRevision}`,
      );
      return `waiting: the members were restored from different snapshots. ${points.sort().join(", ")}. ${remedyText({ kind: "choose-restore" })}`;
    }
    const missing = missingVoters(reports).map((id) => {
      const isEmpty = responses.get(id)?.kind === "empty";
      return this.#nameOf(id) + (isEmpty ? " (its disk is empty)" : "");
    });
    missing.sort();
    if (missing.length > 0 && this.#restoredRevision !== undefined)
      return `waiting for ${missing.join(", ")}: this member was restored from a snapshot. Restore the same one on a majority of the members, or start all others with empty data directories, and with the --initial-cluster and --initial-cluster-token of the restore`;
    return missing.length === 0
      ? "waiting for the other members to agree who has the newest data of etcd"
      : `waiting for ${missing.join(", ")}: a majority of the members must show how new their data of etcd are. Switch them to Quorate, too`;
  }

  #nameOf(id: bigint): string {
    // Restored data have no names.
    if (id === this.#directory.memberId) return this.options.name;
    return displayName(this.#directory.members.all.find((member) => member.id === id) ?? { id, name: "" });
  }
}

function reportsIn(responses: ResponsesByMember, onlyAgreeing = false): readonly TakeoverReport[] {
  return [...responses.values()].flatMap((response) =>
    response.kind === "report" && (response.agrees || !onlyAgreeing) ? [response.report] : [],
  );
}
