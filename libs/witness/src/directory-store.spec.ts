import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { syncedDuring } from "../../files/testing/synced-during";
import { describeWitnessStore, NEVER_ABORTED, testAsVoters } from "../testing/witness-store.contract";
import { DirectoryStore } from "./directory-store";

const root = mkdtempSync(join(tmpdir(), "quorate-witness-"));
const newDirectory = (): string => mkdtempSync(join(root, "store-"));
afterAll(() => rmSync(root, { recursive: true }));

describeWitnessStore("a directory", async () => {
  const directory = newDirectory();
  return [new DirectoryStore(directory), new DirectoryStore(directory)];
});

describe("a directory of a witness", () => {
  it.each([
    [["1.open"], { kind: "open" }],
    [["1.claimed-a1-00000000000000b2"], { kind: "claimed", half: [0xa1n, 0xb2n] }],
    // A backup was copied over the directory.
    [["1.open", "1.claimed-a1"], { kind: "claimed", half: [0xa1n] }],
    [["1.claimed-a1", "1.claimed-b2"], { kind: "missing" }],
    [[], { kind: "missing" }],
    [["2.open"], { kind: "missing" }],
  ])("reads a directory with the files %j as %p", async (files, expected) => {
    const directory = newDirectory();
    mkdirSync(join(directory, "object"));
    for (const file of files) writeFileSync(join(directory, "object", file), "");
    expect(await new DirectoryStore(directory).read("object", NEVER_ABORTED)).toMatchObject(expected);
  });

  it("syncs a file under its new name, which is all that SMB makes durable", async () => {
    const directory = newDirectory();
    const [one, other] = [new DirectoryStore(directory), new DirectoryStore(directory)];
    const pathOf = (file: string): string => join(directory, "object", file);
    expect(await syncedDuring(() => one.create("object", NEVER_ABORTED))).toContain(pathOf("1.open"));
    const claim = pathOf("1.claimed-a1");
    expect(await syncedDuring(() => one.swap("object", "1.open", [0xa1n], NEVER_ABORTED))).toContain(claim);
    expect(await syncedDuring(() => other.read("object", NEVER_ABORTED))).toContain(claim);
    expect(await syncedDuring(() => one.writeNote("object", 0xa1n, "text", NEVER_ABORTED))).toContain(
      pathOf("note-a1.json"),
    );
  });

  it("doesn't read a note that no voter can have written", async () => {
    const store = new DirectoryStore(newDirectory());
    await store.create("object", NEVER_ABORTED);
    await store.writeNote("object", 0xa1n, "x".repeat(4097), NEVER_ABORTED);
    expect(await store.readNote("object", 0xa1n, NEVER_ABORTED)).toBeUndefined();
  });

  it("keeps the time of a claim while notes are written", async () => {
    const directory = newDirectory();
    const store = new DirectoryStore(directory);
    await store.create("object", NEVER_ABORTED);
    await store.swap("object", "1.open", [1n], NEVER_ABORTED);
    const claimed = await store.read("object", NEVER_ABORTED);
    const changedAt = (): number => statSync(join(directory, "object")).ctimeMs;
    // File times are coarse, so one note may not move the directory's time.
    for (const before = changedAt(); changedAt() < before + 2;)
      await store.writeNote("object", 1n, "text", NEVER_ABORTED);
    expect(claimed).toHaveProperty("claimedAt", expect.any(Number));
    expect(await store.read("object", NEVER_ABORTED)).toEqual(claimed);
  });

  it("deletes an object while another voter writes its note", async () => {
    const directory = newDirectory();
    const [one, other] = [new DirectoryStore(directory), new DirectoryStore(directory)];
    for (let round = 0; round < 20; round += 1) {
      await one.create("object", NEVER_ABORTED);
      const deleted = one.delete("object", NEVER_ABORTED);
      // Each round begins the note at another step of the deletion.
      for (let step = 0; step < round % 10; step += 1) await stat(directory);
      await Promise.all([deleted, other.writeNote("object", 2n, "text", NEVER_ABORTED)]);
      expect(readdirSync(directory)).toEqual([]);
    }
  });

  it("is not created", async () => {
    await expect(new DirectoryStore(join(root, "mistyped")).create("object", NEVER_ABORTED)).rejects.toThrow(
      "mistyped doesn't exist",
    );
  });

  it("fails the test if the voters have different ones, and is left empty", async () => {
    const [own, other] = [newDirectory(), newDirectory()];
    await expect(testAsVoters(new DirectoryStore(own), new DirectoryStore(other))).rejects.toThrow(
      "m2 can't see",
    );
    expect(readdirSync(own)).toEqual([]);
  });

  it("drops a request whose time has ended while it waited for its turn", async () => {
    const [directory, wait] = [newDirectory(), new AbortController()];
    const store = new DirectoryStore(directory);
    const requests = [NEVER_ABORTED, wait.signal, NEVER_ABORTED].map((signal, at) =>
      store.create(`${at}`, signal),
    );
    wait.abort();
    expect((await Promise.allSettled(requests)).map(({ status }) => status)).toEqual([
      "fulfilled",
      "rejected",
      "fulfilled",
    ]);
    expect(readdirSync(directory)).toEqual(["0", "2"]);
  });
});
