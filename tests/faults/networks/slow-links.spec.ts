import { join } from "node:path";
import { eventually } from "../../harness/eventually";
import { nodeExecutable, repositoryRoot } from "../../harness/repository";
import { describeWithNetwork, TestNetwork, type Host } from "./test-network";

const TEST_MS = 300_000;
const STORE_BYTES = 8_000_000;

/** Returns the revision of the member's own state. */
async function revisionAt(host: Host): Promise<number> {
  const metrics = await host.shell(
    "curl --noproxy '*' -sSf -m 30 http://127.0.0.1:2379/metrics | grep current_revision",
  );
  return Number(/^etcd_debugging_mvcc_current_revision (\d+)$/m.exec(metrics)![1]);
}

describeWithNetwork("a slow link", () => {
  it.each([
    ["a snapshot", "3", 1, 8],
    ["a log of large entries", "5000", 0, 8],
    ["a log of small entries", "5000", 0, 200],
  ])(
    "of 4 Mbit/s carries %s to a new member",
    async (_what, keptEntries, snapshots, values) => {
      await using network = await TestNetwork.create();
      await network.addSite("far", { delayMs: 20, rate: "4mbit" });
      const [near, far] = [
        await network.addHost("m1", "10.9.0.1/24"),
        await network.addHost("m2", "10.9.0.2/24", "far"),
      ];
      const first = "m1=http://10.9.0.1:2380";
      near.startMember("10.9.0.1", "--initial-cluster", first, "--snapshot-catchup-entries", keptEntries);
      await near.serves();
      await near.shell(
        `for n in $(seq ${values}); do head -c ${STORE_BYTES / values} /dev/urandom | etcdctl --command-timeout 30s put large/$n; done
         etcdctl --command-timeout 30s member add m2 --learner --peer-urls http://10.9.0.2:2380
         for n in $(seq 12); do etcdctl --command-timeout 30s put last $n; done`,
      );
      await network.limit(far, "4mbit");

      const all = `${first},m2=http://10.9.0.2:2380`;
      far.startMember("10.9.0.2", "--initial-cluster", all, "--initial-cluster-state", "existing");
      const revision = await revisionAt(near);
      const overstated: number[] = [];
      await eventually("the new member to have all", { withinMs: 150_000, everyMs: 2000 }, async () => {
        const told = Number(/"revision":(\d+)/.exec(await far.shell("etcdctl endpoint status -w json"))![1]);
        const own = await revisionAt(far);
        if (told > own) overstated.push(told);
        return own === revision;
      });

      // Operators watch the status to see when a member has caught up.
      expect(overstated).toEqual([]);
      expect(far.log.match(/fetched a snapshot/g) ?? []).toHaveLength(snapshots);
      expect(far.log).not.toContain("could not be fetched");
      // The brokers say this when they drop their route.
      expect(near.log + far.log).not.toContain("Stale Connection");
      expect(await network.bytesSentTo(far)).toBeLessThan(1.2 * STORE_BYTES);
    },
    TEST_MS,
  );

  it(
    "of 1 Mbit/s carries large values for a NATS client, which may also be busy for ten seconds",
    async () => {
      await using network = await TestNetwork.create();
      const [member, app] = [
        await network.addHost("m1", "10.9.0.1/24"),
        await network.addHost("app", "10.9.0.2/24"),
      ];
      member.startMember(
        "10.9.0.1",
        ...["--initial-cluster", "m1=http://10.9.0.1:2380", "--initial-cluster-token", "far"],
        ...["--listen-nats-url", "nats://0.0.0.0:4222"],
      );
      await member.serves();
      await network.limit(app, "1mbit");

      const program = join(repositoryRoot, "tests/faults/networks/slow-client.mjs");
      expect(await app.run(nodeExecutable, program, "nats://10.9.0.1:4222", "far")).toMatchObject({
        stdout: "read 1000000 bytes, and is still connected\n",
        stderr: "",
      });
    },
    TEST_MS,
  );
});
