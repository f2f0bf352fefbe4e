// Takes the pictures of docs/tasks/page.md, of a real cluster with made-up keys.
// With a directory as argument, it also puts each view there, in every size, scheme and state.
import { randomInt } from "node:crypto";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

import { repositoryRoot } from "../../harness/repository";
import { Tab } from "./browser";
import { Scene } from "./scenario";

const DIRECTORY = join(repositoryRoot, "docs/tasks/pictures");
const SHOWN_KEY = "/registry/deployments/shop/web";
/** Half the width of a chart. */
const LOAD_MS = 20_000;
const MANUAL_HEIGHT_MAX = 1160;
const KUBERNETES = "kubernetes?namespace=shop";
const QUEUE = "queues?queue=mail&state=dead&job=welcome-17";
const VIEWS = ["cluster", "timeline", "load", `keys?key=${SHOWN_KEY}`, KUBERNETES, "locks", QUEUE, "storage"];

async function main(allDirectory: string | undefined): Promise<void> {
  await using scene = new Scene();
  await scene.start({ members: 3 });
  await scene.lead("m2");
  await fill(scene);
  scene.launchAgent();
  const busy = scene.connect("m2");
  const putEvents = (count: number): Promise<unknown> =>
    Promise.all(
      Array.from({ length: count }, () =>
        scene.put(`/registry/events/shop/${randomInt(1e9)}`, "x".repeat(900), busy),
      ),
    );
  scene.owned.use(scene.load(() => putEvents(randomInt(4, 15))));
  scene.owned.use(scene.load(() => scene.client.range({ key: Buffer.from(SHOWN_KEY) })));
  await using tab = await Tab.open();
  const take = async (
    path: string,
    place: string,
    colorScheme: "light" | "dark",
    width: number,
  ): Promise<void> => {
    await tab.page.emulateMedia({ colorScheme });
    await tab.page.setViewportSize({ width, height: width > 400 ? 300 : 760 });
    await tab.page.goto(`http://${scene.address()}/#${place}`);
    await pause(1500);
    await tab.page.getByText("Loading…").first().waitFor({ state: "detached" });
    if (place === "load") await tab.page.getByRole("slider").first().press("PageDown");
    const height = path.startsWith(DIRECTORY) ? MANUAL_HEIGHT_MAX : 10_000;
    await tab.page.screenshot({ path: `${path}.png`, fullPage: true, clip: { x: 0, y: 0, width, height } });
  };
  const takeAll = async (state: string, places: readonly string[]): Promise<void> => {
    for (const place of allDirectory === undefined ? [] : places) {
      const path = join(allDirectory!, `${state}-${place.split("?")[0]}`);
      await take(`${path}-desktop`, place, "dark", 1200);
      await take(`${path}-phone`, place, "light", 360);
    }
  };
  await pause(LOAD_MS);
  await putEvents(1500);
  await scene.lead("m1");
  await pause(LOAD_MS);
  await take(join(DIRECTORY, "cluster"), "cluster", "light", 1200);
  await take(join(DIRECTORY, "load"), "load", "dark", 1200);
  await take(join(DIRECTORY, "keys"), `keys?key=${SHOWN_KEY}`, "light", 1200);
  await take(join(DIRECTORY, "kubernetes"), KUBERNETES, "light", 1200);
  await take(join(DIRECTORY, "locks"), "locks", "light", 1200);
  await take(join(DIRECTORY, "storage"), "storage", "dark", 1200);
  await fillQueue(scene);
  await take(join(DIRECTORY, "queues"), QUEUE, "light", 1200);
  await takeAll("well", VIEWS);
  for (const [name, picture, colorScheme, width] of [
    ["m3", "phone", "dark", 360],
    ["m2", "outage", "light", 1200],
  ] as const) {
    await scene.cluster.kill(name);
    await tab.go("Cluster");
    await pause(10_000);
    await take(join(DIRECTORY, picture), "cluster", colorScheme, width);
    await takeAll(`without-${name}`, VIEWS.slice(0, 2));
  }
}

/** A dead job causes a warning, so the queue is filled after the pictures of the healthy cluster. */
async function fillQueue(scene: Scene): Promise<void> {
  await using client = await scene.connectLibrary();
  const queue = client.queue("mail", { attemptsMax: 1, onDead: () => undefined });
  for (const user of [17, 23]) await queue.add({ template: "welcome", user }, { id: `welcome-${user}` });
  const error = new Error("550 mailbox unavailable");
  error.stack = `${String(error)}\n    at sendMail (/app/mail.js:41:11)`;
  const abort = new AbortController();
  const working = queue.work(() => Promise.reject(error), { signal: abort.signal, onError: () => undefined });
  while ((await queue.counts()).dead < 2) await pause(100);
  abort.abort();
  await working;
  for (let user = 30; user < 42; user += 1) await queue.add({ template: "digest", user });
  // Gateways count the queues every few seconds.
  await pause(6000);
}

async function fill(scene: Scene): Promise<void> {
  const objects = ["pods/shop", "pods/kube-system", "configmaps/shop"].flatMap((prefix) =>
    Array.from({ length: 40 }, (_, at) => scene.put(`/registry/${prefix}/${at}`, "x".repeat(8000))),
  );
  await Promise.all(objects);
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
  for (const [name, value] of [
    ...["scheduler-1", "scheduler-2", "scheduler-3"].map((candidate) => ["elections/scheduler", candidate]),
    ...["migration", "invoices", "invoices"].map((lock) => [`locks/${lock}`, ""]),
  ]) {
    const { ID } = await scene.client.leaseGrant({ TTL: 600 });
    const key = Buffer.from(`${name}/${BigInt(String(ID)).toString(16)}`);
    await scene.client.put({ key, value: Buffer.from(value!), lease: ID });
  }
}

main(process.argv[2]).catch((error: unknown) => {
  console.error(error);
  process.exitCode = 1;
});
