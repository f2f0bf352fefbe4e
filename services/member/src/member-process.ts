import { asError, nextTickScheduler, systemClock } from "@quorate/base";
import { synchronousCheck } from "@quorate/http-server";
import { startGateway } from "@quorate/kv-gateway";
import type { Identity, Run } from "@quorate/lifecycle";
import { explainError } from "@quorate/options";
import type { MemberId } from "@quorate/raft";
import { NodeProcess, type StoppableService, type RunningNode } from "@quorate/raft-node";
import { instanceId, startTracing, type Logger, type Tracer } from "@quorate/telemetry";
import {
  ProcessExchange,
  type DirectConnections,
  type DirectLinkProvider,
  combineDirectLinks,
} from "@quorate/transport";
import type { BrokerDeniedError } from "@quorate/transport-nats";
import { startFanout } from "@quorate/watch-fanout";
import { respondingMember, isWatchStream } from "@quorate/wire";
import { createMemberDirectLink } from "@quorate/service";
import { peerUrlsWithoutCertificates, peerWeaknesses } from "@quorate/broker";
import { configuredDataDir, writeMemberIdentity } from "@quorate/member-directory";
import { redirectClientsOnQuorumLoss } from "./broker/quorum-loss";
import { warnOfOpenPeerUrl } from "./broker/open-peer-url";
import { PeerTracker } from "./broker/peer-tracker";
import { Redialler } from "./broker/redialler";
import {
  directHosts,
  fanoutOptionsOf,
  gatewayOptionsOf,
  type MemberSettings,
} from "./settings/service-options";
import { fenceOffEtcd } from "./data-directory/etcd-fence";
import { MemberHost, type MemberHostDependencies } from "./lifecycle/member-host";
import type { MemberOptions } from "./options/member-options";
import { applicationUrls, natsWeaknesses } from "./options/nats-access";
import type { ServiceManagerNotifier } from "./status/service-manager-notifier";
import { markRestore } from "./takeover/restore-marker";
import { markStaleDatabase } from "./takeover/stale-database";
import { publishedCheck, voteCheck } from "./status/ready-checks";

/** Dependencies of all services in this process. */
interface SharedDependencies {
  readonly tracer: Tracer;
  readonly directLink: DirectLinkProvider;
  /** Called when the broker forbids something that a service needs. */
  readonly failed: (error: BrokerDeniedError) => void;
}

export interface MemberProcessDependencies extends Pick<MemberHostDependencies, "logger" | "parse"> {
  /** Tells the service manager, such as systemd, when the member is ready or stopping. */
  readonly notices: ServiceManagerNotifier;
}

/**
 * Runs one member of a cluster in this process: raft-node, watch-fanout and gateway, and usually a broker as
 * its child.
 */
export class MemberProcess {
  readonly #logger: Logger;
  readonly #host: MemberHost;
  #directConnections: DirectConnections | undefined;

  constructor(
    options: MemberOptions,
    private readonly dependencies: MemberProcessDependencies,
  ) {
    this.#logger = dependencies.logger;
    // A direct connection (one that bypasses the brokers) is authenticated by a secret that came through the
    // brokers, and not by a certificate. So when any certificate is revoked, all direct connections are
    // closed.
    this.#host = new MemberHost(options, {
      ...dependencies,
      revoked: () => this.#directConnections?.renew(),
    });
  }

  /**
   * The current options. The host replaces them during the start, because some depend on the data directory.
   */
  private get options(): MemberOptions {
    return this.#host.memberOptions;
  }

  get #settings(): MemberSettings {
    return this.#host.settings;
  }

  /**
   * Finds out which member this is, and starts its broker. Waits for the other initial members of a new
   * cluster.
   *
   * @returns The raft-node, not yet started. Its `startDecision` also starts the fan-out and the gateway, and
   *   ends the process when the member ends.
   */
  async start(): Promise<NodeProcess> {
    const startDecision = await this.#host.start();
    this.#guardAgainstEtcd();
    return this.#createNode(startDecision);
  }

  /**
   * Keeps etcd from using the data directory, and marks etcd's files. Runs before the member accepts writes.
   * A failure is only logged, so that a member can start on a full disk.
   */
  #guardAgainstEtcd(): void {
    const directory = configuredDataDir(this.options);
    const tryOrWarn = (actionText: string, work: () => void): void => {
      try {
        work();
      } catch (error) {
        this.#logger.warn(`cannot ${actionText}. The next start tries again`, {
          error: explainError(asError(error)),
        });
      }
    };
    tryOrWarn("keep etcd from starting in the data directory", () => fenceOffEtcd(directory));
    tryOrWarn("note which restore the data directory has", () => markRestore(directory, this.options.walDir));
    tryOrWarn("mark the database of etcd as out of date", () => markStaleDatabase(directory));
  }

  #createNode(startDecision: Run): NodeProcess {
    const { identity } = startDecision;
    const host = this.#host;
    const { name } = this.options;
    const tracing = startTracing({ service: "quorate", instance: instanceId(name) }, process.env);
    const logger = this.#logger.child({ service: "raft-node" });
    const { memberId } = identity;
    // Responses from this process's watch-fanout are delivered inside the process. Its watch events must take
    // the same path, because otherwise the responses would overtake the events.
    const isLocalSubject = (subject: string): boolean =>
      respondingMember(subject) === memberId || isWatchStream(subject);
    // Delivers in a microtask. Waiting for the next event loop turn would add two turns to every put.
    const inProcessExchange = new ProcessExchange(
      { isOwn: isLocalSubject },
      { scheduler: nextTickScheduler },
    );
    const directConnections = createMemberDirectLink(
      this.options.directConnections,
      directHosts(this.options),
      {
        logger,
      },
    );
    this.#directConnections = directConnections;
    const directLink = combineDirectLinks(inProcessExchange, directConnections);
    const onBrokerDenied = (error: BrokerDeniedError): void => nodeProcess.denied(error);
    const nodeProcess: NodeProcess = new NodeProcess(host.options, {
      logger,
      tracing,
      directLink,
      lifecycleResult: { host, run: startDecision },
      quarantined: host.quarantinedDirectories,
      startDependents: (node) =>
        this.#startClientServices(startDecision, node, {
          tracer: tracing.tracer,
          directLink,
          failed: onBrokerDenied,
        }),
      ...(host.broker !== undefined && { broker: host.broker }),
    });
    return nodeProcess;
  }

  async #startClientServices(
    { identity, lineage: clusterIdentity }: Run,
    node: RunningNode,
    sharedDependencies: SharedDependencies,
  ): Promise<StoppableService> {
    await using cleanupStack = new AsyncDisposableStack();
    const { memberId } = identity;
    const { dataDir } = this.#settings;
    const storeIdentity = (changedIdentity: Identity): Promise<void> =>
      writeMemberIdentity(dataDir, changedIdentity);
    const runningIdentity = { ...identity, hasRun: true };
    const { peerUrls } = this.#host.flags();
    cleanupStack.use(
      new PeerTracker(runningIdentity, {
        peerUrls,
        members: () => node.status().members,
        connect: (urls) => this.#host.connectToPeers(node.mayBeClone() ? [] : urls),
        setAlone: (isAlone) => this.#host.broker?.setAlone(isAlone),
        store: storeIdentity,
        clock: systemClock,
        logger: this.#logger,
      }),
    );
    cleanupStack.use(
      new Redialler({
        members: () => node.status().members,
        unreachableIds: () => node.unreachableIds(),
        probe: (member, settled) => node.probe(member, settled),
        redial: (urls) => this.#host.broker?.redial(urls),
        clock: systemClock,
      }),
    );
    const lameDuck = this.#host.broker?.lameDuck;
    if (lameDuck !== undefined) {
      const dependencies = {
        lameDuck,
        status: () => node.status(),
        clock: systemClock,
        logger: this.#logger,
      };
      cleanupStack.use(redirectClientsOnQuorumLoss(this.options.electionTimeout, dependencies));
    }
    const fanoutOptions = fanoutOptionsOf(this.options, this.#settings);
    const fanout = await startFanout(fanoutOptions, {
      logger: this.#logger.child({ service: "watch-fanout" }),
      preferredLocalMember: () => (node.isLeaderAtOtherSite() ? (memberId as MemberId) : undefined),
      home: { id: memberId as MemberId, keepHistoryFrom: (revision) => node.keepHistoryFrom(revision) },
      ...sharedDependencies,
      clusterIdentity,
    });
    cleanupStack.defer(() => fanout.stop());
    const { natsUrl, natsAdmits } = this.options;
    const gatewayLogger = this.#logger.child({ service: "kv-gateway" });
    await this.#host.probes.close();
    const gateway = await startGateway(gatewayOptionsOf(this.options, this.#settings, memberId), {
      logger: gatewayLogger,
      ...sharedDependencies,
      directLink: combineDirectLinks(this.#host.broker?.gatewayDirectLink, sharedDependencies.directLink),
      clusterIdentity,
      otherCluster: () => node.otherCluster(),
      setStatusReportSource: (buildReport) => node.setReportProvider(buildReport),
      localFanout: fanout.source,
      isLeaderFar: () => node.isLeaderAtOtherSite(),
      otherAddresses: natsUrl === undefined && natsAdmits === "anybody" ? applicationUrls(this.options) : [],
      ownBrokerUrls: natsUrl === undefined ? applicationUrls(this.options) : undefined,
      otherCertificates: {
        "--peer-cert-file": this.options.peerCertFile,
        "--peer-client-cert-file": this.options.peerClientCertFile,
        "--peer-trusted-ca-file": this.options.peerTrustedCaFile,
      },
      openPeerAddresses: () =>
        natsUrl === undefined && this.#host.broker?.isLocked !== true
          ? peerUrlsWithoutCertificates(this.options)
          : [],
      weaknesses:
        natsUrl === undefined ? [...natsWeaknesses(this.options), ...peerWeaknesses(this.options)] : [],
      memberChecks: [...node.readiness.member, voteCheck(() => node.status()), node.diskCheck],
      memberLiveness: {
        checks: [node.threadCheck, synchronousCheck("own_broker", () => this.#host.broker?.fault)],
        readPreconditions: [
          ...node.readiness.member,
          synchronousCheck("idle", () => (node.isBusy() ? "busy" : undefined)),
        ],
      },
    });
    cleanupStack.defer(() => gateway.stop());
    cleanupStack.use(
      warnOfOpenPeerUrl(this.options, {
        acceptsPeers: () => this.#host.broker?.isLocked === false,
        isAuthEnabled: () => gateway.isAuthEnabled(),
        clock: systemClock,
        logger: this.#logger,
      }),
    );
    gatewayLogger.info("serving client requests", {
      urls: gateway.clientUrls,
      cluster: this.options.cluster,
    });
    const { notices: serviceManager } = this.dependencies;
    void serviceManager.readyAfter(
      [...node.readiness.member, publishedCheck(() => node.status())],
      gateway.liveChecks,
    );
    const resources = cleanupStack.move();
    return {
      stop: () => {
        serviceManager.stopping();
        return resources.disposeAsync();
      },
    };
  }
}
