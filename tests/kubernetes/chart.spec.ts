import { startNameServer, startProxies } from "./add-ons";
import { QUORATE } from "./kubernetes";
import { CHART_MANUAL } from "./manual";
import { NAME, Release } from "./release";
import { Scene } from "./scenario";
import { shell, until } from "./shell";

describe.each(["stacked", "external"])("the chart, %s,", (topology) => {
  const scene = new Scene();
  const { cluster } = scene;
  let release = new Release(scene, topology, "store");
  let initialMembers: string[];
  let backup: string;
  let giveUpWritesSinceBackup: () => Promise<void>;

  /**
   * Each pod must have left before it is gone. Otherwise the majority would count a member that never answers
   * again.
   */
  async function expectLeaving(count: number): Promise<void> {
    await until("the end of the other pods", async () => {
      return (await release.pods("member")).every(({ metadata }) => Number(metadata.name.at(-1)) < count);
    });
    expect(await until("the members", () => release.members())).toHaveLength(count);
    expect(await release.untilSettled(count)).toEqual(initialMembers.slice(0, count));
  }

  scene.step("serves with only a memory limit, and with a backup target that is away", async () => {
    await cluster.boot(2);
    await cluster.init(QUORATE);
    await cluster.join("worker");
    await startProxies(cluster);
    scene.resources.use(startNameServer(cluster));
    await release.prepare();
    await release.kubectl(
      "create secret generic s3 --from-literal=AWS_{ACCESS_KEY_ID,SECRET_ACCESS_KEY}=test",
    );
    const target = "s3://backups/store?region=here&endpoint=http://127.0.0.1:9000";
    await release.install(
      `members.resources.limits.memory=768Mi,backups.credentialsSecret=s3,backups.target=${target}`,
    );
    initialMembers = await release.untilSettled(3);
    await until("the report of an agent", async () =>
      /ECONNREFUSED/.test(await release.quorate("backup status").catch(String)),
    );
  });

  if (topology === "stacked")
    scene.step("keeps its members ready while their agents crash", async () => {
      const agents = async (): Promise<string[]> => {
        const lists = cluster.machines.map((machine) =>
          machine.shell("pgrep -f 'bin/[b]ackup-agent' || true"),
        );
        return (await Promise.all(lists)).join("\n").split("\n").filter(Boolean);
      };
      expect(await agents()).toHaveLength(3);
      for (const machine of cluster.machines)
        await machine.shell("pkill -KILL -f 'bin/[b]ackup-agent' || true");
      await until("new agents", async () => (await agents()).length === 3);
      await release.untilSettled(3);
    });

  scene.step("saves a snapshot through the pods of its Service", async () => {
    const [pod] = await release.pods(topology === "stacked" ? "member" : "gateway");
    const output =
      await release.kubectl(`exec ${pod!.metadata.name} -- etcdctl snapshot save /tmp/snapshot.db \\
      --endpoints https://127.0.0.1:2379 --insecure-skip-tls-verify --cert /tls/client/tls.crt --key /tls/client/tls.key`);
    expect(output).toContain("Snapshot saved");
  });

  scene.step("grows to five, and each member joins once", async () => {
    await release.upgrade("members.replicas=5");
    expect((await release.untilSettled(5)).slice(0, 3)).toEqual(initialMembers);
    for (const ordinal of [3, 4])
      expect(
        (await release.kubectl(`logs ${NAME}-${ordinal} -c member`)).match(/admitted as a learner/g),
      ).toHaveLength(1);
  });

  scene.step("shrinks to three in an upgrade that also restarts the others", async () => {
    await release.upgrade(
      "members.replicas=3,members.settings.auto-compaction-retention=1h,backups.claimName=backups,backups.settings.continuous=true",
    );
    await expectLeaving(3);
  });

  scene.step("shrinks to one with kubectl scale", async () => {
    await release.kubectl(`scale statefulset ${NAME} --replicas 1`);
    await expectLeaving(1);
  });

  scene.step("grows beyond Helm's number with kubectl scale, on the old volumes", async () => {
    await release.kubectl(`scale statefulset ${NAME} --replicas 4`);
    initialMembers = await release.untilSettled(4);
    await release.upgrade("members.replicas=3", "--force-conflicts");
    await expectLeaving(3);
  });

  scene.step("pauses at 0 pods, and keeps its members", async () => {
    // The writer has no time limit for connecting. It would wait two minutes for a pod that is gone.
    await scene.stopWriting();
    await release.kubectl(`scale statefulset ${NAME} --replicas 0`);
    await until("the end of all members", async () => (await release.pods("member")).length === 0);
    await release.kubectl(`scale statefulset ${NAME} --replicas 3`);
    expect(await release.untilSettled(3)).toEqual(initialMembers.slice(0, 3));
  });

  scene.step("keeps its members when a node is drained", async () => {
    expect((await release.pods("member")).map(({ spec }) => spec.nodeName)).toContain("node2");
    await shell("kubectl drain node2 --delete-emptydir-data; kubectl uncordon node2");
    expect(await release.untilSettled(3)).toEqual(initialMembers.slice(0, 3));
  });

  scene.step("is restored into an empty namespace by one command", async () => {
    giveUpWritesSinceBackup = await scene.mark();
    const apart = { "--data-dir /data/quorate": "", [`${NAME}-0 -c backups`]: `deployment/${NAME}-backups` };
    const [now = "", list = ""] = CHART_MANUAL.quote("backup now", topology === "stacked" ? {} : apart).split(
      "\n",
    );
    await until("a backup by the next agent", () => release.follow(now));
    backup = (await release.follow(list))
      .match(/\w+-\d+-(?:full|incr)-[0-9a-f]+/g)!
      .sort()
      .at(-1)!;
    await release.follow(list.replace("list", `verify ${backup}`));
    await giveUpWritesSinceBackup();
    await release.remove();
    release = new Release(scene, topology, "restored");
    await release.prepare();
    if (topology === "external")
      await release.follow(/^kubectl .*/m.exec(CHART_MANUAL.quote("broker-config"))![0]);
    // The new release sets only a memory request, which is above the default limit.
    await release.follow("sed -i 's/limits:/requests:/; s/768Mi/1100Mi/' values.yaml");
    await release.restore(backup, "--set backups.credentialsSecret=");
    initialMembers = await release.untilSettled(3);
  });

  scene.step("replaces a member whose volume is deleted, and doesn't restore it again", async () => {
    await release.kubectl(`delete pvc/data-${NAME}-1 pod/${NAME}-1`);
    await until("a new member", async () =>
      (await release.members()).every(({ id }) => id !== initialMembers[1]),
    );
    expect(await release.untilSettled(3)).toEqual([initialMembers[0], expect.any(String), initialMembers[2]]);
    expect(await release.kubectl(`logs ${NAME}-1 -c member`)).not.toContain("restored the backup");
  });

  scene.step("is taken back to the backup in its own namespace", async () => {
    const key = Buffer.from("after the backup");
    await scene.call((client) => client.put({ key }));
    await giveUpWritesSinceBackup();
    await release.remove();
    await release.restore(backup);
    initialMembers = await release.untilSettled(3);
    await scene.write();
    await release.upgrade("backups.restore=");
    expect(await release.untilSettled(3)).toEqual(initialMembers);
    expect((await scene.call((client) => client.range({ key }))).kvs).toEqual([]);
  });
});
