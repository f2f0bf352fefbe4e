import { cpSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { run } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

jest.setTimeout(120_000);

interface Listed {
  readonly id: string;
  readonly kind: string;
  readonly revision: number;
  readonly history: string;
}

// Goal: with a real member, backups keep their histories apart, and the commands say what they can't give.
describe("a target through the accidents of one member", () => {
  const owned = new AsyncDisposableStack();
  let members: MemberCluster;
  let pathOf: (...names: string[]) => string;
  let dataDir: string;

  beforeAll(async () => {
    members = owned.use(await MemberCluster.plan({ members: 1 }));
    const { path } = owned.use(await temporaryDirectory("histories"));
    pathOf = (...names) => join(path, ...names);
    ({ dataDir } = members.planOf("m1"));
  });
  afterAll(() => owned.disposeAsync());

  const quorate = (...words: string[]) =>
    run(nodeExecutable, [serviceMain("quorate"), ...words], { timeoutMs: 60_000 });
  const inTarget = (...words: string[]) => quorate(...words, "--from", pathOf("target"));
  const listed = async () => JSON.parse((await inTarget("backup", "list", "-w", "json")).stdout) as Listed[];

  function restore(...words: string[]) {
    rmSync(pathOf("restored"), { recursive: true, force: true });
    return inTarget("restore", "--data-dir", pathOf("restored"), ...words);
  }

  /** Starts the member, makes a backup after each list of values, and stops it. */
  async function work(...rounds: (readonly string[] | "full")[]): Promise<void> {
    members.start("m1");
    await members.leader();
    using stack = new DisposableStack();
    const client = stack.adopt(new EtcdClient({ address: members.planOf("m1").address }), (one) =>
      one.close(),
    );
    for (const round of rounds) {
      for (const value of round === "full" ? [] : round)
        await client.put({ key: Buffer.from("state"), value: Buffer.from(value) });
      const flags = [
        "--data-dir",
        dataDir,
        "--target",
        pathOf("target"),
        ...(round === "full" ? ["--full"] : []),
      ];
      expect(await quorate("backup", "now", ...flags)).toMatchObject({ exitCode: 0 });
    }
    await members.stop("m1");
  }

  it("continues its chain after a restart, also with large values", async () => {
    await work(["x".repeat(100_000)]);
    cpSync(dataDir, pathOf("copy"), { recursive: true });
    await work(["given up", "given up"]);
    expect((await listed()).map(({ kind, revision }) => `${kind} ${revision}`)).toEqual([
      "full 2",
      "incremental 4",
    ]);
  });

  it("finds a rollback after the member has overtaken its backups", async () => {
    rmSync(dataDir, { recursive: true });
    cpSync(pathOf("copy"), dataDir, { recursive: true });
    await work(["a", "b", "c", "d"], ["e"]);
    const [{ history }, ...later] = (await listed()) as [Listed, ...Listed[]];
    expect(later.map((one) => `${one.kind} ${one.history.replace(history, "first")}`)).toEqual([
      "incremental first",
      "full first-r1",
      "incremental first-r1",
    ]);
    const hashAt4 = async (...words: string[]) =>
      /HashKV.*/.exec((await restore("--to-revision=4", ...words)).stdout)![0];
    expect(await hashAt4()).not.toBe(await hashAt4("--history", history));
  });

  it("passes over a corrupt backup if another chain has its state, and otherwise offers an earlier one", async () => {
    await work("full");
    const [full, , again] = (await listed()).slice(-3) as [Listed, Listed, Listed];
    const dataOf = ({ id }: Listed): string => pathOf("target", members.name, id, "data");
    const corrupt = (one: Listed): void => writeFileSync(dataOf(one), readFileSync(dataOf(one)).reverse());
    await work("full");
    const newest = (await listed()).at(-1)!;
    corrupt(newest);
    const offer = await restore();
    expect([offer.exitCode, offer.stderr]).toEqual([1, expect.stringContaining(`--backup ${again.id}\n`)]);
    rmSync(pathOf("target", members.name, newest.id), { recursive: true });

    corrupt(full);
    const other = await restore("--to-revision=6");
    expect([other.exitCode, other.stdout]).toEqual([0, expect.stringContaining(`from ${again.id}`)]);
    corrupt(full); // reversing it twice mends it
  });

  it("lists the histories after a start on an emptied disk, and knows a restored member's past", async () => {
    const { history } = (await listed()).at(-1)!;
    await members.wipe("m1");
    await work([]);
    const empty = await restore();
    expect([empty.exitCode, empty.stderr]).toEqual([1, expect.stringContaining(`--history ${history}\n`)]);
    expect(empty.stderr).toMatch(new RegExp(`${history} .*│ 7 +│ 1 +│`));

    rmSync(dataDir, { recursive: true });
    const flags = [
      "--same-members",
      "--name=m1",
      `--initial-cluster-token=${members.name}`,
      "--history",
      history,
    ];
    expect(await inTarget("restore", "--data-dir", dataDir, ...flags)).toMatchObject({ exitCode: 0 });
    await work(["restored"]);
    expect((await inTarget("backup", "list")).stderr).toContain(`continues revision 7 of ${history}`);
  });

  it("prunes only after its plan was confirmed, and only what no other history continues", async () => {
    const before = await listed();
    const [abandoned, empty] = [before[1]!, before.find(({ revision }) => revision === 1)!];
    const words = [
      "backup",
      "prune",
      "--remove-history",
      abandoned.history,
      "--remove-history",
      empty.history,
    ];
    const plan = await inTarget(...words);
    expect([plan.exitCode, plan.stdout.match(/\S+-(?:full|incr)-\S+/g), await listed()]).toEqual([
      1,
      [abandoned.id, empty.id],
      before,
    ]);
    expect(await inTarget(...words, "--yes")).toMatchObject({ exitCode: 0 });
    expect(new Set(await listed())).toEqual(
      new Set(before.filter((one) => one !== abandoned && one !== empty)),
    );

    const keep = ["last=1", "hourly=0", "daily=0", "weekly=0", "monthly=0"].map((rule) => `--keep-${rule}`);
    expect(await inTarget("backup", "prune", "--yes", ...keep)).toMatchObject({ exitCode: 0 });
    const left = await listed();
    // The source of a restore may live on, so its backups stay for a day.
    expect(left.map(({ revision }) => revision)).toEqual([2, 6, 7, 7, expect.any(Number)]);
    expect(left.at(-1)!.revision).toBeGreaterThan(1e9);
    const all = left.flatMap(({ history }) => ["--remove-history", history]);
    expect((await inTarget("backup", "prune", "--yes", ...all)).stderr).toContain(
      "No backup that can be restored",
    );
  });
});

// Goal: what a real member remembers over its restarts tells a lost target, and a rollback whose revisions
// are compacted.
it("a member vouches for its backups, and for their target", async () => {
  await using members = await MemberCluster.plan({ members: 1 });
  await using directory = await temporaryDirectory("memory");
  const { dataDir, address } = members.planOf("m1");
  const [target, away, copy] = ["target", "away", "copy"].map((name) => join(directory.path, name)) as [
    string,
    string,
    string,
  ];
  const quorate = (...words: string[]) =>
    run(nodeExecutable, [serviceMain("quorate"), "backup", ...words], { timeoutMs: 60_000 });
  const backUp = (...flags: string[]) => quorate("now", "--data-dir", dataDir, "--target", target, ...flags);
  const histories = async (): Promise<string[]> =>
    (JSON.parse((await quorate("list", "--from", target, "-w", "json")).stdout) as Listed[]).map(
      ({ history, revision }) => `${/r\d+$/.exec(history)?.[0] ?? "first"} ${revision}`,
    );
  /** Starts the member, which writes and compacts. */
  const startAndWrite = async (count: number): Promise<void> => {
    members.start("m1");
    await members.leader();
    using stack = new DisposableStack();
    const client = stack.adopt(new EtcdClient({ address }), (one) => one.close());
    for (let left = count; left > 0; left -= 1) {
      const { header } = await client.put({ key: Buffer.from("k"), value: Buffer.from("v") });
      await client.compact({ revision: Number(header?.revision) });
    }
  };

  await startAndWrite(1);
  expect(await backUp()).toMatchObject({ exitCode: 0 });
  await members.stop("m1");
  cpSync(dataDir, copy, { recursive: true });
  await startAndWrite(2);
  renameSync(target, away);
  const refused = await backUp();
  expect([refused.exitCode, refused.stderr, existsSync(target)]).toEqual([
    1,
    expect.stringContaining("--begin-anew"),
    false,
  ]);
  renameSync(away, target);
  expect(await backUp()).toMatchObject({ exitCode: 0 });
  expect(await histories()).toEqual(["first 2", "first 4"]);

  await members.stop("m1");
  rmSync(dataDir, { recursive: true });
  renameSync(copy, dataDir);
  await startAndWrite(4);
  expect(await backUp()).toMatchObject({ exitCode: 0 });
  expect(await histories()).toEqual(["first 2", "first 4", "r1 6"]);

  rmSync(target, { recursive: true });
  expect(await backUp("--begin-anew")).toMatchObject({ exitCode: 0 });
  expect(await backUp()).toMatchObject({ exitCode: 0 });
});
