// The projects of the workspace. A project's package.json is the one place that says which others it uses:
// Nx, the compiler and the linter all go by it.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

export const root = resolve(dirname(fileURLToPath(import.meta.url)), "../..");
const SCOPE = "@quorate/";

/**
 * Returns each project's `name`, `directory` and `layer`, the projects that its source `uses`, and those that
 * only its tests use.
 */
export function projects() {
  return ["libs", "services"]
    .flatMap((group) => readdirSync(join(root, group)).map((name) => `${group}/${name}`))
    .concat("tests")
    .filter((directory) => existsSync(join(root, directory, "package.json")))
    .map((directory) => {
      const manifest = JSON.parse(readFileSync(join(root, directory, "package.json"), "utf8"));
      return {
        name: manifest.name.slice(SCOPE.length),
        directory,
        layer: manifest.nx.tags[0],
        uses: ownNames({ ...manifest.dependencies, ...manifest.peerDependencies }),
        // A published package can't name unpublished ones as dependencies, so it names them only for Nx.
        testsUse: [...ownNames(manifest.devDependencies ?? {}), ...(manifest.nx.implicitDependencies ?? [])],
        isBundled: manifest.nx.tags.includes("bundled"),
      };
    });
}

function ownNames(dependencies) {
  return Object.keys(dependencies)
    .filter((name) => name.startsWith(SCOPE))
    .map((name) => name.slice(SCOPE.length));
}
