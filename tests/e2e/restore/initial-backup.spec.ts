import { globSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { succeed } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

const key = Buffer.from("key");

it("an initial member restores --initial-backup once, also after a wrong id, a forgotten flag and an interrupted attempt, and leaves out later backups only if it is told to", async () => {
  await using store = await temporaryDirectory("backups");
  await using members = await MemberCluster.plan({ members: 1 });
  const { address, dataDir } = members.planOf("m1");
  using stack = new DisposableStack();
  const client = stack.adopt(new EtcdClient({ address }), (one) => one.close());
  const read = () => eventually("a read", { withinMs: 60_000 }, () => client.range({ key }));
  const value = async () => Buffer.from((await read()).kvs[0]!.value!).toString();
  const start = (id: string, ...more: string[]) =>
    members.start(
      "m1",
      "--initial-backup",
      id,
      "--initial-backup-from",
      store.path,
      "--backup-target",
      `${store.path}/`,
      ...more,
    );
  const backUp = () =>
    succeed(nodeExecutable, [
      serviceMain("quorate"),
      "backup",
      "now",
      "--target",
      store.path,
      "--data-dir",
      dataDir,
    ]);

  members.startInitialMembers();
  await read();
  await client.put({ key, value: Buffer.from("backed up") });
  await backUp();
  const lost = await client.put({ key, value: Buffer.from("lost") });
  await members.stop("m1");
  await members.wipe("m1");

  start("wrong");
  expect(await members.ended("m1")).not.toBe(0);
  const [, id = ""] = await eventually("advice", { withinMs: 10_000 }, () => {
    return (
      /There is no backup wrong .* The newest one of stacked is ([\w-]+)/.exec(members.logOf("m1")) ?? false
    );
  });
  // The restore fails after the agreement, because the backup's data are corrupt.
  const data = globSync(join(store.path, "**/*")).filter((path) => statSync(path).isFile());
  const largest = data
    .filter((path) => !path.includes("manifest"))
    .toSorted((a, b) => statSync(b).size - statSync(a).size)[0]!;
  const bytes = readFileSync(largest);
  writeFileSync(largest, Buffer.alloc(bytes.length));
  start(id);
  expect(await members.ended("m1")).not.toBe(0);
  writeFileSync(largest, bytes);
  members.start("m1");
  await eventually("a refusal to begin empty", { withinMs: 60_000 }, () =>
    members.logOf("m1").includes("has not restored yet"),
  );
  await members.ended("m1");
  mkdirSync(join(dataDir, "initial-backup.new/state"), { recursive: true });
  writeFileSync(join(dataDir, "initial-backup.new/state/CURRENT"), "half");
  writeFileSync(join(dataDir, "member/notes"), "mine");

  start(id);
  expect(await value()).toBe("backed up");
  expect(readFileSync(join(dataDir, "former-1/member/notes"), "utf8")).toBe("mine");
  const { header } = await client.put({ key, value: Buffer.from("later") });
  expect(`${header!.clusterId}`).not.toBe(`${lost.header!.clusterId}`);
  await expect(client.range({ key, revision: Number(lost.header!.revision) })).rejects.toThrow("compacted");

  await members.stop("m1");
  start(id);
  expect(await value()).toBe("later");

  // The flags stay, and the disk is lost after a later backup.
  const loseDisk = async (): Promise<void> => {
    await backUp();
    await members.stop("m1");
    await members.wipe("m1");
  };
  const advised = async (flag: string, ...flags: string[]): Promise<string> => {
    start(id, ...flags);
    expect(await members.ended("m1")).toBe(73);
    const advice = new RegExp(`Cannot begin a cluster with backup .* ${flag} ([\\w:-]+)`);
    const [, given = ""] = await eventually("advice", { withinMs: 10_000 }, () => {
      expect(members.logOf("m1")).toMatch(advice);
      return advice.exec(members.logOf("m1"))!;
    });
    return given;
  };
  await loseDisk();
  start(await advised("--initial-backup"));
  expect(await value()).toBe("later");
  await loseDisk();
  const until = await advised("--ignore-backups-until");
  start(id, "--ignore-backups-until", until);
  expect(await value()).toBe("backed up");
  await loseDisk();
  expect(await advised("--ignore-backups-until", "--ignore-backups-until", until)).not.toBe(until);
  // A refusal leaves no agreement that would bind the next start.
  members.start("m1", "--backup-target", store.path);
  await eventually("a new look at the target", { withinMs: 60_000 }, () =>
    members.logOf("m1").includes("Cannot begin an empty cluster"),
  );
}, 240_000);
