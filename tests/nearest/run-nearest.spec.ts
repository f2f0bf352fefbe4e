import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { succeed } from "../harness/child-process";
import { nodeExecutable, repositoryRoot } from "../harness/repository";
import { temporaryFolder } from "../harness/temporary-folder";
import { changeSince } from "./change";

describe("a change since a commit", () => {
  it("has both names of a moved file, and tells other packages from a new dependency between our projects", async () => {
    await using folder = await temporaryFolder("change");
    const path = (name: string): string => join(folder.path, name);
    const lock = (version: string, dependencies: object): void => {
      const packages = { "libs/raft": { dependencies }, "node_modules/zod": { version } };
      writeFileSync(path("package-lock.json"), JSON.stringify({ packages }));
    };
    lock("1", {});
    writeFileSync(path("old.ts"), "text");
    for (const words of ["init", "add .", "commit --no-gpg-sign -m first"])
      await succeed("git", [
        "-C",
        folder.path,
        "-c",
        "user.name=test",
        "-c",
        "user.email=test@example.com",
        ...words.split(" "),
      ]);

    renameSync(path("old.ts"), path("new.ts"));
    lock("1", { "@quorate/base": "*" });
    expect(changeSince(folder.path, "HEAD")).toMatchObject({
      files: ["old.ts", "package-lock.json", "new.ts"],
      hasOtherPackages: false,
    });
    lock("2", {});
    expect(changeSince(folder.path, "HEAD").hasOtherPackages).toBe(true);
  });
});

describe("jest with a deadline", () => {
  // Jest's usual order has the second one first.
  const specs = ["tests/simulation/ddmin.spec.ts", "tests/e2e/controller/plan.spec.ts"];

  it.each([
    ["runs the specs in the given order", Infinity, specs],
    ["begins no spec after it, and doesn't fail", 0, []],
  ])("%s", async (_title, lastStart, expected) => {
    await using step = await temporaryFolder("step");
    const flags = ["--config", "tests/nearest/jest.config.cjs", "--maxWorkers=1", "--runTestsByPath"];
    await succeed(
      nodeExecutable,
      [join(repositoryRoot, "node_modules/jest/bin/jest.js"), ...flags, ...specs],
      {
        QUORATE_TIER: "after-gate",
        QUORATE_STEP: step.path,
        QUORATE_LAST_START: `${lastStart}`,
      },
    );
    const record = join(step.path, "specs");
    expect(existsSync(record) ? readFileSync(record, "utf8").match(/(?<=passed ).*/g) : []).toEqual(expected);
  });
});
