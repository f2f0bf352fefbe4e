import { join } from "node:path";

import { run } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

jest.setTimeout(120_000);

// Goal: an undo overwrites nothing on a guess, reads no stranger's backups, and can be taken back.
describe("an undo", () => {
  const owned = new AsyncDisposableStack();
  let own: MemberCluster;
  let client: EtcdClient;
  let directory: string;

  async function started(): Promise<[MemberCluster, EtcdClient]> {
    const members = owned.use(await MemberCluster.plan({ members: 1 }));
    members.start("m1");
    await members.leader();
    return [
      members,
      owned.adopt(new EtcdClient({ address: members.planOf("m1").address }), (one) => one.close()),
    ];
  }

  beforeAll(async () => {
    [own, client] = await started();
    directory = owned.use(await temporaryDirectory("undo")).path;
  });
  afterAll(() => owned.disposeAsync());

  const quorate = (...words: string[]) =>
    run(nodeExecutable, [serviceMain("quorate"), ...words], { timeoutMs: 60_000 });
  const undelete = (...words: string[]) =>
    quorate("undelete", "--data-dir", own.planOf("m1").dataDir, ...words);
  const backUp = (members: MemberCluster, target: string) =>
    quorate("backup", "now", "--data-dir", members.planOf("m1").dataDir, "--target", join(directory, target));
  const put = async (key: string, value: string, into = client): Promise<number> =>
    Number((await into.put({ key: Buffer.from(key), value: Buffer.from(value) })).header!.revision);
  const get = async (key: string) => (await client.range({ key: Buffer.from(key) })).kvs![0];
  const valueOf = async (key: string) => Buffer.from((await get(key))?.value ?? "missing").toString();
  const remove = (key: string) => client.deleteRange({ key: Buffer.from(key) });
  const planIn = ({ stderr }: { stderr: string }): string => /--plan ([\w-]+)/.exec(stderr)![1]!;

  /** Returns a time that the cluster can tell apart from the writes before and after it. */
  async function distinctTime(): Promise<string> {
    const time = Date.now() + 2500;
    await eventually("that time to be over", { withinMs: 30_000 }, () => Date.now() > time + 2500);
    return new Date(time).toISOString();
  }

  it("says which keys were created anew, leaves only those of Kubernetes alone, and can be taken back", async () => {
    const keys = ["/registry/plain", "/registry/persistentvolumeclaims/shop/data"];
    const [old, fresh] = ["k8s:enc:old", "k8s:enc:new"];
    let revision = 0;
    for (const key of keys) revision = await put(key, key.endsWith("plain") ? "old" : old);
    for (const key of keys) await remove(key).then(() => put(key, fresh));
    const asOf = ["--prefix", "/", "--as-of", `${revision}`, "--yes"];
    expect(await undelete(...asOf)).toMatchObject({
      exitCode: 1,
      stdout: `overwrite ${keys[0]}\nskip-anew ${keys[1]}\n`,
      stderr: expect.stringContaining("although they were created anew: 1 key (/registry/plain)") as string,
    });
    expect(await Promise.all(keys.map(valueOf))).toEqual(["old", fresh]);

    expect(await undelete(...asOf, "--replace", "")).toMatchObject({ stdout: "", exitCode: 2 });
    expect((await undelete(...asOf, "--replace", "/misspelt")).stderr).toContain(
      "No key of this undo begins with /misspelt",
    );
    const { stderr } = await undelete(...asOf, "--replace", "/registry/persistentvolumeclaims/");
    expect(stderr).toContain("Kubernetes will delete what belongs to the new objects");
    expect(await Promise.all(keys.map(valueOf))).toEqual(["old", old]);
    const back = /To take this undo back: .*quorate (.*)/.exec(stderr)![1]!;
    expect(await quorate(...back.split(" "))).toMatchObject({ exitCode: 0 });
    expect(await Promise.all(keys.map(valueOf))).toEqual(["old", fresh]);
  });

  it("writes a family of more than 128 objects at one revision, and names one that Kubernetes deletes again", async () => {
    const keys = ["statefulsets/big/db", ...Array.from({ length: 200 }, (_, at) => `pods/big/db-${at}`)];
    let revision = 0;
    for (const key of keys) revision = await put(`/registry/${key}`, "{}");
    for (const key of keys) await remove(`/registry/${key}`);
    const undone = undelete("--kubernetes-namespace", "big", "--as-of", `${revision}`, "--yes");
    const pod = await eventually("the undo", { withinMs: 60_000, everyMs: 50 }, () =>
      get("/registry/pods/big/db-199"),
    );
    await remove("/registry/pods/big/db-7");
    expect((await get("/registry/statefulsets/big/db"))?.createRevision).toEqual(pod.createRevision);
    expect(await undone).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining("/registry/pods/big/db-7 was deleted again") as string,
    });
  });

  it("gives a live object back to an encrypted owner that an earlier undo has brought back", async () => {
    const owner = "/registry/statefulsets/half/db";
    const dependant = "/registry/configmaps/half/c";
    const reference = { apiVersion: "apps/v1", kind: "StatefulSet", name: "db", uid: "u" };
    const ownedBy = (...ownerReferences: object[]): string =>
      JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { ownerReferences } });
    await put(owner, "k8s:enc:owner");
    const revision = await put(dependant, ownedBy(reference));
    await put(dependant, ownedBy());
    await remove(owner);
    await put(owner, "k8s:enc:owner");
    expect((await undelete("--kubernetes-namespace", "half", "--as-of", `${revision}`)).stdout).toBe(
      `overwrite ${dependant}\n`,
    );
  });

  it("writes nothing if the backups end before the time, and names the revision that they have", async () => {
    for (const key of ["password", "mode", "token"]) await put(`app/${key}`, "first");
    await backUp(own, "early");
    await put("app/password", "second");
    await remove("app/token");
    const time = await distinctTime();
    await client.compact({ revision: await put("app/mode", "wrong") });
    const asOf = ["--prefix", "app/", "--as-of", time, "--from", join(directory, "early")];
    const refused = await undelete(...asOf, "--yes");
    expect(refused).toMatchObject({ exitCode: 1, stdout: "" });
    expect([await valueOf("app/mode"), await valueOf("app/password")]).toEqual(["wrong", "second"]);
    const [, revision] = /--yes --as-of (\d+)$/m.exec(refused.stderr)!;
    expect(await undelete(...asOf.with(3, revision!), "--yes")).toMatchObject({ exitCode: 0 });
    expect(await valueOf("app/password")).toBe("first");
  });

  it("refuses a plan once the history no longer shows what was deleted after it", async () => {
    const revision = await put("stale/binding", "granted");
    await backUp(own, "stale");
    await client.compact({ revision: await put("stale/binding", "edited") });
    const asOf = ["--prefix", "stale/", "--as-of", `${revision}`, "--from", join(directory, "stale")];
    const plan = planIn(await undelete(...asOf));
    await remove("stale/binding");
    await client.compact({ revision: await put("other", "value") });
    expect(await undelete(...asOf, "--yes", "--plan", plan)).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining("That plan is too old") as string,
    });
    expect(await valueOf("stale/binding")).toBe("missing");
  });

  it("writes nothing into a namespace that Kubernetes is deleting, but can stop that deletion", async () => {
    const [namespace, settings] = ["/registry/namespaces/stuck", "/registry/configmaps/stuck/settings"];
    const object = (metadata: object = {}): string =>
      JSON.stringify({ apiVersion: "v1", kind: "Any", metadata });
    await put(namespace, object());
    const asOf = ["--as-of", `${await put(settings, object())}`, "--yes"];
    const marked = `${await put(namespace, object({ deletionTimestamp: "2026-01-01T00:00:00Z" }))}`;
    await remove(settings);
    const wholeNamespace = ["--kubernetes-namespace", "stuck", ...asOf];
    for (const words of [wholeNamespace, [settings, ...asOf], [settings, "--yes"]])
      expect(await undelete(...words)).toMatchObject({
        exitCode: 1,
        stderr: expect.stringContaining(`Kubernetes is still deleting ${namespace},`) as string,
      });
    expect(await valueOf(settings)).toBe("missing");

    for (const words of [[namespace, ...asOf], wholeNamespace])
      expect(await undelete(...words)).toMatchObject({ exitCode: 0 });
    expect([await valueOf(namespace), await valueOf(settings)]).toEqual([object(), object()]);

    for (const key of [namespace, settings]) await remove(key);
    expect(await undelete(...wholeNamespace.with(3, marked))).toMatchObject({
      exitCode: 1,
      stdout: `skip-orphan ${settings}\nskip-harmful ${namespace}\n`,
    });
  }, 60_000);

  it("takes an age for the same instant when its plan is carried out", async () => {
    await put("aged", "right");
    const time = Date.parse(await distinctTime());
    await put("aged", "wrong");
    const asOf = ["aged", "--as-of", `${(Date.now() - time) / 1000 + 1} seconds ago`];
    const plan = await undelete(...asOf);
    const done = await undelete(...asOf, "--yes", "--plan", planIn(plan));
    expect(done.stderr.split("\n")[0]).toBe(/^Going back to .*/.exec(plan.stderr)![0]);
    expect(await valueOf("aged")).toBe("right");
  });

  it("reads another cluster's backups only if the user chooses them", async () => {
    const [stranger, ofStranger] = await started();
    await put("foreign", "value", ofStranger);
    await backUp(stranger, "foreign");
    const asOf = ["--prefix", "", "--as-of", "2"];
    const plan = await quorate(
      "undelete",
      "--data-dir",
      stranger.planOf("m1").dataDir,
      ...asOf,
      "-w",
      "json",
    );
    expect(await undelete(...asOf, "--yes", "--plan", JSON.parse(plan.stdout).plan)).toMatchObject({
      stderr: expect.stringContaining("That plan was made for other keys") as string,
    });
    const words = ["foreign", "--from", join(directory, "foreign"), "--cluster-of", stranger.name, "--yes"];
    const refused = await undelete(...words);
    expect([refused.exitCode, await valueOf("foreign")]).toEqual([1, "missing"]);
    await undelete(...words, "--history", /give --history ([\w-]+)/.exec(refused.stderr)![1]!);
    expect(await valueOf("foreign")).toBe("value");
  });

  it("reads a restored cluster's source, but only up to the state from which it was made", async () => {
    await put("copy/shared", "value");
    await backUp(own, "source");
    const [from, { dataDir }] = [["--from", join(directory, "source")], own.planOf("m1")];
    const backup = /\S+-full-\w+/.exec((await quorate("backup", "list", ...from)).stdout)![0];
    await put("copy/later", "value");
    await backUp(own, "source");
    await own.stop("m1");
    await own.wipe("m1");
    const flags = ["--same-members", "--name=m1", `--initial-cluster-token=${own.name}`, "--backup", backup];
    expect(await quorate("restore", ...from, "--data-dir", dataDir, ...flags)).toMatchObject({ exitCode: 0 });
    own.start("m1");
    await own.leader();
    await eventually("the restored member", { withinMs: 30_000 }, () => remove("copy/shared"));
    const done = await undelete("--prefix", "copy/", ...from, "--yes");
    expect([
      done.stderr.includes("Warning"),
      await valueOf("copy/shared"),
      await valueOf("copy/later"),
    ]).toEqual([false, "value", "missing"]);
  });
});
