import { QuorateClient } from "@quorate/client";

import { WriteLoad } from "../e2e/write-load";
import { EtcdClient } from "../harness/etcd-client";
import { EtcdWatch } from "../harness/etcd-watch";
import { eventually } from "../harness/eventually";
import { settledMemberStates } from "../harness/member-states";
import { OtherBuild } from "../harness/other-build";
import { QuorateCluster } from "../harness/quorate-cluster";
import { repositoryRoot, serviceMain } from "../harness/repository";
import type { SecuredMembers } from "../harness/secured-members";
import { start, type ReleasedBuild } from "./released-build";

const ALL = ["m1", "m2", "m3"];
const WITHIN_MS = 60_000;
const present = serviceMain("quorate");

/**
 * Declares the upgrades of both topologies, from a release that has the cluster version of this build.
 *
 * @param planHealing Plans three members of the release with `--auto-heal`.
 */
export function declareRollingUpgrades(
  release: ReleasedBuild,
  planHealing: () => Promise<SecuredMembers>,
): void {
  release.scenario(
    "is upgraded one member at a time, goes back, and heals a wiped member of either build",
    async () => {
      await using cluster = await planHealing();
      const { members, operator } = cluster;
      await cluster.found();
      const ids = (): Promise<string[]> => Promise.all(ALL.map((name) => operator.idOf(name)));
      const replace = async (name: string, program: string): Promise<void> => {
        const before = await ids();
        const client = operator.client(name === "m1" ? "m2" : "m1");
        const prefix = `${(await operator.write(name)).revision}/`;
        const load = new WriteLoad({ prefix, writers: 2, pace: "calm" }, client);
        try {
          await members.stop(name);
          start(cluster, name, program, "--direct-connections", "auto");
          await operator.untilWhole(ALL);
          await operator.lead(name);
          await operator.write(name);
        } finally {
          await load.stop();
        }
        expect(await load.violations(operator.client(name))).toEqual([]);
        expect(await ids()).toEqual(before);
      };
      const heal = async (name: string, leader: string): Promise<void> => {
        const before = await operator.idOf(name);
        await operator.lead(leader);
        await members.kill(name);
        await members.wipe(name);
        members.start(name);
        await operator.untilWhole(ALL);
        expect(await operator.idOf(name)).not.toBe(before);
      };

      await replace("m1", present);
      await heal("m1", "m3");
      await replace("m2", present);
      await heal("m3", "m2");
      await replace("m3", present);
      await operator.untilHealthy(ALL);
      for (const name of ALL) await replace(name, release.program);
    },
  );

  release.scenario("is upgraded one service at a time, and goes back, with services apart", async () => {
    await using cluster = await QuorateCluster.start({ members: 3, build: release.workspace });
    await using upgraded = new OtherBuild(repositoryRoot, cluster);
    using cleanUp = new DisposableStack();
    const client = cleanUp.adopt(new EtcdClient({ address: cluster.address() }), (one) => one.close());
    const load = new WriteLoad({ prefix: "load/", writers: 2, pace: "calm" }, client);
    await using application = await QuorateClient.connect({
      servers: cluster.brokerUrl,
      cluster: cluster.name,
    });
    const queue = application.queue("mails");
    const serves = async (): Promise<void> => {
      await load.untilAcknowledged(10, WITHIN_MS);
      // The requests of a worker have a field that commit 10c51d1d doesn't know.
      await queue.add("mail");
      await (await queue.take({ timeoutMs: WITHIN_MS })).finish();
      const watch = cleanUp.adopt(new EtcdWatch(cluster.address()), (one) => one.close());
      watch.create({ key: Buffer.from("load/"), rangeEnd: Buffer.from("load0") });
      await eventually("an event", { withinMs: WITHIN_MS }, () => watch.events.length > 0);
      watch.close();
      const states = await settledMemberStates(cluster, WITHIN_MS);
      expect(new Set(states.map(({ effectHash }) => effectHash)).size).toBe(1);
    };
    const order = [...cluster.members, "fanout1", "gateway1"];
    try {
      for (const name of order) {
        await cluster.tell("kill", name);
        upgraded.start(name);
        await serves();
      }
      for (const name of order.toReversed()) {
        await upgraded.end(name, "SIGKILL");
        await cluster.tell("start", name);
        await serves();
      }
    } finally {
      await load.stop();
    }
    expect(await load.violations()).toEqual([]);
  });
}
