import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";

import { TOPOLOGIES } from "../drill/table";
import { run, succeed } from "../harness/child-process";
import { nodeExecutable, repositoryRoot } from "../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../harness/temporary-directory";
import { MUTANTS } from "../mutants/all-mutants";

const STUBBED = [
  ...["node", "npm", "jest", "prettier", "oxlint", "eslint"].map((name) => `node_modules/.bin/${name}`),
  ...[".ci/install", ".ci/smoke-test", "tests/kubernetes/run.sh"],
];
const STUB = `#!/bin/sh
case "$*" in
  *--listTests*) echo "$(pwd -P)/tests/$QUORATE_TIER.spec.ts"; exit ;;
  *own-files*) exec '${nodeExecutable}' "$@" ;;
esac
echo "$(basename "$0") $QUORATE_TIER $*" >>calls.log
case "$*" in
  *simulate-lives*--report-only*) [ ! -e exit-code.log ] || { echo "failed: seed 7"; exit "$(cat exit-code.log)"; } ;;
esac`;
const ENTRIES = [
  ...["gate", "after-gate", "packaging", "portable", "processors", "memory"].map((tier) => `${tier}.spec.ts`),
  ...[
    "simulation/simulate.ts",
    "simulation/lifecycle/simulate-lives.ts",
    "simulation/backups/simulate-backups.ts",
    "mutants/run-mutants.ts",
    "drill/drill.ts",
  ],
].map((name) => `tests/${name}`);
const PREPARATION = ["install", "npm"];

// Goal: the stages of `.ci/run` leave nothing out. Method: the real script, in a repository whose programs
// only note their calls.
(process.platform === "linux" ? describe : describe.skip)("the stages of CI", () => {
  let directory: TemporaryDirectory;
  const path = (name: string): string => join(directory.path, name);

  beforeEach(async () => {
    directory = await temporaryDirectory("ci");
    cpSync(join(repositoryRoot, ".ci"), path(".ci"), { recursive: true });
    for (const program of [...STUBBED, ...ENTRIES]) {
      mkdirSync(dirname(path(program)), { recursive: true });
      writeFileSync(path(program), STUBBED.includes(program) ? STUB : "", { mode: 0o755 });
    }
    // With the lowest priority, the stubs would wait for the specs beside this one.
    writeFileSync(path("node_modules/.bin/setsid"), '#!/bin/sh\nshift 8\nexec node "$@"', { mode: 0o755 });
    writeFileSync(path(".gitignore"), "*.log\n");
    for (const words of ["init", "commit --allow-empty --no-gpg-sign -m first"])
      await succeed("git", [
        "-C",
        directory.path,
        "-c",
        "user.name=test",
        "-c",
        "user.email=test@example.com",
        ...words.split(" "),
      ]);
  });

  afterEach(() => directory[Symbol.asyncDispose]());

  /** Each of the `calls` has the program, its tier, and its arguments. */
  async function call(...flags: string[]) {
    writeFileSync(path("calls.log"), "");
    const environment = { PATH: `${path("node_modules/.bin")}:${process.env.PATH}`, QUORATE_TIER: "" };
    const finished = await run(path(".ci/run"), flags, { timeoutMs: 50_000, environment });
    const calls = readFileSync(path("calls.log"), "utf8")
      .split("\n")
      .slice(0, -1)
      .map((line) => line.split(" "));
    return { ...finished, calls, programs: calls.map(([program]) => program).sort() };
  }

  async function linesOf(script: string, args: readonly string[], tier = ""): Promise<string[]> {
    const environment = { QUORATE_TIER: tier, QUORATE_STEP: "" };
    return (await succeed(nodeExecutable, [join(repositoryRoot, script), ...args], environment))
      .trim()
      .split("\n");
  }

  it("run each spec, mutant and topology of the drill in exactly one part, and each part without the others", async () => {
    const parts = /Parts: (.*)/.exec((await call("--help")).stderr)![1]!.split(" ");
    const [specs, mutants, drilled]: [string[], string[], string[]] = [[], [], []];
    const listSpecs = async (tier: string, args: readonly string[]): Promise<void> => {
      const listed = await linesOf("node_modules/jest/bin/jest.js", ["--listTests", ...args], tier);
      specs.push(...listed.map((spec) => relative(repositoryRoot, spec)));
    };
    for (const part of parts) {
      rmSync(path(".git/ci"), { recursive: true, force: true });
      const { exitCode, calls, programs } = await call("--all", part);
      expect([part, exitCode, programs]).toEqual([part, 0, expect.arrayContaining(PREPARATION)]);
      for (const [program, tier = "", first = "", ...args] of calls)
        if (program === "jest") await listSpecs(tier, [first, ...args]);
        else if (first === "test") await listSpecs("quick", ["--config", "tests/jest.config.cjs"]);
        else if (args.includes("--topology")) drilled.push(...args.slice(args.indexOf("--topology") + 1));
        else if (first.endsWith("run-mutants.js"))
          mutants.push(...(await linesOf(first, ["--list", ...args])));
    }
    const files = [
      "ls-files",
      "--cached",
      "--others",
      "--exclude-standard",
      "*.spec.ts",
      ":!tests/kubernetes",
      ":!docs",
    ];
    const all = await succeed("git", ["-C", repositoryRoot, ...files]);
    expect(specs.sort()).toEqual(all.trim().split("\n").sort());
    expect(drilled).toEqual(TOPOLOGIES);
    expect(mutants.map((line) => line.split(":")[0]).sort()).toEqual(MUTANTS.map(({ name }) => name).sort());
  }, 600_000);

  it("repeat specs on the portable RocksDB in a part of their own", async () => {
    expect((await call("--all", "portable")).calls).toContainEqual(["npm", "", "run", "test:portable"]);
  });

  it("run all parts with --all, and fail if a simulation of new seeds is broken", async () => {
    writeFileSync(path("exit-code.log"), "1");
    const { exitCode, stdout } = await call("--all");
    expect([exitCode, stdout]).toEqual([1, expect.stringContaining("FAILED\nfailed: seed 7\n")]);
    expect((await call("--all", "gate", "drill-1", "memory")).programs).toEqual(PREPARATION);
  });

  it("run again only the cheap checks and the parts whose own files have changed", async () => {
    await call("--all");
    for (const name of ["NEWS.md", "tests/drill/drill.ts", "tests/memory.spec.ts"])
      writeFileSync(path(name), "// changed");
    const { exitCode, calls, programs } = await call("--all");
    expect(exitCode).toBe(0);
    const cheap = ["eslint", "npm", "oxlint", "prettier", "smoke-test"];
    expect(programs).toEqual([...PREPARATION, ...cheap, "jest", "node", "node"].sort());
    expect(calls.slice(-3).join(" ")).toMatch(/topology,members.*topology,witness.*jest,memory/);
  });

  it("pass if a new seed fails, and end each call with the way to repeat it", async () => {
    writeFileSync(path("exit-code.log"), "0");
    const [first, second] = [await call("--all", "simulation"), await call("--all", "simulation")];
    expect(second.programs).toEqual(PREPARATION);
    for (const { exitCode, stdout } of [first, second])
      expect([exitCode, stdout]).toEqual([
        0,
        expect.stringMatching(/FOUND.*\nfailed: seed 7\n\nAll is well.*\n$/),
      ]);
  });

  it.each(["--all specs", "gate", "--help --all"])("refuse %s", async (flags) => {
    expect(await call(...flags.split(" "))).toMatchObject({ exitCode: 2, calls: [] });
  });
});
