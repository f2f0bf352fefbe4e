import { mkdirSync, readdirSync, writeFileSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { loadSync } from "@grpc/proto-loader";

import { succeed } from "../harness/child-process";
import { nodeExecutable, repositoryRoot } from "../harness/repository";
import { temporaryDirectory } from "../harness/temporary-directory";

describe("the directory proto", () => {
  const directory = join(repositoryRoot, "proto");
  const files = readdirSync(directory, { recursive: true, encoding: "utf8" }).filter((name) =>
    name.endsWith(".proto"),
  );

  it("loads without any other files", () => {
    expect(loadSync(files, { includeDirs: [directory] })["etcdserverpb.KV"]).toHaveProperty(
      "Range.path",
      "/etcdserverpb.KV/Range",
    );
  });
});

describe("the client library", () => {
  it("has nothing of the internal protocol, of Raft or of the state machine", () => {
    const bundle = readFileSync(join(repositoryRoot, "libs/client/dist/package/index.js"), "utf8");
    // The bundler names the file of each part.
    const libraries = new Set(Array.from(bundle.matchAll(/^\/\/ libs\/([\w-]+)\//gm), ([, name]) => name));
    expect(libraries).toContain("protocol");
    expect(["wire", "raft", "state-machine"].filter((name) => libraries.has(name))).toEqual([]);
  });
});

describe("the check of the installed packages", () => {
  const wanted = {
    "node_modules/nats": { version: "2" },
    "node_modules/jest": { version: "30", dev: true },
    "node_modules/node-linux": { version: "24", optional: true },
    "node_modules/node-darwin": { version: "24", optional: true },
  };
  const runtime = { nats: "2", "node-linux": "24" };
  const all = { ...runtime, jest: "30" };

  it.each([
    ["leaves a complete installation alone", all, false, "nothing"],
    ["leaves it alone for the tests too", all, true, "nothing"],
    ["starts without the tools", runtime, false, "nothing"],
    ["only adds the tools", runtime, true, "install --no-save --include=dev"],
    ["installs little for the first start", {}, false, "ci --omit=dev"],
    ["keeps the tools when a package is out of date", { ...all, nats: "1" }, false, "ci --include=dev"],
    ["replaces an old Node", { ...runtime, "node-linux": "22" }, false, "ci --omit=dev"],
  ])("%s", async (_, versions, tools, expected) => {
    await using directory = await temporaryDirectory("packages");
    const installed = Object.entries(versions).map(
      ([name, version]) => [`node_modules/${name}`, { version, dev: name === "jest" }] as const,
    );
    for (const path of ["node_modules", ...installed.map(([path]) => path)])
      mkdirSync(join(directory.path, path));
    writeFileSync(join(directory.path, "package-lock.json"), JSON.stringify({ packages: wanted }));
    writeFileSync(
      join(directory.path, "node_modules/.package-lock.json"),
      JSON.stringify({ packages: Object.fromEntries(installed) }),
    );

    const script = `import { npmArguments } from ${JSON.stringify(join(repositoryRoot, "infra/scripts/ensure-deps.mjs"))};
      console.log(npmArguments(${JSON.stringify(directory.path)}, { tools: ${tools} })?.join(" ") ?? "nothing");`;
    expect((await succeed(nodeExecutable, ["--input-type=module", "-e", script])).trim()).toBe(expected);
  });
});
