import { dirname, join } from "node:path";
import { findNatsServer, findProgram, pathDirectories } from "@quorate/programs";
import { TestClusterError } from "../cluster/errors";

/**
 * Returns the path of the program `quorate`. Looks in `node_modules/.bin` of `directory`, of this package
 * and of their parent directories, and then in the PATH.
 *
 * @throws {TestClusterError} The program isn't installed.
 */
export function findQuorate(directory = process.cwd(), searchPath = process.env["PATH"] ?? ""): string {
  // `__dirname` is undefined if this code is bundled as an ES module.
  const projectDirectories = [directory, ...(typeof __dirname === "string" ? [__dirname] : [])].flatMap(
    withParentDirectories,
  );
  const directories = projectDirectories.map((project) => join(project, "node_modules/.bin"));
  const program = findProgram("quorate", [...directories, ...pathDirectories(searchPath)]);
  if (program !== undefined) return program;
  throw new TestClusterError(
    "start",
    "The program `quorate` is not installed. Add it to the project with `npm install --save-dev` and the file of the package `quorate`, " +
      "or give its path: startTestCluster({ program }).",
  );
}

/**
 * Returns the path of `nats-server`, which may be installed in the same directory as the program
 * `quoratePath`.
 *
 * @throws {TestClusterError} `nats-server` isn't installed.
 */
export function findBroker(quoratePath: string): string {
  const program = findNatsServer(dirname(quoratePath));
  if (program !== undefined) return program;
  throw new TestClusterError(
    "start",
    "The program `nats-server` is not installed. Install the package `nats-server` of your system, or take it from " +
      "https://github.com/nats-io/nats-server/releases.",
  );
}

function withParentDirectories(directory: string): string[] {
  const parent = dirname(directory);
  return parent === directory ? [directory] : [directory, ...withParentDirectories(parent)];
}
