import { mkdirSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { cronFault, parseAgentOptions } from "@quorate/backup-agent";
import { hideCredentials, maxOf, messageOf } from "@quorate/base";
import { CommandError, usageError } from "../terminal/command-error";
import { readClusterFile } from "../connection/cluster-file";
import { controlSocketPath, isSupervisorRunning } from "./control";
import { NATS_PORTS } from "@quorate/member";
import { openDataDirectory, readTopology } from "./data-directory";
import { runDetached, reportStart } from "./detach";
import { prepareDevBroker } from "./dev-broker";
import { localWitnessDirectory, parseDevOptions, type DevFlags, type DevOptions } from "./dev-options";
import { unknownVariables, variableWarnings } from "@quorate/options";
import {
  findNatsServer,
  findProgram,
  natsServerInstallHint,
  acceptsConnections,
  parseHostAndPort,
  freePort,
  isPortFree,
  PortReservations,
} from "@quorate/programs";
import { parseGatewayOptions } from "@quorate/kv-gateway";
import { loadEngine, parseNodeOptions } from "@quorate/raft-node";
import { parseFanoutOptions } from "@quorate/watch-fanout";
import { devClusterCommand } from "../connection/hints";
import { stopOrphans } from "./orphans";
import { renderLogLine } from "./log-line";
import { planProcesses, type ProcessPlan } from "./process-plan";
import { formatReadySummary } from "./summary";
import { Supervisor } from "./supervisor";
import { currentMembers } from "./topology";

const BROKER_PROBE_TIMEOUT_MS = 3_000;
/**
 * Signals that arrive within this time count as a single signal. Under `npm start`, one Ctrl-C arrives twice:
 * once from the terminal, and once forwarded by npm.
 */
const SIGNAL_DEBOUNCE_MS = 1000;

/**
 * Runs a development cluster until it is stopped. With `--detach` it returns as soon as the cluster is ready.
 *
 * @throws {CommandError} A flag is invalid, or the cluster can't start.
 */
export async function devCommand(flags: DevFlags): Promise<void> {
  const options = parseDevOptions(flags);
  checkSchedule(options.backups?.schedule);
  warnOfUnknownVariables();
  if (await isSupervisorRunning(controlSocketPath(options.dataDir))) {
    throw new CommandError(
      `A development cluster already runs in ${options.dataDir}. Stop it with \`${devClusterCommand(options.dataDir, "dev stop")}\`, or use another --data-dir.`,
    );
  }
  const stoppedOrphanNames = await stopOrphans(readClusterFile(options.dataDir));
  if (stoppedOrphanNames.length > 0)
    console.log(`Stopped processes of a killed supervisor: ${stoppedOrphanNames.join(", ")}.`);
  await checkClientUrls(options.clientUrls);
  const natsServerPath = await checkBroker(options.natsUrl);
  prepareEngine();
  const topology = openDataDirectory(options);
  if (flags.witness === true) mkdirSync(localWitnessDirectory(options.dataDir), { recursive: true });
  if (options.detach) console.log(await runDetached(options));
  else await supervise({ ...options, cluster: topology.cluster }, natsServerPath, flags.supervised ?? false);
}

/**
 * Warns about unknown environment variables. The services inherit these variables and warn about them too,
 * but only in their log files.
 */
function warnOfUnknownVariables(): void {
  const parsers = [parseNodeOptions, parseGatewayOptions, parseFanoutOptions, parseAgentOptions];
  const knownVariables = parsers.flatMap(({ variables }) => variables);
  for (const warning of variableWarnings(unknownVariables(process.env, knownVariables)))
    console.error(`Warning: ${warning}.`);
}

/**
 * Loads the native storage engine before the members start. The engine may have to be compiled first, which
 * takes longer than the members' start timeout.
 *
 * @throws {CommandError} The engine can't be loaded.
 */
function prepareEngine(): void {
  try {
    loadEngine();
  } catch (error) {
    throw new CommandError(messageOf(error));
  }
}

/**
 * Checks that the gateways' ports are free.
 *
 * @throws {CommandError} A port is in use.
 */
async function checkClientUrls(urls: readonly string[], isFree = isPortFree): Promise<void> {
  for (const url of urls) {
    const { host, port } = parseHostAndPort(url);
    if (await isFree(host, port)) continue;
    const { hostname } = new URL(url);
    const suggestedPort = await freePort(host, port < 55_536 ? port + 10_000 : 0).catch(() => undefined);
    const example = suggestedPort === undefined ? "" : `: --client-urls http://${hostname}:${suggestedPort}`;
    throw new CommandError(
      `Cannot listen on port ${port} of ${host}: it is in use, or this user may not use it. Stop the process that uses it, such as etcd, or choose ` +
        `another port${example}.`,
    );
  }
}

/**
 * Validates the backup schedule before the cluster starts, because the backup agent would otherwise
 * crash-loop.
 *
 * @throws {CommandError} The schedule is invalid.
 */
function checkSchedule(schedule: string | undefined): void {
  if (schedule === undefined) return;
  const scheduleError = cronFault(schedule, "UTC");
  if (scheduleError !== undefined)
    throw usageError(`--backup-schedule "${schedule}" is no schedule: ${scheduleError}`);
}

/**
 * Checks that a broker is available. If `natsUrl` is given, checks that a broker listens there, and returns
 * `undefined`. Otherwise returns the path of the nats-server program to start.
 *
 * @throws {CommandError} No broker listens at `natsUrl`, or nats-server is not installed.
 */
async function checkBroker(natsUrl: string | undefined): Promise<string | undefined> {
  if (natsUrl !== undefined) {
    const { host, port } = parseHostAndPort(natsUrl);
    if (await acceptsConnections(host, port, BROKER_PROBE_TIMEOUT_MS)) return undefined;
    throw new CommandError(
      `No broker answers at ${hideCredentials(natsUrl)}. Start one there, or leave out --nats-url: then \`quorate dev\` starts one.`,
    );
  }
  const path = findNatsServer();
  if (path !== undefined) return path;
  throw new CommandError(
    `nats-server is not installed. Install it with ${natsServerInstallHint()}, or give the address of a running broker with --nats-url.`,
  );
}

async function supervise(
  options: DevOptions & { readonly cluster: string },
  natsServerPath: string | undefined,
  isBackgroundSupervisor: boolean,
): Promise<void> {
  const { cluster, dataDir, clientUrls, openBroker: isBrokerOpenToAll } = options;
  using portReservations = new PortReservations();
  await checkClientUrls(clientUrls, (host, port) => portReservations.tryReserve(host, port));
  const { brokerPort = await portReservations.choose("127.0.0.1", NATS_PORTS) } = options;
  const natsUrl = options.natsUrl ?? `nats://127.0.0.1:${brokerPort}`;
  using ownDevBroker =
    natsServerPath === undefined
      ? undefined
      : await prepareDevBroker(
          { cluster, dataDir, url: natsUrl, isOpen: isBrokerOpenToAll },
          portReservations,
        );
  const broker = ownDevBroker ?? { url: natsUrl };
  const planCurrentProcesses = (): ProcessPlan[] =>
    planProcesses({
      ...options,
      topology: readTopology(dataDir),
      natsUrl,
      broker,
      natsServer: natsServerPath,
      node: process.execPath,
      // This program's main file is in `services/quorate/bin` or `services/quorate/dist`, so the services
      // directory is two levels up.
      servicesDir: resolve(dirname(require.main!.filename), "../.."),
    });
  const nameWidth = maxOf(planCurrentProcesses().map(({ name }) => name.length));
  const usesColor = process.stdout.isTTY === true && process.env.NO_COLOR === undefined;

  const supervisor = new Supervisor(
    { cluster, dataDir, natsUrl, brokerUrl: broker.url, clientUrls, plan: planCurrentProcesses },
    {
      showLine: (name, line) => {
        if (!options.logs) return; // without --logs, the line goes only to the process's log file
        const rendered = renderLogLine(name, line, { color: usesColor, nameWidth });
        if (rendered !== undefined) console.log(rendered);
      },
      report: (message) => console.log(`quorate: ${message}`),
      onReady: (processes) => {
        portReservations[Symbol.dispose]();
        const hasEtcdctl = findProgram("etcdctl") !== undefined;
        const readySummary = formatReadySummary({
          cluster,
          dataDir,
          clientUrls,
          processes,
          detached: isBackgroundSupervisor,
          hasEtcdctl,
          hasWitness: "witness" in options.nodeFlags,
        });
        if (isBackgroundSupervisor) reportStart({ kind: "ready", text: readySummary });
        else console.log(`\n${readySummary}\n`);
      },
    },
  );
  stopOnSignals(supervisor, isBackgroundSupervisor);
  const memberCount = currentMembers(readTopology(dataDir)).length;
  console.log(`Starting cluster "${cluster}" with ${memberCount} members in ${dataDir} ...`);
  try {
    await supervisor.run();
    console.log("Stopped.");
    // The `quorate dev --detach` command that started this supervisor is still waiting for a report. The open
    // IPC channel to that command would keep this process alive.
    if (isBackgroundSupervisor && process.connected)
      reportStart({ kind: "failed", text: "The cluster was stopped before it was ready." });
  } catch (error) {
    if (isBackgroundSupervisor) reportStart({ kind: "failed", text: messageOf(error) });
    throw error;
  }
}

function stopOnSignals(supervisor: Supervisor, isBackgroundSupervisor: boolean): void {
  let stoppingSince: number | undefined;
  const stop = (): void => {
    if (stoppingSince !== undefined) {
      // A second signal kills all processes at once.
      if (performance.now() - stoppingSince > SIGNAL_DEBOUNCE_MS) supervisor.killAll();
      return;
    }
    stoppingSince = performance.now();
    console.log("Stopping ...");
    supervisor.requestStop();
  };
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, stop);
  process.once("exit", () => supervisor.killAll());
  // A write to stdout or stderr fails once the reader has exited, as in `npm start | head`. Ignore such
  // errors, so that the supervisor doesn't exit before its child processes.
  for (const stream of [process.stdout, process.stderr]) stream.on("error", () => undefined);
  // If the IPC channel disconnects, the command that started this supervisor was killed before the cluster
  // was ready.
  if (isBackgroundSupervisor) process.once("disconnect", stop);
}
