import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { repositoryRoot as root } from "../harness/repository";
import { temporaryDirectory } from "../harness/temporary-directory";

/** Compiled, because it starts processes. */
const command = join(root, "tests/dist/mutants/run-mutants.js");

function run(...args: readonly string[]): { readonly status: number | null; readonly output: string } {
  const { status, stdout, stderr } = spawnSync(process.execPath, [command, ...args], {
    cwd: root,
    encoding: "utf8",
  });
  return { status, output: stdout + stderr };
}

describe("npm run mutants", () => {
  it("finds the spec that catches a planted bug", () => {
    const { status, output } = run("--specs", "--jobs", "2", "self-count-before-fsync", "read-by-timer");
    expect(output).toMatch(/\| self-count-before-fsync \|.*\| transcripts \|/);
    expect(output).toMatch(/\| read-by-timer \|.*\| transcripts \|/);
    expect(output).toContain("2 of 2 mutants were caught");
    expect(status).toBe(0);
  }, 120_000);

  it("finds the seed of the simulation that catches a planted bug", () => {
    const { status, output } = run(
      "--seeds",
      "5",
      "--jobs",
      "2",
      "wrong-header-revision",
      "read-without-index",
    );
    expect(output).toMatch(/\| wrong-header-revision \|.*\| simulation \|.*\| \d+ \|/);
    expect(output).toMatch(/\| read-without-index \|.*\| simulation \|.*\| \d+ \|/);
    expect(status).toBe(0);
  }, 120_000);

  it("leaves out the planted bugs that a file names as caught, and adds the others to it", async () => {
    await using directory = await temporaryDirectory("mutants");
    const caught = join(directory.path, "caught");
    writeFileSync(caught, "read-by-timer\n");
    const { status, output } = run("--specs", "--caught", caught, "self-count-before-fsync", "read-by-timer");
    expect(output).toContain("1 of 1 mutants were caught");
    expect(readFileSync(caught, "utf8")).toBe("read-by-timer\nself-count-before-fsync\n");
    expect(status).toBe(0);
  }, 120_000);

  it("reports an unknown name", () => {
    const { status, output } = run("no-such-bug");
    expect(output).toContain("there is no mutant no-such-bug");
    expect(status).toBe(2);
  });
});
