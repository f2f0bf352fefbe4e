// The npm packages: `quorate`, and the libraries for other projects.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../scripts/bundle-programs.mjs";
import { projects } from "../scripts/projects.mjs";
import { run, tell } from "./run.mjs";

/**
 * Packs what the last build made. Only the types of the client library are made here.
 *
 * @returns The path of the package `quorate`.
 */
export async function pack(target) {
  await run(process.execPath, [join(root, "infra/scripts/client-types.mjs")]);
  const [program] = await Promise.all([root, ...libraries()].map((directory) => packOne(directory, target)));
  return program;
}

/** The folders of the libraries that other projects install: only their `package.json` says which files they have. */
function libraries() {
  const folders = projects().flatMap(({ folder }) =>
    folder.startsWith("libs/") ? [join(root, folder)] : [],
  );
  return folders.filter((folder) => {
    return JSON.parse(readFileSync(join(folder, "package.json"), "utf8")).files !== undefined;
  });
}

async function packOne(directory, target) {
  const flags = ["--json", "--silent", "--ignore-scripts", "--pack-destination", target];
  const output = await run("npm", ["pack", ...flags], { cwd: directory });
  // npm 12 answers an object with the name of each package, and older ones a list.
  const [packed] = Object.values(JSON.parse(output.slice(output.search(/^[[{]/m))));
  return tell(join(target, packed.filename));
}
