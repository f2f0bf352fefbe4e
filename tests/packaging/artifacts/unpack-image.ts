import { readFileSync } from "node:fs";
import { join } from "node:path";

import { temporaryDirectory } from "../../harness/temporary-directory";
import { install } from "./local-member";

/**
 * Unpacks the layers of a saved image into the directory `root`. `docker load` would take the name from the
 * image that other specs run.
 *
 * @returns The configuration of the image.
 */
export async function unpackImage(file: string, root: string): Promise<unknown> {
  await using saved = await temporaryDirectory("saved-image");
  await install(["tar", "-xzf", file, "-C", saved.path]);
  const json = (name: string): unknown => JSON.parse(readFileSync(join(saved.path, name), "utf8"));
  const [{ Config, Layers }] = json("manifest.json") as [{ Config: string; Layers: string[] }];
  for (const layer of Layers) await install(["tar", "-xf", join(saved.path, layer), "-C", root]);
  return json(Config);
}
