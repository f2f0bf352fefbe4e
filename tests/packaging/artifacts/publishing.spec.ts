import { readFileSync } from "node:fs";
import { join } from "node:path";

import { nodeExecutable, repositoryRoot } from "../../harness/repository";
import { WITHIN_MS } from "./installed-member";
import { install } from "./local-member";
import { BUILD_MS, releaseFile } from "./release-files";

interface Manifest {
  readonly private?: boolean;
  readonly scripts?: Record<string, string>;
  readonly dependencies?: object;
  readonly devDependencies?: object;
}

/** The scripts that npm runs by itself. */
const LIFECYCLE = /^(?:pre|post)?(?:install|prepare|pack|publish|publishOnly)$/;

// Goal: the npm packages can be published as they are, from a release and from their directories. Method: the
// usual linters check the files of the release, and a plain `npm pack` must choose the same files.
describe.each([
  ["quorate", ".", /^quorate-[\d.]+\.tgz$/],
  ["@quorate/client", "libs/client", /client-.*\.tgz$/],
  ["@quorate/testcontainers", "libs/testcontainers", /testcontainers-.*\.tgz$/],
])("the package %s", (_name, directory, pattern) => {
  let file: string;
  let files: string[];

  beforeAll(async () => {
    file = await releaseFile(pattern);
    files = (await install(["tar", "-tzf", file])).match(/(?<=^package\/).+/gm)!;
  }, BUILD_MS);

  it.each([
    ["publint", "--strict"],
    ["attw", "--no-definitely-typed"],
  ])(
    "passes %s",
    async (linter, flag) => {
      const output = await install([
        nodeExecutable,
        join(repositoryRoot, "node_modules/.bin", linter),
        flag,
        file,
      ]);
      // attw also succeeds for a package without types.
      expect(output).toMatch(/All good|No problems found/);
    },
    WITHIN_MS,
  );

  it("needs nothing of the checkout", async () => {
    const manifest = JSON.parse(await install(["tar", "-xzOf", file, "package/package.json"])) as Manifest;
    expectComplete(manifest, files, /./);
  });

  it(
    "is the same after `npm pack` in its directory",
    async () => {
      const path = join(repositoryRoot, directory);
      const output = await install(["npm", "pack", "--dry-run", "--json", "--silent"], path);
      const [report] = Object.values(JSON.parse(output) as Record<string, { files: { path: string }[] }>);
      const packed = report!.files.map(({ path }) => path);
      expect(packed.filter((path) => !path.endsWith("prepare.cjs")).sort()).toEqual(files.toSorted());
      expectComplete(
        JSON.parse(readFileSync(join(path, "package.json"), "utf8")) as Manifest,
        packed,
        LIFECYCLE,
      );
    },
    WITHIN_MS,
  );
});

/** @param scripts The names of the scripts that must work with these files. */
function expectComplete(manifest: Manifest, files: readonly string[], scripts: RegExp): void {
  expect(manifest.private).toBeUndefined();
  expect(files).toEqual(expect.arrayContaining(["LICENSE", "README.md"]));
  const needed = Object.keys({ ...manifest.dependencies, ...manifest.devDependencies });
  expect(needed.filter((name) => name.startsWith("@quorate/"))).toEqual([]);
  const paths = Object.entries(manifest.scripts ?? {})
    .filter(([name]) => scripts.test(name))
    .flatMap(([, command]) => command.match(/\S+\.[cm]?js\b/g) ?? [command]);
  expect(paths.filter((path) => !files.includes(path))).toEqual([]);
}
