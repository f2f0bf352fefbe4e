// The list of all code of others in a release, in the format CycloneDX. `npm sbom` describes the packages. It
// knows neither which of them the bundles contain, nor the programs that aren't npm's, so this file selects
// the first and adds the second.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../scripts/projects.mjs";
import { ROCKSDB } from "./licences.mjs";
import { run } from "./run.mjs";
import { SHIPPED } from "./shipped-programs.mjs";

export const SBOM_FILE = "sbom.cdx.json";

/**
 * @param installed The directory in which npm has installed the package `quorate`.
 * @param licences The text of the release's licences, which has a section for each package in it.
 */
export async function sbomOf(installed, licences) {
  const flags = ["sbom", "--sbom-format=cyclonedx", "--sbom-type=application", "--package-lock-only"];
  const [own, beside] = await Promise.all(
    [root, installed].map(async (cwd) => JSON.parse(await run("npm", flags, { cwd }))),
  );
  const shipped = new Set(
    Array.from(licences.matchAll(/^={80}\n(\S+) (\S+)/gm), ([, name, version]) => `${name}@${version}`),
  );
  const packages = [...own.components, ...beside.components]
    .filter((component) => shipped.has(component["bom-ref"]))
    // Paths, download addresses and the mark "development" describe the checkout, not the release.
    .map((component) => ({
      ...component,
      scope: "required",
      properties: undefined,
      externalReferences: undefined,
    }));
  const components = new Map(
    [...programs(), ...packages].map((component) => [component["bom-ref"], component]),
  );
  const dependencies = [{ ref: own.metadata.component["bom-ref"], dependsOn: [...components.keys()] }];
  own.metadata.component.name = "quorate";
  return `${JSON.stringify({ ...own, components: [...components.values()], dependencies }, null, 2)}\n`;
}

/** Scanners find known holes by `purl` or `cpe`. */
function programs() {
  const header = readFileSync(join(root, ROCKSDB, "include/rocksdb/version.h"), "utf8");
  const rocksdb = Array.from(
    header.matchAll(/^#define ROCKSDB_(?:MAJOR|MINOR|PATCH) (\d+)/gm),
    ([, part]) => part,
  ).join(".");
  const { node, "nats-server": nats } = SHIPPED;
  return [
    {
      name: "node",
      version: node,
      id: "MIT",
      purl: `pkg:generic/node@${node}`,
      cpe: `cpe:2.3:a:nodejs:node.js:${node}:*:*:*:*:*:*:*`,
    },
    {
      name: "nats-server",
      version: nats,
      id: "Apache-2.0",
      purl: `pkg:golang/github.com/nats-io/nats-server/v2@v${nats}`,
    },
    {
      name: "rocksdb",
      version: rocksdb,
      id: "Apache-2.0",
      purl: `pkg:github/facebook/rocksdb@v${rocksdb}`,
      type: "library",
    },
  ].map(({ id, ...program }) => ({
    "bom-ref": program.purl,
    type: "application",
    ...program,
    licenses: [{ license: { id } }],
  }));
}
