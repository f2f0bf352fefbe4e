import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describeWitnessStore, NEVER, testAsVoters } from "../testing/witness-store.contract";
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
    // A backup was copied over the folder.
    [["1.open", "1.claimed-a1"], { kind: "claimed", half: [0xa1n] }],
    [["1.claimed-a1", "1.claimed-b2"], { kind: "missing" }],
    [[], { kind: "missing" }],
    [["2.open"], { kind: "missing" }],
  ])("reads a folder with the files %j as %p", async (files, expected) => {
    const directory = newDirectory();
    mkdirSync(join(directory, "object"));
    for (const file of files) writeFileSync(join(directory, "object", file), "");
    expect(await new DirectoryStore(directory).read("object", NEVER)).toMatchObject(expected);
  });

  it("is not created", async () => {
    await expect(new DirectoryStore(join(root, "mistyped")).create("object", NEVER)).rejects.toThrow(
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
    const requests = [NEVER, wait.signal, NEVER].map((signal, at) => store.create(`${at}`, signal));
    wait.abort();
    expect((await Promise.allSettled(requests)).map(({ status }) => status)).toEqual([
      "fulfilled",
      "rejected",
      "fulfilled",
    ]);
    expect(readdirSync(directory)).toEqual(["0", "2"]);
  });
});
