import { isDiskFull, messageOf, asError } from "@quorate/base";
import { enforceMemoryLimit, tuneV8 } from "@quorate/memory";
import {
  toLoggerOptions,
  parseOptionsOrExit,
  unknownVariables,
  variableWarnings,
  type LogSettings,
  type Parser,
} from "@quorate/options";
import { instanceId, startLog, startTracing, type Logger, type Tracer } from "@quorate/telemetry";
import type { DirectLinkProvider } from "@quorate/transport";
import { createClientDirectLink } from "./direct/direct-link";
import { onStopSignals, onUnexpectedError } from "./process-events";

/** The exit codes of a stateless service. Invalid options give exit code 2, before anything is started. */
export const STATELESS_EXIT = {
  ok: 0,
  /** An address, a file or a store can't be used. While a machine boots, this is often transient. */
  cannotStart: 64,
  /** No broker could be reached, or a broker refused the connection. */
  brokerUnavailable: 69,
  /**
   * The broker denies a subject that the process needs, the credentials can't be used, or the broker's
   * configuration is unsuitable.
   */
  brokerDenied: 76,
  /** A bug, or a full disk. */
  crashed: 70,
} as const;

/** The options that every stateless service has. */
export interface StatelessOptions extends LogSettings {
  readonly cluster: string;
  /** The memory limit of the process, in bytes. */
  readonly memoryLimit?: number | undefined;
}

export interface RunningService {
  /** Addresses for clients, if the service has any; logged after the start. */
  readonly clientUrls?: readonly string[];
  /** Stops the service gracefully. Idempotent. */
  stop(): Promise<void>;
}

/** The parts of a process that exist before its service starts. */
export interface ProcessEnvironment {
  readonly logger: Logger;
  readonly tracer: Tracer;
  /** The direct links, which carry some messages without the broker. */
  readonly directLink: DirectLinkProvider;
  /** Ends the process with the exit code for `error`. */
  readonly failed: (error: Error) => void;
}

/**
 * The `main` of a stateless service: parses its options, runs it, and exits with the right code. SIGTERM or
 * SIGINT stops it gracefully, even while it waits for a broker. A second signal ends it at once. An
 * unexpected error ends it too, because the state after it is unknown.
 *
 * @param service Name in logs and traces: `quorate-kv-gateway`.
 */
export function runStateless<Options extends StatelessOptions>(
  service: string,
  parse: Parser<Options>,
  start: (options: Options, environment: ProcessEnvironment) => Promise<RunningService>,
): void {
  const options = parseOptionsOrExit(parse);
  const { name, cluster } = options;
  const logger = startLog(toLoggerOptions(service, options));
  for (const text of variableWarnings(unknownVariables(process.env, parse.variables))) logger.warn(text);
  enforceMemoryLimit(options.memoryLimit, logger);
  tuneV8(options.memoryLimit);
  onUnexpectedError((error) => crash(logger, error));
  const stopRequested = new Promise<NodeJS.Signals>((resolve) => onStopSignals(logger, resolve));
  void run().catch((error: unknown) => exitWithError("cannot start", error));

  function exitWithError(message: string, error: unknown): never {
    logger.error(message, { reason: messageOf(error) });
    process.exit(exitCodeOf(asError(error)));
  }

  async function run(): Promise<never> {
    const tracing = startTracing({ service, instance: instanceId(name) }, process.env);
    const startPromise = startAndLog({
      logger,
      tracer: tracing.tracer,
      directLink: createClientDirectLink(),
      failed: (error) => exitWithError("ending", error),
    });
    startPromise.catch(() => undefined); // handled below, unless a signal came first
    const runningService = await Promise.race([startPromise, stopRequested.then(() => undefined)]);
    if (runningService === undefined) process.exit(STATELESS_EXIT.ok); // stopped while it waited for a broker
    const signal = await stopRequested;
    logger.info("stopping", { signal });
    await runningService.stop();
    await tracing.shutdown();
    logger.info("stopped");
    process.exit(STATELESS_EXIT.ok);
  }

  async function startAndLog(environment: ProcessEnvironment): Promise<RunningService> {
    const runningService = await start(options, environment);
    const { clientUrls } = runningService;
    if (clientUrls === undefined) logger.info("up", { cluster });
    else logger.info("serving client requests", { urls: clientUrls, cluster });
    return runningService;
  }
}

function crash(logger: Logger, error: Error): never {
  if (isDiskFull(error))
    logger.error("ended by a full disk: free some space and start again", { reason: error.message });
  else logger.error("ended by a bug", { error });
  process.exit(STATELESS_EXIT.crashed);
}

function exitCodeOf(error: unknown): number {
  const code = error instanceof Error && "code" in error ? error.code : undefined;
  if (code === "broker-unreachable" || code === "broker-refused") return STATELESS_EXIT.brokerUnavailable;
  if (code === "broker-denied" || code === "broker-access" || code === "transport-configuration")
    return STATELESS_EXIT.brokerDenied;
  return typeof code === "string" ? STATELESS_EXIT.cannotStart : STATELESS_EXIT.crashed;
}
