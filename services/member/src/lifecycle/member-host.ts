import { statSync } from "node:fs";
import { join } from "node:path";
import { systemClock } from "@quorate/base";
import { ClusterNameListener, ServerInfoReader } from "@quorate/broker";
import {
  NO_RECORD,
  retirementIn,
  type QueryResponses,
  type RandomIds,
  type Flags,
  type DiskState,
  type MemberRecord,
  type BrokerNetwork,
  type QuarantinedPart,
  type HostQuery,
  type SideReport,
  type Step,
  type TakeoverOutcome,
  type UnfinishedWork,
} from "@quorate/lifecycle";
import { deriveLineageMark } from "@quorate/lineage";
import {
  readAnchor,
  changeRecord,
  hasActiveLog,
  hasInPlaceIntent,
  readNodeDirectory,
  formerNodeDirectories,
  nextFormerName,
  moveInto,
  randomClusterId,
  etcdDirectory,
  configuredDataDir,
  TAKEOVER_SUBDIRECTORY,
  MEMBER_FILE,
  readMember,
  writeMember,
  readMemberRecord,
  writeMemberRecord,
  resolveMemberDirectory,
  readRecord,
  STAGED_DATA_DIRECTORY,
} from "@quorate/member-directory";
import { parseClusterName } from "@quorate/protocol";
import {
  NodeHost,
  readExpectedVoters,
  type ParsedNodeOptions,
  type PeerAccess,
  type RunningMemberHost,
} from "@quorate/raft-node";
import type { Logger } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import { brokerAccess, connectWithRetry } from "@quorate/transport-nats";
import { brokerUserOptions, Subjects } from "@quorate/wire";
import { startMemberBroker, type MemberBroker } from "../broker/member-broker";
import { NatsPorts } from "../broker/nats-port";
import { isUsableUrl } from "../broker/peer-tracker";
import { checkOwnAddresses } from "../check/addresses";
import { brokerCredentialsPath } from "../data-directory/broker-files";
import { replaceNodeDirectory } from "../data-directory/replace-node-directory";
import { parseBrokerName, parseSideReport, encodeSideReport, cloneNameOf } from "../joining/broker-names";
import { MemberListClient } from "../joining/member-list-client";
import { OtherClusterNameError, ClusterNameNegotiation } from "../joining/cluster-name-negotiation";
import type { MemberOptions, ParsedMemberOptions } from "../options/member-options";
import { finishRestoreIntent, hasRestoreIntent, hasRestoreIntentAsync } from "../recovery/recovery-intent";
import { encodeRetiredCopy, RETIRED_COPY } from "../recovery/retired-copy";
import { memberSettingsOf, nodeOptionsOf, type MemberSettings } from "../settings/service-options";
import { StartProbes } from "../status/start-probes";
import type { EtcdDirectory } from "../takeover/etcd-directory";
import { readEtcdDirectory } from "../takeover/left-by-etcd";
import { settleDirectory, tryMarkTakeover } from "../takeover/settle-directory";
import { Takeover } from "../takeover/takeover";
import { readTakeover } from "../takeover/takeover-record";
import { memberFlagsOf } from "./member-flags";
import { ServerInfoProber } from "./server-info-prober";

export interface MemberHostDependencies {
  readonly logger: Logger;
  /** Reads the options again. Which flags count, and the name of the cluster, depend on the data. */
  readonly parse: () => ParsedMemberOptions;
  /** Called when the certificate of a member or an application is revoked. */
  readonly revoked: () => void;
}

/**
 * Adds to the host of a raft-node what only `quorate member` has: a broker of its own, and a data directory
 * in the layout of etcd.
 */
export class MemberHost extends NodeHost implements RunningMemberHost {
  /** `undefined` with `--nats-url`. */
  broker: MemberBroker | undefined;
  readonly probes = new StartProbes();
  #flags: Flags;
  #serverInfoProber: ServerInfoProber;
  #isSettled = false;
  #hasWarned = false;
  /**
   * Device and inode of the broker's credentials file. They change if a volume is mounted over the data
   * directory later.
   */
  #credentialsFileId: string | undefined;
  #natsPorts: NatsPorts | undefined;
  #callerListener: ClusterNameListener | undefined;
  #etcd: EtcdDirectory | undefined;
  /** A broker connection with the role `client`, for requests to the gateways of other members. */
  #client: Transport | undefined;
  /**
   * The last measurement of this member's data, and the connection on which it is reported while they are
   * retired.
   */
  #ownData: QueryResponses["ownData"] | undefined;
  #retiredDataTransport: Transport | undefined;

  constructor(
    public memberOptions: MemberOptions,
    private readonly dependencies: MemberHostDependencies,
  ) {
    super(nodeOptionsOf(memberOptions, memberSettingsOf(memberOptions)), { logger: dependencies.logger });
    this.#flags = memberFlagsOf(memberOptions);
    this.#serverInfoProber = new ServerInfoProber(memberOptions, () => this.broker?.id);
  }

  get settings(): MemberSettings {
    return memberSettingsOf(this.memberOptions);
  }

  override get options(): ParsedNodeOptions {
    return nodeOptionsOf(this.memberOptions, this.settings);
  }

  /** The directories of raft-nodes that were quarantined in the directory. */
  get quarantinedDirectories(): string[] {
    return formerNodeDirectories(this.#root);
  }

  override flags(): Flags {
    return this.#flags;
  }

  override record(): MemberRecord {
    return readMemberRecord(this.#root);
  }

  override readDirectory(): DiskState {
    const { nodeDir, dataDir } = this.settings;
    const isSettled =
      this.#isSettled &&
      (this.broker === undefined || this.#credentialsFileId === this.#readCredentialsFileId());
    let unfinished: UnfinishedWork | undefined;
    if (hasRestoreIntent(this.#root)) unfinished = "recovery-by-restore";
    else if (!isSettled) unfinished = this.#firstWork();
    if (unfinished !== undefined) return { path: nodeDir, unfinished, contents: "empty", record: NO_RECORD };
    const directory = { ...readNodeDirectory(nodeDir), record: this.record() };
    if (this.#etcd === undefined || this.#hasOwnData()) return directory;
    const { memberId, clusterId, members } = this.#etcd;
    const peers = members.all.filter(({ id }) => id !== memberId).flatMap(({ peerUrls }) => peerUrls);
    const cluster = readTakeover(dataDir)?.acceptor.chosen?.cluster ?? this.memberOptions.cluster;
    return { ...directory, etcd: { memberId, clusterId, cluster, peers } };
  }

  override generateRandomValues(): RandomIds {
    return {
      ...super.generateRandomValues(),
      clusterId: { renamed: randomClusterId(false), separated: randomClusterId(true) },
    };
  }

  override async query(question: HostQuery): Promise<Partial<QueryResponses>> {
    if (question.about === "members")
      return { members: (await (await this.#memberListClient()).confirmedMembers()) ?? "unconfirmed" };
    if (question.about === "callers") return { callers: this.callers(), sideReports: this.#sideReports() };
    if (question.about === "notices") await this.#serveRetiredData();
    if (question.about !== "serverInfos") {
      const responses = await super.query(question);
      this.#ownData = responses.ownData ?? this.#ownData;
      return responses;
    }
    const { urls, purpose, waitsFor } = question;
    if (purpose === "check") return { serverInfos: await this.#serverInfoProber.probeCached(urls) };
    if (purpose === "join" && this.#callerListener === undefined) {
      this.#callerListener = new ClusterNameListener();
      await this.#callerListener.listen(this.memberOptions, this.dependencies.logger);
    }
    return { serverInfos: await this.#serverInfoProber.probe(urls, purpose, waitsFor) };
  }

  override get dataDirOption(): string {
    return this.#root;
  }

  override async hasRecoveryIntent(): Promise<boolean> {
    return (await super.hasRecoveryIntent()) || (await hasRestoreIntentAsync(this.#root));
  }

  callers(): QueryResponses["callers"] {
    const names = [this.#callerListener?.cluster ?? "", ...(this.broker?.refusedClusters() ?? [])];
    return names
      .flatMap((name) => parseBrokerName(name) ?? [])
      .filter((name) => name.brokerCluster !== this.network?.brokerCluster);
  }

  async probeBrokers(
    peerUrls: readonly string[],
    connected: readonly string[] = [],
  ): Promise<Pick<QueryResponses, "serverInfos" | "callers" | "sideReports">> {
    const urls = this.broker === undefined ? [] : [...peerUrls, ...this.#flags.seedPeerUrls];
    return {
      serverInfos: await this.#serverInfoProber.probeUnlessConnected(
        urls,
        connected,
        this.network?.brokerCluster,
      ),
      callers: this.callers(),
      sideReports: this.#sideReports(),
    };
  }

  connectToPeers(peerUrls: readonly string[]): void {
    this.broker?.connect(peerUrls);
  }

  announceClone(peerUrl: string): void {
    this.#serverInfoProber.knock(peerUrl, cloneNameOf(this.network!.brokerCluster));
  }

  sendSideReport(peerUrl: string, report: SideReport): void {
    if (this.broker !== undefined) this.#serverInfoProber.knock(peerUrl, encodeSideReport(report));
  }

  isCalledByClone(): boolean {
    return this.broker?.refusedClusters().includes(cloneNameOf(this.network!.brokerCluster)) === true;
  }

  override async finish(work: UnfinishedWork): Promise<void> {
    const { logger } = this.dependencies;
    if (work === "quarantine") return await super.finish(work);
    if (work === "recovery-in-place") {
      await this.#disconnect();
      this.#ownData = undefined;
      return await this.finishInPlaceRecovery(this.#detectedNodeDir);
    }
    if (work !== "settling")
      this.probes.open("the member is restoring data", this.memberOptions.listenMetricsUrls);
    // The broker keeps running, because the other initial members may not have learned of the agreement yet.
    if (work === "initial-backup") {
      const { dataDir, nodeDir } = this.settings;
      const staged = join(dataDir, STAGED_DATA_DIRECTORY);
      if (await this.stageBackup(staged)) await replaceNodeDirectory(nodeDir, staged, logger);
      return;
    }
    await this.#disconnect();
    this.#isSettled = false;
    await (work === "recovery-by-restore" ? finishRestoreIntent(this.#root, logger) : this.#settle());
  }

  override async connect(network: BrokerNetwork): Promise<void> {
    await this.#disconnect();
    this.memberOptions = { ...this.memberOptions, cluster: network.cluster };
    if (this.memberOptions.natsUrl === undefined) {
      const { settings } = this;
      const etcdId =
        settings.dataDir === this.#root ? undefined : (this.#etcd ?? readMember(settings.dataDir))?.clusterId;
      const isTakingOver = etcdId !== undefined && network.brokerCluster === network.cluster;
      const serverNameFields = {
        ancestors: network.ancestors,
        etcdClusterId: isTakingOver ? etcdId : undefined,
      };
      const options = { ...this.memberOptions, brokerCluster: network.brokerCluster };
      const peers = network.peers.filter(isUsableUrl);
      const avoided = network.blockedUrls;
      this.broker = await startMemberBroker(options, {
        ...this.dependencies,
        settings,
        peers,
        avoided,
        expectsMembers: (readExpectedVoters(this.#root, readAnchor(settings.nodeDir)?.clusterId) ?? 1) > 1,
        title: serverNameFields,
      });
      await this.broker.listening();
      this.#natsPorts?.commit();
      this.#credentialsFileId = this.#readCredentialsFileId();
    }
    this.network = network;
  }

  override async quarantine(part: QuarantinedPart): Promise<string | undefined> {
    await this.#retiredDataTransport?.[Symbol.asyncDispose]();
    this.#retiredDataTransport = undefined;
    this.#ownData = undefined;
    if (part !== "member") return await super.quarantine(part);
    await this.#disconnect();
    this.#isSettled = false;
    const quarantineDirectory = join(this.#root, nextFormerName(this.#root));
    // `member` goes first. After a crash, the next start finds it gone, and quarantines the rest.
    moveInto(quarantineDirectory, this.#root, ["member", TAKEOVER_SUBDIRECTORY, MEMBER_FILE]);
    return quarantineDirectory;
  }

  override async takeOver({
    identity,
    gaveUpPreferredName,
  }: Extract<Step, { kind: "take-over" }>): Promise<TakeoverOutcome> {
    const { name, cluster, clusterId } = identity;
    const { dataDir, nodeDir } = this.settings;
    const { logger } = this.dependencies;
    this.probes.open("the member is taking over the data of etcd", this.memberOptions.listenMetricsUrls);
    const isAlone = identity.forced !== undefined;
    const peerUrls = this.broker === undefined ? [] : identity.peers.filter(isUsableUrl);
    using nameNegotiation = new ClusterNameNegotiation(
      { cluster, clusterId, peerUrls, gaveUpPreferredName },
      { serverInfos: new ServerInfoReader(this.memberOptions, peerUrls), clock: systemClock },
    );
    const { electionTimeout: electionTimeoutMs, keepRevisions } = this.memberOptions;
    const takeover = new Takeover(
      { name, cluster, directory: this.#etcd!, dataDir, nodeDir, electionTimeoutMs, isAlone, keepRevisions },
      {
        clock: systemClock,
        logger,
        checkName: () => nameNegotiation.check(),
        connect: async () => ({
          cluster: await this.#memberListClient(),
          transport: this.#client!,
          subjects: this.#subjects,
        }),
        connectAsNode: () => this.logIn(),
        storeIdentity: async (hasRun) => {
          const chosen = readTakeover(dataDir)?.acceptor.chosen;
          if (chosen !== undefined)
            changeRecord(nodeDir, (record) => ({
              ...record,
              lineage: { clusterId, mark: deriveLineageMark(chosen.directories), ancestors: [] },
            }));
          await writeMember(dataDir, { ...identity, hasRun });
        },
      },
    );
    try {
      await takeover.run();
      return { kind: "done" };
    } catch (error) {
      if (!(error instanceof OtherClusterNameError)) throw error;
      logger.info(
        "the members have different tokens, so this member takes the cluster name of another member",
        {
          cluster: error.cluster,
        },
      );
      return { kind: "renamed", cluster: error.cluster, gaveUpPreferredName: error.gaveUpPreferredName };
    }
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    await super[Symbol.asyncDispose]();
    await this.#client?.[Symbol.asyncDispose]();
    await this.#retiredDataTransport?.[Symbol.asyncDispose]();
    this.#etcd = undefined;
    this.#retiredDataTransport = undefined;
    this.#client = undefined;
  }

  protected override storeRecord(record: MemberRecord): Promise<void> {
    return writeMemberRecord(this.#root, record);
  }

  protected override async logIn(): Promise<PeerAccess> {
    return { transport: await this.#connectAs("node"), subjects: this.#subjects, clock: systemClock };
  }

  /** `--data-dir`. After a takeover, the member's own directory is inside it. */
  get #root(): string {
    return configuredDataDir(this.memberOptions);
  }

  /**
   * The raft-node's directory. Unlike `settings.nodeDir`, it is known before the data directory is settled.
   */
  get #detectedNodeDir(): string {
    return join(resolveMemberDirectory(this.#root), "member");
  }

  /**
   * Returns the work with which a start begins. In the middle of a recovery in place the files have two
   * cluster ids, and settling would mistake that for a replaced directory.
   */
  #firstWork(): UnfinishedWork {
    const nodeDir = this.#detectedNodeDir;
    return readRecord(nodeDir).recovery.state === "applying" || hasInPlaceIntent(nodeDir)
      ? "recovery-in-place"
      : "settling";
  }

  #sideReports(): SideReport[] {
    return (this.broker?.refusedClusters() ?? []).flatMap((name) => parseSideReport(name) ?? []);
  }

  get #subjects(): Subjects {
    return new Subjects(parseClusterName(this.memberOptions.cluster));
  }

  /**
   * Adapts the data directory if an operator has replaced or removed `member/`. Then parses the options
   * again, because some depend on the data.
   */
  async #settle(): Promise<void> {
    const { logger, parse } = this.dependencies;
    await settleDirectory({ ...this.memberOptions, directory: this.#root }, { logger });
    const { options, warnings, choosesNatsPort } = parse();
    if (!this.#hasWarned) for (const warning of warnings) logger.warn(warning);
    this.#hasWarned = true;
    this.#natsPorts?.[Symbol.dispose]();
    this.#natsPorts = new NatsPorts(memberSettingsOf(options).dataDir);
    const access =
      options.natsUrl === undefined ? await this.#natsPorts.choose(options, choosesNatsPort) : {};
    this.memberOptions = { ...options, ...access };
    this.#flags = memberFlagsOf(this.memberOptions);
    this.#serverInfoProber = new ServerInfoProber(this.memberOptions, () => this.broker?.id);
    await this.probes.close();
    await checkOwnAddresses(this.memberOptions);
    const directory = this.#hasOwnData() ? undefined : etcdDirectory(options);
    this.#etcd =
      directory === undefined ? undefined : readEtcdDirectory({ directory, walDir: options.walDir });
    if (directory !== undefined) tryMarkTakeover(directory, { logger });
    this.#isSettled = true;
  }

  async #serveRetiredData(): Promise<void> {
    const copy = this.#ownData;
    const record = this.record();
    const { identity } = record;
    if (typeof copy !== "object" || this.broker === undefined || this.#retiredDataTransport !== undefined)
      return;
    if (identity === undefined || retirementIn(record, identity.clusterId) === undefined) return;
    const transport = await this.#connectAs("node");
    this.#retiredDataTransport = transport;
    transport.subscribe(this.#subjects.nodeExtension(identity.memberId, RETIRED_COPY), ({ reply }) => {
      if (reply !== undefined) transport.publish(reply, encodeRetiredCopy(record, copy));
    });
  }

  #hasOwnData(): boolean {
    const { dataDir, nodeDir } = this.settings;
    const stored = readMember(dataDir);
    return stored !== undefined && (stored.hasRun || hasActiveLog(nodeDir));
  }

  #readCredentialsFileId(): string {
    // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start
    const stats = statSync(brokerCredentialsPath(this.settings.dataDir, "member"), { throwIfNoEntry: false });
    return `${stats?.dev}:${stats?.ino}`;
  }

  async #disconnect(): Promise<void> {
    const etcd = this.#etcd;
    await this[Symbol.asyncDispose]();
    this.#etcd = etcd;
    this.#callerListener?.[Symbol.dispose]();
    await this.broker?.stop();
    this.network = undefined;
    this.broker = undefined;
    this.#callerListener = undefined;
  }

  async #memberListClient(): Promise<MemberListClient> {
    this.#client ??= await this.#connectAs("client");
    return new MemberListClient(parseClusterName(this.memberOptions.cluster), this.#client);
  }

  #connectAs(role: "client" | "node"): Promise<Transport> {
    const { natsUrl, brokerCredentials } = this.settings;
    const { login, ...access } = brokerAccess({ ...this.memberOptions, natsUrl, brokerCredentials });
    const { inboxPrefix, acceptsReply } = brokerUserOptions(parseClusterName(this.memberOptions.cluster), {
      roles: [role],
      user: login,
    });
    // Every member may publish there, whatever its id. Without this check, a wrong user or token would wait
    // for ever.
    const probe = this.#subjects.bootstrap(0n);
    const needs = { publish: [probe], subscribe: [], probes: [probe] };
    return connectWithRetry(
      {
        ...access,
        inboxPrefix,
        acceptsReply,
        name: `quorate member ${this.memberOptions.name} start`,
        needs,
      },
      { waitMs: this.memberOptions.brokerWaitMs, logger: this.dependencies.logger },
      { clock: systemClock },
    );
  }
}
