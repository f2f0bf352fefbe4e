import { chmodSync, chownSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { claimObject, openWitnessStore, type WitnessStore } from "@quorate/witness";

import {
  describeWitnessStore,
  NEVER_ABORTED,
  testAsVoters,
} from "../../libs/witness/testing/witness-store.contract";

/** Each user's own group has the same number. None of these needs an entry in /etc/passwd. */
const USERS = [61_001, 61_002] as const;
const COMMON_GROUP = 61_000;

const directories: string[] = [];
afterAll(() => directories.forEach((directory) => rmSync(directory, { recursive: true })));

/** The user id belongs to the whole process, so the requests of all users take turns. */
let lastTurn: Promise<unknown> = Promise.resolve();

function asUser<T>(uid: number, groups: readonly number[], request: () => Promise<T>): Promise<T> {
  const turn = lastTurn.then(async () => {
    const before = { umask: process.umask(0o077), gid: process.getegid!(), groups: process.getgroups!() };
    try {
      process.setgroups!(groups);
      process.setegid!(uid);
      process.seteuid!(uid);
      return await request();
    } finally {
      process.seteuid!(0);
      process.setegid!(before.gid);
      process.setgroups!(before.groups);
      process.umask(before.umask);
    }
  });
  lastTurn = turn.catch(() => undefined);
  return turn;
}

function newDirectory(mode: number): string {
  const directory = mkdtempSync(join(tmpdir(), "quorate-witness-"));
  directories.push(directory);
  chownSync(directory, 0, COMMON_GROUP);
  chmodSync(directory, mode);
  return directory;
}

async function openAs(uid: number, groups: readonly number[], directory: string): Promise<WitnessStore> {
  const store = await openWitnessStore(pathToFileURL(directory).href);
  return new Proxy(store, {
    get: (_, name) => {
      const method = Reflect.get(store, name) as ((...values: unknown[]) => Promise<unknown>) | undefined;
      return method && ((...values: unknown[]) => asUser(uid, groups, () => method.apply(store, values)));
    },
  });
}

(process.geteuid?.() === 0 ? describe : describe.skip)("voters with different user ids and umask 077", () => {
  // Modules are loaded at their first use, and the users may not be able to read the source.
  beforeAll(async () => testAsVoters(await openWitnessStore(pathToFileURL(newDirectory(0o700)).href)));

  describe.each([
    { title: "mode 0777", mode: 0o777, groups: [] },
    { title: "mode 0770 and a common group", mode: 0o770, groups: [COMMON_GROUP] },
    { title: "mode 2770 and a common group", mode: 0o2770, groups: [COMMON_GROUP] },
  ])("$title", ({ mode, groups }) => {
    const open = (directory: string): Promise<[WitnessStore, WitnessStore]> =>
      Promise.all([openAs(USERS[0], groups, directory), openAs(USERS[1], groups, directory)]);

    describeWitnessStore("a directory", () => open(newDirectory(mode)));

    it("gives files the directory's permissions and no more, and lets the other user delete them", async () => {
      const directory = newDirectory(mode);
      const [one, other] = await open(directory);
      await one.create("object", NEVER_ABORTED);
      await one.writeNote("object", 1n, "text", NEVER_ABORTED);
      await claimObject(other, "object", [2n], NEVER_ABORTED);
      const made = readdirSync(directory, { recursive: true, encoding: "utf8" })
        .toSorted()
        .map((name) => statSync(join(directory, name)));
      expect(made.map((file) => [file.uid, file.mode & 0o7777])).toEqual(
        [0o777, 0o666, 0o666].map((modeMax) => [USERS[0], mode & modeMax]),
      );
      await other.delete("object", NEVER_ABORTED);
      expect(readdirSync(directory)).toEqual([]);
    });
  });

  it("fail the test of a store if the directory's owner isn't in its group", async () => {
    const directory = newDirectory(0o770);
    chownSync(directory, USERS[0], COMMON_GROUP);
    const [owner, other] = await Promise.all([
      openAs(USERS[0], [], directory),
      openAs(USERS[1], [COMMON_GROUP], directory),
    ]);
    await expect(testAsVoters(owner, other)).rejects.toThrow("EACCES");
    // The owner's own group must not get the rights of the directory's group.
    await owner.create("object", NEVER_ABORTED);
    expect(statSync(join(directory, "object")).mode & 0o777).toBe(0o700);
  });
});
