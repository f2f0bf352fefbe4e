import { pause, systemClock } from "@quorate/base";
import { Founders, hasBegun, prepareFounding, writeFoundingRecord } from "@quorate/raft-node";
import type { Transport } from "@quorate/transport";
import { brokerAccess, connectWithRetry } from "@quorate/transport-nats";
import { brokerUserOptions, parseClusterName, Subjects, type ClusterName } from "@quorate/wire";
import { isLocalUrl, type Logger } from "@quorate/service";
import { type AdmissionDependencies, admitFounder, admitJoining, type Admission } from "../joining/admission";
import type { EtcdFolder } from "../takeover/etcd-folder";
import { readEtcdFolder } from "../takeover/left-by-etcd";
import { etcdDirectory } from "../folder/member-directory";
import { tryToMark } from "../takeover/settle-folder";
import { Takeover } from "../takeover/takeover";
import { clusterViewOf } from "../joining/cluster-view";
import { readMember, writeMember, type MemberIdentity, StoredMemberError } from "../folder/member-file";
import { foundedClusterId, founderId } from "../folder/member-ids";
import { advertisedPeerUrls } from "../options/founder-check";
import type { MemberOptions } from "../options/member-options";
import type { MemberSettings } from "../settings/service-options";

/**
 * Time that the only founder waits for other brokers to connect, in milliseconds since its start. Members that were added later
 * may have the data that it has lost. Their brokers try to connect every second.
 */
const ROUTES_MS = 1500;

/**
 * Determines which member of which cluster this process is. After the first start, the data directory says so. At the first start, it
 * asks the cluster or the other founders, and answers the other founders until it is disposed.
 */
export class MemberIdentification implements AsyncDisposable {
  readonly #cluster: ClusterName;
  readonly #subjects: Subjects;
  readonly #untilStarted = new AsyncDisposableStack();
  readonly #startedAt = performance.now();
  /** The data that etcd has left, until this member has data of its own. */
  #etcd: EtcdFolder | undefined;

  constructor(
    private readonly options: MemberOptions,
    private readonly settings: MemberSettings,
    private readonly logger: Logger,
  ) {
    this.#cluster = parseClusterName(options.cluster);
    this.#subjects = new Subjects(this.#cluster);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#untilStarted.disposeAsync();
  }

  /**
   * Returns `undefined` before the first start, except on data of etcd: they say who the member is.
   *
   * @throws {StoredMemberError} The data directory doesn't fit the options.
   */
  stored(): MemberIdentity | undefined {
    const stored = readMember(this.settings.dataDir);
    this.#mustFit(stored);
    return this.#leftByEtcd(stored) ?? stored;
  }

  /** Returns the stored identity. At the first start, the cluster or the other founders determine it. */
  async identify(stored: MemberIdentity | undefined): Promise<MemberIdentity> {
    const { name, cluster, forceNewCluster } = this.options;
    const { dataDir, nodeDir } = this.settings;
    if (stored !== undefined && (stored.hasRun || hasBegun(nodeDir))) {
      if (!forceNewCluster) return stored;
      const clusterId = foundedClusterId([stored.memberId, founderId([cluster], cluster)]);
      return { ...stored, clusterId, cluster };
    }
    if (this.#etcd !== undefined) return this.#takeOver(this.#etcd, stored!);
    const { agreement: _, ...admission } = await this.#admit();
    const identity = { name, cluster, hasRun: false, peers: [], ...admission };
    await writeMember(dataDir, identity);
    return identity;
  }

  /** Reads the data of etcd if this member has none of its own. @returns `undefined` if there are none to take over. */
  #leftByEtcd(stored: MemberIdentity | undefined): MemberIdentity | undefined {
    const { name, cluster, walDir } = this.options;
    const { nodeDir } = this.settings;
    const folder = etcdDirectory(this.options);
    if (folder === undefined) return undefined;
    if (stored !== undefined && (stored.hasRun || hasBegun(nodeDir))) return undefined;
    const etcd = readEtcdFolder({ folder, walDir });
    tryToMark(folder, { logger: this.logger });
    this.#etcd = etcd;
    const { memberId, clusterId, members } = etcd;
    const peers = members.all.filter(({ id }) => id !== memberId).flatMap(({ peerUrls }) => peerUrls);
    return { name, memberId, clusterId, cluster, origin: "joined", hasRun: false, peers };
  }

  async #takeOver(folder: EtcdFolder, given: MemberIdentity): Promise<MemberIdentity> {
    const { name, cluster, electionTimeout: electionTimeoutMs } = this.options;
    const { dataDir, nodeDir } = this.settings;
    const takeover = new Takeover(
      { name, cluster, folder, dataDir, nodeDir, electionTimeoutMs },
      {
        clock: systemClock,
        logger: this.logger,
        connect: async () => {
          const transport = this.#untilStarted.use(await this.#connect(`quorate member ${name} takeover`));
          return { transport, subjects: this.#subjects, cluster: clusterViewOf(this.#cluster, transport) };
        },
      },
    );
    // The source has its data from now on, and must never begin without them.
    const identity = { ...given, hasRun: (await takeover.run()) === "source" };
    await writeMember(dataDir, identity);
    return identity;
  }

  async #admit(): Promise<Admission> {
    const { name, initialClusterState } = this.options;
    const logger = this.logger;
    const peerUrls = advertisedPeerUrls(this.options);
    const transport = this.#untilStarted.use(await this.#connect(`quorate member ${name} admission`));
    const cluster = clusterViewOf(this.#cluster, transport);
    if (initialClusterState !== "new")
      return admitJoining({ name, peerUrls }, { cluster, clock: systemClock, logger });
    return this.#found(peerUrls, cluster, transport);
  }

  /** Takes part in the founding of the cluster. Answers the other founders until the raft-node does. */
  async #found(
    peerUrls: readonly string[],
    cluster: AdmissionDependencies["cluster"],
    transport: Transport,
  ): Promise<Admission> {
    const { name, initialClusterWithout: without = [] } = this.options;
    const { nodeDir, founders } = this.settings;
    const memberId = founders.find((founder) => founder.name === name)!.id;
    const record = prepareFounding(nodeDir);
    const { directoryId } = record;
    let { agreement } = record;
    const others = founders.filter(({ id }) => id !== memberId);
    const leftOut = others.filter((other) => without.includes(other.name)).map(({ id }) => id);
    const otherFounders = this.#untilStarted.use(
      new Founders(
        {
          self: memberId,
          others: () => others,
          answer: () =>
            agreement === undefined
              ? { kind: "empty", directoryId, without: leftOut }
              : { kind: "begun", agreement, copy: undefined },
        },
        { transport, subjects: this.#subjects, clock: systemClock },
      ),
    );
    // An earlier start ended after the founders had agreed, and before the first vote.
    if (agreement !== undefined) return { memberId, clusterId: agreement.clusterId, origin: "founder" };
    if (others.length === 0 && this.options.natsUrl === undefined && !peerUrls.every(isLocalUrl))
      await pause(Math.max(0, ROUTES_MS - (performance.now() - this.#startedAt)));
    const admission = await admitFounder(
      { name, peerUrls, memberId, directoryId, founders, without },
      { cluster, otherFounders, clock: systemClock, logger: this.logger },
    );
    agreement = admission.agreement;
    if (agreement !== undefined) {
      writeFoundingRecord(nodeDir, { directoryId, agreement, hasBegun: false });
      void otherFounders.ask(); // tells the others at once that this founder has agreed
    }
    return admission;
  }

  /** Connects to the broker for the steps before the services start: requests to the cluster, and messages between founders. */
  #connect(name: string): Promise<Transport> {
    const { natsUrl, brokerCredentials } = this.settings;
    const { login, ...access } = brokerAccess({ ...this.options, natsUrl, brokerCredentials });
    const { inboxPrefix, acceptsReply } = brokerUserOptions(this.#cluster, {
      roles: ["client"],
      user: login,
    });
    return connectWithRetry(
      { ...access, inboxPrefix, acceptsReply, name },
      { waitMs: this.options.brokerWaitMs, logger: this.logger },
      { clock: systemClock },
    );
  }

  #mustFit(stored: MemberIdentity | undefined): void {
    const { cluster, forceNewCluster } = this.options;
    if (stored === undefined) {
      if (forceNewCluster && etcdDirectory(this.options) !== undefined)
        throw new StoredMemberError(
          "--force-new-cluster needs a member that has run as Quorate, and this folder has only data of etcd. Start etcd once with this flag and " +
            "stop it. Then start this member without the flag.",
        );
      if (forceNewCluster)
        throw new StoredMemberError(
          `--force-new-cluster needs a member that has run before, and ${this.settings.dataDir} is empty.`,
        );
      return;
    }
    const isOther = stored.cluster !== cluster;
    if (isOther && !forceNewCluster)
      throw new StoredMemberError(
        `${this.settings.dataDir} belongs to a member of the cluster ${stored.cluster}, not of ${cluster} (--initial-cluster-token).`,
      );
    if (forceNewCluster && !isOther)
      throw new StoredMemberError(
        "--force-new-cluster makes another cluster, which needs another name. Give a new --initial-cluster-token, now and at every later start.",
      );
  }
}
