// Takes the pictures of docs/operating/page.md, of a real cluster with made-up keys.
import { randomInt } from "node:crypto";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

import { stallSyncs } from "../harness/disk-faults";
import { repositoryRoot } from "../harness/repository";
import { Tab } from "./browser";
import { Scene } from "./scene";

const FOLDER = join(repositoryRoot, "docs/operating/pictures");
const SHOWN_KEY = "/registry/deployments/shop/web";
/** Nearly the width of a chart. */
const LOAD_MS = 50_000;

async function main(): Promise<void> {
  await using scene = new Scene();
  await scene.start({ members: 3 });
  await scene.lead("m1");
  await fill(scene);
  stallSyncs(scene.diskOf("m3"), { eachMs: 60 });
  const busy = scene.connect("m2");
  const putEvent = (): Promise<number> =>
    scene.put(`/registry/events/shop/${randomInt(1e9)}`, "x".repeat(900), busy);
  scene.owned.use(scene.load(() => Promise.all(Array.from({ length: randomInt(4, 15) }, putEvent))));
  scene.owned.use(scene.load(() => scene.client.range({ key: Buffer.from(SHOWN_KEY) })));
  await using tab = await Tab.open();
  await pause(LOAD_MS);
  for (const [name, place, colorScheme, width] of [
    ["cluster", "cluster", "light", 1200],
    ["load", "load", "dark", 1200],
    ["keys", `keys?key=${SHOWN_KEY}`, "light", 1200],
    ["storage", "storage", "dark", 1200],
    ["phone", "cluster", "dark", 360],
  ] as const) {
    await tab.page.emulateMedia({ colorScheme });
    await tab.page.setViewportSize({ width, height: 600 });
    await tab.page.goto(`http://${scene.address()}/#${place}`);
    await pause(1500);
    await tab.page.screenshot({ path: join(FOLDER, `${name}.png`), fullPage: true });
  }
}

async function fill(scene: Scene): Promise<void> {
  for (const [replicas, image] of [
    [2, "web:1.4"],
    [3, "web:1.4"],
    [3, "web:1.5"],
  ]) {
    const metadata = { name: "web", namespace: "shop" };
    await scene.put(
      SHOWN_KEY,
      JSON.stringify({ apiVersion: "apps/v1", kind: "Deployment", metadata, spec: { replicas, image } }),
    );
  }
  const objects = ["pods/shop", "pods/kube-system", "configmaps/shop"].flatMap((prefix) =>
    Array.from({ length: 40 }, (_, at) => scene.put(`/registry/${prefix}/${at}`, "x".repeat(8000))),
  );
  await Promise.all(objects);
  const { ID } = await scene.client.leaseGrant({ TTL: 600 });
  await scene.client.put({ key: Buffer.from("locks/scheduler"), lease: ID });
}

main().catch((error: unknown) => {
  console.error(error);
  process.exitCode = 1;
});
