import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as mainSource from "@quorate/client";
import { build } from "esbuild";
import ts from "typescript";

import { run, succeed } from "../harness/child-process";
import { nodeExecutable, repositoryRoot } from "../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../harness/temporary-directory";

const PAGES = [
  "docs/tasks/clients/client-library.md",
  "docs/tasks/clients/work-queues.md",
  "docs/reference/client-details.md",
  "docs/reference/client-library.md",
];
const BUILT = "libs/client/dist/package";
const mainNames = Object.keys(mainSource).filter((name) => name !== "default");

/** Loads the package in both ways. Prints its names, and those that stand for more than one object. */
const programFor = (name: string): string => `
import * as imported from "${name}";
import required from "./required.cjs";

const names = [imported, required].map((entry) => Object.keys(entry).filter((key) => !["default", "module.exports", "__esModule"].includes(key)).sort());
const twice = names.flat().filter((key) => imported[key] !== required[key] || imported[key] === undefined);
console.log(JSON.stringify({ names, twice }));
`;

// Goal: applications see only documented names. Method: each package that has the built library is copied
// into an empty project, where Node, a bundler and the compiler resolve it by its `package.json`.
describe.each([
  ["@quorate/client", "libs/client/package.json", "dist/package"],
  ["quorate", "package.json", BUILT],
])("the entry point of the package %s", (name, manifest, built) => {
  let directory: TemporaryDirectory;
  const inProject = (...path: string[]): string => join(directory.path, ...path);

  const TYPED = ["main.mts", "main.cts"];

  beforeAll(async () => {
    directory = await temporaryDirectory("entries");
    mkdirSync(inProject("node_modules", name), { recursive: true });
    cpSync(join(repositoryRoot, manifest), inProject("node_modules", name, "package.json"));
    cpSync(join(repositoryRoot, BUILT), inProject("node_modules", name, built), { recursive: true });
    for (const needed of ["long", "nats", "protobufjs"])
      symlinkSync(join(repositoryRoot, "node_modules", needed), inProject("node_modules", needed));
    const files = {
      ...Object.fromEntries(TYPED.map((file) => [file, `import { ${mainNames.join()} } from "${name}";`])),
      "program.mjs": programFor(name),
      "required.cjs": `module.exports = require("${name}");`,
    };
    for (const [file, text] of Object.entries(files)) writeFileSync(inProject(file), text);
  });

  afterAll(() => directory[Symbol.asyncDispose]());

  it.each([undefined, "esm", "cjs"] as const)(
    "gives the same objects to `import` and `require`, with the bundle format %s",
    async (format) => {
      let file = inProject("program.mjs");
      if (format !== undefined) {
        const outfile = inProject(format === "esm" ? "bundle.mjs" : "bundle.cjs");
        await build({ entryPoints: [file], outfile, format, bundle: true, platform: "node" });
        file = outfile;
      }
      expect(JSON.parse(await succeed(nodeExecutable, [file]))).toEqual({
        names: [mainNames.toSorted(), mainNames.toSorted()],
        twice: [],
      });
    },
  );

  it("has the types of its names for `import` and `require`", () => {
    const files = TYPED.map((file) => inProject(file));
    const program = ts.createProgram(files, { strict: true, module: ts.ModuleKind.NodeNext, types: [] });
    const mistakes = files.flatMap((file) => program.getSemanticDiagnostics(program.getSourceFile(file)));
    expect(mistakes.map(({ messageText }) => messageText)).toEqual([]);
  });

  it.each(["internal", `${built}/index.js`])("is the only way into the library: %s fails", async (path) => {
    writeFileSync(inProject("inside.cjs"), `require("${name}/${path}");`);
    const { stderr } = await run(nodeExecutable, [inProject("inside.cjs")], { timeoutMs: 30_000 });
    expect(stderr).toMatch(/ERR_PACKAGE_PATH_NOT_EXPORTED|MODULE_NOT_FOUND/);
  });

  it("has a page for each of its names", () => {
    const text = PAGES.map((page) => readFileSync(join(repositoryRoot, page), "utf8")).join("\n");
    // Only code and headings count, because names such as `between` are also words.
    const named = new Set(
      text
        .match(/^```.*?^```|`[^`]+`|^### \w+$/gms)!
        .join(" ")
        .match(/\w+/g),
    );
    expect(mainNames.filter((one) => !named.has(one))).toEqual([]);
  });
});
