import { hideQuotedCredentials } from "@quorate/base";
import type { Command } from "commander";
import { commandName } from "./terminal/command-name";

/** What stands in for commands of etcdctl that don't exist here. */
const INSTEAD: Readonly<Record<string, string>> = {
  endpoint: "`quorate status` shows the member that answers, and `quorate member list` all members.",
  snapshot:
    "`quorate backup now --target DIR` saves everything, and `quorate restore --from DIR` restores it.",
  defrag: "Members free unused space by themselves.",
  "make-mirror": "`quorate export` and `quorate import` copy keys to another cluster.",
};
/** These work with Quorate when etcdctl calls them. */
const WORK_IN_ETCDCTL: readonly string[] = ["endpoint", "snapshot", "make-mirror"];

/**
 * Lets `program` and all commands below it end after wrong words, and say which `--help` has the right ones.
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

/** Turns a text of the library into one like ours, and adds what replaces an unknown command of etcdctl. */
export function usageErrorText(text: string): string {
  const [, first = "", rest = "", suggestion = ""] = /^error: (.)([^\n]*)\n?\(?([^)]*)/.exec(text) ?? [];
  const sentence = `Error: ${first.toUpperCase()}${rest.replace(/\.$/, "")}.`;
  const unknown = /^nknown command '([^']+)'/.exec(rest)?.[1] ?? "";
  const instead = INSTEAD[unknown]?.replaceAll("`quorate", `\`${commandName()}`);
  if (instead === undefined) return `${[sentence, suggestion.trim()].join(" ").trim()}\n`;
  const same = WORK_IN_ETCDCTL.includes(unknown) ? ` \`etcdctl ${unknown}\` works with Quorate, too.` : "";
  return `${sentence} ${instead}${same}\n`;
}
