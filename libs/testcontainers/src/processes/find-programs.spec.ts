import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { findQuorate } from "./find-programs";

describe("findQuorate", () => {
  let directory: string;
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), "find-quorate-"))));
  afterEach(() => rmSync(directory, { recursive: true }));

  function program(path: string): string {
    const file = join(directory, path, "quorate");
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, "");
    chmodSync(file, 0o755);
    return file;
  }

  it("takes the dependency of the project, also from a directory inside it, and not an installed program", () => {
    const installed = program("bin");
    const dependency = program("project/node_modules/.bin");
    expect(findQuorate(join(directory, "project/src/tests"), dirname(installed))).toBe(dependency);
  });
});
