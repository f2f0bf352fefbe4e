import { startNameServer, startProxies } from "./add-ons";
import { QUORATE } from "./kubernetes";
import { NAME, Release } from "./release";
import { Scene } from "./scenario";
import { until } from "./shell";

describe("the chart with two members and a witness", () => {
  const scene = new Scene();
  const { cluster } = scene;
  const release = new Release(scene, "stacked", "store");
  let initialMembers: string[];

  async function untilProtected(): Promise<string[]> {
    const ids = await release.untilSettled(2);
    await until("a reserve", async () => (await release.quorate("witness")).includes("either half"));
    return ids;
  }

  scene.step("gets its reserve", async () => {
    await cluster.boot(1);
    await cluster.init(QUORATE);
    await startProxies(cluster);
    scene.resources.use(startNameServer(cluster));
    await release.prepare();
    await release.install(
      "members.founders=2,members.replicas=2,witness.claimName=backups,backups.enabled=false",
    );
    initialMembers = await untilProtected();
  });

  scene.step("restarts one member after the other", async () => {
    await release.upgrade("members.settings.auto-compaction-retention=1h");
    expect(await untilProtected()).toEqual(initialMembers);
  });

  scene.step("replaces a member whose volume is deleted", async () => {
    await release.kubectl(`delete pvc/data-${NAME}-0 pod/${NAME}-0`);
    await until("a new member", async () =>
      (await release.members()).every(({ id }) => id !== initialMembers[0]),
    );
    expect(await untilProtected()).toEqual([expect.any(String), initialMembers[1]]);
  });
});
