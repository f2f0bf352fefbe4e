import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isHalfRestored, fillDirectory, RestoreTargetError, unfinishedRestores } from "./target-directory";

const root = mkdtempSync(join(tmpdir(), "quorate-target-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));
let places = 0;
const newPlace = (): string => join(root, `place-${(places += 1)}`);

/** Creates a file, like a restore. */
const fill = (directory: string): Promise<string> => {
  writeFileSync(join(directory, "data"), "restored");
  return Promise.resolve(directory);
};

describe("a directory to restore into", () => {
  it("gets its name only when it is complete", async () => {
    const place = newPlace();
    const worked = await fillDirectory(place, (directory) => {
      expect(existsSync(place)).toBe(false);
      expect(isHalfRestored(directory)).toBe(true);
      expect([place, newPlace()].map(unfinishedRestores)).toEqual([[directory], []]);
      return fill(directory);
    });
    expect(worked).not.toBe(place);
    expect(unfinishedRestores(place)).toEqual([]);
    expect(readdirSync(place)).toEqual(["data"]);
  });

  it("is filled in place if it exists and is empty, like a volume, and no member starts from it before the end", async () => {
    const place = newPlace();
    mkdirSync(place);
    await fillDirectory(place, (directory) => {
      expect(directory).toBe(place);
      expect(isHalfRestored(place)).toBe(true);
      return fill(directory);
    });
    expect(isHalfRestored(place)).toBe(false);
    expect(readdirSync(place)).toEqual(["data"]);
  });

  it("may be the root of a file system, which has a directory of its own there", async () => {
    const place = newPlace();
    mkdirSync(join(place, "lost+found"), { recursive: true });
    await expect(fillDirectory(place, () => Promise.reject(new Error("damaged")))).rejects.toThrow("damaged");
    expect(readdirSync(place)).toEqual(["lost+found"]);
    await fillDirectory(place, fill);
    expect(readdirSync(place)).toEqual(["data", "lost+found"]);
  });

  it.each([true, false])("is unchanged if the work fails (existed before: %s)", async (isThere) => {
    const place = newPlace();
    if (isThere) mkdirSync(place);
    const failing = fillDirectory(place, async (directory) => {
      await fill(directory);
      throw new Error("the backup is damaged");
    });
    await expect(failing).rejects.toThrow("the backup is damaged");
    if (isThere) expect(readdirSync(place)).toEqual([]);
    else expect(existsSync(place)).toBe(false);
    expect(readdirSync(root).filter((name) => name.includes(".restoring-"))).toEqual([]);
  });

  it("must not be a link, a file, or a directory with files", async () => {
    const [full, link, file] = [newPlace(), newPlace(), newPlace()];
    mkdirSync(full);
    writeFileSync(join(full, "member.json"), "{}");
    mkdirSync(newPlace());
    symlinkSync(join(root, `place-${places}`), link);
    writeFileSync(file, "");
    for (const place of [full, link, file])
      await expect(fillDirectory(place, fill)).rejects.toBeInstanceOf(RestoreTargetError);
    expect(readdirSync(full)).toEqual(["member.json"]);
  });
});
