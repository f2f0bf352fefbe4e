import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BackupRepository, DirectoryBlobStore } from "@quorate/backup";
import { sampleEnd, sampleHead } from "../../../../../libs/backup/testing/sample-backups";
import { backupCommand } from "./backup-command";

const root = mkdtempSync(join(tmpdir(), "quorate-backup-command-"));
const [one, two] = [join(root, "one"), join(root, "two")];

async function* noChunks(): AsyncGenerator<Uint8Array> {}

beforeAll(async () => {
  for (const [place, cluster] of [
    [one, "prod"],
    [two, "prod"],
    [two, "stage"],
  ] as const) {
    await using store = await DirectoryBlobStore.open(place);
    const repository = new BackupRepository({ cluster, key: undefined }, { store });
    await repository.write(sampleHead({ cluster }), noChunks(), () => sampleEnd());
  }
});
afterAll(() => rmSync(root, { recursive: true, force: true }));

async function outputOf(...words: readonly string[]): Promise<string> {
  const written: string[] = [];
  const write = jest.spyOn(process.stdout, "write").mockImplementation((text) => {
    written.push(Buffer.from(text as Uint8Array).toString());
    return true;
  });
  try {
    await backupCommand().parseAsync(words, { from: "user" });
  } finally {
    write.mockRestore();
  }
  return written.join("");
}

describe("quorate backup, with a store and no running cluster", () => {
  it("takes the only cluster that the store has", async () => {
    expect(JSON.parse(await outputOf("list", "--from", one, "-w", "json"))).toHaveLength(1);
    expect(await outputOf("list", "--from", two, "--cluster", "stage")).toContain("full");
  });

  it("fails the rehearsal of a backup that has the right checksums, but not the cluster's keys", async () => {
    await expect(outputOf("verify", "--from", one)).rejects.toThrow("The restored data differs");
  });

  it("takes -w simple, which is the default", async () => {
    expect(await outputOf("list", "--from", one, "-w", "simple")).toContain("full");
  });

  it("names the clusters if it can't choose", async () => {
    await expect(outputOf("list", "--from", two)).rejects.toThrow(
      `There are backups of several clusters in ${two}: "prod", "stage". Choose one with --cluster.`,
    );
    await expect(outputOf("verify", "--from", one, "--cluster", "dev")).rejects.toThrow(
      `There are no backups of the cluster "dev" in ${one}, only of "prod". Give another --cluster.`,
    );
  });

  it("creates no directory for a mistyped path", async () => {
    const typo = join(root, "typo");
    await expect(outputOf("list", "--from", typo)).rejects.toThrow("there is no such directory");
    expect(existsSync(typo)).toBe(false);
  });
});
