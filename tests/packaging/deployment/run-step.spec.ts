import { spawn } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

import { CapturedOutput, isRunning } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { nodeExecutable, repositoryRoot } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

const MODULE = pathToFileURL(join(repositoryRoot, "infra/scripts/run-step.mjs")).href;
const WITHIN_MS = 30_000;

/** Like npm: it ignores the first signal, and a process that it has started outlives it. */
const STUBBORN = 'trap "" TERM; sleep 600 & echo "$$ $!" > "$0.part"; mv "$0.part" "$0"; wait; sleep 600';

describe("a step of npm start", () => {
  it.each(["SIGINT", "SIGTERM"] as const)("leaves no process behind after %s", async (signal) => {
    await using directory = await temporaryDirectory("step");
    const file = join(directory.path, "pids");
    const program = `
      import { runStep } from ${JSON.stringify(MODULE)};
      await runStep("Installing", "sh", ["-c", ${JSON.stringify(STUBBORN)}, ${JSON.stringify(file)}], { stdio: "ignore" });
      console.log("not reached");`;
    const step = spawn(nodeExecutable, ["--input-type=module", "--eval", program]);
    const output = new CapturedOutput(step);
    const ended = new Promise((resolve) => step.once("close", resolve));
    await eventually("the step to run", { withinMs: WITHIN_MS }, () => existsSync(file));
    const pids = readFileSync(file, "utf8").trim().split(" ").map(Number);
    expect(pids.map(isRunning)).toEqual([true, true]);

    step.kill(signal);
    expect(await ended).toBe(signal === "SIGINT" ? 130 : 143);
    await eventually("its processes to end", { withinMs: WITHIN_MS }, () => !pids.some(isRunning));
    expect(output.stdout).toBe("");
    expect(output.stderr).toContain("Interrupted. The next start does this step again.");
  });
});
