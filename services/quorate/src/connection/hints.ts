import { relative, resolve } from "node:path";
import { shellWord, commandName } from "../terminal/command-name";
import { DATA_DIR_DEFAULT } from "./cluster-file";

/** Returns the command line `quorate WORDS` for the development cluster in `dataDir`, as the user can paste it. */
export function commandFor(dataDir: string, words: string, cwd = process.cwd()): string {
  const flag =
    dataDir === resolve(cwd, DATA_DIR_DEFAULT) ? "" : ` --data-dir ${shellWord(shownPath(dataDir, cwd))}`;
  return `${commandName()} ${words}${flag}`;
}

/** Returns the path from `cwd` if it is below that, else the whole path. */
export function shownPath(path: string, cwd = process.cwd()): string {
  const below = relative(cwd, path);
  return below === "" || below.startsWith("..") ? path : below;
}
