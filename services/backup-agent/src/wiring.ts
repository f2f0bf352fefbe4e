import { randomBytes, randomInt } from "node:crypto";
import { tmpdir } from "node:os";
import { systemClock } from "@quorate/base";
import { BackupKey, openBlobStore } from "@quorate/backup";
import {
  brokerCheck,
  connectService,
  instantCheck,
  MetricRegistry,
  PageServer,
  pageServerOptions,
  StopNotice,
  type ProcessEnvironment,
  type RunningService,
} from "@quorate/service";
import type { Transport } from "@quorate/transport";
import { parseClusterName, Subjects } from "@quorate/wire";
import { BackupAgent } from "./agent";
import { cronSchedule } from "./cron-schedule";
import type { AgentProcessOptions } from "./options";
import { RenewedTransport } from "./renewed-transport";
import { systemWallClock } from "./wall-clock";

const TRANSFERS = 2 ** 47;
/** Time between attempts to reconnect, in milliseconds. A backup can wait, and frequent attempts would load the broker. */
const RECONNECT_MS = 1000;
const RENEWAL = { reconnectMs: 5000, pauseMs: { first: 500, max: 10_000 } };

/**
 * Starts an agent, connected to a broker and to the store for backups.
 *
 * @throws {ListenError} An address is in use.
 * @throws {KeyFileError} The key file holds no key.
 * @throws {BlobStoreError} The store can't be opened.
 * @throws As {@link connectService} does.
 */
export async function startAgent(
  options: AgentProcessOptions,
  environment: ProcessEnvironment,
): Promise<RunningService> {
  const { logger } = environment;
  await using stack = new AsyncDisposableStack();
  const stopNotice = new StopNotice();
  const registry = new MetricRegistry();
  const later: { agent?: BackupAgent; transport?: Transport } = {};
  // The pages come first, so that probes can tell a process that starts from one that hangs.
  stack.use(
    await PageServer.listen(pageServerOptions(options), {
      logger,
      registry,
      ready: [
        brokerCheck(() => later.transport?.status ?? "disconnected"),
        instantCheck("backups", () => later.agent?.fault),
        stopNotice.check,
      ],
      live: [instantCheck("standstill", () => later.agent?.standstill)],
    }),
  );
  const { encryptionKeyFile, timeZone } = options;
  const key = encryptionKeyFile === undefined ? undefined : await BackupKey.fromFile(encryptionKeyFile);
  const store = stack.use(await openBlobStore(options.target, { create: true }));
  const cluster = parseClusterName(options.cluster);
  const connect = (brokerWaitMs: number): Promise<Transport> =>
    connectService(
      { ...options, brokerWaitMs },
      { service: "backup-agent", role: "backup", reconnectWaitMs: RECONNECT_MS },
      environment,
    );
  const transport = (later.transport = stack.use(
    new RenewedTransport(
      RENEWAL,
      { clock: systemClock, logger, connect: () => connect(0) },
      await connect(options.brokerWaitMs),
    ),
  ));
  const agent = (later.agent = new BackupAgent(
    {
      cluster,
      name: options.name,
      key,
      schedules: {
        full: cronSchedule(options.fullSchedule, timeZone),
        incremental: cronSchedule(options.incrementalSchedule, timeZone),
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
      ...{ transport, logger, registry, store },
      subjects: new Subjects(cluster),
      clock: systemClock,
      wall: systemWallClock,
      drawHex: (bytes) => randomBytes(bytes).toString("hex"),
      drawTransfer,
    },
  ));
  stack.defer(() => agent.stop());
  agent.start();
  const owned = stack.move();
  return {
    stop: () => {
      stopNotice.give();
      return owned.disposeAsync();
    },
  };
}

/** Returns a random id for one transfer of a member's state. */
export function drawTransfer(): number {
  return randomInt(1, TRANSFERS);
}
