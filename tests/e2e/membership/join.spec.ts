import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { succeed } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";
import { TestAuthority, writePair } from "../../harness/test-authority";

const WAIT = { withinMs: 60_000, everyMs: 200 };
const STEP_MS = 120_000;
const UNANSWERED = 69;
const NOT_ADMITTED = 73;
const REFUSED = 76;

// Goal: a member needs only the address of another one and a certificate, and is told what else it lacks.
// Method: a cluster of one, with users and with certificates for members, grows. The tests build on each
// other.
describe("a member with --join", () => {
  let directory: TemporaryDirectory;
  let cluster: MemberCluster;
  let nowhere: string;
  const at = (name: string): string => join(directory.path, name);
  const certificate = (name: string): string[] => [
    `--peer-cert-file=${at(`${name}.crt`)}`,
    `--peer-key-file=${at(`${name}.key`)}`,
  ];
  const joining = (): string => `--join=${cluster.planOf("m1").peerUrl}`;

  /** Sends a command to a member's client URL. */
  const quorate = (member: string, ...words: string[]): Promise<string> =>
    succeed(nodeExecutable, [
      serviceMain("quorate"),
      ...words,
      `--endpoints=${cluster.planOf(member).address}`,
    ]);
  const members = async (): Promise<{ id: string; shown: string }[]> => {
    const lines = (await quorate("m1", "member", "list", "--user=root:secret")).trim().split("\n");
    const rows = lines.map((line) => line.split(", "));
    return rows.map((row) => ({ id: row[0]!, shown: `${row[2]}${row.at(-1) === "true" ? " learns" : ""}` }));
  };
  const untilMembers = (expected: readonly string[], without?: string): Promise<unknown> =>
    eventually(`the members ${expected.join()}`, WAIT, async () => {
      const listed = await members();
      expect(listed.map(({ shown }) => shown).sort()).toEqual(expected);
      return listed.every(({ id }) => id !== without);
    });
  const reads = (member: string): Promise<unknown> =>
    eventually(`${member} to serve`, WAIT, async () => {
      return (await quorate(member, "get", "kept", "--user=root:secret")) === "kept\nyes\n";
    });
  const refusal = async (...flags: string[]): Promise<[unknown, string]> => {
    cluster.start("m5", ...flags);
    return [await cluster.ended("m5"), cluster.logOf("m5")];
  };

  beforeAll(async () => {
    directory = await temporaryDirectory("join");
    const authority = new TestAuthority("members");
    writeFileSync(at("ca"), authority.pair.cert);
    writePair({ cert: at("member.crt"), key: at("member.key") }, authority.issue());
    writePair({ cert: at("other.crt"), key: at("other.key") }, new TestAuthority("others").issue());
    const flags = ["--election-timeout=500", ...certificate("member"), `--peer-trusted-ca-file=${at("ca")}`];
    cluster = await MemberCluster.plan({ members: 1, isEncrypted: "peers", flags }, 4);
    nowhere = `https://127.0.0.1:${(await freePorts(1))[0]}`;
    for (const { name, flags: all } of cluster.plans.slice(1)) {
      const isOfCluster = (word = ""): boolean => word.startsWith("--initial-cluster");
      const own = all.filter((word, index) => !isOfCluster(word) && !isOfCluster(all[index - 1]));
      cluster.replan(name, { flags: own, environment: undefined });
    }
    cluster.start("m1");
    await cluster.leader();
    await quorate("m1", "put", "kept", "yes");
    await quorate("m1", "user", "add", "root:secret");
    await quorate("m1", "user", "grant-role", "root", "root");
    await quorate("m1", "auth", "enable");
  }, STEP_MS);

  afterAll(async () => {
    await cluster?.[Symbol.asyncDispose]();
    await directory?.[Symbol.asyncDispose]();
  });

  const step = (what: string, test: () => Promise<void>): void => it(what, test, STEP_MS);

  step("is refused by a cluster without --auto-heal", async () => {
    expect(await refusal(joining())).toEqual([
      NOT_ADMITTED,
      expect.stringContaining("the leader runs without --auto-heal"),
    ]);
    await cluster.stop("m1");
    cluster.start("m1", "--auto-heal");
    await untilMembers(["m1"]);
  });

  step("says what is wrong with its address, its certificate or its token", async () => {
    const { address, natsUrl } = cluster.planOf("m1");
    const cases = [
      [[joining(), ...certificate("other")], REFUSED, "it refuses this member's certificate"],
      [[joining(), `--peer-trusted-ca-file=${at("other.crt")}`], REFUSED, "its certificate is refused"],
      [[joining(), "--initial-cluster-token=other"], REFUSED, "its cluster is not other"],
      [[`--join=http://${address}`], REFUSED, "as a client URL"],
      [[`--join=${natsUrl.replace("nats:", "http:")}`], REFUSED, "address for applications"],
      [[`--join=${nowhere}`, "--broker-wait-ms=0"], UNANSWERED, "ECONNREFUSED"],
    ] as const;
    for (const [flags, code, text] of cases)
      expect(await refusal(...flags)).toEqual([code, expect.stringContaining(text)]);
    await untilMembers(["m1"]);
  });

  step("gets in together with another one, and votes, while a spare stays a learner", async () => {
    cluster.start("m4", joining(), "--spare");
    cluster.start("m2", joining());
    cluster.start("m3", `--join=${nowhere},${cluster.planOf("m1").peerUrl}`);
    await reads("m4");
    await untilMembers(["m1", "m2", "m3", "m4 learns"]);
  });

  step("can't take the name of a member that runs", async () => {
    const before = await members();
    expect(await refusal(joining(), "--name=m2")).toEqual([
      NOT_ADMITTED,
      expect.stringContaining("this name is taken"),
    ]);
    expect(await members()).toEqual(before);
  });

  step("starts again when its address is gone, also without its data", async () => {
    const { id } = (await members()).find(({ shown }) => shown === "m3")!;
    await cluster.kill("m3");
    cluster.start("m3", `--join=${nowhere}`);
    await reads("m3");
    expect(await members()).toContainEqual({ id, shown: "m3" });
    await cluster.kill("m3");
    await cluster.wipe("m3");
    cluster.start("m3", `--join=${nowhere}`);
    await untilMembers(["m1", "m2", "m3", "m4 learns"], id);
    await reads("m3");
  });

  step("waits while there is no majority, and says so", async () => {
    await Promise.all(["m2", "m3"].map((name) => cluster.kill(name)));
    await cluster.wipe("m5");
    cluster.start("m5", joining());
    await eventually("the reason in the log", WAIT, () =>
      /healing waits.*majority/.test(cluster.logOf("m5")),
    );
    expect(cluster.hasEnded("m5")).toBe(false);
  });
});
