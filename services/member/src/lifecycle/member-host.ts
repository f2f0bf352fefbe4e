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
  readMemberIdentity,
  writeMemberIdentity,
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
import {
  parseBrokerName,
  parseSideReport,
  encodeAddress,
  encodeSideReport,
  parseAddress,
  cloneNameOf,
} from "../joining/broker-names";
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
  /**
   * Parses the options again. That is needed once the data directory is known, because the stored data decide
   * which flags apply and what the cluster's name is.
   */
  readonly parse: () => ParsedMemberOptions;
  /** Called when the certificate of a member or an application is revoked. */
  readonly revoked: () => void;
}

/**
 * Does the disk and network I/O that `quorate member` needs while it decides how to start. It extends
 * `NodeHost`, which does the same for a raft-node. It adds what only a member has: an embedded broker, and a
 * data directory in etcd's layout.
 */
export class MemberHost extends NodeHost implements RunningMemberHost {
  /** The member's embedded broker. `undefined` if the member uses external brokers (`--nats-url`). */
  broker: MemberBroker | undefined;
  /**
   * Answers health probes during long work at the start, such as a restore, while the gateway isn't running
   * yet.
   */
  readonly probes = new StartProbes();
  #flags: Flags;
  #serverInfoProber: ServerInfoProber;
  #isDirectoryChecked = false;
  #hasLoggedOptionWarnings = false;
  /**
   * The device and inode of the broker's credentials file. They change if a volume is mounted over the data
   * directory after the start, in which case the directory must be checked again.
   */
  #credentialsFileId: string | undefined;
  #natsPorts: NatsPorts | undefined;
  /**
   * Listens at the peer URLs while this member joins, to learn the cluster name of the brokers that dial it.
   */
  #incomingDialListener: ClusterNameListener | undefined;
  /** The etcd data directory that this member is about to take over, if any. */
  #etcdData: EtcdDirectory | undefined;
  /** A broker connection with the role `client`, for requests to the gateways of other members. */
  #clientTransport: Transport | undefined;
  /**
   * The latest summary of this member's own data. If the data are retired (barred from voting), the member
   * reports this summary to `quorate recover`.
   */
  #ownData: QueryResponses["ownData"] | undefined;
  /** The broker connection on which the member answers `quorate recover` while its data are retired. */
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

  /** The raft-node directories that were quarantined (moved aside) inside the data directory. */
  get quarantinedDirectories(): string[] {
    return formerNodeDirectories(this.#rootDataDir);
  }

  override flags(): Flags {
    return this.#flags;
  }

  override record(): MemberRecord {
    return readMemberRecord(this.#rootDataDir);
  }

  override readDirectory(): DiskState {
    const { nodeDir, dataDir } = this.settings;
    const isDirectoryChecked =
      this.#isDirectoryChecked &&
      (this.broker === undefined || this.#credentialsFileId === this.#readCredentialsFileId());
    let unfinishedWork: UnfinishedWork | undefined;
    if (hasRestoreIntent(this.#rootDataDir)) unfinishedWork = "recovery-by-restore";
    else if (!isDirectoryChecked) unfinishedWork = this.#firstUnfinishedWork();
    if (unfinishedWork !== undefined)
      return { path: nodeDir, unfinished: unfinishedWork, contents: "empty", record: NO_RECORD };
    const directory = { ...readNodeDirectory(nodeDir), record: this.record() };
    if (this.#etcdData === undefined || this.#hasOwnData()) return directory;
    const { memberId, clusterId, members } = this.#etcdData;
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

  override async query(hostQuery: HostQuery): Promise<Partial<QueryResponses>> {
    if (hostQuery.about === "members")
      return { members: (await (await this.#memberListClient()).confirmedMembers()) ?? "unconfirmed" };
    if (hostQuery.about === "callers") return { callers: this.callers(), sideReports: this.#sideReports() };
    if (hostQuery.about === "notices") await this.#serveRetiredData();
    if (hostQuery.about !== "serverInfos") {
      const responses = await super.query(hostQuery);
      this.#ownData = responses.ownData ?? this.#ownData;
      return responses;
    }
    const { urls, purpose, urlsWithLongTimeout } = hostQuery;
    if (purpose === "check") return { serverInfos: await this.#serverInfoProber.probeCached(urls) };
    if (purpose === "join" && this.#incomingDialListener === undefined) {
      this.#incomingDialListener = new ClusterNameListener();
      await this.#incomingDialListener.listen(this.memberOptions, this.dependencies.logger);
    }
    return { serverInfos: await this.#serverInfoProber.probe(urls, purpose, urlsWithLongTimeout) };
  }

  override get dataDirOption(): string {
    return this.#rootDataDir;
  }

  override async hasRecoveryIntent(): Promise<boolean> {
    return (await super.hasRecoveryIntent()) || (await hasRestoreIntentAsync(this.#rootDataDir));
  }

  /** Returns the names of other clusters whose brokers have dialed this member. */
  callers(): QueryResponses["callers"] {
    const refusedClusterNames = [
      this.#incomingDialListener?.cluster ?? "",
      ...(this.broker?.refusedClusters() ?? []),
    ];
    return refusedClusterNames
      .flatMap((name) => parseBrokerName(name) ?? [])
      .filter((name) => name.brokerCluster !== this.network?.brokerCluster);
  }

  async probeBrokers(
    peerUrls: readonly string[],
    connectedUrls: readonly string[] = [],
  ): Promise<Pick<QueryResponses, "serverInfos" | "callers" | "sideReports">> {
    const announcedUrls = (this.broker?.refusedClusters() ?? []).flatMap((name) => parseAddress(name) ?? []);
    const urls =
      this.broker === undefined ? [] : [...peerUrls, ...this.#flags.seedPeerUrls, ...announcedUrls];
    return {
      serverInfos: await this.#serverInfoProber.probeUnlessConnected(
        urls,
        connectedUrls,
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
    this.#serverInfoProber.announceClusterName(peerUrl, cloneNameOf(this.network!.brokerCluster));
  }

  announceAddress(peerUrl: string): void {
    for (const ownUrl of this.#flags.peerUrls)
      this.#serverInfoProber.announceClusterName(peerUrl, encodeAddress(ownUrl));
  }

  sendSideReport(peerUrl: string, report: SideReport): void {
    if (this.broker !== undefined)
      this.#serverInfoProber.announceClusterName(peerUrl, encodeSideReport(report));
  }

  hasCloneAnnouncedItself(): boolean {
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
    // The broker keeps running during the restore, because the other initial members may still need to learn
    // the bootstrap agreement from this member.
    if (work === "initial-backup") {
      const { dataDir, nodeDir } = this.settings;
      const stagingDirectory = join(dataDir, STAGED_DATA_DIRECTORY);
      if (await this.stageBackup(stagingDirectory))
        await replaceNodeDirectory(nodeDir, stagingDirectory, logger);
      return;
    }
    await this.#disconnect();
    this.#isDirectoryChecked = false;
    await (work === "recovery-by-restore"
      ? finishRestoreIntent(this.#rootDataDir, logger)
      : this.#checkDirectoryAndReloadOptions());
  }

  override async connect(network: BrokerNetwork): Promise<void> {
    await this.#disconnect();
    this.memberOptions = { ...this.memberOptions, cluster: network.cluster };
    if (this.memberOptions.natsUrl === undefined) {
      const { settings } = this;
      const etcdClusterId =
        settings.dataDir === this.#rootDataDir
          ? undefined
          : (this.#etcdData ?? readMemberIdentity(settings.dataDir))?.clusterId;
      const isTakingOver = etcdClusterId !== undefined && network.brokerCluster === network.cluster;
      const serverNameFields = {
        ancestors: network.ancestors,
        etcdClusterId: isTakingOver ? etcdClusterId : undefined,
      };
      const brokerOptions = { ...this.memberOptions, brokerCluster: network.brokerCluster };
      const peers = network.peers.filter(isUsableUrl);
      const blockedUrls = network.blockedUrls;
      this.broker = await startMemberBroker(brokerOptions, {
        ...this.dependencies,
        settings,
        peers,
        blockedUrls,
        expectsMembers:
          (readExpectedVoters(this.#rootDataDir, readAnchor(settings.nodeDir)?.clusterId) ?? 1) > 1,
        serverNameFields,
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
    this.#isDirectoryChecked = false;
    const quarantineDirectory = join(this.#rootDataDir, nextFormerName(this.#rootDataDir));
    // `member/` is moved first. If the process crashes after that, the next start finds `member/` missing,
    // and moves the remaining files aside too.
    moveInto(quarantineDirectory, this.#rootDataDir, ["member", TAKEOVER_SUBDIRECTORY, MEMBER_FILE]);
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
    const isForcedNewCluster = identity.forced !== undefined;
    const peerUrls = this.broker === undefined ? [] : identity.peers.filter(isUsableUrl);
    using nameNegotiation = new ClusterNameNegotiation(
      { cluster, clusterId, peerUrls, gaveUpPreferredName },
      { serverInfos: new ServerInfoReader(this.memberOptions, peerUrls), clock: systemClock },
    );
    const { electionTimeout: electionTimeoutMs, keepRevisions } = this.memberOptions;
    const takeover = new Takeover(
      {
        name,
        cluster,
        directory: this.#etcdData!,
        dataDir,
        nodeDir,
        electionTimeoutMs,
        isAlone: isForcedNewCluster,
        keepRevisions,
      },
      {
        clock: systemClock,
        logger,
        checkName: () => nameNegotiation.check(),
        connect: async () => ({
          cluster: await this.#memberListClient(),
          transport: this.#clientTransport!,
          subjects: this.#subjects,
        }),
        connectAsNode: () => this.logIn(),
        storeIdentity: async (hasRun) => {
          const ballotChoice = readTakeover(dataDir)?.acceptor.chosen;
          if (ballotChoice !== undefined)
            changeRecord(nodeDir, (record) => ({
              ...record,
              lineage: { clusterId, mark: deriveLineageMark(ballotChoice.directories), ancestors: [] },
            }));
          await writeMemberIdentity(dataDir, { ...identity, hasRun });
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
    await this.#clientTransport?.[Symbol.asyncDispose]();
    await this.#retiredDataTransport?.[Symbol.asyncDispose]();
    this.#etcdData = undefined;
    this.#retiredDataTransport = undefined;
    this.#clientTransport = undefined;
  }

  protected override storeRecord(record: MemberRecord): Promise<void> {
    return writeMemberRecord(this.#rootDataDir, record);
  }

  protected override async logIn(): Promise<PeerAccess> {
    return { transport: await this.#connectAs("node"), subjects: this.#subjects, clock: systemClock };
  }

  /** The path of `--data-dir`. After a takeover from etcd, the member's files are in a subdirectory of it. */
  get #rootDataDir(): string {
    return configuredDataDir(this.memberOptions);
  }

  /**
   * The raft-node's directory, as detected from the files on disk. Unlike `settings.nodeDir`, it is valid
   * before `#checkDirectoryAndReloadOptions` has run.
   */
  get #detectedNodeDir(): string {
    return join(resolveMemberDirectory(this.#rootDataDir), "member");
  }

  /**
   * Returns the work that a start must do first. An interrupted in-place recovery must be finished before the
   * data directory is checked ("settling").
   *
   * In the middle of such a recovery, the files have two different cluster ids. The check would conclude that
   * an operator has replaced `member/`.
   */
  #firstUnfinishedWork(): UnfinishedWork {
    const nodeDir = this.#detectedNodeDir;
    return readRecord(nodeDir).recovery.state === "applying" || hasInPlaceIntent(nodeDir)
      ? "recovery-in-place"
      : "settling";
  }

  /**
   * Returns the split-brain reports that another cluster has sent, encoded as the cluster names of refused
   * broker connections.
   */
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
  async #checkDirectoryAndReloadOptions(): Promise<void> {
    const { logger, parse } = this.dependencies;
    await settleDirectory({ ...this.memberOptions, directory: this.#rootDataDir }, { logger });
    const { options, warnings, choosesNatsPort } = parse();
    if (!this.#hasLoggedOptionWarnings) for (const warning of warnings) logger.warn(warning);
    this.#hasLoggedOptionWarnings = true;
    this.#natsPorts?.[Symbol.dispose]();
    this.#natsPorts = new NatsPorts(memberSettingsOf(options).dataDir);
    const natsAccess =
      options.natsUrl === undefined ? await this.#natsPorts.choose(options, choosesNatsPort) : {};
    this.memberOptions = { ...options, ...natsAccess };
    this.#flags = memberFlagsOf(this.memberOptions);
    this.#serverInfoProber = new ServerInfoProber(this.memberOptions, () => this.broker?.id);
    await this.probes.close();
    await checkOwnAddresses(this.memberOptions);
    const etcdDataDirectory = this.#hasOwnData() ? undefined : etcdDirectory(options);
    this.#etcdData =
      etcdDataDirectory === undefined
        ? undefined
        : readEtcdDirectory({ directory: etcdDataDirectory, walDir: options.walDir });
    if (etcdDataDirectory !== undefined) tryMarkTakeover(etcdDataDirectory, { logger });
    this.#isDirectoryChecked = true;
  }

  /**
   * While this member's data are retired (barred from voting), answers requests of `quorate recover` with a
   * summary of those data.
   */
  async #serveRetiredData(): Promise<void> {
    const ownData = this.#ownData;
    const record = this.record();
    const { identity } = record;
    if (typeof ownData !== "object" || this.broker === undefined || this.#retiredDataTransport !== undefined)
      return;
    if (identity === undefined || retirementIn(record, identity.clusterId) === undefined) return;
    const transport = await this.#connectAs("node");
    this.#retiredDataTransport = transport;
    transport.subscribe(this.#subjects.nodeExtension(identity.memberId, RETIRED_COPY), ({ reply }) => {
      if (reply !== undefined) transport.publish(reply, encodeRetiredCopy(record, ownData));
    });
  }

  #hasOwnData(): boolean {
    const { dataDir, nodeDir } = this.settings;
    const storedMember = readMemberIdentity(dataDir);
    return storedMember !== undefined && (storedMember.hasRun || hasActiveLog(nodeDir));
  }

  #readCredentialsFileId(): string {
    // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start
    const stats = statSync(brokerCredentialsPath(this.settings.dataDir, "member"), { throwIfNoEntry: false });
    return `${stats?.dev}:${stats?.ino}`;
  }

  async #disconnect(): Promise<void> {
    const etcdData = this.#etcdData;
    await this[Symbol.asyncDispose]();
    this.#etcdData = etcdData;
    this.#incomingDialListener?.[Symbol.dispose]();
    await this.broker?.stop();
    this.network = undefined;
    this.broker = undefined;
    this.#incomingDialListener = undefined;
  }

  async #memberListClient(): Promise<MemberListClient> {
    this.#clientTransport ??= await this.#connectAs("client");
    return new MemberListClient(parseClusterName(this.memberOptions.cluster), this.#clientTransport);
  }

  #connectAs(role: "client" | "node"): Promise<Transport> {
    const { natsUrl, brokerCredentials } = this.settings;
    const { login, ...access } = brokerAccess({ ...this.memberOptions, natsUrl, brokerCredentials });
    const { inboxPrefix, acceptsReply } = brokerUserOptions(parseClusterName(this.memberOptions.cluster), {
      roles: [role],
      user: login,
    });
    // Test the login by publishing on the bootstrap subject, which every member may use whatever its id.
    // Without this test, a member with a wrong user or token would wait for ever.
    const testSubject = this.#subjects.bootstrap(0n);
    const needs = { publish: [testSubject], subscribe: [], probes: [testSubject] };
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
