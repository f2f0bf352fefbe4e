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

/** Lets `program` and all commands below it end with 2 after wrong words, and say which `--help` has the right ones. */
export function explainUsageErrors(program: Command, path: string = commandName()): void {
  program
    .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2))
    .configureOutput({ outputError: (text, write) => write(usageErrorText(text)) })
    .showHelpAfterError(`See \`${path} --help\`.`);
  for (const command of program.commands) explainUsageErrors(command, `${path} ${command.name()}`);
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
