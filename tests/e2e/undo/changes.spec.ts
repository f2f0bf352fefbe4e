import { randomBytes } from "node:crypto";
import { readdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { randomInteger, randomPick, seededPrng } from "@quorate/base";
import { QuorateClient } from "@quorate/client";

import { protobufValue } from "../../../libs/kubernetes/testing/encoded-values";
import { run } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { etcdProgram, EtcdServer } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { MemberCluster, SMALL_BALLAST } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

jest.setTimeout(180_000);

interface Line {
  readonly type: string;
  readonly revision?: number;
  readonly key?: string;
  readonly differences?: readonly { readonly before?: unknown; readonly after?: unknown }[];
  readonly first_revision?: number;
  readonly last_revision?: number;
}

const quorate = (...words: string[]) =>
  run(nodeExecutable, [serviceMain("quorate"), ...words], { timeoutMs: 60_000 });

/** A Secret or ConfigMap with one entry, as an API server stores it. */
// prettier-ignore
const dataObject = (kind: string, name: string, entry: string): Uint8Array =>
  protobufValue("v1", kind, [[1, [[1, name], [3, "shop"]]], [2, [[1, "entry"], [2, entry]]]]);

// Goal: each write is shown once with its previous value, or lies in a gap that is shown.
describe("quorate changes", () => {
  const owned = new AsyncDisposableStack();
  let members: MemberCluster;
  let client: QuorateClient;
  let directory: string;
  let atBroker: string[];
  let atAddress: string[];

  beforeAll(async () => {
    members = owned.use(await MemberCluster.plan({ members: 1, flags: SMALL_BALLAST }));
    members.startInitialMembers();
    const { natsUrl, dataDir, address } = members.planOf(await members.leader());
    client = owned.use(await QuorateClient.connect({ servers: natsUrl, cluster: members.name }));
    directory = owned.use(await temporaryDirectory("changes")).path;
    atBroker = ["--data-dir", dataDir];
    atAddress = ["--endpoints", address];
  });
  afterAll(() => owned.disposeAsync());

  const changes = (...words: string[]) => quorate("changes", ...atBroker, ...words);
  const put = async (key: string, value: string | Uint8Array): Promise<number> =>
    (await client.put(key, value)).revision;

  /** Returns the changes and gaps, without the summary. */
  async function listed(...words: string[]): Promise<Line[]> {
    const { stdout, stderr, exitCode } = await quorate("changes", "-w", "json", ...words);
    expect([exitCode, stderr]).toEqual([0, expect.any(String)]);
    return stdout
      .trimEnd()
      .split("\n")
      .slice(0, -1)
      .map((line) => JSON.parse(line) as Line);
  }

  it("shows the changes of a namespace in their order, without noise and secrets, and how to undo them", async () => {
    const widget = (size: number, status: string): string =>
      JSON.stringify({ apiVersion: "example.com/v1", kind: "Widget", spec: { size }, status });
    await put("/registry/secrets/shop/db", dataObject("Secret", "db", "hunter2"));
    await put("/registry/configmaps/shop/flags", dataObject("ConfigMap", "flags", "on"));
    const before = await put("/registry/example.com/widgets/shop/one", widget(1, "new"));
    await put("/registry/example.com/widgets/shop/one", widget(1, "ready"));
    await put("/registry/leases/shop/leader", "renewed");
    await put("/registry/configmaps/other/flags", dataObject("ConfigMap", "flags", "on"));
    await put("/registry/secrets/shop/db", dataObject("Secret", "db", "hunter3"));
    await put("/registry/example.com/widgets/shop/one", widget(2, "growing"));
    await client.delete("/registry/configmaps/shop/flags");
    const asked = ["--kubernetes-namespace", "shop", "--since", `${before + 1}`];
    const { stdout, stderr } = await changes(...asked);
    const lines = stdout
      .replace(/^\S+ \(UTC\)\n/gm, "")
      .replace(/^\d\d:\d\d:\d\d.*? {2}/gm, "")
      .split("\n");
    expect(lines).toEqual([
      `rev ${before + 4}  Secret shop/db  modified`,
      "    data.entry: changed (hidden)",
      `rev ${before + 5}  Widget shop/one  modified`,
      "    spec.size: 1 -> 2",
      `rev ${before + 6}  ConfigMap shop/flags  deleted`,
      expect.stringContaining(
        `undelete --kubernetes-namespace shop --as-of ${before + 3} ${atBroker.join(" ")}`,
      ),
      "",
    ]);
    expect(stderr).toContain(
      "Left out: 1 write of leases, 1 write of only status or managedFields, 1 field of",
    );
    expect(await listed(...asked, ...atAddress, "--show-noise")).toHaveLength(5);
    expect((await changes(...asked, "--kind", "secrets", "--show-secrets")).stdout).toContain(
      btoa("hunter3"),
    );
    expect((await changes("--kind", "Widget", "--name", "one", "--since", `${before + 1}`)).stdout).toContain(
      `undelete /registry/example.com/widgets/shop/one --as-of ${before + 4}`,
    );
  });

  it("has the same differences in the history of a key, and hides a Secret in each format", async () => {
    const key = "/registry/configmaps/shop/history";
    const first = await put(key, dataObject("ConfigMap", "history", "old"));
    await put(key, dataObject("ConfigMap", "history", "new\x1b[2J"));
    expect((await quorate("history", key, ...atBroker)).stdout).toBe(
      `PUT at revision ${first + 1}\n    data.entry: old -> "new\\u001b[2J"\nPUT at revision ${first}\n` +
        "apiVersion: v1\ndata:\n  entry: old\nkind: ConfigMap\n" +
        `metadata:\n  name: history\n  namespace: shop\n  resourceVersion: "${first}"\n`,
    );
    const secret = "/registry/secrets/shop/history";
    const values = ["hunter2", "hunter3"].map((password) =>
      Buffer.from(dataObject("Secret", "history", password)),
    );
    for (const value of values) await put(secret, value);
    const spellings = ["hunter", btoa("hunter"), String.raw`\x68\x75\x6e`, values[0]!.toString("base64")];
    for (const flags of [[], ["--full"], ["--hex"], ["-w", "json"], ["-w", "fields"], ["-w", "table"]]) {
      const { stdout, stderr } = await quorate("history", secret, ...atBroker, ...flags);
      expect(spellings.filter((spelling) => stdout.includes(spelling))).toEqual([]);
      expect(stderr).toContain("--show-secrets");
    }
    const shown = await quorate("history", secret, ...atBroker, "-w", "json", "--show-secrets");
    expect(shown.stdout).toContain(values[0]!.toString("base64"));
  });

  it("takes a period of time", async () => {
    /** Returns a time that the cluster can tell apart from the writes before and after it. */
    async function distinctTime(): Promise<string> {
      const time = Date.now() + 2500;
      await eventually("that time to be over", { withinMs: 30_000 }, () => Date.now() > time + 2500);
      return new Date(time).toISOString();
    }
    await put("timed", "before");
    const since = await distinctTime();
    const revision = await put("timed", "during");
    const until = await distinctTime();
    await put("timed", "after");
    expect(await listed("timed", "--since", since, "--until", until, ...atBroker)).toMatchObject([
      { revision, differences: [{ before: "before", after: "during" }], time: expect.anything() as unknown },
    ]);
    expect(await changes("--since", until, "--until", since)).toMatchObject({ exitCode: 2, stdout: "" });
  });

  it("merges parts that each have more events than may wait in memory", async () => {
    const keys = ["configmaps", "limitranges", "pods", "services/specs"].map(
      (path) => `/registry/${path}/big/one`,
    );
    const revisions: number[] = [];
    for (let round = 0; round < 30; round += 1)
      for (const key of keys) revisions.push(await put(key, randomBytes(100_000).fill(0, 0, 1)));
    for (const connection of [atBroker, atAddress]) {
      const lines = await listed("--kubernetes-namespace", "big", ...connection);
      expect(lines.map(({ revision }) => revision)).toEqual(revisions);
    }
    for (const key of keys) await client.delete(key);
  });

  (etcdProgram() === undefined ? it.skip : it)(
    "reads the history of an etcd, and says that it has no times",
    async () => {
      await using stack = new AsyncDisposableStack();
      const address = await stack.use(await EtcdServer.start(1)).leaderAddress();
      const etcd = stack.adopt(new EtcdClient({ address }), (one) => one.close());
      for (const entry of ["compacted", "old", "new"])
        await etcd.put({
          key: Buffer.from("/registry/configmaps/shop/flags"),
          value: dataObject("ConfigMap", "flags", entry),
        });
      await etcd.compact({ revision: 3 });
      const { stdout, stderr } = await quorate(
        "changes",
        "--kubernetes-namespace",
        "shop",
        "--endpoints",
        address,
      );
      expect(stdout).toMatch(
        /^rev 4 {2}ConfigMap shop\/flags {2}modified\n {4}data.entry: old -> new\nTo go back .* --as-of 3 /,
      );
      expect(stderr).toMatch(/have no times[^]*up to revision 3 is compacted/);
      expect(await quorate("changes", "--from", directory, "--endpoints", address)).toMatchObject({
        exitCode: 1,
        stderr: expect.stringContaining("takes the file of one snapshot"),
      });
      const mistyped = await quorate("changes", "--kind", "Deplyment", "--endpoints", address);
      expect(mistyped.stderr).toContain('"Deplyment" is no built-in kind');
    },
  );

  it("reads what is compacted from several chains of backups, and shows as a gap what they lack", async () => {
    const target = join(directory, "backups");
    const prng = seededPrng(1);
    const values = new Map<string, string>();
    const expected: Line[] = [];
    const last = (): number => expected.at(-1)!.revision!;
    async function write(count: number): Promise<number> {
      for (let done = 0; done < count; done += 1) {
        const key = `drawn/${randomPick(prng, ["a", "b", "c"])}`;
        const before = values.get(key);
        if (before !== undefined && randomInteger(prng, 0, 3) === 0) {
          values.delete(key);
          expected.push({ type: "deleted", key, revision: (await client.delete(key)).revision });
          continue;
        }
        const after = `value-${expected.length}`;
        values.set(key, after);
        const change =
          before === undefined ? { type: "created" } : { type: "modified", differences: [{ before, after }] };
        expected.push({ ...change, key, revision: await put(key, after) });
      }
      return last();
    }
    const backUp = async (...flags: string[]): Promise<void> =>
      expect(await quorate("backup", "now", ...atBroker, "--target", target, ...flags)).toMatchObject({
        exitCode: 0,
      });
    const gap = (after: number, until: number): Line => ({
      type: "gap",
      first_revision: after + 1,
      last_revision: until,
    });
    const within = (after: number, until: number): Line[] =>
      expected.filter(({ revision }) => revision! > after && revision! <= until);

    const start = await write(5);
    await client.compact(start);
    await write(5);
    await backUp("--full");
    await write(5);
    await backUp();
    // The next full backup has only the state of its revision, and not the write that made it.
    await client.compact(last());
    await backUp("--full");
    const beforeGap = await write(5);
    await backUp();
    const afterGap = await write(5);
    await client.compact(afterGap);
    await write(5);
    await backUp("--full");
    const end = await write(5);
    await backUp();
    await client.compact(end - 2);
    await write(5);

    const asked = ["--prefix", "drawn/", "--since", `${start - 1}`, ...atBroker];
    const upToGap = [gap(start - 2, start), ...within(start, beforeGap), gap(beforeGap, afterGap)];
    expect(await listed(...asked, "--from", target)).toMatchObject([...upToGap, ...within(afterGap, last())]);
    expect(await listed(...asked)).toMatchObject([gap(start - 2, end - 2), ...within(end - 2, last())]);
    expect(await listed("--prefix", "drawn/", ...atBroker)).toMatchObject(within(end - 2, last()));

    const files = await readdir(target, { recursive: true });
    const newest = join(
      target,
      files
        .filter((name) => /-incr-.*data$/.test(name))
        .sort()
        .at(-1)!,
    );
    const data = await readFile(newest);
    await writeFile(newest, data.fill(0, data.length >> 1));
    expect(await listed(...asked, "--from", target)).toMatchObject([
      ...[...upToGap, ...within(afterGap, end - 5)],
      ...[gap(end - 5, end - 2), ...within(end - 2, last())],
    ]);
    await rm(target, { recursive: true });
    expect(await quorate("changes", ...asked, "--from", target)).toMatchObject({ exitCode: 1, stdout: "" });
  });

  it("shows after a restore the past before it, but not the writes that it has given up", async () => {
    const target = join(directory, "source");
    const backUp = () => quorate("backup", "now", ...atBroker, "--target", target);
    await backUp();
    const created = await put("restored", "first");
    const kept = await put("restored", "kept");
    await put("restored", "given up");
    await backUp();
    await members.stop("m1");
    await members.wipe("m1");
    const flags = [
      "--same-members",
      "--name=m1",
      `--initial-cluster-token=${members.name}`,
      `--to-revision=${kept}`,
    ];
    expect(await quorate("restore", "--from", target, ...atBroker, ...flags)).toMatchObject({ exitCode: 0 });
    members.start("m1");
    await members.leader();
    expect(await quorate("put", "restored", "later", ...atAddress)).toMatchObject({ exitCode: 0 });
    const asked = ["restored", "--since", `${created}`, "--from", target, ...atAddress];
    const expected = [
      { type: "created", revision: created },
      { revision: kept, differences: [{ before: "first", after: "kept" }] },
      { type: "gap", first_revision: kept + 1 },
      { differences: [{ before: "kept", after: "later" }] },
    ];
    expect(await listed(...asked)).toMatchObject(expected);
    expect(await backUp()).toMatchObject({ exitCode: 0 });
    expect(await listed(...asked)).toMatchObject(expected);
  });
});
