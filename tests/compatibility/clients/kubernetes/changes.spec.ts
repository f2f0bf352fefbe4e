import { join } from "node:path";

import { BackupRepository, findChainToTarget, openBlobStore } from "@quorate/backup";
import { randomInteger, seededPrng } from "@quorate/base";

import { run, type ProcessResult } from "../../../harness/child-process";
import { EtcdClient } from "../../../harness/etcd-client";
import { etcdProgram, EtcdServer, findProgram } from "../../../harness/etcd-server";
import { eventually } from "../../../harness/eventually";
import { ManagedProcess } from "../../../harness/managed-process";
import { MemberCluster } from "../../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../../harness/repository";
import { temporaryDirectory } from "../../../harness/temporary-directory";
import { ControlPlane, missingPrograms } from "./control-plane";

jest.setTimeout(600_000);

const missing = [...missingPrograms(), ...(etcdProgram() && findProgram("etcdctl") ? [] : ["etcd"])];
if (missing.length > 0) console.warn(`Skipped: ${missing.join(", ")} not installed.`);

const SERVER_FLAGS = [
  "--advertise-address=127.0.0.1",
  "--endpoint-reconciler-type=none",
  "--etcd-compaction-interval=0",
];
const OTHER_CHANGES = 5000;
const WRITERS = 8;
const DEPLOYMENTS = 20;
const NAMESPACES = ["shop", "shop-staging"];

const quorate = (...words: string[]) =>
  run(nodeExecutable, [serviceMain("quorate"), ...words], { timeoutMs: 120_000 });
const deploymentPath = (namespace: string, number: number): string =>
  `/apis/apps/v1/namespaces/${namespace}/deployments/app-${number}`;

/** A control plane with two namespaces of the same objects. */
class Shop {
  readonly #prng = seededPrng(7);
  readonly victim = randomInteger(this.#prng, 0, DEPLOYMENTS - 1);

  constructor(private readonly plane: ControlPlane) {}

  async fill(): Promise<void> {
    for (const namespace of NAMESPACES) {
      await this.#send("POST", "/api/v1/namespaces", { metadata: { name: namespace } });
      for (let number = 0; number < DEPLOYMENTS; number += 1) {
        const metadata = { name: `app-${number}` };
        const labels = { app: metadata.name };
        const containers = [
          { name: "proxy", image: "proxy:1" },
          { name: "api", image: "api:1.8" },
        ];
        const spec = {
          selector: { matchLabels: labels },
          template: { metadata: { labels }, spec: { containers } },
        };
        await this.#send("POST", `/apis/apps/v1/namespaces/${namespace}/deployments`, { metadata, spec });
        await this.#send("POST", `/apis/coordination.k8s.io/v1/namespaces/${namespace}/leases`, { metadata });
      }
    }
  }

  /** Makes the usual writes of a cluster, and among them one bad change. */
  async live(): Promise<void> {
    const planted = randomInteger(this.#prng, 0, OTHER_CHANGES - 1);
    let next = 0;
    const write = async (): Promise<void> => {
      for (let count = next++; count < OTHER_CHANGES; count = next++) {
        await this.#otherChange(count);
        if (count === planted)
          await this.plane.kubectl(0, [
            "--namespace=shop",
            "set",
            "image",
            `deployment/app-${this.victim}`,
            "api=api:1.9",
          ]);
      }
    };
    await Promise.all(Array.from({ length: WRITERS }, write));
  }

  /** Checks that the output has only the bad change, and that its command takes that back. */
  async expectShownAndUndone({ stdout, exitCode }: ProcessResult): Promise<void> {
    const path = deploymentPath("shop", this.victim);
    const lines = stdout
      .trimEnd()
      .split("\n")
      .filter((line) => !line.endsWith("(UTC)"));
    expect([exitCode, ...lines]).toEqual([
      0,
      expect.stringMatching(
        new RegExp(`rev \\d+  Deployment shop/app-${this.victim}  modified by kubectl-set$`),
      ),
      "    spec.template.spec.containers[api].image: api:1.8 -> api:1.9",
      expect.stringMatching(/^To go back to .* undelete --kubernetes-namespace shop /),
    ]);
    const { status } = JSON.parse(await this.plane.get(0, path)) as { status: unknown };
    const undone = await quorate(...lines[2]!.slice(lines[2]!.indexOf("undelete")).split(" "), "--yes");
    expect(undone).toMatchObject({ exitCode: 0 });
    expect(JSON.parse(await this.plane.get(0, path))).toMatchObject({
      spec: { template: { spec: { containers: [{ image: "proxy:1" }, { image: "api:1.8" }] } } },
      status,
    });
  }

  #otherChange(count: number): Promise<void> {
    const number = randomInteger(this.#prng, 0, DEPLOYMENTS - 1);
    switch (randomInteger(this.#prng, 0, 3)) {
      case 0:
        return this.#send("PATCH", `${deploymentPath("shop", number)}/status`, {
          status: { replicas: count + 1 },
        });
      case 1:
        return this.#send("PATCH", deploymentPath("shop-staging", number), { spec: { replicas: count + 2 } });
      case 2:
        return this.#send("PATCH", `/apis/coordination.k8s.io/v1/namespaces/shop/leases/app-${number}`, {
          spec: { leaseTransitions: count },
        });
      default:
        return this.#send("POST", "/api/v1/namespaces/shop/events", {
          metadata: { name: `event-${count}` },
          involvedObject: { namespace: "shop" },
        });
    }
  }

  async #send(method: string, path: string, object: object): Promise<void> {
    const { status, body } = await this.plane.send(0, method, path, object);
    if (status >= 300) throw new Error(`${method} ${path}: ${status} ${body}`);
  }
}

async function startShop(owned: AsyncDisposableStack, address: string): Promise<Shop> {
  const options = { endpoints: [[`http://${address}`]], flags: SERVER_FLAGS, hasControllers: false };
  const shop = new Shop(owned.use(await ControlPlane.start(options)));
  await shop.fill();
  return shop;
}

/** Compacts the whole history, once `isSaved` is true for its last revision. */
async function compact(address: string, isSaved?: (revision: number) => Promise<boolean>): Promise<void> {
  using stack = new DisposableStack();
  const client = stack.adopt(new EtcdClient({ address }), (one) => one.close());
  const revision = Number((await client.range({ key: Buffer.from("any") })).header!.revision);
  await eventually(
    `a backup of ${revision}`,
    { withinMs: 60_000, everyMs: 500 },
    () => isSaved?.(revision) ?? true,
  );
  await client.compact({ revision });
}

// Goal: one command finds the change that caused an outage, although the history is gone, and the printed
// command takes it back.
(missing.length === 0 ? describe : describe.skip)("one bad change among 5,000 others", () => {
  it("is found in Quorate's backups, and undone", async () => {
    await using owned = new AsyncDisposableStack();
    const directory = owned.use(await temporaryDirectory("planted")).path;
    const members = owned.use(await MemberCluster.plan({ members: 1 }));
    members.startInitialMembers();
    const { address, dataDir } = members.planOf(await members.leader());
    const agent = new ManagedProcess({
      command: [
        ...[nodeExecutable, serviceMain("quorate"), "backup", "agent", "--continuous"],
        ...["--data-dir", dataDir, "--target", join(directory, "backups")],
      ],
      logPath: join(directory, "agent.log"),
    });
    owned.defer(() => agent.kill());
    agent.start();
    const shop = await startShop(owned, address);
    const since = Date.now() + 3000;
    await eventually("the creations to be certainly earlier", { withinMs: 30_000 }, () => Date.now() > since);
    await shop.live();
    await using store = await openBlobStore(join(directory, "backups"));
    const repository = new BackupRepository({ cluster: members.name, key: undefined }, { store });
    await compact(
      address,
      async (revision) =>
        findChainToTarget((await repository.list()).manifests, "newest").revision >= revision,
    );
    const asked = ["--kubernetes-namespace", "shop", "--since", new Date(since).toISOString()];
    const shown = await quorate("changes", ...asked, "--data-dir", dataDir);
    expect(shown.stderr).toContain("Reading the backups");
    await shop.expectShownAndUndone(shown);
  });

  it("is found with a snapshot of an unmodified etcd, and undone", async () => {
    await using owned = new AsyncDisposableStack();
    const snapshot = join(owned.use(await temporaryDirectory("planted")).path, "snapshot.db");
    const address = await owned.use(await EtcdServer.start(1)).leaderAddress();
    const shop = await startShop(owned, address);
    const saved = await run("etcdctl", ["--endpoints", address, "snapshot", "save", snapshot], {
      timeoutMs: 60_000,
    });
    expect(saved).toMatchObject({ exitCode: 0 });
    await shop.live();
    await compact(address);
    const asked = ["changes", "--kubernetes-namespace", "shop", "--endpoints", address];
    expect(await quorate(...asked, "--since", "10m")).toMatchObject({
      exitCode: 2,
      stderr: expect.stringContaining("etcd doesn't record when") as string,
    });
    await shop.expectShownAndUndone(await quorate(...asked, "--from", snapshot));
  });
});
