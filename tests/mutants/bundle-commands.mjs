// Bundles the command line with the mutation in the environment, into the same paths as in a checkout.
//   node bundle-commands.mjs DIRECTORY
import { execFileSync } from "node:child_process";
import { readFile, symlink } from "node:fs/promises";
import { join } from "node:path";
import { bundleProgram, PARTS } from "../../infra/scripts/bundle-programs.mjs";
import { root } from "../../infra/scripts/projects.mjs";

const directory = process.argv[2];
const { file, find, replace } = JSON.parse(process.env["QUORATE_MUTATION"]);

const mutation = {
  name: "mutation",
  setup: ({ onLoad }) =>
    onLoad({ filter: /\.ts$/ }, async ({ path }) => {
      if (path !== join(root, file)) return undefined;
      return { contents: (await readFile(path, "utf8")).replace(find, () => replace), loader: "ts" };
    }),
};

const programs = join(directory, "services/quorate/dist");
const entryPoints = { main: "services/quorate/src/main.ts", "all-commands.part": PARTS["all-commands.part"] };
await bundleProgram(entryPoints, programs, { plugins: [mutation], external: ["koffi"] });
await symlink(join(root, "node_modules"), join(directory, "node_modules"));
// A program that can't start would fail each spec, and so seem to catch the mutant.
execFileSync(process.execPath, [join(programs, "main.js"), "undelete", "--help"]);
