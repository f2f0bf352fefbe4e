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
  /** The name of this member. */
  readonly name: string;
  /** Name of the cluster. */
  readonly cluster: string;
  /** The data that the stopped etcd has left. */
  readonly directory: EtcdDirectory;
  /** Quorate's directory inside the directory of etcd. */
  readonly dataDir: string;
  /** The raft-node's directory inside `dataDir`. */
  readonly nodeDir: string;
  readonly electionTimeoutMs: number;
  /**
   * Set by `--force-new-cluster`: the new cluster uses this member's data, whatever the other members have.
   */
  readonly isAlone?: boolean;
  /** Keeps the revisions of a restored snapshot, instead of bumping them. See `ConversionOptions`. */
  readonly keepRevisions?: boolean | undefined;
}

export interface TakeoverDependencies {
  /** Connects to the other members. Called only if etcd's cluster has more than one member. */
  readonly connect: () => Promise<{
    readonly transport: Transport;
    readonly subjects: Subjects;
    readonly cluster: MemberListClient;
  }>;
  /**
   * Checks that the other members use the same cluster name. Called until the members have chosen whose data
   * to continue from.
   *
   * @throws {OtherClusterNameError} The other members use another cluster name.
   */
  readonly checkName?: () => void;
  /**
   * Opens a second broker connection, with the role of a raft-node. Only members can read the responses to
   * its requests. The connection may stay open after the takeover.
   */
  readonly connectAsNode: () => Promise<HandoverDependencies>;
  /**
   * Stores the member's identity on disk. If `hasData` is true, the member must never again start without its
   * data.
   */
  readonly storeIdentity: (hasData: boolean) => Promise<void>;
  readonly clock: Clock;
  readonly logger: Logger;
}

type Connection = Awaited<ReturnType<TakeoverDependencies["connect"]>>;
interface FollowerTakeoverContext {
  readonly conversion: Conversion;
  readonly handovers: HandoverService;
}
type ResponsesByMember = ReadonlyMap<bigint, PeerResponse>;

/**
 * The pause between two rounds of requests to the other members. It is short, because clients aren't served
 * until the takeover ends.
 */
const PEER_POLL_INTERVAL_MS = 40;
/**
 * How long the member whose data were chosen offers the end of its etcd log (the handover) to the others.
 * Members that start later get a snapshot instead.
 */
const HANDOVER_OFFER_DURATION_MS = 3_600_000;
/**
 * The maximum number of etcd WAL files that a member reads in order to send a lagging member the missing log
 * entries. There is a limit because the member handles no other requests while it reads.
 */
const HANDOVER_WAL_FILES_MAX = 3;
/**
 * How long a member keeps asking a running cluster for the end of the chosen etcd log (the handover). The
 * member with this log may not be reachable at first, because its broker may connect seconds later than the
 * other brokers.
 */
const HANDOVER_WAIT_MS = 15_000;
const HANDOVER_POLL_MS = 200;
/**
 * The maximum number of failed requests for the end of the chosen etcd log (the handover). A request counts
 * only if the members that were asked are reachable.
 */
const HANDOVER_ATTEMPTS = 3;
/**
 * How long a member waits for the same condition before it logs a warning. Short waits are normal, because
 * members rarely start at the same moment.
 */
const WAIT_WARNING_DELAY_MS = 5000;
const WAIT_WARNING_REPEAT_MS = 30_000;

/**
 * Runs a member's first start on a data directory that etcd has left. Each member converts its etcd database.
 * Meanwhile the members agree on whose log the new cluster continues from. That member (the source) sends the
 * others the log entries that they lack. A member whose state still differs starts without data, and gets a
 * snapshot.
 *
 * Each step is on disk before the next one begins, so a member can resume after a crash at any point.
 */
export class Takeover {
  readonly #etcdDirectory: EtcdDirectory;
  readonly #directoryId: string;
  /**
   * The revision of etcd's data. Only set if they were restored from a snapshot, and no etcd has served them
   * since.
   */
  readonly #restoredRevision: number | undefined;
  #takeoverRecord: TakeoverRecord;
  /**
   * The message that says what this member is waiting for, and the time at which that message is logged next.
   */
  #waitWarning = { text: "", logAt: Infinity };

  constructor(
    private readonly options: TakeoverOptions,
    private readonly dependencies: TakeoverDependencies,
  ) {
    const { directory, dataDir, nodeDir } = options;
    this.#etcdDirectory = directory;
    this.#restoredRevision = isUnusedRestore(directory)
      ? directory.withStore(({ revision }) => revision)
      : undefined;
    this.#takeoverRecord = readTakeover(dataDir) ?? beginTakeover(dataDir, directory.last);
    // This member has already run as Quorate, but its Raft log is missing. Its remaining state may be the
    // only copy, and converting etcd's data again would overwrite that state.
    if (readRecord(nodeDir).membership.state === "active") throw this.#lostDataError();
    this.#directoryId = ensureDirectoryId(nodeDir);
  }

  /** @throws {StoredMemberError} This member must not start. */
  async run(): Promise<void> {
    const { memberId, clusterId, members } = this.#etcdDirectory;
    await using conversion = new Conversion(this.options, this.dependencies);
    const otherMemberIds = members.all.map(({ id }) => id).filter((id) => id !== memberId);
    if (otherMemberIds.length === 0 || this.options.isAlone === true) {
      this.#saveChoice({ source: memberId, directories: new Map([[memberId, this.#directoryId]]) });
      return void (await this.#runAsSource(conversion));
    }
    const { clock } = this.dependencies;
    await using cleanupStack = new AsyncDisposableStack();
    const [connection, nodeConnection] = await Promise.all([
      this.dependencies.connect(),
      this.dependencies.connectAsNode(),
    ]);
    const handoverService = cleanupStack.use(new HandoverService({ memberId, clusterId }, nodeConnection));
    using peers = new TakeoverPeers(
      { self: memberId, clusterId, handleRequest: (request) => this.#handleRequest(request) },
      connection,
    );
    for (;;) {
      const responses = await peers.broadcast(otherMemberIds, { kind: "report" });
      if (await this.#mayJoin(responses, connection))
        return await this.#runAsFollower(
          await this.#findServingSource(otherMemberIds, peers, handoverService),
          {
            conversion,
            handovers: handoverService,
          },
        );
      if (this.#sourceChoice === undefined)
        await this.#chooseSource(responses, (request) => peers.broadcast(otherMemberIds, request));
      const choice = this.#sourceChoice;
      if (choice?.source === memberId) {
        handoverService.serve(await this.#runAsSource(conversion));
        const resources = cleanupStack.move();
        return void clock.setTimer(HANDOVER_OFFER_DURATION_MS, () => void resources.disposeAsync());
      }
      if (this.#sourceChoice === undefined) this.dependencies.checkName?.();
      // The choice of the source records the data directory id of each member that voted. If this member's id
      // still matches, the member has never run as Quorate. So it needn't wait until the source member is
      // running.
      const tookPartInChoice = choice?.directories.get(memberId) === this.#directoryId;
      if (tookPartInChoice && (await handoverService.isReady(choice.source)))
        return await this.#runAsFollower(choice.source, { conversion, handovers: handoverService });
      this.#logWaiting(responses);
      await pause(PEER_POLL_INTERVAL_MS, clock);
    }
  }

  get #sourceChoice(): SourceChoice | undefined {
    return this.#takeoverRecord.acceptor.chosen;
  }

  get #ownReport(): TakeoverReport {
    const { memberId, last, voters } = this.#etcdDirectory;
    return {
      memberId,
      directoryId: this.#directoryId,
      last,
      voters,
      acceptor: this.#takeoverRecord.acceptor,
      restoredRevision: this.#restoredRevision,
      cluster: this.options.cluster,
    };
  }

  #handleRequest(request: BallotRequest): { readonly report: TakeoverReport; readonly agrees: boolean } {
    const { acceptor, agrees } = handleBallotRequest(this.#takeoverRecord.acceptor, request);
    this.#saveRecord({ ...this.#takeoverRecord, acceptor });
    return { report: this.#ownReport, agrees };
  }

  #saveChoice(chosen: SourceChoice): void {
    this.#saveRecord({ ...this.#takeoverRecord, acceptor: { ...this.#takeoverRecord.acceptor, chosen } });
    const { cluster = this.options.cluster } = chosen;
    if (cluster !== this.options.cluster) throw new OtherClusterNameError(cluster);
  }

  #saveRecord(record: TakeoverRecord): void {
    if (record.acceptor === this.#takeoverRecord.acceptor) return;
    writeTakeover(this.options.dataDir, record);
    this.#takeoverRecord = record;
  }

  /**
   * Learns from the other members which member's data were chosen, or else proposes a source member by Paxos.
   */
  async #chooseSource(
    responses: ResponsesByMember,
    broadcast: (request: BallotRequest) => Promise<ResponsesByMember>,
  ): Promise<void> {
    const reports = [this.#ownReport, ...extractReports(responses)];
    if (areFromDifferentSnapshots(reports)) return;
    const { memberId: ownMemberId } = this.#etcdDirectory;
    // A member that was restored from a snapshot may choose itself if all other members have empty disks. It
    // needs no majority, because a fresh restore has no later writes that another member could hold.
    if (this.#restoredRevision !== undefined && responses.values().every(({ kind }) => kind === "empty"))
      return this.#saveChoice({
        source: ownMemberId,
        directories: new Map([[ownMemberId, this.#directoryId]]),
      });
    const existingChoice = reports.find(({ acceptor }) => acceptor.chosen !== undefined)?.acceptor.chosen;
    if (existingChoice !== undefined) return this.#saveChoice(existingChoice);
    const choice = await proposeSource(ownMemberId, reports, async (request) => {
      const ownResponse = this.#handleRequest(request);
      return ownResponse.agrees
        ? [ownResponse.report, ...extractReports(await broadcast(request), true)]
        : [];
    });
    if (choice !== undefined) this.#saveChoice(choice);
  }

  /**
   * Returns whether this member may join the cluster, even without data. Two conditions must hold. The
   * cluster must already be running, because only the source member has the chosen state. And this member
   * must never have run as Quorate: a member that has forgotten its votes and log entries could make the
   * cluster lose writes.
   */
  async #mayJoin(responses: ResponsesByMember, { cluster }: Connection): Promise<boolean> {
    const { memberId, clusterId } = this.#etcdDirectory;
    const runningMembers = [...responses].flatMap(([id, response]) =>
      response.kind === "running" ? [{ id, ...response }] : [],
    );
    const foreignMember = runningMembers.find(
      (other) => other.clusterId !== undefined && other.clusterId !== clusterId,
    );
    if (foreignMember !== undefined)
      throw new StoredMemberError(
        `Cannot take over the data of ${String(this.#etcdDirectory)}: ${this.#nameOf(foreignMember.id)} runs in the cluster ` +
          `${hexId(foreignMember.clusterId!)}. If that was made with --force-new-cluster, add this member again. Otherwise give each cluster an --initial-cluster-token of its own.`,
      );
    if (runningMembers.length === 0) return false;
    if (this.#sourceChoice?.source === memberId) throw this.#lostDataError();
    const recordedDirectoryId =
      runningMembers.map(({ directories }) => directories.get(memberId)).find((id) => id !== undefined) ??
      this.#sourceChoice?.directories.get(memberId);
    if (recordedDirectoryId !== undefined && recordedDirectoryId !== this.#directoryId)
      throw this.#lostDataError();
    if (recordedDirectoryId !== undefined) return true;
    // This member was down when the others chose whose data to continue. Only the running cluster knows
    // whether this member has run since then. If the cluster has no leader, it may be waiting for this
    // member's vote, so the running members' own reports are used instead.
    const runningIds = runningMembers.map(({ id }) => id);
    const memberList =
      (await cluster.confirmedMembers()) ??
      reportForAwaitedVoter(await cluster.reports(runningIds), ({ id }) => id === memberId);
    if (memberList === undefined) return false;
    const self = memberList.members.find(({ id }) => id === memberId);
    if (self === undefined)
      throw new StoredMemberError(
        `Cannot start ${this.options.name}: the cluster runs, and has removed this member. Add it again, and start it with an empty directory.`,
      );
    if (self.clientUrls.length > 0) throw this.#lostDataError();
    return true;
  }

  async #runAsSource(conversion: Conversion): Promise<ServedSourceState> {
    const directory = this.#etcdDirectory;
    this.dependencies.logger.info("taking over the data of etcd", {
      member: hexId(directory.memberId),
      cluster: hexId(directory.clusterId),
      index: directory.last.index,
      entriesBehindDatabase: directory.unappliedEntries.length,
      into: this.options.dataDir,
    });
    const { directories } = this.#sourceChoice!;
    const state = await conversion.finishAsSource();
    await this.#initializeRaftNode(state, directories);
    const entriesAfter: ServedSourceState["entriesAfter"] = (index) => {
      const log = directory.logAfter(index, HANDOVER_WAL_FILES_MAX);
      return log?.changes(log.entriesAfter(index));
    };
    return { hash: state.hash, rows: state.rows, directories, entriesAfter };
  }

  /**
   * Returns the member whose data were chosen, once it offers the end of its etcd log (the handover). A
   * failed attempt counts toward the limit only if all members that were asked are reachable.
   */
  async #findServingSource(
    otherMemberIds: readonly bigint[],
    peers: TakeoverPeers,
    handovers: HandoverService,
  ): Promise<bigint | undefined> {
    const { clock } = this.dependencies;
    const possibleSourceIds = this.#sourceChoice === undefined ? otherMemberIds : [this.#sourceChoice.source];
    let failedAttempts = 0;
    for (const deadline = clock.now() + HANDOVER_WAIT_MS; ; await pause(HANDOVER_POLL_MS, clock)) {
      const responses = [...(await peers.broadcast(possibleSourceIds, { kind: "report" })).values()];
      const readyChecks = possibleSourceIds.map(async (id) =>
        (await handovers.isReady(id)) ? id : Promise.reject(new Error()),
      );
      const source = await Promise.any(readyChecks).catch(() => undefined);
      if (source !== undefined || clock.now() >= deadline) return source;
      if (responses.some(({ kind }) => kind === "none")) continue;
      failedAttempts += 1;
      if (failedAttempts >= HANDOVER_ATTEMPTS) return undefined;
    }
  }

  /**
   * Starts from this member's own converted data if they match the source member's state. Otherwise starts
   * without data.
   */
  async #runAsFollower(sourceMemberId: bigint | undefined, context: FollowerTakeoverContext): Promise<void> {
    const ownCopyOrReason =
      sourceMemberId === undefined
        ? "the member with the newest data offers them no more"
        : await this.#completeOwnCopy(sourceMemberId, context).catch((error: unknown) => {
            if (error instanceof StoredMemberError) throw error;
            return messageOf(error);
          });
    if (typeof ownCopyOrReason !== "string")
      return this.#initializeRaftNode(ownCopyOrReason.state, ownCopyOrReason.directories);
    this.dependencies.logger.warn(
      `this member gets a snapshot, and doesn't use its own data of etcd: ${ownCopyOrReason}`,
    );
    await context.conversion.discard();
    await this.dependencies.storeIdentity(false);
  }

  /**
   * Applies the source member's remaining log entries to this member's own converted data. If the result is
   * unusable, returns the reason as a string.
   */
  async #completeOwnCopy(
    sourceMemberId: bigint,
    { conversion, handovers }: FollowerTakeoverContext,
  ): Promise<{ readonly state: ConvertedState; readonly directories: SourceChoice["directories"] } | string> {
    const handover = await handovers.fetch(sourceMemberId, await conversion.awaitCopiedIndex());
    if (typeof handover === "string") return handover;
    const state = await conversion.finishFromHandover(handover);
    if (state === undefined && this.#restoredRevision !== undefined)
      throw new StoredMemberError(
        `Cannot start ${this.options.name}: it was restored from another snapshot than ${this.#nameOf(sourceMemberId)}, whose cluster runs. Its own has ` +
          `revision ${this.#restoredRevision}. ${remedyText({ kind: "choose-restore" })}`,
      );
    if (state === undefined) return `their hash differs from that of ${this.#nameOf(sourceMemberId)}`;
    if (!state.membership.members.some(({ id }) => id === this.#etcdDirectory.memberId))
      return `${this.#nameOf(sourceMemberId)} doesn't know this member`;
    this.dependencies.logger.info(
      `this member uses its own copy, whose hash is that of ${this.#nameOf(sourceMemberId)}`,
      {
        entries: handover.entries.length,
      },
    );
    return { state, directories: handover.directories };
  }

  async #initializeRaftNode(
    { position, membership, hash }: ConvertedState,
    directories: SourceChoice["directories"],
  ): Promise<void> {
    const { nodeDir, cluster, name } = this.options;
    const { memberId, clusterId } = this.#etcdDirectory;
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
    const { memberId } = this.#etcdDirectory;
    return new StoredMemberError(
      `Cannot start ${name} from the data of etcd: the cluster has gone on without them, and this member has taken part, but its newer data in ` +
        `${dataDir} are gone. The others serve without it. Remove it from the cluster (\`etcdctl member remove ${hexId(memberId)}\`), add it ` +
        "again, and start it with an empty directory and --initial-cluster-state existing.",
    );
  }

  #logWaiting(responses: ResponsesByMember): void {
    const { clock, logger } = this.dependencies;
    const waitDescription = this.#describeWait(responses);
    const now = clock.now();
    if (waitDescription !== this.#waitWarning.text)
      this.#waitWarning = { text: waitDescription, logAt: now + WAIT_WARNING_DELAY_MS };
    if (now < this.#waitWarning.logAt) return;
    this.#waitWarning.logAt = now + WAIT_WARNING_REPEAT_MS;
    logger.warn(waitDescription);
  }

  #describeWait(responses: ResponsesByMember): string {
    const choice = this.#sourceChoice;
    if (choice !== undefined)
      return (
        `waiting for ${this.#nameOf(choice.source)}, which has the newest data of etcd: the others get the end of its log. If it is lost for good ` +
        `and no member serves as Quorate yet, move ${this.options.dataDir} away on all members, and start them again`
      );
    const reports = [this.#ownReport, ...extractReports(responses)];
    if (areFromDifferentSnapshots(reports)) {
      const revisionTexts = reports.flatMap(({ memberId, restoredRevision }) =>
        restoredRevision === undefined ? [] : `${this.#nameOf(memberId)} has revision ${restoredRevision}`,
      );
      return `waiting: the members were restored from different snapshots. ${revisionTexts.sort().join(", ")}. ${remedyText({ kind: "choose-restore" })}`;
    }
    const missingVoterNames = missingVoters(reports).map((id) => {
      const isEmpty = responses.get(id)?.kind === "empty";
      return this.#nameOf(id) + (isEmpty ? " (its disk is empty)" : "");
    });
    missingVoterNames.sort();
    if (missingVoterNames.length > 0 && this.#restoredRevision !== undefined)
      return `waiting for ${missingVoterNames.join(", ")}: this member was restored from a snapshot. Restore the same one on a majority of the members, or start all others with empty data directories, and with the --initial-cluster and --initial-cluster-token of the restore`;
    return missingVoterNames.length === 0
      ? "waiting for the other members to agree who has the newest data of etcd"
      : `waiting for ${missingVoterNames.join(", ")}: a majority of the members must show how new their data of etcd are. Switch them to Quorate, too`;
  }

  #nameOf(id: bigint): string {
    // Data that were restored from a snapshot have no member names, so use the configured name for this
    // member.
    if (id === this.#etcdDirectory.memberId) return this.options.name;
    return displayName(
      this.#etcdDirectory.members.all.find((member) => member.id === id) ?? { id, name: "" },
    );
  }
}

function extractReports(responses: ResponsesByMember, onlyAgreeing = false): readonly TakeoverReport[] {
  return [...responses.values()].flatMap((response) =>
    response.kind === "report" && (response.agrees || !onlyAgreeing) ? [response.report] : [],
  );
}
