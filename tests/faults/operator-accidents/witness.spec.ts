// Goal: two members with a witness survive the loss of either, and say what that costs. Method: real
// processes with TLS and users.
import { mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { SecuredMembers } from "../../harness/secured-members";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { succeed } from "../../harness/two-sites";
import { BOTH_MEMBERS, untilProtected } from "../../harness/witnessed-pair";

const TEST_MS = 600_000;

describe("two members with a witness", () => {
  it(
    "go on after either is killed, take it back, and replace a wiped one",
    async () => {
      await using store = await temporaryDirectory("witness");
      const flags = [`--witness=file://${store.path}`, "--auto-heal", "--election-timeout=1000"];
      await using cluster = await SecuredMembers.plan({ members: 2, flags });
      const { members, operator } = cluster;
      await cluster.bootstrap();
      await untilProtected(cluster);
      await operator.moveLeaderTo("m1");

      await cluster.kill("m2");
      await operator.write("m1");
      const { problems } = await operator.doctor("m1");
      expect(problems).toContain("m1 serves alone, so new writes may be on one disk");
      expect(await operator.httpGet("m1", "/health")).toMatch(/"health":"true","reason":"NO RESERVE: half/);
      expect(await operator.httpGet("m1", "/metrics")).toContain("\nquorate_witness_claimed 1\n");
      members.start("m2");
      await untilProtected(cluster);

      await operator.moveLeaderTo("m1");
      await cluster.kill("m1");
      await operator.write("m2");
      await members.wipe("m1");
      members.start("m1");
      await untilProtected(cluster);
      await operator.until("the former objects to be deleted", () => readdirSync(store.path).length === 1);

      await succeed(operator, "m2", "witness", "remove");
      await operator.until("a warning of the flag", () =>
        members.logOf("m2").includes("--witness has no effect"),
      );
    },
    TEST_MS,
  );

  it(
    "fail no write at the other member while each restarts",
    async () => {
      await using store = await temporaryDirectory("witness");
      const flags = [`--witness=file://${store.path}`, "--election-timeout=2000"];
      await using cluster = await SecuredMembers.plan({ members: 2, flags });
      const { members, operator } = cluster;
      await cluster.bootstrap();
      await untilProtected(cluster);
      await operator.moveLeaderTo("m1");
      for (const [restarted, other] of [BOTH_MEMBERS, BOTH_MEMBERS.toReversed()] as [string, string][]) {
        let isOver = false;
        const load = async (): Promise<void> => {
          while (!isOver) await operator.client(other).put({ key: Buffer.from("k") });
        };
        const restart = async (): Promise<void> => {
          expect(await members.stop(restarted)).toBe("SIGTERM");
          expect(members.logOf(other)).toContain("have claimed the witness");
          members.start(restarted);
          await operator.until(`${restarted} to be ready`, () => operator.isReady(restarted));
        };
        await Promise.all([load(), restart().finally(() => (isOver = true))]);
      }
      await untilProtected(cluster);
    },
    TEST_MS,
  );

  it(
    "get, move and lose their witness by a command, and wait for the member that has served alone",
    async () => {
      await using stores = await temporaryDirectory("witness");
      const [first, second] = ["first", "second"].map((name) => join(stores.path, name)) as [string, string];
      await using cluster = await SecuredMembers.plan({ members: 2, flags: ["--election-timeout=1000"] });
      const { members, operator } = cluster;
      await cluster.bootstrap();
      expect(await succeed(operator, "m2", "witness")).toBe("The cluster has no witness.\n");
      const mistyped = await operator.quorate("m2", "witness", "set", `file://${first}`);
      expect(mistyped).toMatchObject({
        exitCode: 1,
        stderr: expect.stringContaining("doesn't exist") as string,
      });
      expect(await succeed(operator, "m2", "witness")).toBe("The cluster has no witness.\n");
      for (const path of [first, second]) mkdirSync(path);
      expect(await succeed(operator, "m2", "witness", "set", `file://${first}`)).toContain(
        "either half of the voters may be lost",
      );
      expect(await succeed(operator, "m1", "witness", "remove")).toBe("The cluster has no witness.\n");
      await succeed(operator, "m1", "witness", "set", `file://${first}`);
      expect(await succeed(operator, "m1", "witness", "move", `file://${second}`)).toContain(second);
      await operator.until("the first store to be empty", () => readdirSync(first).length === 0);
      await untilProtected(cluster);

      await cluster.kill("m2");
      operator.acceptLossOf([await operator.write("m1")]);
      await cluster.kill("m1");
      members.start("m2");
      await operator.untilDoctor("m2", "name the claim", ({ problems }) =>
        problems.includes("m1 has claimed it"),
      );
      expect(await operator.isReady("m2")).toBe(false);
      const { stdout } = await cluster.recover("m2");
      expect(stdout).toMatch(
        /LOST: every write after revision \d+\. The witness says that m1 served alone since/,
      );
      expect(readdirSync(second)).toEqual([]);
      await operator.write("m2");
      members.start("m1");
      await operator.untilConverged(BOTH_MEMBERS);
      expect(await succeed(operator, "m2", "witness")).toBe("The cluster has no witness.\n");
    },
    TEST_MS,
  );
});
