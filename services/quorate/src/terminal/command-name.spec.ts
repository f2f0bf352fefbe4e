import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { commandName } from "./command-name";

describe("the name of the command in hints", () => {
  const root = mkdtempSync(join(tmpdir(), "command-name-"));
  const checkout = join(root, "checkout");
  const programs = join(root, "programs");
  mkdirSync(checkout);
  mkdirSync(programs);
  writeFileSync(join(checkout, "tsconfig.base.json"), "{}");
  writeFileSync(join(programs, "quorate"), "#!/bin/sh\n", { mode: 0o755 });
  afterAll(() => rmSync(root, { recursive: true }));

  it.each([
    ["in a checkout, after npm start", checkout, { npm_lifecycle_event: "start" }, "npm run -s quorate --"],
    ["in a checkout, with npx", checkout, { npm_command: "exec", npm_lifecycle_event: "npx" }, "npx quorate"],
    ["in a checkout on the path", checkout, { PATH: programs }, "quorate"],
    ["in a checkout that is not on the path", checkout, { PATH: "" }, "npx quorate"],
    ["of a package", join(root, "installed"), { PATH: "" }, "quorate"],
    ["of a package, with npx", join(root, "installed"), { npm_command: "exec" }, "npx quorate"],
  ])("%s", (_title, directory, env, expected) => {
    expect(commandName({ env, root: directory })).toBe(expected);
  });
});
