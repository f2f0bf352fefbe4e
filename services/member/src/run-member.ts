import { asError } from "@quorate/base";
import { enforceMemoryLimit } from "@quorate/memory";
import { explainError, toLoggerOptions, parseOptionsOrExit, type Environment } from "@quorate/options";
import { onUnexpectedError } from "@quorate/service";
import { loadEngine, startExitCode } from "@quorate/raft-node";
import { startLog, type Logger } from "@quorate/telemetry";
import { parseMemberOptions, type ParsedMemberOptions } from "./options/member-options";
import { MemberProcess } from "./member-process";
import { ServiceManagerNotifier } from "./status/service-manager-notifier";

/** Runs this process as a member. The process ends with the member. */
export async function runMember(argv: readonly string[], env: Environment): Promise<void> {
  const parseOptions = (): ParsedMemberOptions => parseOptionsOrExit(() => parseMemberOptions(argv, env));
  const parsedArguments = parseOptions();
  const { logFormat = parsedArguments.options.logger === "zap" ? "json" : undefined } =
    parsedArguments.options;
  const logger = startLog(
    toLoggerOptions("quorate", { ...parsedArguments.options, logFormat }),
    parsedArguments.options.dataDir,
  );
  enforceMemoryLimit(parsedArguments.options.memoryLimit, logger);
  try {
    loadEngine(); // load the storage engine now: compiling it may take long, and would delay a signal handler
  } catch (error) {
    refuseStart(error, logger);
  }
  reraiseStopSignalOnExit();
  const exitDuringStart = (): never => process.exit(0);
  process.once("SIGTERM", exitDuringStart).once("SIGINT", exitDuringStart);
  const exitWithStartError = (error: unknown): never => refuseStart(error, logger);
  const removeErrorHandler = onUnexpectedError(exitWithStartError);
  try {
    const serviceManagerNotifier = await ServiceManagerNotifier.fromEnvironment(process.env, { logger });
    const raftNode = await new MemberProcess(parsedArguments.options, {
      logger,
      notices: serviceManagerNotifier,
      parse: parseOptions,
    }).start();
    // The raft-node handles signals and errors from now on.
    process.off("SIGTERM", exitDuringStart).off("SIGINT", exitDuringStart);
    removeErrorHandler();
    await raftNode.run();
  } catch (error) {
    exitWithStartError(error);
  }
}

function refuseStart(reason: unknown, logger: Logger): never {
  const error = asError(reason);
  logger.error(`cannot start: ${explainError(error)}`, { code: (error as { code?: string }).code });
  process.exit(startExitCode(error));
}

const STOP_SIGNALS = ["SIGTERM", "SIGINT"] as const;

/**
 * Makes this process end by the signal that stopped it, after a graceful shutdown, as etcd does. A shell then
 * sees 143 after SIGTERM and 130 after SIGINT, and systemd a clean exit. A process with id 1, as in a
 * container, can't kill itself, and exits with 0.
 */
function reraiseStopSignalOnExit(): void {
  let receivedSignal: NodeJS.Signals | undefined;
  for (const signal of STOP_SIGNALS) process.once(signal, () => (receivedSignal ??= signal));
  process.once("exit", (code) => {
    if (receivedSignal === undefined || (code !== 0 && code <= 128)) return;
    process.removeAllListeners(receivedSignal); // without a listener, the signal kills
    process.kill(process.pid, receivedSignal);
  });
}
