import { globSync } from "node:fs";
import { symlink } from "node:fs/promises";
import { join } from "node:path";
import { build, type OnResolveArgs, type OnResolveResult } from "esbuild";

import { succeed } from "../../harness/child-process";
import { nodeExecutable, repositoryRoot } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { read } from "./release";

const codeIn = (text = ""): string[] => [...text.matchAll(/`([^`]+)`/g)].map(([, code]) => code!);

/** The names in a row of each generated page. A test keeps today's pages equal to the code. */
const PAGES: Readonly<Record<string, (cells: string[], heading: string) => string[]>> = {
  "api.md": (cells) => codeIn(cells.join(" ")),
  // The page says that a second name in a cell is an alias.
  "options.md": (cells, program) =>
    cells.slice(0, 2).flatMap((cell) =>
      codeIn(cell)
        .slice(0, 1)
        .map((name) => `${program} ${name}`),
    ),
  "etcd-flags.md": ([flag, here]) => (here === "refused" ? [] : codeIn(flag)),
  "metrics.md": ([name, type, , labels]) =>
    codeIn(name).flatMap((metric) => [type, ...codeIn(labels)].map((part) => `${metric} ${part}`)),
};

/** The operations, routes, subjects, flags, variables, metrics and labels in the reference of a workspace. */
export function namesInReference(root: string): string[] {
  return Object.entries(PAGES).flatMap(([page, namesIn]) =>
    read(root, `docs/reference/${page}`)
      .split(/^## /m)
      .flatMap((section) => {
        const [heading, ...lines] = section.split("\n");
        const rows = lines.map((line) => line.split(/\s*(?<!\\)\|\s*/).slice(1));
        return rows.flatMap((cells) => namesIn(cells, heading!)).map((name) => `${page}: ${name}`);
      }),
  );
}

/**
 * Starts the command line, which prints its commands and flags in place of parsing. Hidden ones count too.
 */
const PRINT_COMMANDS = `
const namesOf = (command, above) => [command.name(), ...command.aliases()].flatMap((name) => [
  above + name,
  ...command.options.flatMap(({ short, long }) => [short, long]).filter(Boolean).map((flag) => above + name + " " + flag),
  ...command.commands.flatMap((below) => namesOf(below, above + name + " ")),
]);
require("commander").Command.prototype.parseAsync = async function () { console.log(namesOf(this, "").join("\\n")); };
require("./services/quorate/src/main.ts");`;

/** The commands of `quorate` in a workspace, and the flags of each. No generated page has them. */
export async function commandsOf(root: string): Promise<string[]> {
  await using directory = await temporaryDirectory("commands");
  const outfile = join(directory.path, "commands.cjs");
  await symlink(join(repositoryRoot, "node_modules"), join(directory.path, "node_modules"));
  const sourceOf = (path: string) => {
    const [name, entry = "index"] = path.split("/");
    return globSync(join(root, "*", name!, `src/${entry}.ts`))[0];
  };
  const resolve = ({ path }: OnResolveArgs): OnResolveResult => {
    if (path.startsWith("@quorate/"))
      return { path: sourceOf(path.slice("@quorate/".length))!, sideEffects: false };
    return { external: true };
  };
  await build({
    stdin: { contents: PRINT_COMMANDS, resolveDir: root },
    outfile,
    bundle: true,
    platform: "node",
    logLevel: "silent",
    plugins: [{ name: "sources", setup: ({ onResolve }) => onResolve({ filter: /^[^.]/ }, resolve) }],
  });
  // An unknown word makes the program load all its commands.
  return (await succeed(nodeExecutable, [outfile, "unknown"])).trim().split("\n");
}
