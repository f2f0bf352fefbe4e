import { spawn } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { prefix, QuorateClient } from "@quorate/client";

import { etcdctl } from "../../compatibility/etcd/etcdctl-script";
import { run } from "../../harness/child-process";
import { findProgram } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { freePorts } from "../../harness/ports";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";
import { inTerminal, RunningCommand } from "../../harness/running-command";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";

const WITHIN_MS = 20_000;

interface Printed {
  readonly stdout: string;
  readonly exitCode: number | null;
}

function isRunning(pid: string): boolean {
  return existsSync(`/proc/${pid}`) && !readFileSync(`/proc/${pid}/stat`, "utf8").includes(") Z ");
}

describe("the command line on a cluster", () => {
  let cluster: QuorateCluster;
  let client: QuorateClient;
  let backups: TemporaryDirectory;

  beforeAll(async () => {
    backups = await temporaryDirectory("dev-backups");
    const flags = ["--backup-target", backups.path, "--backup-schedule", "off"];
    cluster = await QuorateCluster.start({ members: 1, flags });
    client = await QuorateClient.connect({ servers: cluster.brokerUrl, cluster: cluster.name });
  }, 60_000);

  afterAll(async () => {
    await client?.close();
    await cluster?.[Symbol.asyncDispose]();
    await backups?.[Symbol.asyncDispose]();
  }, 30_000);

  /** Flags of the command itself come before `--`. */
  function argumentsOf(args: readonly string[]): string[] {
    const [name, ...rest] = args;
    const place = [name!, "--data-dir", cluster.dataDir];
    const nested =
      name === "lease" || name === "backup" ? [name, rest.shift()!, "--data-dir", cluster.dataDir] : place;
    return [serviceMain("quorate"), ...nested, ...rest];
  }

  function quorate(args: readonly string[], input = ""): Promise<Printed & { readonly stderr: string }> {
    return run(nodeExecutable, argumentsOf(args), { input, timeoutMs: WITHIN_MS });
  }

  function start(...args: readonly string[]): RunningCommand {
    return new RunningCommand(
      spawn(nodeExecutable, argumentsOf(args), { stdio: ["ignore", "pipe", "pipe"] }),
    );
  }

  function untilInLine(name: string, count: number): Promise<unknown> {
    return eventually(`${count} to be in line for ${name}`, { withinMs: WITHIN_MS }, async () => {
      return (await client.range(prefix(`${name}/`))).count === count;
    });
  }

  const whereEtcdctlIs = findProgram("etcdctl") === undefined ? it.skip : it;

  whereEtcdctlIs(
    "prints what etcdctl prints",
    async () => {
      const lease = (await quorate(["lease", "grant", "6000"])).stdout.split(" ")[1]!;
      const transaction = 'mod("b") > "0"\n\nput a 4\nget a\ndel none\n\nget a\n\n';
      const script: readonly { readonly args: readonly string[]; readonly input?: string }[] = [
        { args: ["put", "a", "2"] },
        { args: ["put", "a", "2", "--prev-kv"] },
        { args: ["put", "a", "2", "--prev-kv", "-w", "json"] },
        { args: ["put", "b", "3", `--lease=${lease}`, "-w", "fields"] },
        { args: ["get", "b"] },
        { args: ["get", "b", "-w", "json"] },
        { args: ["get", "", "--prefix", "-w", "fields"] },
        { args: ["get", "none", "-w", "json"] },
        { args: ["get", "a", "--prefix", "--keys-only", "-w", "json"] },
        { args: ["get", "", "--from-key", "--limit=1", "-w", "json"] },
        { args: ["txn"], input: transaction },
        { args: ["txn", "-w", "json"], input: transaction },
        { args: ["txn", "-w", "fields"], input: transaction },
        { args: ["del", "none", "-w", "json"] },
        { args: ["lease", "timetolive", lease, "--keys"] },
        { args: ["lease", "list"] },
        { args: ["lease", "keep-alive", "--once", lease] },
        { args: ["lease", "timetolive", "77"] },
      ];
      for (const { args, input } of script) {
        const [title, text] = [args.join(" "), input ?? ""];
        const { stdout, exitCode } = await etcdctl(cluster.address(), { args, input: text });
        const own = await quorate(args, text);
        expect({ title, stdout: comparable(own.stdout), exitCode: own.exitCode }).toEqual({
          title,
          stdout: comparable(stdout),
          exitCode,
        });
      }
      expect((await quorate(["lease", "revoke", lease])).stdout).toBe(`lease ${lease} revoked\n`);
      expect((await quorate(["compact", "3", "--physical"])).stdout).toBe("compacted revision 3\n");
      expect(await quorate(["get", "a", "--rev=2"])).toEqual(
        expect.objectContaining({
          exitCode: 1,
          stderr:
            "Error: OUT_OF_RANGE: etcdserver: mvcc: required revision has been compacted\n" +
            "That history is deleted. Leave out --rev, or choose a later revision.\n",
        }),
      );
    },
    120_000,
  );

  it("runs a command under a lock, with the key in its environment, and returns its exit code", async () => {
    const script = 'echo "$ETCD_LOCK_KEY $ETCD_LOCK_REV $QUORATE_FENCING_TOKEN"; exit 7';
    const { stdout, exitCode } = await quorate(["lock", "build", "--", "sh", "-c", script]);
    expect(exitCode).toBe(7);
    const [, revision, token] = /^build\/[0-9a-f]{1,16} (\d+) (\d+)$/.exec(stdout.trim())!;
    expect(Number(token)).toBeGreaterThan(1);
    expect(Number(revision)).toBeGreaterThanOrEqual(Number(token));
    await untilInLine("build", 0);
    const missing = await quorate(["lock", "build", "--", "no-such-program"]);
    expect([missing.exitCode, missing.stderr]).toEqual([
      1,
      "Error: Cannot run no-such-program: there is no such program.\n",
    ]);
    await untilInLine("build", 0);
  }, 60_000);

  it("holds a lock, or waits for it, until it is interrupted", async () => {
    await using holder = start("lock", "held");
    await holder.untilPrinted("held/");
    await using waiter = start("lock", "held");
    await untilInLine("held", 2);
    expect(await waiter.end("SIGTERM")).toBe(143);
    await untilInLine("held", 1);
    expect(await holder.end("SIGINT")).toBe(0);
    expect(holder.output.stdout).toMatch(/^held\/[0-9a-f]{1,16}\n\n$/);
    await untilInLine("held", 0);
  }, 60_000);

  it("forwards signals to the command, and ends it when the lock is lost", async () => {
    const stubborn = 'trap "echo asked; exit 3" TERM; echo begun; while :; do sleep 0.1; done';
    await using asked = start("lock", "work", "--", "sh", "-c", stubborn);
    await asked.untilPrinted("begun");
    expect(await asked.end("SIGTERM")).toBe(3);
    await untilInLine("work", 0);

    await using robbed = start("lock", "work", "--", "sh", "-c", stubborn);
    await robbed.untilPrinted("begun");
    await client.deleteRange(prefix("work/"));
    expect(await robbed.end()).toBe(1);
    expect(robbed.output.stdout).toBe("begun\nasked\n");
    expect(robbed.output.stderr).toMatch(
      /^(?:Terminated\n)?Error: Lost work\/[0-9a-f]+: its key was deleted\n$/,
    );
  }, 60_000);

  /**
   * Prints the pids of children that are hard to end: one ignores signals, one is an orphan, and one has its
   * own session.
   */
  const FAMILY = `sh -c 'trap "" TERM INT HUP; echo $$; exec sleep 100' &
    (sh -c 'echo $$; exec sleep 100' &)
    setsid sh -c 'echo $$; exec sleep 100' &
    wait`;

  async function pidsOf({ output }: RunningCommand): Promise<string[]> {
    await eventually("three pids", { withinMs: WITHIN_MS }, () => /^(?:\d+\n){3}$/.test(output.stdout));
    return output.stdout.trim().split("\n");
  }

  it.each(["SIGTERM", "SIGINT", "SIGHUP", "SIGKILL"] as const)(
    "ends all processes of the command before the next holder gets the lock, after %s",
    async (signal) => {
      await using holder = start("lock", signal, "--", "sh", "-c", FAMILY);
      const pids = await pidsOf(holder);
      holder.child.kill(signal);
      await using _next = await client.mutex(signal).lock();
      expect(pids.filter(isRunning)).toEqual([]);
    },
    60_000,
  );

  it("ends all processes of the command when the lock is lost", async () => {
    await using holder = start("lock", "family", "--", "sh", "-c", FAMILY);
    const pids = await pidsOf(holder);
    await client.deleteRange(prefix("family/"));
    expect(await holder.end()).toBe(1);
    expect(pids.filter(isRunning)).toEqual([]);
  }, 60_000);

  it("ends all processes of the command when the lock can't be renewed", async () => {
    await using holder = start("lock", "cut", "--ttl", "5", "--", "sh", "-c", FAMILY);
    const pids = await pidsOf(holder);
    await using stack = new AsyncDisposableStack();
    const ended = holder.end();
    await cluster.control("pause", "n1");
    stack.defer(async () => {
      await cluster.control("resume", "n1");
      await cluster.untilWritable(WITHIN_MS);
    });
    expect(await ended).toBe(1);
    expect(holder.output.stderr).toMatch(
      /^Error: Lost cut\/\w+: its lease (?:was not renewed in time|is lost)\n$/,
    );
    expect(pids.filter(isRunning)).toEqual([]);
  }, 60_000);

  it("holds the lock for the background processes of a command, but not for a daemon", async () => {
    const script = "sleep 100 & echo $!; setsid sleep 100 >/dev/null 2>&1 & echo $!; echo $$; exit 4";
    await using holder = start("lock", "background", "--", "sh", "-c", script);
    const [background, daemon] = await pidsOf(holder);
    await eventually("the notice", { withinMs: WITHIN_MS }, () => holder.output.stderr.includes(background!));
    expect(await client.mutex("background").tryLock()).toBeUndefined();
    process.kill(Number(background));
    expect(await holder.end()).toBe(4);
    expect(isRunning(daemon!)).toBe(true);
    process.kill(Number(daemon));
  }, 60_000);

  it("leaves the terminal and Ctrl-C to the command", async () => {
    const script = 'trap "echo caught" INT; echo ready; read a </dev/tty || read a </dev/tty; echo "got $a"';
    const words = [nodeExecutable, ...argumentsOf(["lock", "terminal", "--", "sh", "-c", script])];
    await using terminal = inTerminal(words);
    await terminal.untilPrinted("ready");
    terminal.child.stdin!.write("\x03");
    await terminal.untilPrinted("caught");
    terminal.child.stdin!.write("yes\n");
    expect(await terminal.end()).toBe(0);
    expect(terminal.output.stdout.match(/caught|got yes/g)).toEqual(["caught", "got yes"]);
  }, 60_000);

  it("keeps the lease of a key, unless it is told otherwise", async () => {
    const { id } = await client.grantLease(600);
    await client.put("leased", "1", { lease: id });
    await quorate(["put", "leased", "2"]);
    expect(await client.get("leased")).toMatchObject({ version: 2, lease: id });
    await quorate(["txn"], "\nput leased 3\nput created 1\n");
    expect(await client.get("leased")).toMatchObject({ version: 3, lease: id });
    await quorate(["put", "leased", "4", "--lease", "0"]);
    expect(await client.get("leased")).toMatchObject({ version: 4, lease: 0n });
  }, 60_000);

  it("changes a lease that keys with a TTL share only in an import, or under etcdctl's name", async () => {
    await client.put("expiring", "1", { ttlSeconds: 600 });
    const lease = (await client.get("expiring"))!.lease.toString(16);
    expect((await quorate(["lease", "revoke", lease])).stderr).toContain("share it");
    const file = join(backups.path, "expiring.jsonl");
    await quorate(["export", "expiring", "--output", file]);
    const tool = [join(repositoryRoot, "services/quorate/bin/etcdctl.js"), "--endpoints", cluster.address()];
    for (const words of [["keep-alive", "--once"], ["revoke"]])
      expect(
        await run(nodeExecutable, [...tool, "lease", ...words, lease], { timeoutMs: WITHIN_MS }),
      ).toMatchObject({ exitCode: 0 });
    expect(await client.get("expiring")).toBeUndefined();
    expect(await quorate(["import", file, "--into-non-empty"])).toMatchObject({ exitCode: 0, stderr: "" });
    expect((await client.get("expiring"))?.lease.toString(16)).toBe(lease);
  }, 60_000);

  it("exits with 3 if the conditions of a transaction fail", async () => {
    expect(await quorate(["txn"], 'mod("none") > "0"\n\nput none 1\n')).toMatchObject({
      exitCode: 3,
      stdout: "FAILURE\n",
    });
  }, 60_000);

  it.each([
    [["get", "jobs/"], 2, "--prefix jobs/"],
    [["watch", "cfg.>"], 2, "--prefix cfg."],
    [["watch", "k", "--", "reload"], 2, "watch runs no command"],
    [["export", "jobs/"], 2, "--prefix jobs/"],
    [["export", "jobs"], 1, "add --prefix"],
    [["export", "--prefix"], 2, "missing or empty"],
    [["export", "--prefix", ""], 2, "missing or empty"],
  ])(
    "refuses %j",
    async (args, exitCode, advice) => {
      expect(await quorate(args)).toMatchObject({
        exitCode,
        stdout: "",
        stderr: expect.stringContaining(advice) as string,
      });
    },
    60_000,
  );

  it("says that a table of the history is cut", async () => {
    for (const value of ["1", "2"]) await client.put("changed", value);
    expect((await quorate(["history", "changed", "--limit", "1", "-w", "table"])).stderr).toContain(
      "older versions",
    );
  }, 60_000);

  it("makes the agent back up the cluster, and lists the backups", async () => {
    const begun = await eventually(
      "the agent to be active",
      { withinMs: WITHIN_MS, everyMs: 200 },
      async () => {
        const made = await quorate(["backup", "now"]);
        return made.exitCode === 0 && made;
      },
    );
    // The agent makes its first full backup by itself, so this backup may be incremental.
    expect(begun.stdout).toMatch(/^(Backed up: \S+-(full|incr)-|Nothing has changed)/);
    const listed = await quorate(["backup", "list", "-w", "json"]);
    expect((JSON.parse(listed.stdout) as unknown[]).length).toBeGreaterThan(0);
    expect(readdirSync(backups.path)).toContain(cluster.name);
    const flags = ["dev", "--backup-target", backups.path, "--backup-schedule", "now and then"];
    expect(
      await run(nodeExecutable, [serviceMain("quorate"), ...flags], { timeoutMs: WITHIN_MS }),
    ).toMatchObject({
      exitCode: 2,
      stderr: expect.stringContaining('"now and then" is no schedule') as string,
    });
  }, 60_000);

  it("leads until it is interrupted, and shows the leader to observers", async () => {
    await using listener = start("elect", "head", "--listen");
    await using first = start("elect", "head", "one");
    await first.untilPrinted("one\n");
    await listener.untilPrinted("one\n");
    await using second = start("elect", "head", "two");
    await untilInLine("head", 2);
    expect(await first.end("SIGINT")).toBe(0);
    await second.untilPrinted("two\n");
    await listener.untilPrinted("two\n");
    expect(await second.end("SIGINT")).toBe(0);
    expect(await listener.end("SIGINT")).toBe(0);
    expect(listener.output.stdout).toMatch(/^head\/[0-9a-f]+\none\nhead\/[0-9a-f]+\ntwo\n$/);
    const wrong = await quorate(["elect", "head"]);
    expect([wrong.exitCode, wrong.stderr]).toEqual([
      2,
      "Error: elect takes either a value to campaign with, or --listen.\n",
    ]);
  }, 60_000);
});

describe("the command behind a link", () => {
  // npm links the program for `npx quorate`.
  it("runs a cluster of the programs beside it", async () => {
    await using directory = await temporaryDirectory("linked");
    const [clientPort, brokerPort] = await freePorts(2);
    const dev = (...words: string[]) =>
      run(
        join(repositoryRoot, "node_modules/.bin/quorate"),
        ["dev", ...words, "--data-dir", directory.path],
        {
          timeoutMs: 3 * WITHIN_MS,
        },
      );
    const address = ["--client-urls", `http://127.0.0.1:${clientPort}`, "--broker-port", `${brokerPort}`];
    const started = await dev("--members", "1", "--detach", ...address);
    const stopped = await dev("stop");
    expect([started.exitCode, started.stderr, stopped.exitCode]).toEqual([0, "", 0]);
  }, 120_000);
});

/** Both programs run each line, so revisions, versions and the age of a lease differ. */
function comparable(text: string): string {
  return text
    .replace(
      /"(cluster_id|member_id|raft_term|revision|mod_revision|create_revision|version)":\d+/g,
      '"$1":N',
    )
    .replace(/"\w*(ClusterID|MemberID|RaftTerm|Revision|Version)" : \d+/g, '"$1" : N')
    .replace(/remaining\(\d+s\)/, "remaining(N)");
}
