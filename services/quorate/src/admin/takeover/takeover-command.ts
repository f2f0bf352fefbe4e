import { constants, getPriority, setPriority } from "node:os";
import { printable } from "@quorate/base";
import { becomeUserOfEtcd, checkTakeover, parseMemberOptions, prepareTakeover } from "@quorate/member";
import { ConfigurationError, failure, InformationRequest, ok, warning, type Finding } from "@quorate/options";
import { Command } from "commander";
import { StoredMemberError } from "@quorate/member-directory";
import { CommandError, usageError } from "../../terminal/command-error";
import { parseRate } from "../../terminal/rate";
import { interruptible } from "../../terminal/interruption";
import { ProgressBar } from "../../terminal/progress-line";
import { exitCodeOf, parseFindingsFormat, renderFindings } from "../check/check-output";

const ETCD_OPTIONS_HELP =
  "It takes the flags, ETCD_* variables or --config-file of the etcd on this machine.";
/**
 * How much `takeover prepare` raises its nice value, so that the running etcd gets the CPU first. The
 * increment is small, because a member that starts meanwhile has to wait for this process, which would take
 * long on a busy machine.
 */
const NICE_INCREMENT = 5;
/** The flags of etcd that determine where its data are. */
const DATA_DIRECTORY_FLAGS = ["name", "data-dir", "wal-dir"];

interface DirectoryFlags {
  readonly dataDir?: string;
  readonly configFile?: string;
}

interface PrepareFlags extends DirectoryFlags {
  readonly rate?: string;
  readonly follow?: boolean;
  readonly hashKv?: boolean;
}

/**
 * Builds `quorate takeover`, which prepares the migration from a running etcd. The command's own options may
 * appear anywhere among etcd's flags.
 */
export function takeoverProgram(): Command {
  const program = new Command("takeover").description("prepare the migration from a running etcd");
  program
    .command("check")
    .summary("tell what a takeover would refuse, need and cost; changes nothing")
    .description(`Tells what a takeover would refuse, need and cost. Changes nothing. ${ETCD_OPTIONS_HELP}`)
    .option("-o, --output <format>", "table or json", "table")
    .action(runCheckCommand);
  program
    .command("prepare")
    .summary("convert the data while etcd runs, so that the switch takes seconds")
    .description(
      `Converts the data while etcd runs, or adds what is new since the last run. ${ETCD_OPTIONS_HELP}`,
    )
    .option(
      "--rate <bytes>",
      "how much of etcd's data is read per second, such as 500KiB or 100MiB; KB, MB and GB mean KiB, MiB and GiB here; 0: no limit (default: 32MiB, and less while etcd writes on a small machine)",
    )
    .option("--follow", "keep the prepared data current until etcd stops")
    .option(
      "--hash-kv",
      "compare with etcd's HashKV also above 256 MiB; etcd holds back writes while it hashes",
    )
    .action(runPrepareCommand);
  for (const command of program.commands)
    command
      .option("--data-dir <directory>", "as for etcd")
      .option("--config-file <file>", "as for etcd")
      .allowUnknownOption()
      .argument("[other flags of etcd...]");
  return program;
}

function toEtcdArgs(args: readonly string[], { dataDir, configFile }: DirectoryFlags): string[] {
  return [
    ...(dataDir === undefined ? [] : [`--data-dir=${dataDir}`]),
    ...(configFile === undefined ? [] : [`--config-file=${configFile}`]),
    ...args,
  ];
}

async function runCheckCommand(
  args: readonly string[],
  flags: DirectoryFlags & { readonly output: string },
): Promise<void> {
  const format = parseFindingsFormat(flags.output);
  const { parsed, isPartial: hasOnlyDirectoryFlags, findings } = parseFlagsLeniently(toEtcdArgs(args, flags));
  const takeoverFindings = parsed === undefined ? [] : await checkTakeover(parsed.options);
  const certificatesUncheckedWarning = warning("certificates", {
    text: "they were not checked",
    remedy: "Correct the flags first.",
  });
  const allFindings = [
    ...findings,
    ...takeoverFindings.map((finding) =>
      hasOnlyDirectoryFlags && finding.subject === certificatesUncheckedWarning.subject
        ? certificatesUncheckedWarning
        : finding,
    ),
  ];
  process.stdout.write(renderFindings(allFindings, format));
  process.exitCode = exitCodeOf(allFindings);
}

/**
 * Parses etcd's flags as a Quorate member would. Each flag that a member would reject becomes a finding. The
 * other checks then continue without the rejected flags, so that one run reports all problems.
 */
function parseFlagsLeniently(args: readonly string[]): {
  readonly parsed: ReturnType<typeof parseMemberOptions> | undefined;
  /**
   * True if the flags as a whole couldn't be parsed, so that `parsed` has only those that locate the data
   * directory.
   */
  readonly isPartial: boolean;
  readonly findings: readonly Finding[];
} {
  const rejectionMessages: string[] = [];
  const rejectedFlagSources = new Set<string>();
  const tryParse = (flagFilter: Parameters<typeof parseMemberOptions>[2], omitsMessages = false) =>
    withUsageErrors(() => {
      try {
        return parseMemberOptions(args, process.env, flagFilter);
      } catch (error) {
        if (!(error instanceof ConfigurationError)) throw error;
        if (!omitsMessages)
          for (const line of error.message.split("\n").slice(1)) rejectionMessages.push(line.trim());
        for (const { source } of error.problems) rejectedFlagSources.add(source);
        const unknownFlag = /unknown option '([^=']+)/.exec(error.message)?.[1];
        if (unknownFlag !== undefined) rejectedFlagSources.add(unknownFlag);
        return undefined;
      }
    });
  const isFlagNotRejected = ({ source, name }: { source: string; name: string }): boolean =>
    !rejectedFlagSources.has(source) && !rejectedFlagSources.has(`--${name}`);
  // The parser checks flag names first, then their values, and then their combination. So parse repeatedly,
  // each time without the flags rejected so far.
  let parsedOptions = tryParse(undefined);
  for (let rejectedCount = 0; parsedOptions === undefined && rejectedFlagSources.size > rejectedCount;) {
    rejectedCount = rejectedFlagSources.size;
    parsedOptions = tryParse(isFlagNotRejected);
  }
  const hasOnlyDirectoryFlags = parsedOptions === undefined;
  parsedOptions ??= tryParse(({ name }) => DATA_DIRECTORY_FLAGS.includes(name), true);
  const findings = [
    ...[...new Set(rejectionMessages)].map((text) =>
      failure("flags", { text: text.replace(/\.$/, ""), remedy: "A member doesn't start with this." }),
    ),
    ...(parsedOptions?.warnings ?? []).map((text) =>
      warning("flags", { text: text.replace(/\.$/, ""), remedy: "The member starts all the same." }),
    ),
  ];
  return {
    parsed: parsedOptions,
    isPartial: hasOnlyDirectoryFlags,
    findings: findings.length > 0 ? findings : [ok("flags", "all of them have their effect")],
  };
}

async function runPrepareCommand(args: readonly string[], flags: PrepareFlags): Promise<void> {
  const prepareSettings = {
    bytesPerSecond: flags.rate === undefined ? undefined : parseRate(flags.rate),
    follows: flags.follow === true,
    forcesHashCheck: flags.hashKv === true,
  };
  const { options } = withUsageErrors(() => parseMemberOptions(toEtcdArgs(args, flags), process.env));
  setPriority(Math.min(getPriority() + NICE_INCREMENT, constants.priority.PRIORITY_LOW));
  const progressBar = new ProgressBar(process.stderr);
  const print = (text: string): void => {
    progressBar.end();
    console.log(printable(text));
  };
  try {
    await becomeUserOfEtcd(options);
    process.exitCode = await interruptible(async (signal) => {
      const isComplete = await prepareTakeover(options, prepareSettings, {
        print,
        signal,
        progress: (label, fraction) => progressBar.show(label, fraction),
      });
      if (!isComplete)
        throw new CommandError(
          "The preparation was stopped before its end. The next run goes on from there.",
        );
      return 0;
    });
  } catch (error) {
    throw error instanceof StoredMemberError ? new CommandError(error.message) : error;
  } finally {
    progressBar.end();
  }
}

function withUsageErrors<T>(parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    if (error instanceof ConfigurationError) throw usageError(error.message.split("\n"));
    if (error instanceof InformationRequest) throw usageError(error.text.split("\n"));
    throw error;
  }
}
