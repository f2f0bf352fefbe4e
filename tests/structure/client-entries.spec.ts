import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as mainSource from "@quorate/client";
import * as internalSource from "@quorate/client/internal";
import { build } from "esbuild";
import ts from "typescript";

import { succeed } from "../harness/child-process";
import { nodeExecutable, repositoryRoot } from "../harness/repository";
import { temporaryFolder, type TemporaryFolder } from "../harness/temporary-folder";

const PAGES = [
  "docs/tasks/clients/client-library.md",
  "docs/tasks/clients/work-queues.md",
  "docs/reference/client-details.md",
  "docs/reference/client-library.md",
];
const BUILT = "libs/client/dist/package";
const mainNames = Object.keys(mainSource).filter((name) => name !== "default");
const internalNames = Object.keys(internalSource).filter((name) => name !== "default");
const movedNames = internalNames.filter((name) => mainNames.includes(name));

/** Loads both entry points in both ways. Prints their names, and those that stand for more than one object. */
const programFor = (name: string): string => `
import * as main from "${name}";
import * as internal from "${name}/internal";
import required from "./required.cjs";

const entries = [main, internal, ...required];
const names = entries.map((entry) => Object.keys(entry).filter((key) => !["default", "module.exports", "__esModule"].includes(key)).sort());
const objectsOf = (key) => new Set(entries.filter((entry) => key in entry).map((entry) => entry[key]));
const twice = names.flat().filter((key) => objectsOf(key).size > 1 || objectsOf(key).has(undefined));
console.log(JSON.stringify({ names, twice }));
`;

// Goal: applications see only documented names, and programs that use the others keep working. Method: each package that has the built
// library is copied into an empty project, where Node, a bundler and the compiler resolve it by its `package.json`.
describe.each([
  ["@quorate/client", "libs/client/package.json", "dist/package"],
  ["quorate", "package.json", BUILT],
])("the entry points of the package %s", (name, manifest, built) => {
  let folder: TemporaryFolder;
  let service: ts.LanguageService;
  const inProject = (...path: string[]): string => join(folder.path, ...path);

  const TYPED = {
    "main.mts": `import { ${mainNames.join()} } from "${name}";`,
    "main.cts": `import { ${mainNames.join()} } from "${name}";`,
    "internal.mts": `import { ${internalNames.join()}, type WatchStream } from "${name}/internal";`,
    // A class with private fields fits only its own declaration.
    "both.cts": `import type { WatchConnection, WatchStream } from "${name}";
      import type * as internal from "${name}/internal";
      export const same = (one: WatchConnection): internal.WatchConnection => one;`,
  };

  beforeAll(async () => {
    folder = await temporaryFolder("entries");
    mkdirSync(inProject("node_modules", name), { recursive: true });
    cpSync(join(repositoryRoot, manifest), inProject("node_modules", name, "package.json"));
    cpSync(join(repositoryRoot, BUILT), inProject("node_modules", name, built), { recursive: true });
    for (const needed of ["long", "nats", "protobufjs"])
      symlinkSync(join(repositoryRoot, "node_modules", needed), inProject("node_modules", needed));
    const files = {
      ...TYPED,
      "program.mjs": programFor(name),
      "required.cjs": `module.exports = [require("${name}"), require("${name}/internal")];`,
    };
    for (const [file, text] of Object.entries(files)) writeFileSync(inProject(file), text);
    service = languageServiceOf(Object.keys(TYPED).map((file) => inProject(file)));
  });

  afterAll(() => folder[Symbol.asyncDispose]());

  /** Returns the names that an editor strikes through in a file. */
  function deprecatedIn(file: keyof typeof TYPED): string[] {
    expect(service.getSemanticDiagnostics(inProject(file)).map(({ messageText }) => messageText)).toEqual([]);
    const names = service
      .getSuggestionDiagnostics(inProject(file))
      .filter(({ reportsDeprecated }) => reportsDeprecated)
      .map(({ start, length }) => TYPED[file].slice(start, start + length));
    return [...new Set(names)].sort();
  }

  it.each([undefined, "esm", "cjs"] as const)(
    "give the same objects to `import` and `require`, with the bundle format %s",
    async (format) => {
      let file = inProject("program.mjs");
      if (format !== undefined) {
        const outfile = inProject(format === "esm" ? "bundle.mjs" : "bundle.cjs");
        await build({ entryPoints: [file], outfile, format, bundle: true, platform: "node" });
        file = outfile;
      }
      const names = [mainNames.toSorted(), internalNames.toSorted()];
      expect(JSON.parse(await succeed(nodeExecutable, [file]))).toEqual({
        names: [...names, ...names],
        twice: [],
      });
    },
  );

  it("deprecate the internal names in the main entry only", () => {
    expect(movedNames).toContain("WatchConnection");
    expect(deprecatedIn("main.mts")).toEqual(movedNames.toSorted());
    expect(deprecatedIn("main.cts")).toEqual(movedNames.toSorted());
    expect(deprecatedIn("internal.mts")).toEqual([]);
  });

  it("have the same types, which are deprecated in the main entry", () => {
    expect(deprecatedIn("both.cts")).toEqual(["WatchConnection", "WatchStream"]);
  });

  it("have a page for each name of the main entry that isn't deprecated", () => {
    const text = PAGES.map((page) => readFileSync(join(repositoryRoot, page), "utf8")).join("\n");
    // Only code and headings count, because names such as `between` are also words.
    const named = new Set(
      text
        .match(/^```.*?^```|`[^`]+`|^### \w+$/gms)!
        .join(" ")
        .match(/\w+/g),
    );
    const deprecated = deprecatedIn("main.mts");
    expect(mainNames.filter((one) => !named.has(one) && !deprecated.includes(one))).toEqual([]);
  });
});

function languageServiceOf(files: string[]): ts.LanguageService {
  return ts.createLanguageService({
    getScriptFileNames: () => files,
    getScriptVersion: () => "1",
    getScriptSnapshot: (path) => ts.ScriptSnapshot.fromString(readFileSync(path, "utf8")),
    getCompilationSettings: () => ({ strict: true, module: ts.ModuleKind.NodeNext, types: [] }),
    getDefaultLibFileName: ts.getDefaultLibFilePath,
    getCurrentDirectory: () => repositoryRoot,
    fileExists: (path) => ts.sys.fileExists(path),
    readFile: (path) => ts.sys.readFile(path),
  });
}
