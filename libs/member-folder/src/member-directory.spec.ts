import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { etcdDirectory, memberDirectory } from "./member-directory";

describe("the directory of a member", () => {
  let folder: string;

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "quorate-directory-"));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  function touch(...names: readonly string[]): void {
    for (const name of names) {
      mkdirSync(dirname(join(folder, name)), { recursive: true });
      writeFileSync(join(folder, name), "");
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
    const options = { name: "m1", dataDir: folder };
    expect(memberDirectory(options)).toBe(join(folder, expected));
    expect(etcdDirectory(options)).toBe(hasEtcd ? folder : undefined);
  });

  it("is made anew when the operator has moved it away", () => {
    touch("member/snap/db", "quorate/member.json");
    renameSync(join(folder, "quorate"), join(folder, "quorate.old"));
    expect(memberDirectory({ name: "m1", dataDir: folder })).toBe(join(folder, "quorate"));
  });
});
