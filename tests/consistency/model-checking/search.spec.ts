import { spawnSync } from "node:child_process";
import { repositoryRoot } from "../../harness/repository";
import { BROKEN_ASSUMPTIONS, CASES } from "./cases";

function search(name: string): string {
  const hooks = [
    "./tests/dist/mutants/load-source.js",
    "./tests/dist/consistency/model-checking/open-fields.js",
  ].flatMap((file) => ["--require", file]);
  const options = { cwd: repositoryRoot, encoding: "utf8", timeout: 500_000 } as const;
  const { stdout, stderr } = spawnSync(
    process.execPath,
    [...hooks, "tests/consistency/model-checking/search.ts", name],
    options,
  );
  return stdout + stderr;
}

describe("the search of all states", () => {
  it.each(Object.keys(CASES))("finds no broken rule: %s", (name) => {
    expect(search(name)).toMatch(/: all rules hold in \d{4,} states\n$/);
  });

  it.each(Object.keys(BROKEN_ASSUMPTIONS))("finds a broken rule: %s", (name) => {
    expect(search(name)).toMatch(/^[\w-]+: .*\n {2}n\d /);
  });
});
