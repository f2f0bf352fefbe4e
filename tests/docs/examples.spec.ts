import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { runInNewContext } from "node:vm";
import ts from "typescript";

import { repositoryRoot } from "../harness/repository";

/** The recipes are programs of several files, and have a test of their own. */
const PAGES = ["README.md", "libs/client/README.md", "docs/{start,concepts,tasks,tasks/clients}/*.md"];

const OPTIONS: ts.CompilerOptions = {
  strict: true,
  noEmit: true,
  skipLibCheck: true,
  target: ts.ScriptTarget.ES2024,
  lib: ["lib.es2024.d.ts", "lib.esnext.disposable.d.ts"],
  module: ts.ModuleKind.NodeNext,
  types: ["node"],
  // The types of the last build, in place of those that only a release has.
  paths: { "@quorate/client": [join(repositoryRoot, "libs/client/dist/index.d.ts")] },
};

/**
 * Compiles programs as files of this directory.
 *
 * @returns One line for each mistake.
 */
function mistakesIn(programs: ReadonlyMap<string, string>): string[] {
  const pathOf = (name: string): string => join(repositoryRoot, "tests/docs", name);
  const sources = new Map([...programs].map(([name, text]) => [pathOf(name), text]));
  const host = ts.createCompilerHost(OPTIONS);
  const { fileExists, readFile, getSourceFile } = host;
  host.fileExists = (path) => sources.has(path) || fileExists(path);
  host.readFile = (path) => sources.get(path) ?? readFile(path);
  host.getSourceFile = (path, version, ...rest) => {
    const text = sources.get(path);
    return text === undefined
      ? getSourceFile(path, version, ...rest)
      : ts.createSourceFile(path, text, version);
  };
  const program = ts.createProgram([...sources.keys()], OPTIONS, host);
  return ts.getPreEmitDiagnostics(program).map(({ file, start = 0, messageText }) => {
    const line = (file?.getLineAndCharacterOfPosition(start).line ?? 0) + 1;
    return `${file?.fileName.slice(pathOf("").length)}:${line}: ${ts.flattenDiagnosticMessageText(messageText, "\n")}`;
  });
}

/** The programs of a page: TypeScript blocks that begin with an import. */
function programsOf(page: string): [string, string][] {
  const text = readFileSync(join(repositoryRoot, page), "utf8");
  return [...text.matchAll(/^```ts\n(import .*?)^```$/gms)].map(({ index, 1: program }) => {
    const line = text.slice(0, index).split("\n").length + 1;
    return [`${page.replaceAll("/", "-")}-line-${line}.mts`, program!];
  });
}

const WRONG = `import { QuorateClient } from "@quorate/client";
export const call = (client: QuorateClient) => client.put("key", 5);
`;

// That they also work is tested on a cluster, with the other examples.
describe("the TypeScript programs in the pages for users", () => {
  it("compile under `strict`, and a mistake would be found", () => {
    const programs = globSync(PAGES, { cwd: repositoryRoot }).flatMap(programsOf);
    expect(programs.length).toBeGreaterThan(5);
    const mistakes = mistakesIn(new Map([...programs, ["wrong.mts", WRONG]]));
    expect(mistakes).toEqual([expect.stringContaining("wrong.mts:2: Argument of type 'number'")]);
  }, 60_000);
});

it("the example of pagination over NATS reads every page at the revision of the first", async () => {
  const text = readFileSync(join(repositoryRoot, "docs/tasks/clients/nats.md"), "utf8");
  const example = /^## Pagination\n.*?^```ts\n(.*?)^```$/ms.exec(text)![1];
  const revisions: string[] = [];
  // A header has the store's current revision, whichever was read. Here a write follows each page.
  const call = (_method: string, { revision }: { revision: string }) => {
    const page = revisions.push(revision);
    return { header: { revision: `${10 + page}` }, kvs: [{ key: `jobs/${page}` }], more: page < 4 };
  };
  await runInNewContext(`(async () => { ${example} })()`, { call, console: { log: () => {} } });
  expect(revisions).toEqual(["0", "11", "11", "11"]);
});
