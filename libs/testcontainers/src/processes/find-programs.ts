import { dirname, join } from "node:path";
import { findNatsServer, findProgram, pathFolders } from "@quorate/programs";
import { TestClusterError } from "../cluster/errors";

/**
 * Returns the path of the program `quorate`: from the dependencies of the project in this directory or of this package, else from the PATH.
 *
 * @throws {TestClusterError} It isn't installed.
 */
export function findQuorate(folder = process.cwd(), path = process.env["PATH"] ?? ""): string {
  // A bundle that is an ES module doesn't know its directory.
  const projects = [folder, ...(typeof __dirname === "string" ? [__dirname] : [])].flatMap(withParents);
  const folders = projects.map((project) => join(project, "node_modules/.bin"));
  const program = findProgram("quorate", [...folders, ...pathFolders(path)]);
  if (program !== undefined) return program;
  throw new TestClusterError(
    "start",
    "The program `quorate` is not installed. Add it to the project with `npm install --save-dev` and the file of the package `quorate`, " +
      "or give its path: startTestCluster({ program }).",
  );
}

/**
 * Returns the path of `nats-server`. It may come with `quorate`, in the same directory.
 *
 * @throws {TestClusterError} It isn't installed.
 */
export function findBroker(quorate: string): string {
  const program = findNatsServer(dirname(quorate));
  if (program !== undefined) return program;
  throw new TestClusterError(
    "start",
    "The program `nats-server` is not installed. Install the package `nats-server` of your system, or take it from " +
      "https://github.com/nats-io/nats-server/releases.",
  );
}

function withParents(folder: string): string[] {
  const parent = dirname(folder);
  return parent === folder ? [folder] : [folder, ...withParents(parent)];
}
