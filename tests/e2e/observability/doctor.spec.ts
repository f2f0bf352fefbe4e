import { testCertificate, testKey } from "@quorate/testing";

import { run } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";

const WAIT = { withinMs: 60_000, everyMs: 200 };
const STEP_MS = 120_000;

// Goal: doctor and etcd's probe tell what can vote now. Method: one of three real members goes astray. The
// tests build on each other.
describe("the health of a cluster", () => {
  let cluster: MemberCluster;

  const doctor = async (name: string): Promise<string> => {
    const words = [
      serviceMain("quorate"),
      "doctor",
      "--endpoints",
      cluster.planOf(name).address,
      "-w",
      "json",
    ];
    const { stdout, stderr, exitCode } = await run(nodeExecutable, words, { timeoutMs: 30_000 });
    return `exit ${exitCode} ${stdout}${stderr}`;
  };
  const post = async (name: string, path: string, body: object): Promise<string> =>
    (
      await fetch(`http://${cluster.planOf(name).address}/v3/${path}`, {
        method: "POST",
        body: JSON.stringify(body),
      })
    ).text();
  const until = (what: string, ask: () => Promise<string>, wanted: string | RegExp): Promise<string> =>
    eventually(what, WAIT, async () => {
      const response = await ask();
      expect(response).toMatch(wanted);
      return response;
    });
  /** Starts the machine of m3 with an empty disk, and without its initial members. */
  const reinstall = async (...flags: readonly string[]): Promise<void> => {
    await cluster.kill("m3");
    await cluster.wipe("m3");
    const all = cluster.planOf("m3").flags;
    const isOfCluster = (word = ""): boolean => word.startsWith("--initial-cluster");
    cluster.replan("m3", {
      flags: all.filter((word, at) => !isOfCluster(word) && !isOfCluster(all[at - 1])),
      environment: undefined,
    });
    cluster.start("m3", ...flags);
  };

  beforeAll(async () => {
    cluster = await MemberCluster.plan({ members: 3, flags: ["--auto-heal"] });
    cluster.startInitialMembers();
    await cluster.leader();
    await until("a reserve", () => doctor("m1"), "survives the loss of 1 more");
  }, STEP_MS);

  afterAll(() => cluster?.[Symbol.asyncDispose]());

  const step = (what: string, test: () => Promise<void>): void => it(what, test, STEP_MS);

  step("counts the gateway, the fan-out and the broker of each member", async () => {
    const text = "the cluster survives 1 more failure. The limit is set by the voters";
    await until("the fault tolerance", () => doctor("m1"), `"fault tolerance","state":"ok","text":"${text}"`);
  });

  step("doesn't count a member that is cut off, and that member doesn't advise a recovery", async () => {
    await cluster.stop("m3");
    // With these files it encrypts, so the others don't understand it.
    const files = [`--peer-cert-file=${testCertificate("server")}`, `--peer-key-file=${testKey("server")}`];
    cluster.start("m3", ...files, `--peer-trusted-ca-file=${testCertificate("authority")}`);
    const own = await until("m3 to answer", () => doctor("m3"), '"subject":"leader"');

    expect(own).toMatch(/^exit 1 .*this member sees no leader, but m1, m2 have one/);
    expect(own).not.toContain("recover");
    expect(await doctor("m1")).toMatch(
      /^exit 0 .*2 of 3 voters can vote, and the cluster survives the loss of no more/,
    );
  });

  step("fails if a member's address answers for another cluster", async () => {
    await reinstall(
      "--initial-cluster-token=other",
      "--auto-heal=false",
      "--listen-peer-urls=http://127.0.0.2:" + new URL(cluster.planOf("m3").peerUrl).port,
    );
    await until("the other cluster", () => post("m3", "kv/put", { key: btoa("k") }), "revision");

    expect(await doctor("m1")).toMatch(/^exit 1 .*"two clusters".*answers for cluster/);
  });

  step("fails etcd's probe at a new machine until that has the dead voter's place", async () => {
    await reinstall("--name=m4", `--join=${cluster.planOf("m1").peerUrl}`);
    const probe = (): Promise<string> => post("m3", "kv/range", { key: btoa("health") });

    expect(await eventually("the first answer", { ...WAIT, everyMs: 20 }, probe)).toContain(
      "not supported for learner",
    );
    await until("another read", () => post("m3", "kv/range", { key: btoa("k") }), "revision");
    await until("the probe to pass", probe, "revision");
    expect(await post("m3", "cluster/member/list", {})).not.toContain('"isLearner":true');
    expect(await until("three voters", () => doctor("m1"), "3 of 3 voters answer")).toContain(
      '"subject":"m4"',
    );
  });
});
