import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { run } from "../../harness/child-process";
import { nodeExecutable, repositoryRoot } from "../../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";

// Goal: an installed package runs on the right Node, or says why not. Method: a copy of the scripts starts a
// made-up program, on a system whose Node claims a version.
describe("the command of an installed package", () => {
  let directory: TemporaryDirectory;
  const path = (name: string): string => join(directory.path, name);
  const INSTALLED = "quorate/services/quorate";

  beforeEach(async () => {
    directory = await temporaryDirectory("node-version");
    cpSync(join(repositoryRoot, "services/quorate/bin"), path(`${INSTALLED}/bin`), { recursive: true });
    write(`${INSTALLED}/dist/main.js`, "console.log(process.versions.node);");
  });
  afterEach(() => directory[Symbol.asyncDispose]());

  it("runs on the Node of the PATH", async () => {
    writeNode("bin/node", "26.0.0");
    expect(await quorate()).toEqual([0, "26.0.0\n", ""]);
  });

  it("refuses an older Node in one line", async () => {
    writeNode("bin/node", "24.24.0");
    const refusal = /^Quorate needs Node 26 or newer, but \S+ is Node 24.24.0. Put a newer one first.*\n$/;
    expect(await quorate()).toEqual([1, "", expect.stringMatching(refusal)]);
  });

  it("prefers the Node that an archive brings", async () => {
    writeNode("bin/node", "24.24.0");
    writeNode(`${INSTALLED}/runtime/node`, "26.1.0");
    expect(await quorate()).toEqual([0, "26.1.0\n", ""]);
  });

  function writeNode(name: string, version: string): void {
    write(`${name}.cjs`, `Object.defineProperty(process.versions, "node", { value: "${version}" });`);
    write(name, `#!/bin/sh\nexec "${nodeExecutable}" --require "${path(name)}.cjs" "$@"`);
  }

  function write(name: string, text: string): void {
    mkdirSync(dirname(path(name)), { recursive: true });
    writeFileSync(path(name), text, { mode: 0o755 });
  }

  async function quorate(): Promise<unknown[]> {
    const command = ["-i", `PATH=${path("bin")}:/usr/bin:/bin`, path(`${INSTALLED}/bin/quorate`)];
    const { exitCode, stdout, stderr } = await run("env", command, { timeoutMs: 50_000 });
    return [exitCode, stdout, stderr];
  }
});
