import { existsSync, readFileSync } from "node:fs";
import { registerHooks } from "node:module";
import { relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { transformSync } from "@swc/core";
import { mutate, MUTATION_VARIABLE, type Mutation } from "./mutant";

// Preloaded by `node --require`. Loads workspaces from their TypeScript sources, with the mutation in the
// environment.

// From tests/dist/mutants.
const root = resolve(__dirname, "../../..");
const mutationJson = process.env[MUTATION_VARIABLE];
const mutation = mutationJson === undefined ? undefined : (JSON.parse(mutationJson) as Mutation);

registerHooks({
  resolve(specifier, context, next) {
    const [, library, entry = "index"] = /^@quorate\/([^/]+)(?:\/(internal))?$/.exec(specifier) ?? [];
    if (library !== undefined) return next(`${root}/libs/${library}/src/${entry}.ts`, context);
    const parent = context.parentURL;
    const isRelativeInSource = specifier.startsWith(".") && parent?.endsWith(".ts") === true;
    if (!isRelativeInSource) return next(specifier, context);
    const path = resolve(fileURLToPath(parent), "..", specifier);
    const source = [`${path}.ts`, `${path}/index.ts`].find((file) => existsSync(file));
    // Without a source it is generated JavaScript.
    return next(source ?? specifier, context);
  },
  load(url, context, next) {
    if (!url.startsWith("file:") || !url.endsWith(".ts")) return next(url, context);
    const path = fileURLToPath(url);
    const text = readFileSync(path, "utf8");
    const source = mutation?.file === relative(root, path) ? mutate(text, mutation) : text;
    return { format: "commonjs", source: transpile(source, path), shortCircuit: true };
  },
});

function transpile(source: string, path: string): string {
  return transformSync(source, {
    filename: path,
    jsc: { parser: { syntax: "typescript" }, target: "es2024" },
    module: { type: "commonjs" },
    sourceMaps: "inline",
  }).code;
}
