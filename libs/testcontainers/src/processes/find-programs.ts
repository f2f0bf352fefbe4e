import { dirname, join } from "node:path";
import { findNatsServer, findProgram, pathDirectories } from "@quorate/programs";
import { TestClusterError } from "../cluster/errors";

/**
 * Returns the path of the program `quorate`: from the dependencies of the project in this directory or of
 * this package, else from the PATH.
 *
 * @throws {TestClusterError} It isn't installed.
 */
export function findQuorate(directory = process.cwd(), path = process.env["PATH"] ?? ""): string {
  // A bundle that is an ES module doesn't know its directory.
  const projects = [directory, ...(typeof __dirname === "string" ? [__dirname] : [])].flatMap(withParents);
  const directories = projects.map((project) => join(project, "node_modules/.bin"));
  const program = findProgram("quorate", [...directories, ...pathDirectories(path)]);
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

function withParents(directory: string): string[] {
  const parent = dirname(directory);
  return parent === directory ? [directory] : [directory, ...withParents(parent)];
}
