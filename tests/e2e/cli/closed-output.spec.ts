import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, existsSync, openSync } from "node:fs";
import { text } from "node:stream/consumers";
import { nodeExecutable, serviceMain } from "../../harness/repository";

describe("a command whose output nobody reads any more, as before `| head`", () => {
  it("ends without a word, with the exit code of SIGPIPE", async () => {
    const child = spawn(nodeExecutable, [serviceMain("quorate"), "completion", "bash"]);
    child.stdout.destroy();

    const [errors] = await Promise.all([text(child.stderr), once(child, "exit")]);

    expect({ errors, code: child.exitCode }).toEqual({ errors: "", code: 141 });
  }, 60_000);
});

(existsSync("/dev/full") ? describe : describe.skip)("a command whose output goes to a full disk", () => {
  it("says so in one line", () => {
    const full = openSync("/dev/full", "w");
    const { status, stderr } = spawnSync(nodeExecutable, [serviceMain("quorate"), "completion", "bash"], {
      stdio: ["ignore", full, "pipe"],
      encoding: "utf8",
    });
    closeSync(full);

    expect({ status, stderr }).toEqual({
      status: 1,
      stderr: "Error: Cannot write the output: the disk is full.\n",
    });
  });
});
