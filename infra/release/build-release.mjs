// Builds what a release consists of, in the folder `dist`:
//   npm run release [-- --only packages,archive,debian,image] [--folder FOLDER]
// Without --only, it leaves out the parts that this machine can't make.
import { spawnSync } from "node:child_process";
import { hash } from "node:crypto";
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { root } from "../scripts/projects.mjs";
import { ensureNatsServer } from "../scripts/nats-server.mjs";
import { archive, layOutProgram } from "./archive.mjs";
import { debianPackage } from "./debian.mjs";
import { image } from "./image.mjs";
import { pack } from "./packages.mjs";
import { SBOM_FILE } from "./sbom.mjs";
import { SHIPPED_TEXT } from "./shipped-programs.mjs";
import { VERSION } from "./version.mjs";

const PARTS = ["packages", "archive", "debian", "image"];

const { values: options } = parseArgs({
  options: {
    folder: { type: "string", default: join(root, "dist") },
    only: { type: "string" },
  },
});
const wanted = options.only?.split(",") ?? PARTS;
const unknown = wanted.filter((part) => !PARTS.includes(part));
if (unknown.length > 0) {
  console.error(`--only ${unknown.join()} is none of ${PARTS.join(", ")}.`);
  process.exit(2);
}
const parts = wanted.filter((part) => {
  const lack = lackOf(part);
  if (lack === undefined) return true;
  console.error(`Cannot make the part "${part}": ${lack}.`);
  if (options.only !== undefined) process.exit(1);
  return false;
});
if (parts.some((part) => part !== "packages")) {
  await ensureNatsServer({ current: true });
  console.log(`This release brings ${SHIPPED_TEXT}.`);
}

// Everybody can read the files of a release, whatever the umask here.
process.umask(0o022);
const folder = resolve(options.folder);
mkdirSync(folder, { recursive: true });
const work = mkdtempSync(join(tmpdir(), "quorate-release-"));
try {
  await Promise.all([makePackages(), parts.includes("image") ? image(folder) : undefined]);
} finally {
  rmSync(work, { recursive: true, force: true });
}

writeChecksums();

/** For `sha256sum --check`. It also lists the parts of this version that an earlier call has made. */
function writeChecksums() {
  const lines = readdirSync(folder, { withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name.startsWith("quorate") && entry.name.includes(VERSION))
    .map(({ name }) => `${hash("sha256", readFileSync(join(folder, name)))}  ${name}\n`);
  writeFileSync(join(folder, "SHA256SUMS"), lines.join(""));
}

/** Returns why this machine can't make a part, or `undefined` if it can. */
function lackOf(part) {
  const works = (program, ...args) => spawnSync(program, args, { stdio: "ignore" }).status === 0;
  if (part === "packages") return undefined;
  if (process.platform !== "linux" || process.arch !== "x64") return "it needs Linux on x86-64";
  if (part === "debian" && !works("dpkg-shlibdeps", "--version")) return "it needs dpkg-dev";
  if (part === "image" && !works("docker", "version")) return "Docker is missing or doesn't answer";
  return undefined;
}

/** The npm packages, and what is made of them. */
async function makePackages() {
  if (parts.join() === "image") return;
  const program = await pack(folder, work);
  if (!parts.includes("archive") && !parts.includes("debian")) return;
  const laidOut = await layOutProgram(join(work, "program"), program);
  copyFileSync(join(laidOut, SBOM_FILE), join(folder, `quorate-${VERSION}-${SBOM_FILE}`));
  await Promise.all([
    parts.includes("archive") ? archive(folder, laidOut) : undefined,
    parts.includes("debian") ? debianPackage(folder, laidOut, join(work, "debian")) : undefined,
  ]);
}
