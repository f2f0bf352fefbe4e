import { join } from "node:path";

import { run } from "../harness/child-process";
import { earlierTests, firstCommit, hasCommit } from "../harness/earlier-build";
import { nodeExecutable } from "../harness/repository";
import { temporaryFolder } from "../harness/temporary-folder";

const TIMEOUT_MS = 600_000;
/** Calls, elections and watches, also while a leader is killed. */
const FILES = ["tests/e2e/kv.spec.ts", "tests/e2e/recipes.spec.ts"];
const TITLES = "through the client library|tell observers";
const commit = process.env.QUORATE_EARLIER_COMMIT ?? firstCommit;

// Applications keep their library when a cluster is upgraded.
(hasCommit(commit) ? describe : describe.skip)("the client library of an earlier release", () => {
  it(
    "passes its own tests against a cluster of this build",
    async () => {
      await using folder = await temporaryFolder("earlier-client");
      const workspace = join(folder.path, "workspace");
      await earlierTests(commit, workspace);
      const given = process.env.QUORATE_EARLIER_TESTS?.split(" ");
      const files = (given ?? FILES).map((file) => join(workspace, file));
      const titles = given === undefined ? ["--testNamePattern", TITLES] : [];
      const jest = join(workspace, "node_modules/jest/bin/jest.js");
      const config = join(workspace, "tests/jest.config.cjs");
      const args = [jest, "--config", config, "--runInBand", ...titles, "--runTestsByPath", ...files];
      const { exitCode, stderr } = await run(nodeExecutable, args, { timeoutMs: TIMEOUT_MS });
      expect({ exitCode, output: exitCode === 0 ? "" : stderr }).toEqual({ exitCode: 0, output: "" });
      expect(stderr).toMatch(/Tests: .*[1-9]\d* passed/);
    },
    TIMEOUT_MS,
  );
});
