import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { PassThrough } from "node:stream";

import type { Command } from "commander";

import { quorateProgram } from "../../../services/quorate/src/program";
import { run, type ProcessResult } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";

const ROOT = ["--user", "root:secret"];
/** Many times the `--timeout` of the commands, because all run at once on a busy machine. */
const END_MS = 12_000;

// Goal: the tools work exactly when the cluster doesn't. Method: one of two members is left, with users on.
// At last it is paused.
describe("the command line without a majority", () => {
  let cluster: MemberCluster;
  let left: string;
  let address: string;

  const quorate = (...words: readonly string[]): Promise<ProcessResult> =>
    run(nodeExecutable, [serviceMain("quorate"), ...words, "--endpoints", address], { timeoutMs: 30_000 });
  const post = (path: string, body: object, token = "", headers = {}): Promise<Response> =>
    fetch(`http://${address}/v3/${path}`, {
      method: "POST",
      body: JSON.stringify(body),
      headers: { Authorization: token, ...headers },
    });

  beforeAll(async () => {
    cluster = await MemberCluster.plan({ members: 2 });
    cluster.startInitialMembers();
    // The leader is lost, which a gateway takes longest to notice.
    const leader = await cluster.leader();
    left = leader === "m1" ? "m2" : "m1";
    ({ address } = cluster.planOf(left));
    await post("auth/user/add", { name: "root", password: "secret" });
    await post("auth/user/grant", { user: "root", role: "root" });
    await post("auth/enable", {});
    await eventually(
      "users to be on",
      { withinMs: 10_000 },
      async () => !(await post("maintenance/status", {})).ok,
    );
    await cluster.kill(leader);
  }, 90_000);

  afterAll(() => cluster?.[Symbol.asyncDispose](), 30_000);

  it("says that there is no leader, to users only, and advises only what can work", async () => {
    const doctor = await quorate("doctor", ...ROOT, "-w", "json");
    expect(doctor.stderr).toBe("");
    expect(doctor.stdout).toMatch(/has no leader.*quorate recover.*Start it with its data/s);
    expect(doctor.stdout).not.toContain("remove");
    expect(doctor.exitCode).toBe(1);
    const [status, wrong, nobody] = await Promise.all([
      quorate("status", ...ROOT),
      quorate("status", "--user", "root:wrong"),
      quorate("doctor"),
    ]);
    expect(status).toMatchObject({ exitCode: 0, stderr: expect.stringContaining("has no leader") });
    expect(wrong).toMatchObject({ stdout: "", stderr: expect.stringContaining("authentication failed") });
    expect(nobody).toMatchObject({ stdout: "", stderr: expect.stringContaining("requires authentication") });
  });

  it("shows the timeline to users only", async () => {
    const [root, nobody] = await Promise.all([
      quorate("events", ...ROOT),
      quorate("events", "--timeout", "2"),
    ]);
    expect(root).toMatchObject({ exitCode: 0, stdout: expect.stringContaining("has lost the leader") });
    expect(nobody).toMatchObject({ exitCode: 1, stdout: "" });
  });

  it("gives a login that tells neither keys nor clients", async () => {
    const login = await post("auth/authenticate", { name: "root", password: "secret" }, "health");
    const { token } = (await login.json()) as { token: string };
    const { json } = (await (await post("inspection/overview", {}, token)).json()) as { json: string };
    expect(Object.keys(JSON.parse(json) as object)).toEqual(expect.arrayContaining(["members"]));
    expect(JSON.parse(json)).not.toHaveProperty("details");
    // A full token would get the response at once. This one waits for a leader to refuse it.
    const soon = { "Grpc-Timeout": "1S" };
    expect((await post("kv/range", { key: "YQ==", serializable: true }, token, soon)).ok).toBe(false);
  });

  it("ends every command by its deadline while the member is paused", async () => {
    const { dataDir } = cluster.planOf(left);
    const file = join(dataDir, "../keys.jsonl");
    writeFileSync(
      file,
      readFileSync(join(__dirname, "../../../services/quorate/src/admin/import/testdata/format-2.jsonl")),
    );
    const given: Readonly<Record<string, readonly string[]>> = {
      put: ["k", "v"],
      del: ["k"],
      import: [file],
      export: ["--output", join(dataDir, "../exported")],
      elect: ["--listen", "name"],
      undelete: ["k"],
      "member add": ["m3", "--peer-urls", "http://127.0.0.1:1"],
      "member update": ["1", "--peer-urls", "http://127.0.0.1:1"],
      "user add": ["ann:secret"],
      "user passwd": ["ann", "--no-interactive"],
      "role grant-permission": ["role", "read", "k"],
      "quota set": ["k", "--keys", "1"],
      "quota remove": ["k"],
      "queue retry": ["q", "id"],
      "queue delete-dead": ["q", "id"],
      "queue reschedule": ["q", "id", "--delay", "1s"],
    };
    // The broker is a process of its own, which goes on taking requests.
    const [, broker] = /^listen: "(.*)"$/m.exec(
      readFileSync(join(dataDir, "broker/nats-server.conf"), "utf8"),
    )!;
    const ways = {
      "--endpoints": [address],
      "--nats-url": [
        `nats://${broker}`,
        "--cluster",
        cluster.name,
        "--broker-credentials",
        join(dataDir, "broker/admin.nkey"),
      ],
    };
    // `txn` reads it as a transaction without operations, and `user passwd` as a password.
    const input = 'version("k")="0"\n\n\n\n';
    jest.spyOn(process, "stdin", "get").mockImplementation(() => new PassThrough().end(input) as never);
    process.setMaxListeners(100);
    cluster.signal(left, "SIGSTOP");

    const runs = leavesOf(quorateProgram()).flatMap(({ names, command }) =>
      Object.entries(ways)
        // `recover` takes its cluster from a data directory, so neither way fits it.
        .filter((way) =>
          [...way.flat(), "--timeout"]
            .filter((word) => word.startsWith("--"))
            .every((flag) => command.options.some(({ long }) => long === flag)),
        )
        .map(async ([flag, values]) => {
          const needed = command.registeredArguments.filter(({ required }) => required).map(() => "1");
          const words = [
            ...names,
            ...(given[names.join(" ")] ?? needed),
            flag,
            ...values,
            "--timeout",
            "0.3",
          ];
          const ended = quorateProgram()
            .parseAsync(words, { from: "user" })
            .then(
              () => "succeeded",
              (error: Error & { exitCode?: number }) => (error.exitCode === 2 ? error.message : "gave up"),
            );
          const late = new Promise((resolve) => setTimeout(resolve, END_MS, "hangs").unref());
          return `${names.join(" ")} ${flag}: ${String(await Promise.race([ended, late]))}`;
        }),
    );
    const [whole, ...outcomes] = await Promise.all([quorate("doctor", ...ROOT, "--timeout", "0.3"), ...runs]);
    expect(outcomes.length).toBeGreaterThan(100);
    expect(outcomes.filter((outcome) => !/gave up$|Give --nats-url/.test(outcome))).toEqual([]);
    expect(whole).toMatchObject({ exitCode: 1, stderr: expect.stringContaining("Cannot reach") });
  });
});

function leavesOf(
  command: Command,
  names: readonly string[] = [],
): { names: readonly string[]; command: Command }[] {
  if (command.commands.length === 0) return [{ names, command }];
  return command.commands.flatMap((inner) => leavesOf(inner, [...names, inner.name()]));
}
