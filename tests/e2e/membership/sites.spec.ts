import { run } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";

const WAIT = { withinMs: 60_000, everyMs: 500 };

describe("members with sites and priorities", () => {
  it("hand the leadership to the preferred one without a failed call, and say which site may be lost", async () => {
    await using cluster = await MemberCluster.plan({ members: 3 });
    const { address } = cluster.planOf("m1");
    const quorate = async (...words: string[]): Promise<string> => {
      const args = [serviceMain("quorate"), ...words, "--endpoints", address];
      return (await run(nodeExecutable, args, { timeoutMs: 60_000 })).stdout;
    };
    cluster.start("m1", "--site", "west");
    cluster.start("m2", "--site", "west");
    cluster.start("m3", "--site", "east", "--leader-priority", "0");
    await eventually("a leader in the west", WAIT, async () => (await cluster.leader()) !== "m3");
    await eventually("status to show the sites", WAIT, async () => {
      expect(await quorate("status")).toMatch(
        /site east +m3; survives the loss of site east: yes; [\d.]+ ms to west\nsite west +m1, m2; survives the loss of site west: no/,
      );
      return true;
    });

    await cluster.stop("m3");
    await eventually("doctor to keep the site of the stopped member", WAIT, async () => {
      expect(await quorate("doctor", "-w", "json")).toContain(
        "m3 (down); survives the loss of site east: yes",
      );
      return true;
    });

    const client = new EtcdClient({ address });
    const key = Buffer.from("k");
    const failures: unknown[] = [];
    try {
      cluster.start("m3", "--site", "east", "--leader-priority", "2");
      await eventually("m3 to lead", { ...WAIT, everyMs: 0 }, async () => {
        // `eventually` would try again after a failure.
        await Promise.all([client.put({ key }), client.range({ key })]).catch((error: unknown) =>
          failures.push(error),
        );
        return /"role":"leader".*"established":true/.test(cluster.logOf("m3"));
      });
    } finally {
      client.close();
    }
    expect(failures).toEqual([]);
    expect(await cluster.leader()).toBe("m3");
  }, 240_000);
});
