import { globSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import ts from "typescript";

import { run } from "../../harness/child-process";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable } from "../../harness/repository";
import { read } from "./release";

/** The pages with programs. */
const PAGES = ["README.md", "libs/client/README.md", "docs/tasks/clients/*.md", "docs/tasks/production.md"];

/**
 * Writes the programs of a release's manual to files, and returns their paths. A program begins with an
 * import.
 */
export function examplesOf(root: string): string[] {
  return globSync(PAGES, { cwd: root })
    .sort()
    .flatMap((page) => {
      const text = read(root, page);
      return [...text.matchAll(/^```ts\n(import .*?)^```$/gms)].map(({ index, 1: program }) => {
        const line = text.slice(0, index).split("\n").length;
        const file = join(root, `${page.replaceAll("/", "-")}-line-${line}.mts`);
        writeFileSync(file, program!);
        return file;
      });
    });
}

/**
 * Runs programs in their order against a new cluster of this build.
 *
 * @returns A line for each that fails.
 */
export async function failuresOf(examples: readonly string[]): Promise<string[]> {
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
