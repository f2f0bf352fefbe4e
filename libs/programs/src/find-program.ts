import { accessSync, constants } from "node:fs";
import { delimiter, dirname, join } from "node:path";

/**
 * The directories that are searched for programs after the PATH. Debian, for example, installs servers in
 * directories that are not in the PATH of an ordinary user.
 */
const SERVER_DIRECTORIES = ["/usr/sbin", "/usr/local/sbin", "/opt/homebrew/bin"];

export function pathDirectories(path = process.env.PATH ?? ""): string[] {
  return path.split(delimiter).filter((directory) => directory !== "");
}

export function searchedDirectories(path?: string): string[] {
  return [...pathDirectories(path), ...SERVER_DIRECTORIES];
}

/** Returns the path of a program, or `undefined` if it is not installed. */
export function findProgram(
  name: string,
  directories: readonly string[] = searchedDirectories(),
): string | undefined {
  return directories.map((directory) => join(directory, name)).find(isExecutable);
}

/**
 * Returns the path of nats-server.
 *
 * @param bundledDirectory The directory with Quorate's own copy, for machines that have none on the PATH.
 *   Default: `node_modules/.bin` of a checkout.
 */
export function findNatsServer(
  bundledDirectory = join(dirname(process.execPath), "../../.bin"),
): string | undefined {
  return findProgram("nats-server", [...pathDirectories(), bundledDirectory, ...SERVER_DIRECTORIES]);
}

/** Returns advice on how to install nats-server on this system. */
export function natsServerInstallHint(): string {
  if (findProgram("apt-get") !== undefined) return "`sudo apt-get install nats-server`";
  if (process.platform === "darwin" || findProgram("brew") !== undefined) return "`brew install nats-server`";
  return "an archive from https://github.com/nats-io/nats-server/releases";
}

function isExecutable(path: string): boolean {
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
