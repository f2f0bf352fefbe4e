import { existsSync } from "node:fs";
import { dirname, join } from "node:path";

/** The root directory of the workspace. Searched upwards, because this file also runs from `tests/dist`. */
export const repositoryRoot = ((): string => {
  let directory = __dirname;
  while (!existsSync(join(directory, "nx.json"))) {
    if (directory === dirname(directory))
      throw new Error(`Cannot find the workspace root above ${__dirname}`);
    directory = dirname(directory);
  }
  return directory;
})();

/** The pinned Node version that services use. The `node` on the PATH may be another version. */
export const nodeExecutable = join(repositoryRoot, "node_modules", ".bin", "node");

/** The compiled main file of a service. Default: of this workspace. */
export function serviceMain(service: string, root = repositoryRoot): string {
  return join(root, "services", service, "dist", "main.js");
}
