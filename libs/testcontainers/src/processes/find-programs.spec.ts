import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { findQuorate } from "./find-programs";

describe("findQuorate", () => {
  let folder: string;
  beforeEach(() => (folder = mkdtempSync(join(tmpdir(), "find-quorate-"))));
  afterEach(() => rmSync(folder, { recursive: true }));

  function program(path: string): string {
    const file = join(folder, path, "quorate");
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, "");
    chmodSync(file, 0o755);
    return file;
  }

  it("takes the dependency of the project, also from a directory inside it, and not an installed program", () => {
    const installed = program("bin");
    const dependency = program("project/node_modules/.bin");
    expect(findQuorate(join(folder, "project/src/tests"), dirname(installed))).toBe(dependency);
  });
});
