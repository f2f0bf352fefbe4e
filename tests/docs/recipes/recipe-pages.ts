import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { nodeExecutable, repositoryRoot } from "../../harness/repository";

/** A language that has a page of recipes. */
export interface RecipeLanguage {
  readonly name: string;
  /** Returns the command line for a program of the page. */
  readonly command: (program: string, ...args: string[]) => readonly string[];
  readonly environment: Readonly<Record<string, string>>;
}

const PAGES = "docs/tasks/clients/recipes";

/**
 * Writes all programs of `docs/tasks/clients/recipes/<page>.md` to `directory`, as they stand there except
 * for the address of the broker.
 */
function writePrograms(page: string, directory: string, brokerUrl: string): void {
  mkdirSync(directory);
  const text = readFileSync(join(repositoryRoot, PAGES, `${page}.md`), "utf8");
  for (const [, program = ""] of text.matchAll(/^```(?:ts|python)\n(.*?)^```$/gms)) {
    const name = /^(?:#|\/\/) (\S+)\n/.exec(program)?.[1];
    if (name === undefined) throw new Error(`A program in ${page}.md doesn't begin with its file name`);
    writeFileSync(join(directory, name), program.replaceAll("nats://127.0.0.1:4222", brokerUrl));
  }
}

export function typescript(directory: string, brokerUrl: string): RecipeLanguage {
  const programs = join(directory, "typescript");
  writePrograms("typescript", programs, brokerUrl);
  symlinkSync(join(repositoryRoot, "node_modules"), join(programs, "node_modules"));
  return {
    name: "typescript",
    command: (program, ...args) => [nodeExecutable, join(programs, `${program}.mts`), ...args],
    environment: {},
  };
}

/** `undefined` without a Python. Where nats-py is missing, a stand-in with the same calls takes its place. */
export function python(directory: string, brokerUrl: string): RecipeLanguage | undefined {
  const succeeds = (code: string): boolean =>
    spawnSync("python3", ["-c", code], { stdio: "ignore" }).status === 0;
  if (!succeeds("import sys; assert sys.version_info >= (3, 9)")) return undefined;
  const programs = join(directory, "python");
  writePrograms("python", programs, brokerUrl);
  const standIn: Record<string, string> = succeeds("import nats")
    ? {}
    : { PYTHONPATH: join(__dirname, "nats-stand-in") };
  return {
    name: "python",
    command: (program, ...args) => ["python3", join(programs, `${program}.py`), ...args],
    environment: { ...standIn, PYTHONDONTWRITEBYTECODE: "1" },
  };
}
