// The npm packages: `quorate`, and the libraries for other projects.
import { cpSync, globSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ensureClientTypes } from "../scripts/ensure-build.mjs";
import { projects, root } from "../scripts/projects.mjs";
import { run, tell } from "./run.mjs";

/** What only a checkout needs of a `package.json`. */
const CHECKOUT_FIELDS = ["scripts", "devDependencies", "workspaces", "overrides", "allowScripts", "nx"];

/**
 * Packs what the last build made.
 *
 * @param work A directory for copies of the packages.
 * @returns The path of the package `quorate`.
 */
export async function pack(target, work) {
  await ensureClientTypes();
  const copies = [root, ...libraries()].map((directory) => copyOf(directory, work));
  const [program] = await Promise.all(copies.map((directory) => packOne(directory, target)));
  return program;
}

/**
 * Returns a directory with the files of a package, and without what its `package.json` says about the
 * checkout.
 */
function copyOf(directory, work) {
  const copy = mkdtempSync(join(work, "package-"));
  const manifest = JSON.parse(readFileSync(join(directory, "package.json"), "utf8"));
  const files = manifest.files.filter((pattern) => !pattern.endsWith("prepare.cjs"));
  for (const path of globSync([...files, "LICENSE", "README.md"], { cwd: directory }))
    cpSync(join(directory, path), join(copy, path), { recursive: true });
  for (const field of CHECKOUT_FIELDS) delete manifest[field];
  // Only the projects of the workspace use it, and its files are not packed.
  delete manifest.exports["./internal"];
  const published = { ...manifest, type: "commonjs", files };
  writeFileSync(join(copy, "package.json"), `${JSON.stringify(published, null, 2)}\n`);
  return copy;
}

/**
 * The directories of the libraries that other projects install: only their `package.json` says which files
 * they have.
 */
function libraries() {
  const directories = projects().flatMap(({ directory }) =>
    directory.startsWith("libs/") ? [join(root, directory)] : [],
  );
  return directories.filter((directory) => {
    return JSON.parse(readFileSync(join(directory, "package.json"), "utf8")).files !== undefined;
  });
}

async function packOne(directory, target) {
  const flags = ["--json", "--silent", "--ignore-scripts", "--pack-destination", target];
  const output = await run("npm", ["pack", ...flags], { cwd: directory });
  // npm 12 answers an object with the name of each package, and older ones a list.
  const [packed] = Object.values(JSON.parse(output.slice(output.search(/^[[{]/m))));
  return tell(join(target, packed.filename));
}
