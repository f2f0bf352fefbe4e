import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { missingLines, stepsOf, WalkThroughShell, type Step } from "../../e2e/manual/walk-through";
import { findProgram } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { CLEAN_ENVIRONMENT } from "./local-member";

/** Blocks that the tests don't run, by the beginning of their first command. */
export const NOT_RUN: readonly { readonly command: string; readonly reason: string }[] = [
  { command: "npm start", reason: "it starts the cluster that runs here already" },
  { command: "npm test", reason: "it runs this test" },
  { command: "npm install --save-dev", reason: "the packages are here already" },
  { command: "quorate member --name m1", reason: "it is one of three machines" },
  ...(findProgram("etcdctl") === undefined
    ? [{ command: "etcdctl", reason: "etcdctl is not installed" }]
    : []),
  ...(findProgram("nats") === undefined
    ? [{ command: "nats ", reason: "the nats tool is not installed" }]
    : []),
];
/** The mark of commands that the reader must end. */
const ENDLESS = "# until Ctrl-C";

interface Project {
  /** Has the command `quorate` in `node_modules/.bin`. */
  readonly directory: string;
  /** Runs the TypeScript programs. */
  readonly node: string;
  readonly stepMs: number;
}

/**
 * Runs the shell blocks and programs of a page in one shell.
 *
 * @throws {Error} One fails, or doesn't print what the page shows.
 */
export async function runExamples(text: string, { directory, node, stepMs }: Project): Promise<void> {
  await using shell = new WalkThroughShell({
    directory,
    scratch: directory,
    environment: {
      PATH: `${join(directory, "node_modules/.bin")}:${CLEAN_ENVIRONMENT.PATH}`,
      // Keeps npx from searching the registry for a package of this name.
      npm_config_offline: "true",
    },
  });
  for (const step of stepsOf(withPrograms(withFiles(text)))) {
    if (NOT_RUN.some(({ command }) => step.title.startsWith(command))) continue;
    await (step.commands.includes(ENDLESS) ? runInBackground(step) : runToEnd(step));
  }

  /** Writes the files of a page: blocks that begin with a comment of nothing but a file's name. */
  function withFiles(page: string): string {
    return page.replaceAll(
      /^```[jt]s\n(\/\/ (\S+\.[jt]s)\n.*?)^```$/gms,
      (_block, text: string, name: string) => {
        writeFileSync(join(directory, name), text);
        return "";
      },
    );
  }

  /**
   * Replaces programs, which begin with an import, by shell blocks that run them. The system's Node may not
   * know TypeScript.
   */
  function withPrograms(page: string): string {
    let count = 0;
    return page.replaceAll(/^```ts\n(import .*?)^```$/gms, (_block, program: string) => {
      count += 1;
      writeFileSync(join(directory, `example-${count}.mts`), program);
      return `\`\`\`sh\n${node} example-${count}.mts\n\`\`\``;
    });
  }

  async function runToEnd(step: Step): Promise<void> {
    const output = await shell.run(step, stepMs);
    const missing = missingLines(step.expected ?? "", output);
    if (missing.length > 0)
      throw new Error(`"${step.title}" did not print\n${missing.join("\n")}\nbut\n${output}`);
  }

  /** Runs a command until it has printed the expected output. The shell ends it. */
  async function runInBackground(step: Step): Promise<void> {
    const output = join(directory, "endless.out");
    const commands = `{\n${step.commands}} > ${output} 2>&1 &\n`;
    await shell.run({ ...step, commands }, stepMs);
    await eventually(`"${step.title}" to print what the page shows`, { withinMs: stepMs }, () => {
      return missingLines(step.expected ?? "", readFileSync(output, "utf8")).length === 0;
    });
  }
}
