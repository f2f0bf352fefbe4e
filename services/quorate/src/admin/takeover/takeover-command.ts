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

const SAME_OPTIONS = "It takes the flags, ETCD_* variables or --config-file of the etcd on this machine.";
/**
 * How much the preparation lowers its CPU priority, so that etcd comes first. With an even lower priority, a
 * starting member would wait for this process on a busy machine.
 */
const NICENESS = 5;
const DIRECTORY_FLAGS = ["name", "data-dir", "wal-dir"];

interface DirectoryFlags {
  readonly dataDir?: string;
  readonly configFile?: string;
}

interface PrepareFlags extends DirectoryFlags {
  readonly rate?: string;
  readonly follow?: boolean;
  readonly hashKv?: boolean;
}

/** Builds `quorate takeover`. Its own options may appear anywhere among those of etcd. */
export function takeoverProgram(): Command {
  const program = new Command("takeover").description("prepare the migration from a running etcd");
  program
    .command("check")
    .summary("tell what a takeover would refuse, need and cost; changes nothing")
    .description(`Tells what a takeover would refuse, need and cost. Changes nothing. ${SAME_OPTIONS}`)
    .option("-o, --output <format>", "table or json", "table")
    .action(check);
  program
    .command("prepare")
    .summary("convert the data while etcd runs, so that the switch takes seconds")
    .description(`Converts the data while etcd runs, or adds what is new since the last run. ${SAME_OPTIONS}`)
    .option(
      "--rate <bytes>",
      "how much of etcd's data is read per second, such as 500KiB or 100MiB; KB, MB and GB mean KiB, MiB and GiB here; 0: no limit (default: 32MiB, and less while etcd writes on a small machine)",
    )
    .option("--follow", "keep the prepared data current until etcd stops")
    .option(
      "--hash-kv",
      "compare with etcd's HashKV also above 256 MiB; etcd holds back writes while it hashes",
    )
    .action(prepare);
  for (const command of program.commands)
    command
      .option("--data-dir <directory>", "as for etcd")
      .option("--config-file <file>", "as for etcd")
      .allowUnknownOption()
      .argument("[other flags of etcd...]");
  return program;
}

function flagsOfEtcd(args: readonly string[], { dataDir, configFile }: DirectoryFlags): string[] {
  return [
    ...(dataDir === undefined ? [] : [`--data-dir=${dataDir}`]),
    ...(configFile === undefined ? [] : [`--config-file=${configFile}`]),
    ...args,
  ];
}

async function check(
  args: readonly string[],
  flags: DirectoryFlags & { readonly output: string },
): Promise<void> {
  const format = parseFindingsFormat(flags.output);
  const { parsed, isPartial, findings } = optionsToCheck(flagsOfEtcd(args, flags));
  const checked = parsed === undefined ? [] : await checkTakeover(parsed.options);
  const unchecked = warning("certificates", {
    text: "they were not checked",
    remedy: "Correct the flags first.",
  });
  const all = [
    ...findings,
    ...checked.map((finding) => (isPartial && finding.subject === unchecked.subject ? unchecked : finding)),
  ];
  process.stdout.write(renderFindings(all, format));
  process.exitCode = exitCodeOf(all);
}

/**
 * Parses etcd's flags as a member would. Flags that a member rejects become findings. The other checks then
 * continue without them, so that one run reports everything.
 */
function optionsToCheck(args: readonly string[]): {
  readonly parsed: ReturnType<typeof parseMemberOptions> | undefined;
  /** True if only the flags that name the data directory could be used. */
  readonly isPartial: boolean;
  readonly findings: readonly Finding[];
} {
  const refused: string[] = [];
  const rejectedSources = new Set<string>();
  const tryParse = (includesFlag: Parameters<typeof parseMemberOptions>[2], isQuiet = false) =>
    withUsageErrors(() => {
      try {
        return parseMemberOptions(args, process.env, includesFlag);
      } catch (error) {
        if (!(error instanceof ConfigurationError)) throw error;
        if (!isQuiet) for (const line of error.message.split("\n").slice(1)) refused.push(line.trim());
        for (const { source } of error.problems) rejectedSources.add(source);
        const unknown = /unknown option '([^=']+)/.exec(error.message)?.[1];
        if (unknown !== undefined) rejectedSources.add(unknown);
        return undefined;
      }
    });
  const isAccepted = ({ source, name }: { source: string; name: string }): boolean =>
    !rejectedSources.has(source) && !rejectedSources.has(`--${name}`);
  // The parser checks flag names first, then their values, and then their combination. So parse repeatedly,
  // each time without the flags rejected so far.
  let parsed = tryParse(undefined);
  for (let rejectedCount = 0; parsed === undefined && rejectedSources.size > rejectedCount;) {
    rejectedCount = rejectedSources.size;
    parsed = tryParse(isAccepted);
  }
  const isPartial = parsed === undefined;
  parsed ??= tryParse(({ name }) => DIRECTORY_FLAGS.includes(name), true);
  const findings = [
    ...[...new Set(refused)].map((text) =>
      failure("flags", { text: text.replace(/\.$/, ""), remedy: "A member doesn't start with this." }),
    ),
    ...(parsed?.warnings ?? []).map((text) =>
      warning("flags", { text: text.replace(/\.$/, ""), remedy: "The member starts all the same." }),
    ),
  ];
  return {
    parsed,
    isPartial,
    findings: findings.length > 0 ? findings : [ok("flags", "all of them have their effect")],
  };
}

async function prepare(args: readonly string[], flags: PrepareFlags): Promise<void> {
  const settings = {
    bytesPerSecond: flags.rate === undefined ? undefined : parseRate(flags.rate),
    follows: flags.follow === true,
    forcesHashCheck: flags.hashKv === true,
  };
  const { options } = withUsageErrors(() => parseMemberOptions(flagsOfEtcd(args, flags), process.env));
  setPriority(Math.min(getPriority() + NICENESS, constants.priority.PRIORITY_LOW));
  const bar = new ProgressBar(process.stderr);
  const print = (text: string): void => {
    bar.end();
    console.log(printable(text));
  };
  try {
    await becomeUserOfEtcd(options);
    process.exitCode = await interruptible(async (signal) => {
      const isComplete = await prepareTakeover(options, settings, {
        print,
        signal,
        progress: (label, fraction) => bar.show(label, fraction),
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
    bar.end();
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
