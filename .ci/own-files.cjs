"use strict";
// Selects the files that can change the result of a step of `.ci/run`.
//   git ls-tree -rz HEAD | node .ci/own-files.cjs ENTRY...
// An entry is a spec or a program that the step runs, or a directory of them. Prints the selected lines of
// the input.
//
// A stale "passed" is worse than a second run. So every file counts, except for three kinds: specs, the
// TypeScript files of the suites in `tests/`, and the documentation. Such a file counts if the step can reach
// it from its entries. Following only imports would be too little, because tests also start programs and read
// pages by name. So a file also counts if a reached file names it.
const { readFileSync } = require("node:fs");
const { dirname, join } = require("node:path");

/**
 * An ending without a name or a directory says nothing about the file. Tests use such endings in their own
 * suite, the product and `docs/`.
 */
const BARE_ENDING = /^[*/]*(\.spec)?\.\w+$/;
/** Mutants choose these specs by the names of jest's projects. */
const SPECS_OF_MUTANTS =
  /^(libs|services|tests\/(simulation|consistency\/model-checking|compatibility\/clients\/kubernetes\/undo))\/.*\.spec\.ts$/;
/** A suite is a directory of `tests/`, or of one of the `GROUPS` in `tests/jest.config.cjs`. */
const SUITE = /^tests\/((compatibility|consistency|faults|packaging|upgrades)\/)?[^/]+\//;

const isSpec = (path) => /\.spec\.tsx?$/.test(path);
const isPage = (path) => path.endsWith(".md") || path.startsWith("docs/");
const suiteOf = (path) => SUITE.exec(path)?.[0];
const isOfSuite = (path) => suiteOf(path) !== undefined && /\.(ts|[cm]?js|sh|py)$/.test(path);
const alwaysCounts = (path) =>
  !isSpec(path) &&
  !isPage(path) &&
  !(isOfSuite(path) && path.endsWith(".ts") && !path.startsWith("tests/harness/"));

/**
 * Turns a name like `tests/dist/a/main.js`, `${page}.md` or `tasks/*.md` into a test for the end of a path.
 */
function patternOf(name) {
  const end = name.replace(/^.*(dist|\.)\//, "");
  const pattern = end.replaceAll(".", "\\.").replace(/\*+/g, ".*").replace(/\.js$/, ".[jt]s");
  return new RegExp(`${/^\w/.test(end) ? "(^|/)" : ""}${pattern}$`);
}

/** The files that the code in `file` imports or names. */
function usedBy(file, paths) {
  const code = readFileSync(file, "utf8").replace(/^\s*(\/\/|\/?\*).*$/gm, "");
  const imported = Array.from(code.matchAll(/"(\.\.?\/[^"]*?)(?:\.js)?"/g), ([, name]) =>
    join(dirname(file), name),
  );
  const sources = new Set(imported.flatMap((path) => [path, `${path}.ts`, `${path}/index.ts`]));
  const names = code.replace(/\$?\{[^{}\n"`]*\}/g, "*").match(/[\w./*-]*\.(md|ts|[cm]?js|sh|py)\b/g) ?? [];
  const patterns = [...new Set(names)].filter((name) => !BARE_ENDING.test(name)).map(patternOf);
  if (file === "tests/mutants/mutant-runner.ts") patterns.push(SPECS_OF_MUTANTS);
  if (/["'`/]docs["'`/]/.test(code)) patterns.push(/^docs\//);
  // The READMEs in `tests/` only describe the suites, but "README.md" and error messages would select them.
  const isNamed = (path) =>
    !/^tests\/.*README\.md$/.test(path) && patterns.some((pattern) => pattern.test(path));
  return paths.filter((path) => sources.has(path) || isNamed(path));
}

function reachedFrom(entries, paths) {
  const reached = new Set();
  for (const entry of entries) {
    const files = paths.filter((path) => path === entry || (path.startsWith(`${entry}/`) && !isPage(path)));
    if (files.length === 0) throw new Error(`The entry ${entry} is no file or directory of this checkout.`);
    // Jest finds some files of a suite without any import, such as its global setup.
    const suite = suiteOf(files[0]);
    const support = paths.filter(
      (path) => suite && path.startsWith(suite) && path.endsWith(".ts") && !isSpec(path),
    );
    for (const path of [...files, ...support]) reached.add(path);
  }
  const optional = paths.filter((path) => isOfSuite(path) || !alwaysCounts(path));
  for (const file of reached)
    if (isSpec(file) || isOfSuite(file)) for (const path of usedBy(file, optional)) reached.add(path);
  return reached;
}

const pathOf = (line) => line.slice(line.indexOf("\t") + 1);
const lines = readFileSync(0, "utf8").split("\0").slice(0, -1);
const paths = lines.map(pathOf);
const reached = reachedFrom(process.argv.slice(2), paths);
console.log(lines.filter((line) => alwaysCounts(pathOf(line)) || reached.has(pathOf(line))).join("\n"));
// This spec checks that each spec is in a part, so it depends on the names of all of them.
if (reached.has("tests/structure/ci-parts.spec.ts")) console.log(paths.filter(isSpec).join("\n"));
