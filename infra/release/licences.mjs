// Collects the licences of other people's code that Quorate's files contain.
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const root = resolve(dirname(fileURLToPath(import.meta.url)), "../..");
export const ROCKSDB = "node_modules/@nxtedition/rocksdb/deps/rocksdb/rocksdb";
const LICENCE_FILE = /^(?:licen[cs]e|copying|notice)/i;

export const LICENCES_FILE = "THIRD-PARTY-LICENSES.txt";

/** An npm package, or our library whose table is made from other people's work. Its NOTICE credits them. */
const CREDITED = /^.*node_modules\/(?:@[^/]+\/)?[^/]+|^libs\/kubernetes(?=\/src\/schema\/api-types)/;

/** Returns the directories of the npm packages whose code is in the outputs of esbuild's `metafile`. */
export function packagesIn({ outputs }) {
  return Object.values(outputs)
    .flatMap(({ inputs }) => Object.entries(inputs))
    .filter(([, { bytesInOutput }]) => bytesInOutput > 0)
    .flatMap(([path]) => CREDITED.exec(path)?.[0] ?? []);
}

/**
 * Returns a section for each npm package.
 *
 * @throws {Error} One names no licence.
 */
export function packageLicences(directories) {
  return [...new Set([...new Set(directories)].map(packageSection))].sort().join("");
}

/**
 * Returns the sections for the programs and native libraries that the archive, the Debian package and the
 * image bring along.
 *
 * @param options `prebuilt`: RocksDB is the prebuilt one, which contains more libraries.
 */
export function nativeLicences(arch, { prebuilt = false } = {}) {
  const ownNode = `node-linux-${process.arch}`;
  const native = [ownNode, "@nxtedition/rocksdb", "koffi"].map((name) => `node_modules/${name}`);
  return [
    // Node has the same version and licence on each architecture.
    packageLicences(native).replace(ownNode, `node-linux-${arch}`),
    ...["node-addon-api", "node-api-headers"].map((name) =>
      section(`${name}, in koffi`, licenceTexts(`node_modules/koffi/vendor/${name}`)),
    ),
    section(
      "RocksDB (Apache-2.0)",
      ["LICENSE.Apache", "LICENSE.leveldb"].map((name) => read(ROCKSDB, name)),
    ),
    section("nats-server, and the libraries that are linked into it and into RocksDB", [
      read("infra/release/linked-libraries.txt"),
      ...(prebuilt ? [read("infra/images/prebuilt-libraries.txt")] : []),
    ]),
  ].join("");
}

function packageSection(directory) {
  const { name, version, license, author } = JSON.parse(read(directory, "package.json"));
  const texts = licenceTexts(directory);
  if (texts.length === 0 && license === undefined) throw new Error(`${name} ${version} names no licence.`);
  const title = `${name} ${version}${license === undefined ? "" : ` (${license})`}`;
  if (texts.length > 0) return section(title, texts);
  // Some packages have their licence only in the README, or only its name.
  const readme = readdirSync(resolve(root, directory)).find((file) => /^readme/i.test(file));
  const quoted = readme && /^#* *licen[cs]e\b.*/ims.exec(read(directory, readme))?.[0];
  const owner = author === undefined ? [] : [`By ${author.name ?? author}.`];
  const text = license === "Apache-2.0" ? read("LICENSE") : quoted;
  return section(title, [
    ...owner,
    text ??
      `It has no file of its licence. The text is the usual one: https://spdx.org/licenses/${license}.html`,
  ]);
}

function licenceTexts(directory) {
  return readdirSync(resolve(root, directory), { withFileTypes: true })
    .filter((entry) => entry.isFile() && LICENCE_FILE.test(entry.name))
    .map(({ name }) => read(directory, name));
}

function section(title, texts) {
  return `${"=".repeat(80)}\n${title}\n\n${texts.map((text) => text.trim()).join("\n\n")}\n\n`;
}

function read(...path) {
  return readFileSync(resolve(root, join(...path)), "utf8");
}
