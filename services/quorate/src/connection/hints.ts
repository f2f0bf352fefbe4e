import { relative, resolve } from "node:path";
import { shellQuote, commandName } from "../terminal/command-name";
import { DATA_DIR_DEFAULT } from "./cluster-file";

/** Returns the command line `quorate ARGS` for the development cluster in `dataDir`, ready to paste. */
export function devClusterCommand(dataDir: string, args: string, cwd = process.cwd()): string {
  const dataDirFlag =
    dataDir === resolve(cwd, DATA_DIR_DEFAULT) ? "" : ` --data-dir ${shellQuote(displayPath(dataDir, cwd))}`;
  return `${commandName()} ${args}${dataDirFlag}`;
}

/**
 * Returns a path for display: relative to `cwd` if the path is inside that directory, and otherwise absolute.
 */
export function displayPath(path: string, cwd = process.cwd()): string {
  const relativePath = relative(cwd, path);
  return relativePath === "" || relativePath.startsWith("..") ? path : relativePath;
}
