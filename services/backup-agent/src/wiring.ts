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
  requiresExistingChain,
  type EncryptionChoice,
} from "./actors/encryption-rule";
import { BackupAgent } from "./agent";
import { cronSchedule, NEVER } from "./cron-schedule";
import { waitForBroker } from "./first-connection";
import type { AgentProcessOptions } from "./options";
import { followKeyFile } from "./renewed-key";
import { systemWallClock } from "./wall-clock";

const TRANSFER_ID_LIMIT = 2 ** 47;
/**
 * Time between attempts to reconnect, in milliseconds. A backup can wait, and frequent attempts would load
 * the broker.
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
    loadEngine(); // now, because an upgrade may replace the installed files before the first verification
  } catch (error) {
    environment.logger.warn("backups can be made, but not verified", { error });
  }
  const stopping = new AbortController();
  // `--force-new-cluster` begins an unrelated cluster, and nobody restarts the agents for it. `BackupRun`
  // checks the data.
  const running = await serveOneCluster({ followsUnrelated: true }, environment, (binding, isUnrelated) =>
    startForCluster(options, environment, binding, isUnrelated, stopping.signal),
  );
  return {
    stop: () => {
      stopping.abort(); // a start for another cluster may be waiting for a broker
      return running.stop();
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
  await using stack = new AsyncDisposableStack();
  const stopNotice = new ShutdownState();
  const registry = new MetricRegistry();
  const started: { agent?: BackupAgent; transport?: Transport; waitsFor?: string | undefined } = {};
  // The HTTP server starts first, so that probes can tell a starting process from one that hangs.
  stack.use(
    await ProbeServer.listen(probeServerOptions(options), {
      logger,
      registry,
      ready: [
        synchronousCheck("start", () => started.waitsFor),
        brokerCheck(() => started.transport?.status ?? "disconnected"),
        synchronousCheck("backups", () => started.agent?.fault),
        synchronousCheck("target", () => started.agent?.targetFault),
        stopNotice.check,
      ],
      live: [synchronousCheck("standstill", () => started.agent?.stallReason)],
    }),
  );
  const { encryptionKeyFile, timeZone } = options;
  const key = encryptionKeyFile === undefined ? undefined : await BackupKey.fromFile(encryptionKeyFile);
  const warn = (reason: string): void => logger.warn("a setting of the target is ignored", { reason });
  const target = await locateBlobStore(options.target, { create: true, warn });
  // Trouble with the store must not end the agent: Kubernetes would take the member in the same pod out of
  // its Service.
  const store = stack.use(new DeferredBlobStore(target));
  const cluster = parseClusterName(options.cluster);
  const encryption = { targetAddress: target.address, key, isUnencrypted: options.unencrypted };
  // A standby agent doesn't use the store, so only this attempt shows its trouble, or a missing key, early.
  tryTarget(store, cluster, encryption).catch((error: unknown) => {
    if (error instanceof EncryptionNeededError) environment.failed(error);
    else logger.warn("the target cannot be used yet", { reason: messageOf(error) });
  });
  stack.use(await watchCredentials(options, s3Expiries));
  const connect = (): Promise<Transport> =>
    connectService(
      { ...options, brokerWaitMs: 0 },
      { service: "backup-agent", role: "backup", reconnectWaitMs: RECONNECT_MS, scope: binding },
      environment,
    );
  const onWaiting = (reason: string): void => {
    started.waitsFor = `waiting for a broker: ${reason}`;
    logger.warn("waiting for a broker", { reason });
  };
  const first = await waitForBroker(options, { clock: systemClock, connect, onWaiting, signal });
  if (first === undefined) return { stop: () => Promise.resolve() };
  started.waitsFor = undefined;
  const transport = stack.use(first);
  started.transport = transport;
  transport.onStatus((status) => logger.info("broker connection changed", { status }));
  const subjects = new Subjects(cluster);
  stack.use(await binding.watch(transport, subjects));
  const agent = new BackupAgent(
    {
      cluster,
      name: options.name,
      host: hostname(),
      ...encryption,
      files: {
        encryptionKeyFile: encryptionKeyFile && resolve(encryptionKeyFile),
        s3Files: s3FilesFromEnv(process.env),
      },
      isUnrelated,
      isContinuous: options.continuous,
      schedules: {
        full: cronSchedule(options.fullSchedule, timeZone),
        incremental: cronSchedule(options.continuous ? NEVER : options.incrementalSchedule, timeZone),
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
  started.agent = agent;
  stack.defer(() => agent.stop());
  agent.start();
  if (encryptionKeyFile !== undefined && key !== undefined)
    stack.use(followKeyFile(encryptionKeyFile, key, (next) => agent.useKey(next), logger));
  stack.use(
    reportPresence(
      { kind: "backup agent", name: options.name },
      { transport, subjects, clock: systemClock, backups: () => agent.recency },
    ),
  );
  const owned = stack.move();
  return {
    stop: () => {
      stopNotice.beginShutdown();
      return owned.disposeAsync();
    },
  };
}

/** @throws {BlobStoreError | EncryptionNeededError} */
async function tryTarget(store: DeferredBlobStore, cluster: string, choice: EncryptionChoice): Promise<void> {
  await store.open();
  if (!requiresExistingChain(choice)) return;
  const catalog = new BackupCatalog({
    repository: new BackupRepository({ cluster, key: undefined }, { store }),
  });
  await catalog.refresh();
  checkEncryption(choice, catalog);
}

/** Returns a random id for one transfer of a member's state. */
export function randomTransferId(): number {
  return randomInt(1, TRANSFER_ID_LIMIT);
}
