import { randomBytes, randomUUID } from "node:crypto";
import { join } from "node:path";
import { pause, systemClock, hexId } from "@quorate/base";
import {
  initialMemberResponse,
  markRunning,
  RECOVERY_OBSTACLE_TEXTS,
  type AdmissionRequest,
  type QueryResponses,
  type RandomIds,
  type Flags,
  type DiskState,
  type MemberRecord,
  type BrokerNetwork,
  type QuarantinedPart,
  type HostQuery,
  type Run,
  type Step,
  type TakeoverOutcome,
  type UnfinishedWork,
  type Wait,
} from "@quorate/lifecycle";
import {
  readAnchor,
  hasActiveLog,
  isInstallingStagedData,
  installStagedData,
  readNodeDirectory,
  STAGED_DATA_DIRECTORY,
  SUCCESSION_FILE,
  recoverMember,
  readRecord,
  writeRecord,
  reasonNotToQuarantine,
  quarantineData,
} from "@quorate/member-directory";
import type { MemberId } from "@quorate/raft";
import { CLUSTER_VERSION_MAX } from "@quorate/state-machine";
import { StorageLockedError } from "@quorate/storage";
import type { Logger } from "@quorate/telemetry";
import type { BrokerDeniedError } from "@quorate/transport-nats";
import { Subjects } from "@quorate/wire";
import { queryRunHistory, queryKnownLeader, collectNotices, type PeerAccess } from "../healing/query-leader";
import type { Applicant } from "../healing/heal-messages";
import { peerUrlsForMemberList, type ParsedNodeOptions } from "../options";
import { connectToBroker } from "../startup/connect-to-broker";
import { lockMemberId } from "../startup/member-id-lock";
import { initialBackupLocation, stageInitialBackup } from "../startup/restore/initial-backup";
import { checkInitialBackup } from "../startup/restore/later-backups";
import { recoverInPlace } from "./recover-in-place";
import { BootstrapPeers } from "./bootstrap-peers";
import { measureOwnData, readStoredPeerUrls, readStoredVoters, readLogEnd } from "./measure-data";
import { queryMemberReports } from "./member-reports";
import { toLifecycleFlags, restoresFromTarget } from "./node-flags";
import { runLifecycle, StartRefusedError, type LifecycleHost } from "./run-lifecycle";
import { existsAsync } from "./survey-file";
import { BackupTargetLister, useTargetVariables } from "./backup-target-lister";

export interface NodeHostDependencies {
  readonly logger: Logger;
  /** Called when the broker denies an operation. */
  readonly denied?: (error: BrokerDeniedError) => void;
}

const RETRY_PAUSE_MS = 200;
/**
 * How long a starting member waits for the lock on its Raft log. `quorate recover` holds the lock only for a
 * moment. A process that holds the lock for longer is another instance of this member.
 */
const LOCK_WAIT_MS_MAX = 30_000;

/**
 * Performs the I/O for `runLifecycle`: reads and changes the raft-node's directory, and queries the other
 * raft-nodes. `quorate member` extends this class to handle its embedded broker and the parent data
 * directory, which may have been etcd's.
 */
export class NodeHost implements LifecycleHost, AsyncDisposable {
  /** The brokers of the last `connect` call. `undefined` before the first call. */
  network: BrokerNetwork | undefined;
  readonly #options: ParsedNodeOptions;
  readonly #dependencies: NodeHostDependencies;
  /** The broker connections, by the member id under which they have logged in. */
  readonly #connections = new Map<bigint | undefined, PeerAccess>();
  #bootstrapPeers: BootstrapPeers | undefined;
  #backupTargetLister: BackupTargetLister | undefined;
  /** The cached result of checking `--initial-backup`. */
  #initialBackupCheckResult: QueryResponses["initialBackup"] | undefined;

  constructor(options: ParsedNodeOptions, dependencies: NodeHostDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
  }

  get options(): ParsedNodeOptions {
    return this.#options;
  }

  /**
   * Runs the startup steps, and resolves once the raft-node may open its data.
   *
   * @throws {StartRefusedError}
   * @throws {MemberAlreadyRunningError} The start was refused, and the real cause is that another process
   *   already runs as this member.
   */
  async start(): Promise<Run> {
    try {
      return await runLifecycle(this, { logger: this.#dependencies.logger, clock: systemClock });
    } catch (error) {
      const { isSeparateNode, explicitIds, initialMembers, name } = this.flags();
      const id =
        explicitIds?.memberId ?? initialMembers.find((initialMember) => initialMember.name === name)?.id;
      const brokerAccess = this.#connections.get(undefined);
      if (
        error instanceof StartRefusedError &&
        isSeparateNode &&
        brokerAccess !== undefined &&
        id !== undefined
      )
        await lockMemberId(id as MemberId, brokerAccess);
      throw error;
    } finally {
      this.#backupTargetLister?.[Symbol.dispose]();
    }
  }

  /**
   * Records that the member has run, so that an empty data directory counts as data loss from now on. Nothing
   * is stored if the ids were given as flags.
   */
  async recordRunning({ identity }: Run): Promise<void> {
    const { explicitIds, peerUrls } = this.flags();
    if (explicitIds !== undefined) return;
    await this.write(markRunning(this.record(), identity, peerUrls));
  }

  flags(): Flags {
    return toLifecycleFlags(this.options);
  }

  /** The value of `--data-dir`. */
  get dataDirOption(): string {
    return this.options.dataDir;
  }

  /** Whether `quorate recover` has left a recovery request in the data directory. */
  hasRecoveryIntent(): Promise<boolean> {
    return existsAsync(join(this.options.dataDir, SUCCESSION_FILE));
  }

  readDirectory(): DiskState {
    const { dataDir } = this.options;
    return { ...readNodeDirectory(dataDir), anchor: readAnchor(dataDir) };
  }

  generateRandomValues(): RandomIds {
    const randomId = (): bigint => randomBytes(8).readBigUInt64BE();
    return {
      directoryId: randomUUID(),
      memberId: randomId() | 1n,
      clusterId: { renamed: randomId(), separated: randomId() },
    };
  }

  async query(hostQuery: HostQuery): Promise<Partial<QueryResponses>> {
    const { dataDir, autoHealLimit: quarantinesPerHourMax } = this.options;
    switch (hostQuery.about) {
      case "initialMembers":
        return { initialMembers: await (await this.#bootstrapPeersFor(hostQuery.self)).queryAll() };
      case "notices":
        return { notices: await collectNotices(await this.#connectionFor(undefined)) };
      case "runHistory":
        return { runHistory: await queryRunHistory(hostQuery, await this.#connectionFor(undefined)) };
      case "admission":
      case "dryRun": {
        const { about, leader, request } = hostQuery;
        const applicant = toApplicant(this.options, request);
        // Log in with the new member id. A broker that forbids this id then refuses now, before the leader
        // has added the member.
        const brokerAccess = await this.#connectionFor(request.id);
        const verdict = await queryKnownLeader(
          leader,
          { kind: "admit", applicant, isTrial: about === "dryRun" },
          brokerAccess,
        );
        return about === "dryRun"
          ? { dryRun: verdict }
          : { admission: { ...verdict, requestedId: request.id } };
      }
      case "ownData":
        return { ownData: await measureOwnData(dataDir, hostQuery) };
      case "log":
        return { log: await readLogEnd(dataDir) };
      case "storedPeerUrls":
        return { storedPeerUrls: await readStoredPeerUrls(dataDir, hostQuery.self) };
      case "voters":
        return { voters: await readStoredVoters(dataDir) };
      case "diskSpace":
        return {
          diskSpace: {
            problem: reasonNotToQuarantine(dataDir, hostQuery.part, {
              perHourMax: quarantinesPerHourMax,
              now: Date.now(),
            }),
          },
        };
      case "reports":
        return {
          reports: await queryMemberReports(await this.#connectionFor(undefined), hostQuery.requiredIds),
        };
      case "backups": {
        const { backupTarget: target = "", cluster } = this.flags();
        this.#backupTargetLister ??= new BackupTargetLister({ target, cluster }, systemClock);
        return { backups: await this.#backupTargetLister.poll() };
      }
      case "initialBackup": {
        using _envOverrides = this.#useInitialBackupVariables();
        const warn = (text: string): void => this.#dependencies.logger.warn(text);
        this.#initialBackupCheckResult ??= await checkInitialBackup(
          initialBackupLocation(this.options),
          this.flags(),
          warn,
        );
        return { initialBackup: this.#initialBackupCheckResult };
      }
      case "serverInfos":
      case "callers":
      case "members":
        throw new TypeError(`only quorate member can ask for ${hostQuery.about}`);
    }
  }

  async finish(work: UnfinishedWork): Promise<void> {
    const { dataDir } = this.options;
    switch (work) {
      case "recovery-in-place":
        return await this.finishInPlaceRecovery(dataDir);
      case "quarantine":
        return this.#dependencies.logger.warn("healing: the old data are quarantined", {
          path: await this.quarantine("data"),
        });
      case "initial-backup":
        if (isInstallingStagedData(dataDir) || (await this.stageBackup(join(dataDir, STAGED_DATA_DIRECTORY))))
          installStagedData(dataDir);
        return;
      case "recovery-by-restore":
      case "settling":
        throw new TypeError(`only the directory of quorate member needs ${work}`);
    }
  }

  /**
   * Records which broker network to use, without connecting. The flags name the brokers, and each query opens
   * its connection on demand.
   */
  connect(network: BrokerNetwork): Promise<void> {
    this.network = network;
    return Promise.resolve();
  }

  takeOver(_step: Extract<Step, { kind: "take-over" }>): Promise<TakeoverOutcome> {
    throw new TypeError("only quorate member takes over the data of etcd");
  }

  /** Reads the member record (`lifecycle.json`), which stores this member's identity and lifecycle state. */
  record(): MemberRecord {
    return readRecord(this.options.dataDir);
  }

  async write(record: MemberRecord): Promise<void> {
    await this.storeRecord(record);
    // Query the other initial members at once, so that they learn that this member has agreed to bootstrap.
    if (record.agreement !== undefined) void this.#bootstrapPeers?.queryAll();
  }

  quarantine(part: QuarantinedPart): Promise<string | undefined> {
    const { dataDir } = this.options;
    return Promise.resolve(part === "state" ? recoverMember(dataDir) : quarantineData(dataDir));
  }

  pause({ ms }: Wait): Promise<void> {
    return ms === undefined && this.#bootstrapPeers !== undefined
      ? this.#bootstrapPeers.pause()
      : pause(ms ?? RETRY_PAUSE_MS, systemClock);
  }

  /**
   * Closes the broker connections. This object answers the other initial members' bootstrap queries until it
   * is disposed of. So dispose of it only once the raft-node answers these queries itself.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#bootstrapPeers?.[Symbol.dispose]();
    this.#bootstrapPeers = undefined;
    const connections = [...this.#connections.values()];
    this.#connections.clear();
    for (const { transport } of connections) await transport[Symbol.asyncDispose]();
  }

  /**
   * Connects to the broker with the permissions of a raft-node.
   *
   * @param loginId The member id to log in with. Default: this member's configured or stored id, if any.
   */
  protected async logIn(loginId?: bigint): Promise<PeerAccess> {
    const { options } = this;
    const memberId = loginId ?? (options.givenIds ?? this.record().identity)?.memberId;
    const connectOptions = { ...this.#dependencies, waitMs: options.brokerWaitMs, purpose: "start" };
    const transport = await connectToBroker({ ...options, memberId }, connectOptions);
    return { transport, subjects: new Subjects(options.cluster), clock: systemClock };
  }

  /**
   * Restores `--initial-backup` into the staging directory `directory`.
   *
   * @returns False if a volume with data was mounted as the data directory during the restore. The restored
   *   data must then not be installed.
   */
  protected async stageBackup(directory: string): Promise<boolean> {
    const options = { ...this.options, seedPeerUrls: this.flags().seedPeerUrls };
    this.#backupTargetLister?.[Symbol.dispose]();
    using _envOverrides = this.#useInitialBackupVariables();
    await stageInitialBackup(directory, options, this.record(), this.#dependencies.logger);
    return !hasActiveLog(options.dataDir);
  }

  protected async finishInPlaceRecovery(dataDir: string): Promise<void> {
    const recordStore = {
      nodeDir: dataDir,
      read: () => this.record(),
      write: (record: MemberRecord) => this.storeRecord(record),
    };
    let outcome = await recoverInPlace(recordStore);
    for (let waitedMs = 0; outcome === "locked"; waitedMs += RETRY_PAUSE_MS) {
      if (waitedMs >= LOCK_WAIT_MS_MAX)
        throw new StorageLockedError(
          `A member runs already in ${dataDir}. Stop it first, or give another --data-dir.`,
        );
      await pause(RETRY_PAUSE_MS, systemClock);
      outcome = await recoverInPlace(recordStore);
    }
    if (outcome === undefined) return;
    const { intent: recoveryIntent, obstacle } = outcome;
    const operation = recoveryIntent.lineage.ancestors[0]!.isFailover === true ? "failover" : "recovery";
    this.#dependencies.logger.warn(
      obstacle === undefined
        ? `${operation}: this member ${recoveryIntent.isSource ? "begins" : "follows"} the new cluster with its data`
        : `the ${operation} is dropped, and this member goes on as it was: ${RECOVERY_OBSTACLE_TEXTS[obstacle]}`,
      { clusterId: hexId(recoveryIntent.lineage.clusterId) },
    );
  }

  protected storeRecord(record: MemberRecord): Promise<void> {
    return Promise.resolve(writeRecord(this.options.dataDir, record));
  }

  /**
   * Switches to the backup target's environment variables, if the initial backup is stored in the backup
   * target.
   */
  #useInitialBackupVariables(): Disposable | undefined {
    return restoresFromTarget(this.options) ? useTargetVariables(process.env) : undefined;
  }

  async #connectionFor(id: bigint | undefined): Promise<PeerAccess> {
    // A broker can restrict a login to one member id only for a standalone raft-node. So only such a
    // raft-node needs a connection per id. Any other process uses a single connection.
    const loginId = this.flags().isSeparateNode ? id : undefined;
    const access = this.#connections.get(loginId) ?? (await this.logIn(loginId));
    this.#connections.set(loginId, access);
    return access;
  }

  async #bootstrapPeersFor(ownMemberId: bigint): Promise<BootstrapPeers> {
    const { initialMembers } = this.flags();
    const otherInitialMembers = initialMembers.filter(({ id }) => id !== ownMemberId);
    const currentResponse = (): ReturnType<typeof initialMemberResponse> =>
      initialMemberResponse(this.record(), this.flags(), {
        backups: this.#backupTargetLister?.last,
        initialBackup: this.#initialBackupCheckResult,
      });
    return (this.#bootstrapPeers ??= new BootstrapPeers(
      { self: ownMemberId, others: () => otherInitialMembers, currentResponse },
      await this.#connectionFor(undefined),
    ));
  }
}

/** Describes this process for its request to the leader to be added to the cluster. */
export function toApplicant(
  options: Pick<ParsedNodeOptions, "name" | "peerUrls" | "clientUrls" | "natsUrl" | "memberFiles">,
  { id, formerId, requestedRole, clusterId, committed }: AdmissionRequest,
): Applicant {
  const ids = { id: id as MemberId, formerId: formerId as MemberId | undefined, clusterId };
  return {
    ...ids,
    name: options.name,
    peerUrls: peerUrlsForMemberList(options),
    clientUrls: options.clientUrls,
    wish: requestedRole,
    onlyAdds: options.memberFiles !== undefined,
    committed,
    clusterVersionMax: CLUSTER_VERSION_MAX,
  };
}
