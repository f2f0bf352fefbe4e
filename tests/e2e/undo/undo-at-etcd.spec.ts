import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { TestAuthority } from "../../harness/test-authority";

import { clientFlags, clientTls } from "../../harness/certificate-directory";
import { run } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { EtcdServer, etcdProgram } from "../../harness/etcd-server";
import { saveSnapshot } from "../../harness/etcd-snapshot";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { writeCertificates } from "../../harness/kubeadm-members";

jest.setTimeout(120_000);

const TOOLS_OF_35 = process.env["TOOLS_OF_ETCD_35"];
const PROGRAMS = [etcdProgram(), TOOLS_OF_35 && join(TOOLS_OF_35, "etcd")].flatMap(
  (program) => program || [],
);

const objectText = (kind: string, uid: string, members: object = {}): string =>
  JSON.stringify({ apiVersion: "v1", kind, metadata: { uid }, ...members });

/** An unmodified etcd, and the command for it. */
class Store {
  readonly client: EtcdClient;
  readonly #flags: readonly string[];

  constructor({ address }: EtcdServer, certificates?: string) {
    this.client = new EtcdClient({ address, tls: clientTls(certificates) });
    this.#flags = clientFlags([address], certificates);
  }

  undelete(...words: string[]) {
    return run(nodeExecutable, [serviceMain("quorate"), "undelete", ...this.#flags, ...words], {
      timeoutMs: 60_000,
    });
  }

  save(path: string): Promise<string> {
    return saveSnapshot(this.#flags, path);
  }

  async put(key: string, value: string): Promise<number> {
    return Number(
      (await this.client.put({ key: Buffer.from(key), value: Buffer.from(value) })).header!.revision,
    );
  }

  async valueOf(key: string): Promise<string | undefined> {
    const [found] = (await this.client.range({ key: Buffer.from(key) })).kvs ?? [];
    return found && Buffer.from(found.value!).toString();
  }

  /** So that only a snapshot has the past. */
  async compact(): Promise<void> {
    await this.client.compact({ revision: await this.put("other", "x") });
  }
}

// Goal: an undo from a snapshot needs nothing but etcd's API, and takes no snapshot of another cluster.
(PROGRAMS.length > 0 ? describe : describe.skip).each(PROGRAMS.length > 0 ? PROGRAMS : ["etcd"])(
  "an undo at %s",
  (program) => {
    const owned = new AsyncDisposableStack();
    let directory: string;
    let own: Store;

    async function started(
      options: { readonly snapshot?: string; readonly certificates?: string } = {},
    ): Promise<Store> {
      const store = new Store(
        owned.use(await EtcdServer.start(1, [], { program, ...options })),
        options.certificates,
      );
      owned.defer(() => store.client.close());
      return store;
    }

    beforeAll(async () => {
      directory = owned.use(await temporaryDirectory("undo")).path;
      writeCertificates(directory, new TestAuthority("etcd-ca"));
      own = await started({ certificates: directory });
      await own.put("/registry/namespaces/kube-system", objectText("Namespace", "own"));
    });
    afterAll(() => owned.disposeAsync());

    it("brings back more than etcd takes in a request, with leases, and shows no Secret", async () => {
      const secret = (password: string): string =>
        objectText("Secret", "s", { data: { password: btoa(password) } });
      const lease = (await own.client.leaseGrant({ TTL: 600 })).ID;
      const large = objectText("ConfigMap", "c", { data: { text: "x".repeat(4000) } });
      await Promise.all(
        Array.from({ length: 600 }, (_, at) => own.put(`/registry/configmaps/shop/${at}`, large)),
      );
      const event = Buffer.from("/registry/events/shop/e");
      await own.client.put({ key: event, value: Buffer.from(objectText("Event", "e")), lease });
      await own.put("/registry/secrets/shop/db", secret("first password"));
      const asked = ["--kubernetes-namespace", "shop", "--from", await own.save(join(directory, "shop.zip"))];
      await own.client.deleteRange({ key: Buffer.from("/registry/c"), rangeEnd: Buffer.from("/registry/f") });
      await own.put("/registry/secrets/shop/db", secret("second password"));
      await own.compact();

      const plan = await own.undelete(...asked);
      expect(plan.stderr).toMatch(/data.password: changed \(hidden\)[^]*601 keys to create, 1 to overwrite/);
      const one = ["/registry/secrets/shop/db", ...asked.slice(2)];
      for (const format of ["table", "json", "fields"]) {
        const { stdout, stderr } = await own.undelete(...one, "-w", format);
        for (const text of [btoa("first password"), btoa(secret("first password"))])
          expect(stdout + stderr).not.toContain(text);
      }
      expect((await own.undelete(...one, "--show-secrets")).stderr).toContain(btoa("first password"));

      const done = await own.undelete(...asked, ...plan.stderr.split("with: ").at(-1)!.trim().split(" "));
      expect(done).toMatchObject({ exitCode: 0, stderr: expect.stringContaining("602 keys came back") });
      expect(await own.valueOf("/registry/configmaps/shop/599")).toBe(large);
      expect((await own.client.range({ key: event })).kvs![0]!.lease).toEqual(lease);
      const back = /To take this undo back: .*quorate undelete (.*)/.exec(done.stderr)![1]!;
      expect(await own.undelete(...back.split(" "))).toMatchObject({ exitCode: 0 });
      expect(await own.valueOf("/registry/secrets/shop/db")).toBe(secret("second password"));
    });

    it("hides a Secret under any key, and one that can't be decoded, and says so in JSON", async () => {
      const values = {
        "/registry/secrets/odd/raw": "password",
        "/registry/~manifest": objectText("Secret", "m", { data: { a: "password" } }),
      };
      for (const [key, value] of Object.entries(values)) {
        await own.put(key, value);
        await own.client.deleteRange({ key: Buffer.from(key) });
        const { stdout } = await own.undelete(key, "-w", "json");
        expect(JSON.parse(stdout)).toMatchObject({ deleted: [{ hidden: true }] });
        expect(stdout).not.toContain(btoa(value));
      }
    });

    it("brings a CronJob back, unless it may repeat a run from before its deletion", async () => {
      const key = "/registry/cronjobs/shop/yearly";
      const ranIn = (year: number): string =>
        objectText("CronJob", "y", {
          spec: { schedule: "0 0 1 1 *", timeZone: "UTC" },
          status: { lastScheduleTime: `${year}-01-01T00:00:00Z` },
        });
      const year = new Date().getUTCFullYear();
      const asOf = ["--as-of", `${await own.put(key, ranIn(year - 2))}`];
      const plans: string[] = [];
      for (const last of [year - 1, year]) {
        await own.put(key, ranIn(last));
        await own.client.deleteRange({ key: Buffer.from(key) });
        plans.push((await own.undelete(key, ...asOf)).stdout);
      }
      expect(plans).toEqual([`create ${key}\n`, `skip-rerun ${key}\n`]);
    });

    it("takes an earlier revision of the snapshot, and says that etcd has no times", async () => {
      const revision = await own.put("mode", "first");
      await own.put("mode", "second");
      const from = ["mode", "--from", await own.save(join(directory, "mode.db"))];
      await own.compact();
      expect(await own.undelete(...from, "--as-of", `${revision}`, "--yes")).toMatchObject({ exitCode: 0 });
      expect(await own.valueOf("mode")).toBe("first");
      expect((await own.undelete(...from, "--as-of", `${revision + 2}`)).stderr).toContain(
        `but not ${revision + 2}`,
      );
      for (const words of [from, ["mode"]])
        expect((await own.undelete(...words, "--as-of", "10m")).stderr).toContain(
          "etcd doesn't record when a revision was written",
        );
      expect(await own.undelete("--kubernetes-namespace", "typo", ...from.slice(1))).toMatchObject({
        exitCode: 1,
      });
    });

    it("takes a snapshot from before a restore, but none of a clone or of another Kubernetes", async () => {
      await own.put("kept", "old");
      const common = await own.save(join(directory, "common.db"));
      const restored = await started({ snapshot: common });
      for (const store of [own, restored]) await store.put("forked", store === own ? "here" : "there");
      const ofClone = await restored.save(join(directory, "clone.db"));
      await restored.put("kept", "new");
      for (const store of [own, restored]) await store.compact();
      expect(await restored.undelete("kept", "--from", common, "--yes")).toMatchObject({ exitCode: 0 });
      expect(await restored.valueOf("kept")).toBe("old");

      const stranger = await started();
      await stranger.put("/registry/namespaces/kube-system", objectText("Namespace", "other"));
      for (const file of [ofClone, await stranger.save(join(directory, "stranger.db"))])
        // The clones differ only in another key, which is not among the first of the store.
        expect(await own.undelete("kept", "--from", file, "--yes")).toMatchObject({
          exitCode: 1,
          stdout: "",
          stderr: expect.stringContaining("is of another cluster"),
        });
    });

    it("refuses a file that is corrupt or cut short", async () => {
      const zipped = await readFile(await own.save(join(directory, "whole.zip")));
      const plain = await readFile(join(directory, "whole"));
      const files = [
        plain.with(20_000, plain[20_000]! ^ 1),
        plain.subarray(0, -32),
        zipped.subarray(0, -100),
        zipped.with(500, zipped[500]! ^ 1),
        "",
      ];
      for (const bytes of files) {
        await writeFile(join(directory, "bad"), bytes);
        expect(await own.undelete("--prefix", "", "--from", join(directory, "bad"))).toMatchObject({
          exitCode: 1,
          stderr: expect.stringMatching(/^Error: (Cannot read the snapshot|.* is corrupt).*\n$/),
        });
      }
    });
  },
);
