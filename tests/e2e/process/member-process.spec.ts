import { spawn, type ChildProcess } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";

import { inheritedEnvironment, CapturedOutput, killAndWait, run } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { freePorts } from "../../harness/ports";
import { repositoryRoot } from "../../harness/repository";
import { ServiceManager } from "../../harness/service-manager";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";

const WITHIN_MS = 60_000;
const COMMAND = join(repositoryRoot, "services", "quorate", "bin", "quorate");

interface Started {
  readonly cluster: string;
  readonly address: string;
  readonly flags: readonly string[];
  readonly child: ChildProcess;
  readonly output: CapturedOutput;
}

// Goal: a member behaves as etcd does for service managers, shells and its neighbours on the machine. Method:
// two members of different clusters are started by the command, with etcd's flags alone, and are then used up
// by the tests.
describe("the process of a member", () => {
  let directory: TemporaryDirectory;
  let manager: ServiceManager | undefined;
  let first: Started;
  let second: Started;

  beforeAll(async () => {
    directory = await temporaryDirectory("member-process");
    if (ServiceManager.isPossible) manager = await ServiceManager.start("abstract");
    const [a, b, c, d] = await freePorts(4);
    // Commands look for the name on this machine, where other tests may run.
    first = start(`first-${process.pid}`, [a!, b!], [COMMAND]);
    second = start(`second-${process.pid}`, [c!, d!], ["node", `${COMMAND}.js`]);
    await Promise.all([first, second].map(ready));
  }, WITHIN_MS);

  afterAll(async () => {
    await Promise.all([first, second].map((started) => killAndWait(started.child)));
    await manager?.[Symbol.asyncDispose]();
    await directory?.[Symbol.asyncDispose]();
  }, WITHIN_MS);

  function start(
    cluster: string,
    [client, peer]: readonly [number, number],
    command: readonly string[],
  ): Started {
    const address = `127.0.0.1:${client}`;
    const flags = [
      ...["--data-dir", join(directory.path, cluster), "--initial-cluster-token", cluster],
      ...["--listen-client-urls", `http://${address}`, "--advertise-client-urls", `http://${address}`],
      ...["--listen-peer-urls", `http://127.0.0.1:${peer}`],
    ];
    const [program = "", ...args] = [...command, "member", ...flags];
    const child = spawn(program, args, {
      stdio: ["ignore", "pipe", "pipe"],
      env: { ...inheritedEnvironment(), NOTIFY_SOCKET: manager?.notifySocket, WATCHDOG_USEC: "200000" },
    });
    return { cluster, address, flags, child, output: new CapturedOutput(child) };
  }

  function ready({ address, cluster }: Started): Promise<boolean> {
    return eventually(`${cluster} to be ready`, { withinMs: WITHIN_MS }, async () => {
      return (await new HttpCaller(address).get("/readyz")).status === 200;
    });
  }

  /** Returns where the member's broker listens for applications. */
  function natsUrlOf({ output }: Started): string {
    return /"url":"(nats:[^"]+)"/.exec(output.stdout)![1]!;
  }

  function accepts(url: string): Promise<boolean> {
    const { hostname, port } = new URL(url);
    return new Promise((resolve) => {
      const socket = connect({ host: hostname, port: Number(port) });
      socket.once("connect", () => resolve(true)).once("error", () => resolve(false));
      socket.once("close", () => resolve(false)).on("data", () => socket.destroy());
    });
  }

  (ServiceManager.isPossible ? it : it.skip)("tells systemd itself that it is ready, and works", async () => {
    const messages = (): string[] => manager!.messagesOf(first.child.pid);
    await eventually("the watchdog's message", { withinMs: WITHIN_MS }, () => messages().length > 1);
    expect(messages().slice(0, 2)).toEqual(["READY=1", "WATCHDOG=1"]);
  });

  it(
    "has a broker of its own, which commands find by the name of the cluster",
    async () => {
      expect(natsUrlOf(first)).not.toBe(natsUrlOf(second));
      for (const { cluster, ...started } of [first, second]) {
        const { stdout, stderr } = await run(COMMAND, ["status", "--cluster", cluster], {
          timeoutMs: WITHIN_MS,
          environment: { QUORATE_NATS_URL: "" },
        });
        expect({ stdout, stderr }).toEqual({
          stdout: expect.stringContaining("member") as string,
          stderr: "",
        });
        const url = natsUrlOf({ cluster, ...started });
        expect(stdout).toMatch(new RegExp(`^brokers +${url.replace("nats://", "")}$`, "m"));
      }
    },
    WITHIN_MS,
  );

  it(
    "starts nothing if an address is taken, and names each with its flag",
    async () => {
      const dataDir = join(directory.path, "third");
      const nats = [
        "--listen-nats-url",
        natsUrlOf(first),
        "--listen-metrics-urls",
        `http://${second.address}`,
      ];
      const args = ["member", ...first.flags, ...nats, "--data-dir", dataDir];
      const { exitCode, stdout } = await run(COMMAND, args, { timeoutMs: WITHIN_MS });
      expect(exitCode).toBe(64);
      const [version, line = "", ...more] = stdout.trim().split("\n");
      expect(version).toMatch(/Quorate \d+\.\d+\.\d+\+[0-9a-f]{8}/);
      expect(more).toEqual([]);
      for (const flag of ["client-urls", "metrics-urls", "peer-urls", "nats-url"])
        expect(line).toMatch(new RegExp(`--listen-${flag}: \\S+ is taken by `));
      expect(existsSync(dataDir)).toBe(false);
    },
    WITHIN_MS,
  );

  it(
    "changes nothing in the directory of a running member",
    async () => {
      const dataDir = first.flags[1]!;
      const contents = (): string[] =>
        readdirSync(join(dataDir, "broker")).map((name) =>
          readFileSync(join(dataDir, "broker", name), "utf8"),
        );
      const before = contents();
      const [client, peer] = await freePorts(2);
      const urls = [
        ...["--listen-client-urls", `http://127.0.0.1:${client}`],
        ...["--advertise-client-urls", `http://127.0.0.1:${client}`],
        ...["--listen-peer-urls", `http://127.0.0.1:${peer}`],
      ];
      const { exitCode, stdout } = await run(COMMAND, ["member", ...first.flags, ...urls], {
        timeoutMs: WITHIN_MS,
      });
      expect(exitCode).toBe(75);
      expect(stdout).toContain(`A member runs already in ${dataDir} (process ${first.child.pid})`);
      expect(contents()).toEqual(before);
    },
    WITHIN_MS,
  );

  it(
    "dies of the signal that stops it, after its broker has ended",
    async () => {
      await killAndWait(first.child, "SIGINT");
      expect([first.child.exitCode, first.child.signalCode]).toEqual([null, "SIGINT"]);
      expect(await accepts(natsUrlOf(first))).toBe(false);
      if (manager !== undefined)
        await eventually("the last message", { withinMs: WITHIN_MS }, () =>
          manager!.messagesOf(first.child.pid).includes("STOPPING=1"),
        );
    },
    WITHIN_MS,
  );

  it(
    "takes its broker along when it is killed",
    async () => {
      expect(await accepts(natsUrlOf(second))).toBe(true);
      await killAndWait(second.child);
      await eventually(
        "the broker to end",
        { withinMs: WITHIN_MS },
        async () => !(await accepts(natsUrlOf(second))),
      );
      await expect(new HttpCaller(second.address).get("/livez")).rejects.toThrow();
    },
    WITHIN_MS,
  );
});
