import { hideQuotedCredentials } from "@quorate/base";
import type { Command } from "commander";
import { commandName } from "./terminal/command-name";

/** The replacements for etcdctl commands that `quorate` doesn't have. */
const REPLACEMENT_HINTS: Readonly<Record<string, string>> = {
  endpoint: "`quorate status` shows the member that answers, and `quorate member list` all members.",
  snapshot:
    "`quorate backup now --target DIR` saves everything, and `quorate restore --from DIR` restores it.",
  defrag: "Members free unused space by themselves.",
  "make-mirror": "`quorate export` and `quorate import` copy keys to another cluster.",
};
/** The commands among these that work with Quorate when they are run through etcdctl. */
const WORK_IN_ETCDCTL: readonly string[] = ["endpoint", "snapshot", "make-mirror"];

/**
 * Makes `program` and all its subcommands exit after a usage error, and name the `--help` that applies.
 *
 * @param exitCodeOf Takes the code of commander's error.
 */
export function explainUsageErrors(
  program: Command,
  path: string = commandName(),
  exitCodeOf: (code: string) => number = () => 2,
): void {
  program
    .exitOverride(({ exitCode, code }) => process.exit(exitCode === 0 ? 0 : exitCodeOf(code)))
    .configureOutput({ outputError: (text, write) => write(usageErrorText(hideQuotedCredentials(text))) })
    .showHelpAfterError(`See \`${path} --help\`.`);
  for (const command of program.commands)
    explainUsageErrors(command, `${path} ${command.name()}`, exitCodeOf);
}

/**
 * Rewrites an error message of commander in Quorate's style, and adds the replacement for an unknown etcdctl
 * command.
 */
export function usageErrorText(text: string): string {
  const [, first = "", rest = "", suggestion = ""] = /^error: (.)([^\n]*)\n?\(?([^)]*)/.exec(text) ?? [];
  const sentence = `Error: ${first.toUpperCase()}${rest.replace(/\.$/, "")}.`;
  const unknown = /^nknown command '([^']+)'/.exec(rest)?.[1] ?? "";
  const replacementHint = REPLACEMENT_HINTS[unknown]?.replaceAll("`quorate", `\`${commandName()}`);
  if (replacementHint === undefined) return `${[sentence, suggestion.trim()].join(" ").trim()}\n`;
  const etcdctlHint = WORK_IN_ETCDCTL.includes(unknown)
    ? ` \`etcdctl ${unknown}\` works with Quorate, too.`
    : "";
  return `${sentence} ${replacementHint}${etcdctlHint}\n`;
}
