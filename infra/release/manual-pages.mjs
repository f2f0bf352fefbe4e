// A manual page for each command, from the descriptions that `--help` prints.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { EXAMPLES } from "../../services/quorate/dist/examples.js";
import { quorateProgram } from "../../services/quorate/dist/program.js";
import { VERSION } from "./version.mjs";

export async function manualPages(directory) {
  mkdirSync(directory, { recursive: true });
  const write = (command, names) => {
    const page = [...names, command.name()].join("-");
    writeFileSync(join(directory, `${page}.1`), manualPage(command, names));
    const commands = command.createHelp().visibleCommands(command);
    for (const inner of commands) if (inner.name() !== "help") write(inner, [...names, command.name()]);
  };
  write(quorateProgram({ listsServiceFlags: true }), []);
}

function manualPage(command, names) {
  const help = command.createHelp();
  const page = [...names, command.name()].join("-");
  const examples = EXAMPLES[[...names.slice(1), command.name()].join(" ")] ?? [];
  const section = (title, items) =>
    items.length === 0
      ? []
      : [`.SH ${title}`, ...items.flatMap(([term, text]) => [".TP", `.B ${roff(term)}`, roff(text)])];
  return [
    `.TH ${page.toUpperCase()} 1 "" "quorate ${VERSION}"`,
    ".SH NAME",
    `${page} \\- ${roff(help.commandDescription(command))}`,
    ".SH SYNOPSIS",
    `.B ${roff(help.commandUsage(command))}`,
    ...section(
      "ARGUMENTS",
      help.visibleArguments(command).map((one) => [help.argumentTerm(one), help.argumentDescription(one)]),
    ),
    ...section(
      "OPTIONS",
      help.visibleOptions(command).map((one) => [help.optionTerm(one), help.optionDescription(one)]),
    ),
    ...section(
      "COMMANDS",
      help.visibleCommands(command).map((one) => [help.subcommandTerm(one), help.subcommandDescription(one)]),
    ),
    ...(examples.length === 0 ? [] : [".SH EXAMPLES", ".nf", ...examples.map(roff), ".fi"]),
    "",
  ].join("\n");
}

/** Escapes what roff would read as a request, and hyphens, which it would replace. */
function roff(text) {
  return text
    .replaceAll("\\", "\\e")
    .replaceAll("-", "\\-")
    .replace(/^(?=[.'])/gm, "\\&");
}
