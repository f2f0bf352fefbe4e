import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { nodeExecutable, serviceMain } from "../harness/repository";

describe("a command whose output nobody reads any more, as before `| head`", () => {
  it("ends without a word, with the exit code of SIGPIPE", async () => {
    const child = spawn(nodeExecutable, [serviceMain("quorate"), "completion", "bash"]);
    child.stdout.destroy();

    const [errors] = await Promise.all([text(child.stderr), once(child, "exit")]);

    expect({ errors, code: child.exitCode }).toEqual({ errors: "", code: 141 });
  }, 60_000);
});
