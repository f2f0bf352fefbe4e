import { globSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import ts from "typescript";

import { run } from "../harness/child-process";
import { QuorateCluster } from "../harness/quorate-cluster";
import { nodeExecutable } from "../harness/repository";
import { read, type Release } from "./releases";

/** The pages with programs. The builds of 0.1 have them in `docs/using`. */
const PAGES = [
  "README.md",
  "libs/client/README.md",
  "docs/using/*.md",
  "docs/tasks/clients/*.md",
  "docs/tasks/production.md",
];

const covered = new Set<string>();

/**
 * Writes the programs of a release's manual to files, unless another release has the same. A program begins with an import.
 *
 * @returns The paths of the files, and the number of all programs in the manual.
 */
export function examplesOf({ name, root }: Release): { readonly examples: string[]; readonly found: number } {
  const pages = globSync(PAGES, { cwd: root }).sort();
  const texts = pages.map((page) => [page, read(root, page)] as const);
  if (name === "4edbb2b1") texts.push(["programs.md", read(__dirname, "programs.md")]);
  let found = 0;
  const examples = texts.flatMap(([page, text]) =>
    [...text.matchAll(/^```ts\n(import .*?)^```$/gms)].flatMap(({ index, 1: program }) => {
      found += 1;
      if (covered.has(program!)) return [];
      covered.add(program!);
      const file = join(
        root,
        `${page.replaceAll("/", "-")}-line-${text.slice(0, index).split("\n").length}.mts`,
      );
      writeFileSync(file, program!);
      return [file];
    }),
  );
  return { examples, found };
}

/** Runs programs in their order against a new cluster of this build. @returns A line for each that fails. */
export async function failuresOf(examples: readonly string[]): Promise<string[]> {
  if (examples.length === 0) return [];
  await using cluster = await QuorateCluster.start({ members: 1 });
  const failures: string[] = [];
  // The page about production needs brokers of its own, so its program is only compiled.
  for (const file of examples.filter((path) => !path.includes("production.md"))) {
    const text = read(file, "").replaceAll("127.0.0.1:4222", new URL(cluster.brokerUrl).host);
    writeFileSync(`${file}.mjs`, ts.transpile(text, { target: ts.ScriptTarget.ESNext }));
    // Some programs leave their client open.
    const script = `import(${JSON.stringify(`${file}.mjs`)}).then(() => process.exit(0))`;
    const { exitCode, stderr } = await run(nodeExecutable, ["-e", script], { timeoutMs: 30_000 });
    if (exitCode !== 0) failures.push(`${basename(file)}: ${/^\w*Error.*/m.exec(stderr)?.[0] ?? stderr}`);
  }
  return failures;
}
