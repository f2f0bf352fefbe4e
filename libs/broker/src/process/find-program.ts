import { accessSync, constants } from "node:fs";
import { delimiter, dirname, join } from "node:path";

/** Debian installs servers in folders that are not in the PATH of an ordinary user. */
const MORE_FOLDERS = ["/usr/sbin", "/usr/local/sbin", "/opt/homebrew/bin"];

/** Returns the path of a program, or `undefined` if it is not installed. */
export function findProgram(name: string, path = process.env.PATH ?? ""): string | undefined {
  return [...path.split(delimiter).filter((folder) => folder !== ""), ...MORE_FOLDERS]
    .map((folder) => join(folder, name))
    .find((candidate) => isExecutable(candidate));
}

/** Returns the path of nats-server. A checkout keeps one in `node_modules/.bin`, for machines that have none on the PATH. */
export function findNatsServer(): string | undefined {
  const ownFolder = join(dirname(process.execPath), "../../.bin");
  return findProgram("nats-server", `${process.env.PATH ?? ""}${delimiter}${ownFolder}`);
}

/** Returns what installs nats-server on this system. */
export function natsServerInstallation(): string {
  if (findProgram("apt-get") !== undefined) return "`sudo apt-get install nats-server`";
  if (process.platform === "darwin" || findProgram("brew") !== undefined) return "`brew install nats-server`";
  return "an archive from https://github.com/nats-io/nats-server/releases";
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
