import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { repositoryRoot } from "../../harness/repository";

describe("docs/reference", () => {
  it("lists the operations, options and metrics of the code", () => {
    const script = join(repositoryRoot, "infra/scripts/generate-reference.mjs");
    const { status, stderr } = spawnSync(process.execPath, [script, "--check"], { encoding: "utf8" });
    // The list names outdated pages and the command that updates them.
    expect(stderr).toBe("");
    expect(status).toBe(0);
  });
});
