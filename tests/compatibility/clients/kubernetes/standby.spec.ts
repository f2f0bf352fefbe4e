import { SecuredMembers } from "../../../harness/secured-members";
import { succeed, startTwoSites } from "../../../harness/two-sites";
import { ControlPlane, missingPrograms } from "./control-plane";
import { NodeLeases } from "./node-leases";

const missing = missingPrograms();
if (missing.length > 0) console.warn(`Skipped: ${missing.join(", ")} not installed.`);

const FLAGS: Record<string, string> = { cacert: "etcd-cafile", cert: "etcd-certfile", key: "etcd-keyfile" };

(missing.length === 0 ? describe : describe.skip)("a control plane of Kubernetes at two sites", () => {
  it("fails no request in a switch, and forgets the lost writes after a failover", async () => {
    await using cluster = await SecuredMembers.plan({
      members: 1,
      spare: 2,
      flags: ["--election-timeout=2000"],
    });
    const { operator, members } = cluster;
    await startTwoSites(cluster, ["m2", "m3"]);
    await using plane = await ControlPlane.start({
      endpoints: [cluster.names.map((name) => `https://${cluster.addressOf(name)}`)],
      flags: operator.login.map((flag) => flag.replace(/\w+/, (name) => FLAGS[name]!)),
    });
    // The API server answers this from its watch cache.
    const untilPods = (count: number) =>
      operator.until(
        `${count} pods`,
        async () => {
          const { items } = JSON.parse(
            await plane.get(0, "/api/v1/namespaces/default/pods?resourceVersion=0"),
          ) as { items: unknown[] };
          return items.length === count;
        },
        500,
      );
    const scale = async (replicas: number) => {
      await plane.kubectl(0, ["scale", "deployment/web", `--replicas=${replicas}`]);
      await untilPods(replicas);
    };
    await plane.kubectl(0, ["create", "deployment", "web", "--image=web"]);
    await untilPods(1);

    const leases = await NodeLeases.start(plane, ["a", "b", "c"]);
    try {
      await Promise.all([succeed(operator, "m1", "site", "switch", "east"), scale(3)]);
      const before = leases.fewestRenewals;
      await operator.until("further renewals", () => leases.fewestRenewals > before + 5);
    } finally {
      await leases.stop();
    }
    expect(leases.failures).toEqual([]);

    await operator.untilStored("m1", await operator.write("m2"));
    await members.stop("m1");
    await scale(8);
    await cluster.kill("m2", "m3");
    members.start("m1");
    await operator.idOf("m1");
    await succeed(operator, "m1", "site", "failover", "--yes");
    await untilPods(3);
    await scale(5);
  }, 600_000);
});
