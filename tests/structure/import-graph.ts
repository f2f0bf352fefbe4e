import { readdirSync, readFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { preProcessFile } from "typescript";

/** For each file, the files that it imports. */
export type ImportGraph = ReadonlyMap<string, readonly string[]>;

/**
 * Reads the relative imports of all TypeScript files in some directories, including `import type`. Imports of
 * packages are left out, because the linter already keeps them in layers.
 *
 * @param directories Relative to `root`, as are the paths in the result.
 */
export function importGraph(root: string, directories: readonly string[]): ImportGraph {
  const files = new Set(directories.flatMap((directory) => sourcesIn(root, directory)));
  return new Map([...files].map((file) => [file, importsOf(root, file).filter((other) => files.has(other))]));
}

function sourcesIn(root: string, directory: string): string[] {
  return readdirSync(join(root, directory), { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (entry.isDirectory())
      return ["node_modules", "dist", "gen"].includes(entry.name) ? [] : sourcesIn(root, path);
    return /\.tsx?$/.test(path) && !path.endsWith(".d.ts") ? [path] : [];
  });
}

function importsOf(root: string, file: string): string[] {
  const { importedFiles } = preProcessFile(readFileSync(join(root, file), "utf8"), true, true);
  return importedFiles
    .filter(({ fileName }) => fileName.startsWith("."))
    .flatMap(({ fileName }) => {
      const path = relative(root, join(root, dirname(file), fileName.replace(/\.js$/, "")));
      return [`${path}.ts`, `${path}.tsx`, join(path, "index.ts")];
    });
}

/**
 * Returns the imports between the directories and files that lie side by side in a project's `src`, at every
 * depth. A directory imports what any file in it imports. Specs are left out.
 */
export function directoryGraph(files: ImportGraph): ImportGraph {
  const graph = new Map<string, string[]>();
  for (const [file, imported] of files) {
    if (!file.includes("/src/") || /\.spec\.tsx?$/.test(file)) continue;
    for (const other of imported) {
      const from = file.split("/");
      const to = other.split("/");
      const length = from.findIndex((name, index) => name !== to[index]) + 1;
      const importer = from.slice(0, length).join("/");
      graph.set(importer, [...(graph.get(importer) ?? []), to.slice(0, length).join("/")]);
    }
  }
  return graph;
}

/**
 * Returns a shortest cycle for each group of files that import each other (a strongly connected component).
 */
export function importCycles(graph: ImportGraph): string[][] {
  const seen = new Set<string>();
  const cycles: string[][] = [];
  for (const file of graph.keys()) {
    if (seen.has(file)) continue;
    const cycle = shortestCycle(graph, file);
    if (cycle === undefined) continue;
    cycles.push(cycle);
    for (const member of reachable(graph, file)) if (reachable(graph, member).has(file)) seen.add(member);
  }
  return cycles;
}

function shortestCycle(graph: ImportGraph, start: string): string[] | undefined {
  const previous = new Map<string, string>();
  for (const file of [start, ...reachableInOrder(graph, start, previous)])
    if (graph.get(file)?.includes(start) === true) return pathTo(previous, start, file);
  return undefined;
}

function pathTo(previous: ReadonlyMap<string, string>, start: string, end: string): string[] {
  const path = [start];
  for (let at: string | undefined = end; at !== undefined && at !== start; at = previous.get(at))
    path.splice(1, 0, at);
  return path;
}

/** Returns the files that `start` imports, also through other files. */
function reachable(graph: ImportGraph, start: string): Set<string> {
  return new Set(reachableInOrder(graph, start, new Map()));
}

/** Breadth first. `previous` gets the importing file of each file. */
function reachableInOrder(graph: ImportGraph, start: string, previous: Map<string, string>): string[] {
  const queue = [start];
  for (const file of queue) {
    for (const imported of graph.get(file) ?? []) {
      if (imported === start || previous.has(imported)) continue;
      previous.set(imported, file);
      queue.push(imported);
    }
  }
  return queue.slice(1);
}
