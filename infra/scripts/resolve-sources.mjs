// Preloaded for compiled tests and benchmarks, which import files of other projects by their source paths.
// tsc keeps such a path as written, and from tests/dist it leads nowhere, so each is led to what was compiled
// from it.
import { registerHooks } from "node:module";
import { dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { root } from "./projects.mjs";

const compiledTests = join(root, "tests/dist");

/** Paths are relative to the workspace. */
function compiledFrom(source) {
  const [, project, path] = /^((?:libs|services)\/[\w-]+)\/src\/(.+)$/.exec(source) ?? [];
  if (project !== undefined) return join(root, project, "dist", path);
  return join(compiledTests, source.replace(/^tests\//, ""));
}

registerHooks({
  resolve(specifier, context, nextResolve) {
    if (!specifier.startsWith("../") || !context.parentURL?.includes("/tests/dist/"))
      return nextResolve(specifier, context);
    const parent = relative(compiledTests, fileURLToPath(context.parentURL));
    const parentSource = /^(?:libs|services)\//.test(parent) ? parent : `tests/${parent}`;
    return nextResolve(compiledFrom(join(dirname(parentSource), specifier)), context);
  },
});
