import { randomBytes } from "node:crypto";
import { systemClock, systemScheduler } from "@quorate/base";
import { watchCredentials } from "@quorate/credentials";
import {
  brokerCheck,
  synchronousCheck,
  ProbeServer,
  probeServerOptions,
  ShutdownState,
} from "@quorate/http-server";
import type { StatusReports } from "@quorate/inspection";
import type { ClusterIdentity } from "@quorate/lineage";
import { memoryBudget, processMemory } from "@quorate/memory";
import { eventPrefixBytes, parseClusterName } from "@quorate/protocol";
import { connectService, type ClusterBinding, describeProcess, reportPresence } from "@quorate/service";
import type { Logger, Tracer } from "@quorate/telemetry";
import { newTokenProvider } from "@quorate/tokens";
import type { DirectLinkProvider, Transport } from "@quorate/transport";
import type { BrokerDeniedError } from "@quorate/transport-nats";
import type { SourceId } from "@quorate/watch";
import { Subjects } from "@quorate/wire";
import { Fanout, type FanoutDependencies } from "./fanout";
import type { FanoutProcessOptions } from "./options";

export interface FanoutEnvironment extends Pick<FanoutDependencies, "preferredLocalMember" | "home"> {
  readonly logger: Logger;
  readonly tracer: Tracer;
  /**
   * Provides direct connections, which carry some messages between processes without going through the
   * broker.
   */
  readonly directLink?: DirectLinkProvider | undefined;
  /** The cluster of the member that runs in this process. */
  readonly clusterIdentity?: ClusterIdentity | undefined;
  /**
   * Ties a standalone fan-out to one cluster. A fan-out that runs as a separate service has this instead of
   * `clusterIdentity`.
   */
  readonly binding?: ClusterBinding | undefined;
  /**
   * Called when the broker denies a permission that the fan-out needs. The process must then exit. The
   * callback may be called several times.
   */
  readonly failed: (error: BrokerDeniedError) => void;
}

export interface RunningFanout {
  /** The fan-out's id, by which gateways can address it. */
  readonly source: bigint;
  /** Stops the fan-out. Idempotent. */
  stop(): Promise<void>;
}

const CONNECTION_IDENTITY = { service: "watch-fanout", role: "fanout" } as const;
/**
 * The size of one history read. A raft-node needs a few milliseconds to read this much, and applies no
 * entries during that time.
 */
const HISTORY_CHUNK_BYTES = 256 * 1024;

/**
 * Starts a fan-out with two connections to the broker.
 *
 * @throws {ListenError} Another process uses an address.
 * @throws {BrokerAccessError} The options for the broker's login are wrong.
 * @throws {BrokerUnreachableError} No broker answered within `brokerWaitMs`.
 * @throws {BrokerRefusedError} A broker refused the login.
 * @throws {BrokerDeniedError} A broker forbids something that the fan-out needs.
 */
export async function startFanout(
  options: FanoutProcessOptions,
  environment: FanoutEnvironment,
): Promise<RunningFanout> {
  const { logger, tracer, clusterIdentity, binding } = environment;
  await using stack = new AsyncDisposableStack();
  const shutdownState = new ShutdownState();
  const startedComponents: { fanout?: Fanout; transport?: Transport } = {};
  // The health endpoints start first, so that a supervisor sees that the process is starting.
  stack.use(
    await ProbeServer.listen(probeServerOptions(options), {
      logger,
      ready: [
        brokerCheck(() => startedComponents.transport?.status ?? "disconnected"),
        synchronousCheck("feed", () =>
          startedComponents.fanout?.isReceivingFeed === true ? undefined : "no node sends its feed",
        ),
        synchronousCheck("leader", () =>
          startedComponents.fanout?.isCutOff === true
            ? "it reaches no member that knows a leader"
            : undefined,
        ),
        shutdownState.check,
      ],
    }),
  );
  const connectionOptions = { ...CONNECTION_IDENTITY, scope: binding ?? { clusterIdentity } };
  const clientConnectionOptions = { ...connectionOptions, endsDeniedRequests: true };
  const transport = stack.use(await connectService(options, clientConnectionOptions, environment));
  startedComponents.transport = transport;
  const feedTransport = stack.use(
    await connectService(options, { ...connectionOptions, purpose: "feed" }, environment),
  );
  const fanoutId = randomBytes(8).readBigUInt64BE() as SourceId;
  const subjects = new Subjects(parseClusterName(options.cluster));
  stack.use(await binding?.watch(transport, subjects));
  const tokens = newTokenProvider(options, {
    now: () => Date.now(),
    logger,
    cluster: { id: () => fanout.clusterId, transport, subjects, clock: systemClock },
  });
  const tokenSubscription = tokens.start?.();
  stack.defer(() => tokenSubscription?.unsubscribe());
  const fanout: Fanout = new Fanout(
    {
      ...options,
      source: fanoutId,
      lineageMark: () => connectionOptions.scope.clusterIdentity?.mark,
      windowBytesMax: options.windowBytesMax ?? memoryBudget(options.memoryLimit).eventWindowBytes,
      historyChunkBytes: HISTORY_CHUNK_BYTES,
      eventSubjects: options.eventSubjects === "on" || options.eventPrefixes !== undefined,
      eventPrefixes: options.eventPrefixes?.map(eventPrefixBytes),
    },
    {
      transport,
      feedTransport,
      preferredLocalMember: environment.preferredLocalMember,
      home: environment.home,
      subjects,
      clock: systemClock,
      scheduler: systemScheduler,
      logger,
      tracer,
      tokens,
      memory: processMemory(),
      clientMemory: processMemory()?.clients,
      buildStatusReport: (streams, natsWatchers) =>
        JSON.stringify({
          name: options.name,
          streams,
          natsWatchers,
          canBeChosen: true,
          process: describeProcess(transport),
        } satisfies StatusReports["fanout"]),
    },
  );
  stack.defer(() => fanout.stop());
  await fanout.start();
  startedComponents.fanout = fanout;
  if (binding !== undefined) {
    stack.use(await watchCredentials(options));
    stack.use(
      reportPresence({ kind: "fan-out", name: options.name }, { transport, subjects, clock: systemClock }),
    );
  }
  const ownedResources = stack.move();
  return {
    source: fanoutId,
    stop: () => {
      shutdownState.beginShutdown();
      return ownedResources.disposeAsync();
    },
  };
}
