import {
  createLogger,
  onUnexpectedError,
  optionsOfProcess,
  type Environment,
  type Logger,
} from "@quorate/service";
import { EXIT, startExitCode } from "@quorate/raft-node";
import { givenDirectory } from "./folder/member-directory";
import { settleFolder } from "./takeover/settle-folder";
import { parseMemberOptions } from "./options/member-options";
import { MemberProcess } from "./member-process";
import { NatsPorts } from "./broker/nats-port";
import { checkOwnAddresses } from "./check/addresses";
import { ServiceNotices } from "./status/service-notices";
import { memberSettingsOf } from "./settings/service-options";
import { dieOfStopSignal } from "./status/stop-status";
import { StoredMemberError } from "./folder/stored-member-error";

/** Runs this process as a member. The process ends with the member. */
export async function runMember(argv: readonly string[], env: Environment): Promise<void> {
  let given = optionsOfProcess(() => parseMemberOptions(argv, env));
  const { name, logLevel, logOutputs, logFormat } = given.options;
  const pretty = logFormat === undefined ? undefined : logFormat === "console";
  const logger = createLogger({ service: "quorate", name, level: logLevel, outputs: logOutputs, pretty });
  dieOfStopSignal();
  const stopEarly = (): never => process.exit(0);
  process.once("SIGTERM", stopEarly).once("SIGINT", stopEarly);
  const refuse = (error: unknown): never => refuseStart(error, logger);
  const unwatch = onUnexpectedError(refuse);
  try {
    // Which flags count, and the name of the cluster, depend on the data.
    if (await settleFolder({ ...given.options, folder: givenDirectory(given.options) }, { logger }))
      given = optionsOfProcess(() => parseMemberOptions(argv, env));
    for (const warning of given.warnings) logger.warn(warning);
    const notices = await ServiceNotices.take(process.env, { logger });
    const natsPorts = new NatsPorts(memberSettingsOf(given.options).dataDir);
    const options =
      given.options.natsUrl === undefined
        ? { ...given.options, ...(await natsPorts.choose(given.options, given.choosesNatsPort)) }
        : given.options;
    await checkOwnAddresses(options);
    const node = await new MemberProcess(options, { logger, notices, natsPorts }).start();
    // The node handles signals and errors from now on.
    process.off("SIGTERM", stopEarly).off("SIGINT", stopEarly);
    unwatch();
    await node.run();
  } catch (error) {
    refuse(error);
  }
}

function refuseStart(reason: unknown, logger: Logger): never {
  const error = reason instanceof Error ? reason : new Error(String(reason));
  logger.error(`cannot start: ${error.message}`, { code: (error as { code?: string }).code });
  process.exit(error instanceof StoredMemberError ? EXIT.dataDirectory : startExitCode(error));
}
