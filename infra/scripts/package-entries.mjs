// The libraries for other projects are CommonJS. Their ES modules only pass on its exports, so a program that
// loads both has each class once.
import { readFile, writeFile } from "node:fs/promises";
import { isBuiltin } from "node:module";
import { join } from "node:path";

/**
 * Writes the ES module for the file `name.js` in `directory`, and its types.
 *
 * @param types Where the types of that file are, seen from `directory`.
 */
export async function writeModuleEntry(directory, name, types = ".") {
  const code = `export * from "./${name}.js";\nexport { default } from "./${name}.js";\n`;
  const typed = `"${types}/${name}.js"`;
  await Promise.all([
    writeFile(join(directory, `${name}.mjs`), code),
    writeFile(
      join(directory, `${name}.d.mts`),
      `import * as all from ${typed};\nexport * from ${typed};\nexport default all;\n`,
    ),
  ]);
}

/**
 * A plugin of esbuild. An application's bundle that is an ES module has no `require`, so loading a module of
 * Node throws there, and so does loading a package that requires one. The library then asks Node itself, or
 * takes its own copy of the package.
 *
 * @param copies The files of those copies by the names of the packages. Deno always gets the copy, see
 *   {@link keepErrorListeners}.
 */
export function withoutRequire(copies = {}) {
  const namespace = "without-require";
  return {
    name: namespace,
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /./, namespace }, ({ path }) => ({ path, external: true }));
      onResolve({ filter: /^[\w:/]+$/ }, ({ path }) =>
        isBuiltin(path) || Object.hasOwn(copies, path) ? { path, namespace, sideEffects: false } : undefined,
      );
      onLoad({ filter: /./, namespace }, ({ path }) => {
        const other = isBuiltin(path) ? `process.getBuiltinModule("${path}")` : `require("${copies[path]}")`;
        const first = `${isBuiltin(path) ? "" : `process.versions.deno ? ${other} : `}require("${path}")`;
        return { contents: `try { module.exports = ${first} } catch { module.exports = ${other} }` };
      });
    },
  };
}

/**
 * A plugin of esbuild for our copy of `nats`. That package removes all listeners of a socket after the
 * handshake and when it closes. Deno may emit an error of the socket right after that, so a refused login or
 * client certificate would crash the application.
 */
export const keepErrorListeners = {
  name: "keep-error-listeners",
  setup: ({ onLoad }) =>
    onLoad({ filter: /node_transport\.js$/ }, async ({ path }) => {
      const source = await readFile(path, "utf8");
      return { contents: source.replaceAll(".removeAllListeners()", '$&.on("error", () => {})') };
    }),
};
