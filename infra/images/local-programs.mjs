import { accessSync, constants, existsSync, realpathSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const root = resolve(dirname(fileURLToPath(import.meta.url)), "../..");

/** The real path of a program of this machine. For Node: the one installed with the dependencies. */
export function findLocalProgram(name) {
  if (process.platform !== "linux")
    throw new Error("An image runs Linux programs, which are not here: give --base and --broker.");
  const own = join(root, "node_modules/.bin", name);
  if (name === "node") return realpathSync(existsSync(own) ? own : process.execPath);
  const directories = [...(process.env.PATH ?? "").split(":"), "/bin"];
  const found = directories.map((directory) => join(directory, name)).find(isExecutable);
  if (found === undefined) throw new Error(`${name} is not installed here.`);
  return realpathSync(found);
}

function isExecutable(path) {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
