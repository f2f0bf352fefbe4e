import { asError } from "@quorate/base";
import {
  createLogger,
  onUnexpectedError,
  optionsOfProcess,
  type Environment,
  type Logger,
  explained,
  keepMemoryLimit,
} from "@quorate/service";
import { EXIT, startExitCode, type NodeProcess } from "@quorate/raft-node";
import { givenDirectory } from "./folder/member-directory";
import { settleFolder } from "./takeover/settle-folder";
import { parseMemberOptions, type MemberOptions } from "./options/member-options";
import { MemberProcess, type MemberProcessDependencies } from "./member-process";
import { named, planCluster } from "./identity/plan-cluster";
import { JoinError } from "./joining/find-cluster";
import { OtherNameError } from "./joining/shared-name";
import { finishRecovery, withRejoin, yieldToSuccessor } from "./recovery/member-recovery";
import { NatsPorts } from "./broker/nats-port";
import { checkOwnAddresses } from "./check/addresses";
import { ServiceNotices } from "./status/service-notices";
import { memberSettingsOf } from "./settings/service-options";
import { StoredMemberError } from "./folder/member-file";

/** Runs this process as a member. The process ends with the member. */
export async function runMember(argv: readonly string[], env: Environment): Promise<void> {
  let given = optionsOfProcess(() => parseMemberOptions(argv, env));
  const {
    name,
    logLevel,
    logOutputs,
    logFormat = given.options.logger === "zap" ? "json" : undefined,
  } = given.options;
  const pretty = logFormat === undefined ? undefined : logFormat === "console";
  const logger = createLogger({ service: "quorate", name, level: logLevel, outputs: logOutputs, pretty });
  keepMemoryLimit(given.options.memoryLimit, logger);
  dieOfStopSignal();
  const stopEarly = (): never => process.exit(0);
  process.once("SIGTERM", stopEarly).once("SIGINT", stopEarly);
  const refuse = (error: unknown): never => refuseStart(error, logger);
  const unwatch = onUnexpectedError(refuse);
  try {
    // Which flags count, and the name of the cluster, depend on the data.
    const folder = givenDirectory(given.options);
    for (const changesFolder of [
      () => finishRecovery(folder, logger),
      () => settleFolder({ ...given.options, folder }, { logger }),
      () => yieldToSuccessor(given.options, logger),
    ])
      if (await changesFolder()) given = optionsOfProcess(() => parseMemberOptions(argv, env));
    for (const warning of given.warnings) logger.warn(warning);
    const notices = await ServiceNotices.take(process.env, { logger });
    const natsPorts = new NatsPorts(memberSettingsOf(given.options).dataDir);
    const options =
      given.options.natsUrl === undefined
        ? { ...given.options, ...(await natsPorts.choose(given.options, given.choosesNatsPort)) }
        : given.options;
    await checkOwnAddresses(options);
    const node = await startMember(withRejoin(options), { logger, notices, natsPorts });
    // The node handles signals and errors from now on.
    process.off("SIGTERM", stopEarly).off("SIGINT", stopEarly);
    unwatch();
    await node.run();
  } catch (error) {
    refuse(error);
  }
}

async function startMember(
  options: MemberOptions,
  dependencies: MemberProcessDependencies,
): Promise<NodeProcess> {
  const { logger } = dependencies;
  let plan = await planCluster(options, logger);
  for (;;) {
    try {
      return await new MemberProcess({ ...options, ...plan }, dependencies).start();
    } catch (error) {
      if (!(error instanceof OtherNameError)) throw error;
      logger.info("the members have different tokens, so this one takes the name of another", {
        cluster: error.cluster,
      });
      plan = { ...named(error.cluster), hasYielded: error.hasYielded };
    }
  }
}

function refuseStart(reason: unknown, logger: Logger): never {
  const error = asError(reason);
  logger.error(`cannot start: ${explained(error)}`, { code: (error as { code?: string }).code });
  if (error instanceof JoinError)
    process.exit(error.code === "join-refused" ? EXIT.brokerDenied : EXIT.brokerUnavailable);
  process.exit(error instanceof StoredMemberError ? EXIT.dataDirectory : startExitCode(error));
}

const STOP_SIGNALS = ["SIGTERM", "SIGINT"] as const;

/**
 * Lets this process die of the signal that stops it, once it has stopped in order, as etcd does. A shell then sees 143 after SIGTERM and 130
 * after SIGINT, and systemd a clean end. A process with id 1, as in a container, can't kill itself, and exits with 0.
 */
function dieOfStopSignal(): void {
  let received: NodeJS.Signals | undefined;
  for (const signal of STOP_SIGNALS) process.once(signal, () => (received ??= signal));
  process.once("exit", (code) => {
    if (received === undefined || (code !== 0 && code <= 128)) return;
    process.removeAllListeners(received); // without a listener, the signal kills
    process.kill(process.pid, received);
  });
}
