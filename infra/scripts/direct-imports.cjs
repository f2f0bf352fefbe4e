"use strict";
// The `index.ts` of a project loads all of its files, with every package that one of them needs. The bundles and the specs therefore
// import each name from the file that declares it. A program then loads only what it uses.
const { existsSync, readFileSync } = require("node:fs");
const { dirname, join, resolve } = require("node:path");

const root = resolve(__dirname, "../..");

const SCOPE = "@quorate/";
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

const originsByProject = new Map();

/** For each name that a project's index passes on: the file that has it, and its name there. */
function originsIn(project) {
  if (originsByProject.has(project)) return originsByProject.get(project);
  const index = indexOf(project);
  const text = readFileSync(index, "utf8");
  const fileOf = (path) => join(dirname(index), path);
  const origins = new Map();
  for (const [, path] of text.matchAll(STAR)) {
    const file = fileOf(`${path}.ts`);
    if (existsSync(file)) for (const name of exportedNames(file)) origins.set(name, { file, name });
  }
  for (const [, list, path = ""] of text.matchAll(LIST)) {
    for (const { name, alias } of specifiersIn(list)) {
      if (path.startsWith(SCOPE)) origins.set(alias, originOf(path.slice(SCOPE.length), name));
      else if (path.startsWith(".")) origins.set(alias, { file: fileOf(path), name });
    }
  }
  originsByProject.set(project, origins);
  return origins;
}

/** A name of unknown origin comes from the index. */
function originOf(project, name) {
  return originsIn(project).get(name) ?? { file: SCOPE + project, name };
}

/** Rewrites the imports of `@quorate/*` in TypeScript source. Lines keep their numbers. */
function withDirectImports(source) {
  return source.replace(NAMED_IMPORT, (statement, list, project, at) => {
    // After an odd number of backticks it stands in a template, such as a program that a spec runs.
    if (source.slice(0, at).split("`").length % 2 === 0) return statement;
    const imports = specifiersIn(list)
      .filter(({ isType }) => !isType)
      .map(({ name, alias }) => {
        const origin = originOf(project, name);
        return `import { ${origin.name} as ${alias} } from ${JSON.stringify(origin.file)};`;
      });
    return imports.join(" ") + statement.replace(/[^\n]/g, "");
  });
}

module.exports = { specifiersIn, withDirectImports };
