import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";

import { repositoryRoot } from "../harness/repository";
import { isIntended, read, type Release } from "./releases";

const IMPORT = /^import (?:type )?\{([^}]*)\} from "([^"]+)";$/gm;
const CLIENT = join(repositoryRoot, "libs/client");

const specsIn = (folder: string): string[] =>
  readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".spec.ts"))
    .sort();
const bodyOf = (path: string): string => readFileSync(path, "utf8").replaceAll(IMPORT, "").trim();
const covered = new Set(specsIn(CLIENT + "/src").map((name) => bodyOf(join(CLIENT, "src", name))));

/** False for a spec that runs already, because today's library or another release has the same one. */
export const isNew = (spec: string): boolean =>
  !covered.has(bodyOf(spec)) && Boolean(covered.add(bodyOf(spec)));

/**
 * Points the client's specs of a release to today's library, and to today's cluster in memory.
 *
 * A spec counts as a program if it imports only what the release exported, the benches, and `zod`. The others test private
 * files, or play the gateway and so pin the messages.
 *
 * @returns The paths of the specs that count.
 */
export function publicSpecs({ root }: Release): string[] {
  const folder = join(root, "libs/client/src");
  const exported = new Set(
    read(folder, "index.ts")
      .replaceAll(/"[^"]*"/g, "")
      .match(/\w+/g),
  );
  const todayOf = (names: string, from: string): string | undefined => {
    if (from === "zod") return from;
    if (/testing\/\w+-bench$/.test(from)) return join(CLIENT, "testing", basename(from));
    const isPublic = names.match(/\w+/g)!.every((name) => exported.has(name));
    return from.startsWith(".") && isPublic ? join(CLIENT, "src/index") : undefined;
  };
  return specsIn(folder).flatMap((name) => {
    const text = read(folder, name);
    if ([...text.matchAll(IMPORT)].some(([, names, from]) => todayOf(names!, from!) === undefined)) return [];
    const rewrite = (line: string, names: string, from: string) =>
      line.replace(`"${from}"`, `"${todayOf(names, from)}"`);
    writeFileSync(join(folder, name), text.replaceAll(IMPORT, rewrite));
    return [join(folder, name)];
  });
}

/** Declares the tests of a spec as tests of the running file, which saves a second jest. Leaves out the intended differences. */
export function declareTests(release: Release, spec: string): void {
  const { it } = globalThis;
  const unlessIntended =
    (declare: (title: string, ...rest: never[]) => void) =>
    (title: string, ...rest: never[]) =>
      isIntended(release, title) || declare(title, ...rest);
  const each = (table: unknown[]) => unlessIntended(it.each(table));
  Object.assign(globalThis, { it: Object.assign(unlessIntended(it), { each }) });
  jest.requireActual(spec);
  Object.assign(globalThis, { it });
}
