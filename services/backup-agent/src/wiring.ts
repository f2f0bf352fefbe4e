import { randomBytes, randomInt } from "node:crypto";
import { hostname, tmpdir } from "node:os";
import { resolve } from "node:path";
import { messageOf, systemClock } from "@quorate/base";
import {
  BackupCatalog,
  BackupKey,
  BackupRepository,
  DeferredBlobStore,
  locateBlobStore,
  s3Expiries,
  s3FilesFromEnv,
} from "@quorate/backup";
import { watchCredentials } from "@quorate/credentials";
import {
  brokerCheck,
  synchronousCheck,
  ProbeServer,
  probeServerOptions,
  ShutdownState,
} from "@quorate/http-server";
import { parseClusterName } from "@quorate/protocol";
import { loadEngine } from "@quorate/restore";
import {
  connectService,
  type ClusterBinding,
  serveOneCluster,
  type ProcessEnvironment,
  type RunningService,
  reportPresence,
} from "@quorate/service";
import { MetricRegistry } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import { Subjects } from "@quorate/wire";
import {
  checkEncryption,
  EncryptionNeededError,
  isEncryptionUndecided,
  type EncryptionChoice,
} from "./actors/encryption-rule";
import { BackupAgent } from "./agent";
import { cronSchedule, SCHEDULE_OFF } from "./cron-schedule";
import { waitForBroker } from "./first-connection";
import type { AgentProcessOptions } from "./options";
import { followKeyFile } from "./renewed-key";
import { systemWallClock } from "./wall-clock";

const TRANSFER_ID_UPPER_BOUND = 2 ** 47;
/**
 * The time between attempts to reconnect to a broker, in milliseconds. A backup is not urgent, and frequent
 * attempts would load the broker.
 */
const RECONNECT_MS = 1000;

/**
 * Starts an agent, connected to a broker and to the store for backups.
 *
 * @throws {ListenError} An address is in use.
 * @throws {KeyFileError} The key file holds no key.
 * @throws {BlobStoreError} The address of the store is invalid.
 * @throws As {@link waitForBroker} does.
 */
export async function startAgent(
  options: AgentProcessOptions,
  environment: ProcessEnvironment,
): Promise<RunningService> {
  try {
    // Loads RocksDB now, because an upgrade may replace the installed files before the first verification.
    loadEngine();
  } catch (error) {
    environment.logger.warn("backups can be made, but not verified", { error });
  }
  const stopController = new AbortController();
  // If another cluster appears under the same name, the agent switches to it even if the clusters are
  // unrelated. `--force-new-cluster` creates such a cluster, and the agents are not restarted for it.
  // `BackupRun` checks the new cluster's data before backing it up.
  const runningService = await serveOneCluster(
    { followsUnrelated: true },
    environment,
    (binding, isUnrelated) =>
      startForCluster(options, environment, binding, isUnrelated, stopController.signal),
  );
  return {
    stop: () => {
      // Ends any wait for a broker, in case the agent is just switching to another cluster.
      stopController.abort();
      return runningService.stop();
    },
  };
}

async function startForCluster(
  options: AgentProcessOptions,
  environment: ProcessEnvironment,
  binding: ClusterBinding,
  isUnrelated: boolean,
  signal: AbortSignal,
): Promise<RunningService> {
  const { logger, tracer } = environment;
  await using cleanupStack = new AsyncDisposableStack();
  const shutdownState = new ShutdownState();
  const registry = new MetricRegistry();
  const startupState: { agent?: BackupAgent; transport?: Transport; waitsFor?: string | undefined } = {};
  // The HTTP server starts first, so that probes can tell a starting process from one that hangs.
  cleanupStack.use(
    await ProbeServer.listen(probeServerOptions(options), {
      logger,
      registry,
      ready: [
        synchronousCheck("start", () => startupState.waitsFor),
        brokerCheck(() => startupState.transport?.status ?? "disconnected"),
        synchronousCheck("backups", () => startupState.agent?.fault),
        synchronousCheck("target", () => startupState.agent?.targetFault),
        shutdownState.check,
      ],
      live: [synchronousCheck("standstill", () => startupState.agent?.stallReason)],
    }),
  );
  const { encryptionKeyFile, timeZone } = options;
  const key = encryptionKeyFile === undefined ? undefined : await BackupKey.fromFile(encryptionKeyFile);
  const warn = (reason: string): void => logger.warn("a setting of the target is ignored", { reason });
  const target = await locateBlobStore(options.target, { create: true, warn });
  // The backup store is opened lazily, so that its failures don't end the agent. If the agent exited,
  // Kubernetes would remove the whole pod, including the member, from its Service.
  const store = cleanupStack.use(new DeferredBlobStore(target));
  const cluster = parseClusterName(options.cluster);
  const encryptionSettings = { targetAddress: target.address, key, isUnencrypted: options.unencrypted };
  // Tries the backup store once at startup. A standby agent doesn't use the store otherwise, so a broken
  // store or a missing key would go unnoticed until the agent becomes active.
  tryTarget(store, cluster, encryptionSettings).catch((error: unknown) => {
    if (error instanceof EncryptionNeededError) environment.failed(error);
    else logger.warn("the target cannot be used yet", { reason: messageOf(error) });
  });
  cleanupStack.use(await watchCredentials(options, s3Expiries));
  const connect = (): Promise<Transport> =>
    connectService(
      { ...options, brokerWaitMs: 0 },
      { service: "backup-agent", role: "backup", reconnectWaitMs: RECONNECT_MS, scope: binding },
      environment,
    );
  const onWaiting = (reason: string): void => {
    startupState.waitsFor = `waiting for a broker: ${reason}`;
    logger.warn("waiting for a broker", { reason });
  };
  const connection = await waitForBroker(options, { clock: systemClock, connect, onWaiting, signal });
  if (connection === undefined) return { stop: () => Promise.resolve() };
  startupState.waitsFor = undefined;
  const transport = cleanupStack.use(connection);
  startupState.transport = transport;
  transport.onStatus((status) => logger.info("broker connection changed", { status }));
  const subjects = new Subjects(cluster);
  cleanupStack.use(await binding.watch(transport, subjects));
  const agent = new BackupAgent(
    {
      cluster,
      name: options.name,
      host: hostname(),
      ...encryptionSettings,
      files: {
        encryptionKeyFile: encryptionKeyFile && resolve(encryptionKeyFile),
        s3Files: s3FilesFromEnv(process.env),
      },
      isUnrelated,
      isContinuous: options.continuous,
      schedules: {
        full: cronSchedule(options.fullSchedule, timeZone),
        incremental: cronSchedule(options.continuous ? SCHEDULE_OFF : options.incrementalSchedule, timeZone),
        verify: cronSchedule(options.verifySchedule, timeZone),
      },
      retention: {
        last: options.keepLast,
        hourly: options.keepHourly,
        daily: options.keepDaily,
        weekly: options.keepWeekly,
        monthly: options.keepMonthly,
      },
      lateAfterMs: options.lateAfter * 1000,
      bytesPerSecondMax: options.bytesPerSecond,
      scratchDirectory: options.scratchDirectory ?? tmpdir(),
    },
    {
      transport,
      logger,
      tracer,
      registry,
      store,
      subjects,
      clock: systemClock,
      wall: systemWallClock,
      randomHex: (bytes) => randomBytes(bytes).toString("hex"),
      randomTransferId,
    },
  );
  startupState.agent = agent;
  cleanupStack.defer(() => agent.stop());
  agent.start();
  if (encryptionKeyFile !== undefined && key !== undefined)
    cleanupStack.use(followKeyFile(encryptionKeyFile, key, (newKey) => agent.useKey(newKey), logger));
  cleanupStack.use(
    reportPresence(
      { kind: "backup agent", name: options.name },
      { transport, subjects, clock: systemClock, backups: () => agent.recency },
    ),
  );
  const resources = cleanupStack.move();
  return {
    stop: () => {
      shutdownState.beginShutdown();
      return resources.disposeAsync();
    },
  };
}

/** @throws {BlobStoreError | EncryptionNeededError} */
async function tryTarget(store: DeferredBlobStore, cluster: string, choice: EncryptionChoice): Promise<void> {
  await store.open();
  if (!isEncryptionUndecided(choice)) return;
  const catalog = new BackupCatalog({
    repository: new BackupRepository({ cluster, key: undefined }, { store }),
  });
  await catalog.refresh();
  checkEncryption(choice, catalog);
}

/** Returns a random id for one transfer of a member's state. */
export function randomTransferId(): number {
  return randomInt(1, TRANSFER_ID_UPPER_BOUND);
}
