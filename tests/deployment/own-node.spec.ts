import { createHash } from "node:crypto";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";

import { run, succeed } from "../harness/child-process";
import { nodeExecutable, repositoryRoot } from "../harness/repository";
import { temporaryFolder, type TemporaryFolder } from "../harness/temporary-folder";

// Goal: an installed package gets its Node safely, or says why not. Method: a made-up `npm` delivers a made-up Node to a copy of the
// scripts, on a system whose Node says that it is old. tests/release fetches the real one.
describe("the Node of an installed package", () => {
  let folder: TemporaryFolder;
  const path = (name: string): string => join(folder.path, name);
  const RUNTIME = "quorate/services/quorate/runtime";

  beforeEach(async () => {
    folder = await temporaryFolder("own-node");
    cpSync(join(repositoryRoot, "services/quorate/bin"), path("quorate/services/quorate/bin"), {
      recursive: true,
    });
    write("old.cjs", 'Object.defineProperty(process.versions, "node", { value: "24.24.0" });');
    write("bin/node", `#!/bin/sh\nexec "${nodeExecutable}" --require "${path("old.cjs")}" "$@"`);
    write("package/bin/node", "#!/bin/sh\necho own Node");
    await succeed("tar", ["-czf", path("node-1.tgz"), "-C", folder.path, "package"]);
    write("bin/npm", `#!/bin/sh\nfor last; do :; done\ncp "${path("node-1.tgz")}" "$last"`);
    const integrity = `sha512-${createHash("sha512")
      .update(readFileSync(path("node-1.tgz")))
      .digest("base64")}`;
    const packages = { [`${process.platform}-${process.arch}`]: { name: "node", version: "1", integrity } };
    write("quorate/services/quorate/dist/node-packages.json", JSON.stringify(packages));
  });
  afterEach(() => folder[Symbol.asyncDispose]());

  it("goes to the user's cache if the package can't be written, and is fetched once", async () => {
    write(RUNTIME, "Not even root can make a folder here.");
    expect(await quorate()).toEqual([0, "own Node\n", "Fetching Node 1 for Quorate, once.\n"]);
    expect(readdirSync(path("home/.cache/quorate/node-1"))).toEqual(["node"]);
    expect(await quorate()).toEqual([0, "own Node\n", ""]);
  });

  it("is refused with another checksum", async () => {
    write("node-1.tgz", "something else");
    expect(await quorate()).toEqual([1, "", expect.stringContaining("has a wrong checksum")]);
    expect(readdirSync(path(RUNTIME))).toEqual([]);
  });

  it("is not needed for the installation, and a command tells what npm said", async () => {
    write("bin/npm", "#!/bin/sh\necho no network >&2\nexit 1");
    const told: unknown = expect.stringMatching(/no network[^]*run `quorate version` once/);
    expect(await start("node", path("quorate/services/quorate/bin/own-node.js"), "--install")).toEqual([
      0,
      "",
      told,
    ]);
    expect(await quorate()).toEqual([1, "", told]);
    expect(existsSync(path(`${RUNTIME}/node`))).toBe(false);
  });

  it("is not started again and again if it is itself too old", async () => {
    write("quorate/services/quorate/dist/main.js", "");
    mkdirSync(path(RUNTIME));
    symlinkSync(nodeExecutable, path(`${RUNTIME}/node`));
    expect(await start("node", path("quorate/services/quorate/bin/quorate.js"))).toEqual([
      1,
      "",
      expect.stringMatching(/needs Node 26, but .* Run `npm run build`/),
    ]);
  });

  function write(name: string, text: string): void {
    mkdirSync(dirname(path(name)), { recursive: true });
    writeFileSync(path(name), text, { mode: 0o755 });
  }

  function quorate(): Promise<unknown[]> {
    return start(path("quorate/services/quorate/bin/quorate"));
  }

  async function start(...command: readonly string[]): Promise<unknown[]> {
    const variables = [`PATH=${path("bin")}:/usr/bin:/bin`, `HOME=${path("home")}`];
    const { exitCode, stdout, stderr } = await run("env", ["-i", ...variables, ...command], {
      timeoutMs: 50_000,
    });
    return [exitCode, stdout, stderr];
  }
});
