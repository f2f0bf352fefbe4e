"use strict";
// The `index.ts` of a project loads all of its files, with every package that one of them needs. The bundles and the specs therefore
// import each name from the file that declares it. A program then loads only what it uses.
const { existsSync, readFileSync } = require("node:fs");
const { dirname, join, resolve } = require("node:path");

const root = resolve(__dirname, "../..");

const NAMED_IMPORT = /^import \{([^}]*)\} from "@quorate\/([\w-]+)";/gm;
const DECLARATION = /^export (?:abstract |async )?(?:const|class|function\*?|interface|type) ([\w$]+)/gm;
const LIST = /^export (?:type )?\{([^}]*)\}(?: from "([^"]+)")?;/gm;
const STAR = /^export \* from "(\.[^"]+)";/gm;

/** The `index.ts` of the package `@quorate/NAME`. */
function indexOf(name) {
  const library = join(root, "libs", name, "src/index.ts");
  return existsSync(library) ? library : join(root, "services", name, "src/index.ts");
}

/** Reads `a, type b, c as d`. */
function specifiersIn(list) {
  return list
    .split(",")
    .map((text) => text.trim())
    .filter((text) => text !== "")
    .map((text) => {
      const [name, alias = name] = text.replace(/^type /, "").split(" as ");
      return { name, alias, isType: text.startsWith("type ") };
    });
}

function exportedNames(file) {
  const text = readFileSync(file, "utf8");
  return [
    ...[...text.matchAll(DECLARATION)].map(([, name]) => name),
    ...[...text.matchAll(LIST)].flatMap(([, list]) => specifiersIn(list).map(({ alias }) => alias)),
  ];
}

/** For each name that an index passes on from a file beside it: that file, and the name there. */
function originsIn(index) {
  const text = readFileSync(index, "utf8");
  const fileOf = (path) => join(dirname(index), `${path}.ts`);
  const isSource = (path) => path?.startsWith(".") && existsSync(fileOf(path));
  const origins = new Map();
  for (const [, path] of text.matchAll(STAR)) {
    if (!isSource(path)) continue;
    for (const name of exportedNames(fileOf(path))) origins.set(name, { file: fileOf(path), name });
  }
  for (const [, list, path] of text.matchAll(LIST)) {
    if (!isSource(path)) continue;
    for (const { name, alias } of specifiersIn(list)) origins.set(alias, { file: fileOf(path), name });
  }
  return origins;
}

const originsByProject = new Map();

/** Rewrites the imports of `@quorate/*` in TypeScript source. Lines keep their numbers. A name of unknown origin comes from the index. */
function withDirectImports(source) {
  return source.replace(NAMED_IMPORT, (statement, list, project) => {
    if (!originsByProject.has(project)) originsByProject.set(project, originsIn(indexOf(project)));
    const imports = specifiersIn(list)
      .filter(({ isType }) => !isType)
      .map(({ name, alias }) => {
        const origin = originsByProject.get(project).get(name) ?? { file: `@quorate/${project}`, name };
        return `import { ${origin.name} as ${alias} } from ${JSON.stringify(origin.file)};`;
      });
    return imports.join(" ") + statement.replace(/[^\n]/g, "");
  });
}

module.exports = { withDirectImports };
