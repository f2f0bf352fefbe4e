import { spawn } from "node:child_process";
import { join } from "node:path";

import { testCertificate, testKey } from "@quorate/testing";

import { CapturedOutput, killAndWait, run, type ProcessResult } from "../../harness/child-process";
import { findProgram } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, serviceMain } from "../../harness/repository";

const WITHIN_MS = 20_000;
const TRANSACTION = 'mod("k") > "0"\n\nput other 4\nget k\ndel none\n\nget k\n\n';

/**
 * Commands whose output must be that of etcdctl, with their standard input. Before each of them, only the key
 * `k` exists.
 */
const SCRIPT: readonly (readonly [args: string, input?: string])[] = [
  ["--hex get k"],
  ["get k -w=json"],
  ["--write-out fields get k"],
  ["get --prefix=true k --print-value-only"],
  ["put k 2 --prev-kv --hex"],
  ["put k --ignore-value -w json"],
  ["put k 2 --ignore-lease --prev-kv -w fields"],
  ["put none --ignore-value"],
  ["del k --prev-kv --hex"],
  ["txn -i --hex", TRANSACTION],
  ["member list"],
  ["member list -w json"],
  ["member list -w fields"],
  ["member remove 1"],
  ["member promote 1"],
  ["member update 1 --peer-urls http://127.0.0.1:1"],
  ["member add x --peer-urls nonsense"],
  ["alarm list"],
  ["lease list -w fields"],
  ["lease revoke 77"],
  ["lease timetolive 77 -w json"],
  ["move-leader 1"],
];

describe("the command line at a client address", () => {
  let cluster: MemberCluster;
  let plain: string;
  let secure: string;
  let socket: string;

  beforeAll(async () => {
    cluster = await MemberCluster.plan({ members: 1 });
    const [plan] = cluster.plans;
    plain = plan!.address;
    secure = `https://127.0.0.1:${(await freePorts(1))[0]}`;
    socket = `unix://${join(plan!.dataDir, "../socket")}`;
    start();
    await cluster.leader();
  }, 60_000);

  afterAll(() => cluster?.[Symbol.asyncDispose](), 30_000);

  function start(): void {
    cluster.start(
      "m1",
      ...["--listen-client-urls", `http://${plain},${secure},${socket}`],
      ...["--cert-file", testCertificate("server"), "--key-file", testKey("server")],
      ...["--trusted-ca-file", testCertificate("authority"), "--client-cert-auth=true"],
    );
  }

  function quorate(args: readonly string[], input = "", endpoints = plain): Promise<ProcessResult> {
    const flags = args.includes("--endpoints") ? [] : ["--endpoints", endpoints];
    return run(nodeExecutable, [serviceMain("quorate"), ...flags, ...args], {
      input,
      timeoutMs: WITHIN_MS,
    });
  }

  (findProgram("etcdctl") === undefined ? it.skip : it)(
    "prints what etcdctl prints",
    async () => {
      const etcdctl = (args: readonly string[], input = ""): Promise<ProcessResult> =>
        run("etcdctl", args, {
          input,
          timeoutMs: WITHIN_MS,
          environment: { ETCDCTL_API: "3", ETCDCTL_ENDPOINTS: plain },
        });
      for (const [line, input] of SCRIPT) {
        const printed = [];
        for (const program of [etcdctl, quorate]) {
          await etcdctl(["del", "", "--prefix"]);
          await etcdctl(["put", "k", "v\u{1}é"]);
          const { stdout, exitCode } = await program(line.split(" "), input);
          printed.push({ line, stdout: withoutRevisions(stdout), succeeded: exitCode === 0 });
        }
        expect(printed[1]).toEqual(printed[0]);
      }
    },
    120_000,
  );

  it("uses TLS, several addresses, sockets, leases, locks and elections", async () => {
    const ca = ["--cacert", testCertificate("authority")];
    const own = ["--cert", testCertificate("client"), "--key", testKey("client")];
    const [closed] = await freePorts(1);
    const rows: readonly (readonly [endpoints: string, flags: readonly string[], isReached: boolean])[] = [
      [secure, [...ca, ...own], true],
      [secure.replace("https://", ""), [...ca, ...own], true],
      [secure, ["--insecure-skip-tls-verify", ...own], true],
      [secure, own, false],
      [socket, [], true],
      [`127.0.0.1:${closed},${plain}`, [], true],
      [`127.0.0.1:${closed}`, [], false],
      [plain.replace("127", "http://127"), ca, true],
    ];
    const reach = async ([endpoints, flags, isReached]: (typeof rows)[number]): Promise<void> => {
      const { exitCode, stderr } = await quorate(["put", "a", "b", "--endpoints", endpoints, ...flags]);
      expect({ endpoints, flags, isReached: exitCode === 0 }).toEqual({ endpoints, flags, isReached });
      if (!isReached)
        expect(stderr).toMatch(/^Error: Cannot reach the cluster at \S+: .+\. Check --endpoints.*\n$/);
    };
    await Promise.all(rows.map(reach));
    const lease = (await quorate(["lease", "grant", "600"])).stdout.split(" ")[1]!;
    expect((await quorate(["lease", "keep-alive", "--once", lease])).stdout).toContain("keepalived");
    expect((await quorate(["lock", "l", "--", "echo", "held"])).stdout).toBe("held\n");
    expect((await quorate(["status"])).stdout).toMatch(/^member +[0-9a-f]+\n/);
    expect((await quorate(["backup", "list", "--endpoints", plain])).stderr).toBe(
      "Error: This command reaches the cluster only through a broker. Give --nats-url in place of --endpoints.\n",
    );
  }, 60_000);

  it("finds the name of the cluster at a broker, and the member's secrets in its directory", async () => {
    const { natsUrl, dataDir } = cluster.planOf("m1");
    const command = (...args: readonly string[]): Promise<ProcessResult> =>
      run(nodeExecutable, [serviceMain("quorate"), ...args], { timeoutMs: WITHIN_MS });
    expect(await command("put", "found", "yes", "--nats-url", natsUrl)).toMatchObject({ stdout: "OK\n" });
    const target = join(dataDir, "../backups");
    const refused = await command("backup", "now", "--target", target, "--nats-url", natsUrl);
    expect(refused).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/^Error: The broker does not allow/),
    });
    const made = await command("backup", "now", "--target", target, "--data-dir", dataDir);
    expect(made).toMatchObject({ exitCode: 0, stdout: expect.stringMatching(/^Backed up: /), stderr: "" });
  }, 60_000);

  it("goes on with a watch after a restart of the member, and refuses a compacted one", async () => {
    const flags = ["watch", "--endpoints", plain, "--prefix", "w"];
    const child = spawn(nodeExecutable, [serviceMain("quorate"), ...flags], {
      stdio: ["ignore", "pipe", "pipe"],
    });
    const output = new CapturedOutput(child);
    const until = (printed: string): Promise<unknown> =>
      eventually(`"${printed}" to be printed`, { withinMs: WITHIN_MS }, async () => {
        if (output.stdout === "") await quorate(["put", "w", "1"]); // the watch may not have begun
        return output.stdout.endsWith(printed);
      });
    try {
      await until("PUT\nw\n1\n");
      await cluster.kill("m1");
      start();
      await cluster.leader();
      await quorate(["put", "w", "2"]);
      await quorate(["del", "w"]);
      await until("PUT\nw\n2\nDELETE\nw\n\n");
    } finally {
      await killAndWait(child);
    }
    const { stdout } = await quorate(["get", "w", "-w", "json"]);
    const { revision } = (JSON.parse(stdout) as { header: { revision: number } }).header;
    await quorate(["compact", `${revision}`]);
    expect((await quorate(["watch", "w", "--rev", "1"])).stderr).toContain("has been compacted");
  }, 60_000);
});

/** Each command runs at other revisions. */
function withoutRevisions(text: string): string {
  return text.replace(/((?:revision|Revision)" ?: ?)\d+/g, "$1N");
}
