import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { etcdDirectory, memberDirectory } from "./member-directory";

describe("the directory of a member", () => {
  let directory: string;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "quorate-directory-"));
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  function touch(...names: readonly string[]): void {
    for (const name of names) {
      mkdirSync(dirname(join(directory, name)), { recursive: true });
      writeFileSync(join(directory, name), "");
    }
  }

  it.each<[string, string[], string, boolean]>([
    ["the given one if it is empty", [], ".", false],
    ["the given one if the member has run there", ["member.json", "member/raft/CURRENT"], ".", false],
    ["the given one, even if an etcd was started on it later", ["member.json", "member/snap/db"], ".", false],
    ["inside a folder that etcd has left", ["member/snap/db"], "quorate", true],
    ["still there when etcd's files were moved away", ["quorate/member.json"], "quorate", false],
  ])("is %s", (_what, files, expected, hasEtcd) => {
    touch(...files);
    const options = { name: "m1", dataDir: directory };
    expect(memberDirectory(options)).toBe(join(directory, expected));
    expect(etcdDirectory(options)).toBe(hasEtcd ? directory : undefined);
  });

  it("is made anew when the operator has moved it away", () => {
    touch("member/snap/db", "quorate/member.json");
    renameSync(join(directory, "quorate"), join(directory, "quorate.old"));
    expect(memberDirectory({ name: "m1", dataDir: directory })).toBe(join(directory, "quorate"));
  });
});
