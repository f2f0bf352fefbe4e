import { hideQuotedCredentials } from "@quorate/base";
import type { Command } from "commander";
import { commandName } from "./terminal/command-name";

/** For each etcdctl command that `quorate` doesn't have, a hint on what to use instead. */
const REPLACEMENT_HINTS: Readonly<Record<string, string>> = {
  endpoint: "`quorate status` shows the member that answers, and `quorate member list` all members.",
  snapshot:
    "`quorate backup now --target DIR` saves everything, and `quorate restore --from DIR` restores it.",
  defrag: "Members free unused space by themselves.",
  "make-mirror": "`quorate export` and `quorate import` copy keys to another cluster.",
};
/**
 * The etcdctl commands that `quorate` lacks, but that the `etcdctl` program can run against a Quorate
 * cluster.
 */
const COMMANDS_WORKING_VIA_ETCDCTL: readonly string[] = ["endpoint", "snapshot", "make-mirror"];

/**
 * Makes `program` and all its subcommands exit after a usage error, and print which `--help` to read.
 *
 * @param toExitCode Maps commander's error code to the exit code of the process.
 */
export function explainUsageErrors(
  program: Command,
  commandPath: string = commandName(),
  toExitCode: (code: string) => number = () => 2,
): void {
  program
    .exitOverride(({ exitCode, code }) => process.exit(exitCode === 0 ? 0 : toExitCode(code)))
    .configureOutput({ outputError: (text, write) => write(usageErrorText(hideQuotedCredentials(text))) })
    .showHelpAfterError(`See \`${commandPath} --help\`.`);
  for (const command of program.commands)
    explainUsageErrors(command, `${commandPath} ${command.name()}`, toExitCode);
}

/**
 * Rewrites an error message of the argument parser (commander) in Quorate's style. If the user has typed an
 * etcdctl command that `quorate` lacks, adds a hint on what to use instead.
 */
export function usageErrorText(text: string): string {
  const [, firstLetter = "", restOfMessage = "", suggestion = ""] =
    /^error: (.)([^\n]*)\n?\(?([^)]*)/.exec(text) ?? [];
  const sentence = `Error: ${firstLetter.toUpperCase()}${restOfMessage.replace(/\.$/, "")}.`;
  const unknownCommand = /^nknown command '([^']+)'/.exec(restOfMessage)?.[1] ?? "";
  const replacementHint = REPLACEMENT_HINTS[unknownCommand]?.replaceAll("`quorate", `\`${commandName()}`);
  if (replacementHint === undefined) return `${[sentence, suggestion.trim()].join(" ").trim()}\n`;
  const etcdctlHint = COMMANDS_WORKING_VIA_ETCDCTL.includes(unknownCommand)
    ? ` \`etcdctl ${unknownCommand}\` works with Quorate, too.`
    : "";
  return `${sentence} ${replacementHint}${etcdctlHint}\n`;
}
