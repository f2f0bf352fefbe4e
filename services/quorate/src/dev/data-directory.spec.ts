import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { markInitialized, openDataDirectory } from "./data-directory";

const anything = { cluster: undefined, members: undefined };

describe("openDataDirectory", () => {
  let directory: string;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "quorate-data-"));
  });

  afterEach(() => rmSync(directory, { recursive: true, force: true }));

  const open = (fresh: boolean): ReturnType<typeof openDataDirectory> =>
    openDataDirectory({ ...anything, dataDir: join(directory, "dev"), fresh });

  it("creates ids once and keeps them", () => {
    const first = open(false);
    expect(new Set([first.clusterId, ...first.members.map(({ memberId }) => memberId)]).size).toBe(4);
    expect(open(false)).toEqual(first);
  });

  it("remembers that the cluster has worked", () => {
    open(false);
    markInitialized(join(directory, "dev"));
    expect(open(false).initialized).toBe(true);
  });

  it("deletes the old data and creates new ids with --fresh", () => {
    const first = open(false);
    mkdirSync(join(directory, "dev", "n1"));
    const second = open(true);
    expect(second.clusterId).not.toBe(first.clusterId);
    expect(existsSync(join(directory, "dev", "n1"))).toBe(false);
  });

  it.each([true, false])("changes nothing in a directory with other files (fresh: %p)", (fresh) => {
    mkdirSync(join(directory, "dev"));
    const otherFile = join(directory, "dev", "thesis.txt");
    writeFileSync(otherFile, "years of work");
    expect(() => open(fresh)).toThrow(/Choose another --data-dir/);
    expect(existsSync(otherFile)).toBe(true);
  });

  it("accepts an empty directory, and the root of an empty volume", () => {
    mkdirSync(join(directory, "dev"));
    expect(open(true).members).toHaveLength(3);
    rmSync(join(directory, "dev"), { recursive: true });
    mkdirSync(join(directory, "dev", "lost+found"), { recursive: true });
    expect(open(false).members).toHaveLength(3);
    open(true);
    expect(existsSync(join(directory, "dev", "lost+found"))).toBe(true);
  });
});
