import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { run, succeed } from "../harness/child-process";
import { eventually } from "../harness/eventually";
import { nodeExecutable, repositoryRoot } from "../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../harness/temporary-directory";

const WAIT = { withinMs: 30_000 };

// Goal: the steps of `.ci/run` never leave out a check that has not passed on these files. Method: a small
// repository with its own steps.
(process.platform === "linux" ? describe : describe.skip)("the steps of CI", () => {
  let directory: TemporaryDirectory;
  const path = (name: string) => join(directory.path, name);

  beforeEach(async () => {
    directory = await temporaryDirectory("ci");
    mkdirSync(path(".ci"));
    writeFileSync(path(".gitignore"), "*.log\n");
    const git = ["-C", directory.path, "-c", "user.name=test", "-c", "user.email=test@example.com"];
    await succeed("git", [...git, "init", "--quiet"]);
    await succeed("git", [...git, "commit", "--quiet", "--allow-empty", "--no-gpg-sign", "-m", "first"]);
  });

  afterEach(() => directory[Symbol.asyncDispose]());

  /**
   * The command `work NAME` notes that it ran, and fails if the file `NAME.log` exists. `hang` leaves a
   * detached process.
   */
  function declareSteps(...steps: string[]) {
    const lines = [
      `set -euo pipefail; cd '${directory.path}'; source '${repositoryRoot}/.ci/steps.sh'; PARTS=(gate); read_arguments "$@"; begin_run`,
      'work() { echo "$1" >>ran.log; [[ ! -e $1.log ]]; }',
      "hang() { setsid -f bash -c 'echo $$ >pid.log; exec sleep 600' &>/dev/null; sleep 600; }",
    ];
    writeFileSync(path(".ci/run"), [...lines, ...steps, "end_run"].join("\n"));
  }

  async function call(...flags: string[]) {
    writeFileSync(path("ran.log"), "");
    const { exitCode, stdout } = await run("bash", [path(".ci/run"), ...flags], { timeoutMs: 50_000 });
    return { exitCode, stdout, ran: readFileSync(path("ran.log"), "utf8").split("\n").slice(0, -1) };
  }

  function hasEnded(pid: string) {
    return !existsSync(`/proc/${pid}`) || readFileSync(`/proc/${pid}/stat`, "utf8").includes(") Z ");
  }

  it("go on after a failed check, and --all then runs only the rest and names the earlier failure", async () => {
    declareSteps(
      "prepare a work a",
      "check b work b",
      "beside check c work c",
      "join_steps",
      "check d work d",
    );
    writeFileSync(path("c.log"), "");
    expect(await call("--all")).toMatchObject({ exitCode: 1, ran: ["a", "b", "c", "d"] });
    expect(await call("--all")).toMatchObject({ exitCode: 1, ran: ["a", "c"] });
    rmSync(path("c.log"));
    const { stdout, ...last } = await call("--all");
    expect(last).toEqual({ exitCode: 0, ran: ["a", "c"] });
    expect(stdout).toMatch(/Failed in an earlier call.*\nThe step "c" failed with exit code 1/);
  });

  it("all run in each gate, whose failure takes an earlier success back", async () => {
    declareSteps("check a work a", "check b work b");
    expect(await call()).toMatchObject({ exitCode: 0, ran: ["a", "b"] });
    writeFileSync(path("b.log"), "");
    expect(await call()).toMatchObject({ exitCode: 1, ran: ["a", "b"] });
    expect(await call("--all")).toMatchObject({ exitCode: 1, ran: ["b"] });
    rmSync(path("b.log"));
    expect((await call()).stdout).toContain("Failed in an earlier call");
  });

  it("fail if a step in the background is killed before it can note anything", async () => {
    declareSteps("die() { kill -KILL $BASHPID; }", "beside check a die", "check b work b");
    const { stdout, ...result } = await call();
    expect(result).toEqual({ exitCode: 1, ran: ["b"] });
    expect(stdout).toContain("Steps that have not passed\na\n");
  });

  it("let an installation end before a failed build ends the run", async () => {
    declareSteps(
      "beside prepare a work a",
      "wait",
      "prepare b work b",
      "end_after_failure",
      "check c work c",
    );
    writeFileSync(path("a.log"), "");
    expect(await call()).toMatchObject({ exitCode: 1, ran: ["a", "b"] });
  });

  it("all run again after a change that is not committed", async () => {
    declareSteps("check a work a");
    await call("--all");
    writeFileSync(path("new.ts"), "");
    expect(await call("--all")).toMatchObject({ exitCode: 0, ran: ["a"] });
  });

  describe("with files of their own", () => {
    const FILES = {
      "libs/a/src/a.ts": "",
      "libs/a/src/a.spec.ts": "",
      "package-lock.json": "",
      "tests/harness/unused.ts": "",
      "tests/one/one.spec.ts": 'import "../shared/load";\n// See NEWS.md.\nread("infra/README.md");',
      "tests/one/other.spec.ts": "",
      "tests/one/global-setup.ts": "",
      "tests/shared/load.ts": 'start("tests/dist/shared/child.js");',
      "tests/shared/child.ts": "",
      "tests/shared/unused.ts": "",
      "tests/shared/data.json": "",
      "tests/two/two.ts": 'read(join(root, "docs", page));',
      "tests/mutants/mutant-runner.ts": "",
      "infra/README.md": "",
      "docs/page.md": "",
      "NEWS.md": "",
    };
    const ALL = ["one", "two", "mutants"];

    beforeEach(() => {
      for (const [name, text] of Object.entries(FILES)) {
        mkdirSync(dirname(path(name)), { recursive: true });
        writeFileSync(path(name), text);
      }
    });

    it.each([
      ["libs/a/src/a.ts", ALL],
      ["package-lock.json", ALL],
      [".ci/run", ALL],
      ["tests/harness/unused.ts", ALL],
      ["tests/shared/data.json", ALL],
      ["tests/one/one.spec.ts", ["one"]],
      ["tests/one/global-setup.ts", ["one"]],
      ["tests/shared/load.ts", ["one"]],
      ["tests/shared/child.ts", ["one"]],
      ["infra/README.md", ["one"]],
      ["docs/page.md", ["two"]],
      ["libs/a/src/a.spec.ts", ["mutants"]],
      ["tests/one/other.spec.ts", []],
      ["tests/shared/unused.ts", []],
      ["NEWS.md", []],
    ])("run again after a change of %s only if they use it: %j", async (file, ran) => {
      declareSteps(
        "steps_use tests/one/one.spec.ts; check one work one",
        "steps_use tests/two; beside check two work two; join_steps",
        "steps_use tests/mutants/mutant-runner.ts; check mutants work mutants",
      );
      expect(await call("--all")).toMatchObject({ exitCode: 0, ran: ALL });
      appendFileSync(path(file), "\n");
      expect(await call("--all")).toMatchObject({ exitCode: 0, ran });
    });

    it("stay passed if a file changes during a later call, which leaves them out", async () => {
      const one = "steps_use tests/one; check one work one";
      declareSteps(one, "steps_use", "[[ ! -e change.log ]] || check b touch NEW.md");
      await call("--all");
      writeFileSync(path("change.log"), "");
      expect(await call("--all")).toMatchObject({ exitCode: 1, ran: [] });
      rmSync(path("change.log"));
      expect(await call("--all")).toMatchObject({ exitCode: 0, ran: [] });
    });

    it("fail if an entry doesn't exist", async () => {
      declareSteps("steps_use tests/renamed.ts", "check a work a");
      expect(await call("--all")).toMatchObject({ exitCode: 1, ran: [] });
    });
  });

  it.each([
    ["is added", "touch new.ts", "new.ts"],
    ["is changed and changed back", "touch -d tomorrow .gitignore", ".gitignore"],
  ])("count for nothing if a file %s meanwhile", async (_, change, file) => {
    declareSteps("check a work a", `check b ${change}`);
    const { exitCode, stdout } = await call("--all");
    expect(stdout).toContain(`changed meanwhile\n${file}\n`);
    expect(exitCode).toBe(1);
    rmSync(path("new.ts"), { force: true });
    expect(await call("--all")).toMatchObject({ ran: ["a"] });
  });

  it("count for nothing if a file has changed since a killed run began", async () => {
    declareSteps("check a work a", "touch -d tomorrow .gitignore", "kill -KILL $$");
    await call("--all");
    expect(await call("--all")).toMatchObject({ ran: ["a"] });
  });

  it("end at Ctrl-C, also if the running step goes on", async () => {
    declareSteps(`check a bash -c 'kill -INT $PPID'`, "check b work b");
    const { stdout, ...result } = await call();
    expect(result).toEqual({ exitCode: 1, ran: [] });
    expect(stdout).toContain("The run was interrupted");
  });

  it.each([
    ["require a work a", "check b work b"],
    ["beside require a work a", "check long sleep 600"],
  ])("end at once if a cheap one fails: %s", async (...steps) => {
    declareSteps(...steps, "check c work c");
    writeFileSync(path("a.log"), "");
    const { stdout, exitCode, ran } = await call();
    expect(exitCode).not.toBe(0);
    expect(ran).toEqual(["a"]);
    expect(stdout).toMatch(/FAILED\nThe step "a" failed with exit code 1.\n$/);
  });

  it.each(["SIGTERM", "SIGKILL"] as const)("go on after %s, and leave no process", async (signal) => {
    declareSteps("check a work a", "[[ -e pid.log ]] || check b hang", "check c work c");
    const first = spawn("bash", [path(".ci/run"), "--all"], { stdio: "ignore" });
    const pid = await eventually("the detached process", WAIT, () => {
      return /^(\d+)\n/.exec(readFileSync(path("pid.log"), "utf8"))?.[1];
    });
    expect(await call("--all")).toMatchObject({ exitCode: 2, ran: [] });
    expect(hasEnded(pid)).toBe(false);
    first.kill(signal);
    await once(first, "exit");
    expect(hasEnded(pid)).toBe(signal === "SIGTERM");

    expect(await call("--all")).toMatchObject({ exitCode: 0, ran: ["c"] });
    expect(hasEnded(pid)).toBe(true);
  });

  it("run only the specs that have not passed, and print their times", async () => {
    const [first, second] = [
      "tests/consistency/checkers/effort.spec.ts",
      "tests/consistency/checkers/leases.spec.ts",
    ];
    const jest = `QUORATE_TIER=quick '${nodeExecutable}' node_modules/jest/bin/jest.js --config tests/jest.config.cjs --runInBand`;
    declareSteps(
      `specs() { (cd '${repositoryRoot}' && ${jest} $(<"$OLDPWD/specs.log") 2>&1) && work end; }`,
      "check specs specs",
    );
    writeFileSync(path("end.log"), "");
    const passedWith = async (specs: string) => {
      writeFileSync(path("specs.log"), specs);
      const { stdout, ran } = await call("--all");
      expect(ran).toEqual(["end"]);
      expect(stdout.split("twenty slowest specs")[1]).toMatch(new RegExp(`\\d+  ${first}`));
      return Array.from(stdout.matchAll(/PASS.* (\S+\.spec\.ts)/g), ([, spec]) => spec);
    };
    expect(await passedWith(first)).toEqual([first]);
    expect(await passedWith(`${first} ${second}`)).toEqual([second]);
    expect(await passedWith(`${first} ${second}`)).toEqual([]);
  });

  it("refuse an unknown flag", async () => {
    declareSteps("check a work a");
    expect(await call("--al")).toMatchObject({ exitCode: 2, ran: [] });
  });
});
