import { spawn } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";

import {
  inheritedEnvironment,
  CapturedOutput,
  killAndWait,
  run,
  type ProcessResult,
} from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { freePorts } from "../../harness/ports";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

const WITHIN_MS = 30_000;

function quorate(...args: readonly string[]): Promise<ProcessResult> {
  return run(nodeExecutable, [serviceMain("quorate"), ...args], { timeoutMs: WITHIN_MS });
}

describe("a command that fails", () => {
  it("says why the cluster does not answer, and what to do", async () => {
    await using cluster = await QuorateCluster.start({ members: 3 });
    const at = ["--timeout", "1", "--nats-url", cluster.brokerUrl];
    const wrong = await quorate("get", "a", "--cluster", "wrong", ...at);
    expect(wrong).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining(`These clusters do: ${cluster.name}. Choose one with --cluster.`),
    });

    await cluster.control("kill", "n2");
    await cluster.control("kill", "n3");
    const own = ["--cluster", cluster.name, ...at];
    const noMajority = "has no leader, because a majority of its voters doesn't run";
    expect(await quorate("get", "a", ...own)).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining(noMajority),
    });
    await eventually("the status to say so, too", { withinMs: WITHIN_MS }, async () => {
      const { exitCode, stdout, stderr } = await quorate("status", ...own);
      return exitCode === 0 && /^leader +none$/m.test(stdout) && stderr.includes(noMajority);
    });
  }, 120_000);

  it("doesn't say that nothing listens at an address that closes the connection", async () => {
    const [port] = await freePorts(1);
    await using server = createServer((socket) => socket.end());
    await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve));
    expect(await quorate("get", "a", "--nats-url", `nats://127.0.0.1:${port}`)).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining("handshake_first"),
    });
  }, 60_000);

  it("says what is wrong, why, and what to do", async () => {
    await using directory = await temporaryDirectory("messages");
    const [port] = await freePorts(1);
    const nowhere = join(directory.path, "typo");
    const rows: readonly (readonly [args: readonly string[], exitCode: number, text: string | RegExp])[] = [
      [["get"], 2, /^Error: Missing required argument 'key'\.\nSee `.*quorate.* get --help`\.\n$/],
      [["gett"], 2, /^Error: Unknown command 'gett'\. Did you mean get\?/],
      [["snapshot", "save", "x"], 2, /backup now --target DIR` saves everything/],
      [
        ["get", "a", "--nats-url", `nats://127.0.0.1:${port}`],
        1,
        /^Error: No broker answers at .*: nothing listens there\. Start the broker, or correct --nats-url\./,
      ],
      [["backup", "list", "--from", nowhere], 1, "there is no such directory"],
      [["restore"], 2, "Say where the backups are: --from DIRECTORY"],
      [["import", directory.path], 1, "it is a directory"],
      [["import", nowhere], 1, "there is no such file or directory"],
      [["get", "a", "--data-dir", nowhere], 1, "No development cluster has run in"],
    ];
    for (const [args, exitCode, text] of rows) {
      const ended = await quorate(...args);
      expect({ args, exitCode: ended.exitCode }).toEqual({ args, exitCode });
      expect(ended.stderr).toMatch(text);
    }
    expect(existsSync(nowhere)).toBe(false);
  }, 120_000);

  it("suggests another port than the one that is taken", async () => {
    await using directory = await temporaryDirectory("taken");
    const [port = 0] = await freePorts(1);
    const server = createServer().listen(port, "127.0.0.1");
    const url = `http://127.0.0.1:${port}`;
    const { exitCode, stderr } = await quorate("dev", "--data-dir", directory.path, "--client-urls", url);
    server.close();
    expect([exitCode, /--client-urls http:\/\/127\.0\.0\.1:\d+\.\n$/.test(stderr)]).toEqual([1, true]);
    expect(stderr).not.toContain(`--client-urls ${url}.`);
  }, 60_000);
});

describe("the start of a development cluster", () => {
  it("can be interrupted, also in the background, and shows no log lines", async () => {
    await using directory = await temporaryDirectory("interrupted");
    const [port, brokerPort] = await freePorts(2);
    const dataDir = join(directory.path, "data");
    const where = ["--client-urls", `http://127.0.0.1:${port}`, "--broker-port", `${brokerPort}`];
    const flags = ["dev", "--members", "1", "--data-dir", dataDir, ...where];
    const begun = (
      more: readonly string[],
      env = process.env,
    ): CapturedOutput & { stop(): Promise<void> } => {
      const child = spawn(nodeExecutable, [serviceMain("quorate"), ...flags, ...more], { env });
      const output = new CapturedOutput(child);
      const ended = new Promise<void>((resolve) => void child.once("exit", () => resolve()));
      const stop = async (): Promise<void> => {
        child.kill("SIGINT");
        child.kill("SIGINT"); // as npm does
        const timer = AbortSignal.timeout(WITHIN_MS);
        timer.addEventListener("abort", () => void killAndWait(child));
        await ended;
        expect(timer.aborted).toBe(false);
      };
      return Object.assign(output, { stop });
    };
    const isStarting = async (): Promise<boolean> =>
      (await quorate("dev", "status", "--data-dir", dataDir)).stdout.includes("raft-node");
    // The gateway hangs before it starts, so that the start can't be over before it is interrupted.
    const hangingGateway = join(directory.path, "hanging-gateway.cjs");
    writeFileSync(
      hangingGateway,
      `if (process.argv[1].includes("kv-gateway")) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ${WITHIN_MS});`,
    );
    const background = begun(["--detach"], {
      ...inheritedEnvironment(),
      NODE_OPTIONS: `--require ${hangingGateway}`,
    });
    await eventually("a process to run", { withinMs: WITHIN_MS }, isStarting);
    await background.stop();
    expect(background.stderr).toContain("The start was interrupted. No process is left.");
    expect((await quorate("dev", "status", "--data-dir", dataDir)).exitCode).toBe(1);

    const foreground = begun([]);
    await eventually("the next start to work", { withinMs: WITHIN_MS }, () =>
      foreground.stdout.includes("Stop it with Ctrl-C."),
    );
    await foreground.stop();
    expect(foreground.stdout).toMatch(/Stop it with Ctrl-C\.\n\nStopping \.\.\.\nStopped\.\n$/);
    expect(foreground.stdout).not.toMatch(/ (info|warn) /);
  }, 120_000);
});
