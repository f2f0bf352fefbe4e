// Builds what a release consists of, in the directory `dist`:
//   npm run release [-- --only packages,archive,debian,image] [--arch x64,arm64] [--folder DIRECTORY]
// Without --only and --arch, it leaves out the parts and architectures that this machine can't make.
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
import { ARCHITECTURES } from "../images/docker.mjs";
import { engines } from "../scripts/engine.mjs";
import { root } from "../scripts/projects.mjs";
import { ensureNatsServer } from "../scripts/nats-server.mjs";
import { archive, layOutProgram } from "./archive.mjs";
import { debianPackage } from "./debian.mjs";
import { image } from "./image.mjs";
import { pack } from "./packages.mjs";
import { nameFor, releasePlatform } from "./platforms.mjs";
import { SBOM_FILE } from "./sbom.mjs";
import { SHIPPED_TEXT } from "./shipped-programs.mjs";
import { VERSION } from "./version.mjs";

const PARTS = ["packages", "archive", "debian", "image"];

const { values: options } = parseArgs({
  options: {
    folder: { type: "string", default: join(root, "dist") },
    arch: { type: "string" },
    only: { type: "string" },
  },
});
// The images of all architectures have the same name. This machine's come last, so that Docker keeps them
// under that name.
const architectures = chosen("arch", Object.keys(ARCHITECTURES)).sort(
  (a, b) => (a === process.arch) - (b === process.arch),
);
const parts = chosen("only", PARTS).filter((part) => {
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
const directory = resolve(options.folder);
mkdirSync(directory, { recursive: true });
const work = mkdtempSync(join(tmpdir(), "quorate-release-"));
try {
  const program = parts.join() === "image" ? undefined : await pack(directory, work);
  for (const arch of parts.some((part) => part !== "packages") ? architectures : []) {
    await makeFiles(program, arch).catch((error) => {
      console.error(`Cannot make all files for ${arch}. ${error.message}`);
      if (options.arch !== undefined || arch === process.arch) process.exitCode = 1;
    });
  }
} finally {
  rmSync(work, { recursive: true, force: true });
}

writeChecksums();

/** For `sha256sum --check`. It also lists the parts of this version that an earlier call has made. */
function writeChecksums() {
  const lines = readdirSync(directory, { withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name.startsWith("quorate") && entry.name.includes(VERSION))
    .map(({ name }) => `${hash("sha256", readFileSync(join(directory, name)))}  ${name}\n`);
  writeFileSync(join(directory, "SHA256SUMS"), lines.join(""));
}

/** Returns why this machine can't make a part, or `undefined` if it can. */
function lackOf(part) {
  const works = (program, ...args) => spawnSync(program, args, { stdio: "ignore" }).status === 0;
  if (part === "packages") return undefined;
  if (process.platform !== "linux" || !(process.arch in ARCHITECTURES))
    return "it needs Linux on x86-64 or arm64";
  if (part === "debian" && !works("dpkg-shlibdeps", "--version")) return "it needs dpkg-dev";
  if (part === "image" && !works("docker", "version")) return "Docker is missing or doesn't answer";
  return undefined;
}

/** Returns the names that a flag lists, or all of them without the flag. */
function chosen(flag, all) {
  const wanted = [...new Set(options[flag]?.split(",") ?? all)];
  const unknown = wanted.filter((name) => !all.includes(name));
  if (unknown.length === 0) return wanted;
  console.error(`--${flag} ${unknown.join()} is none of ${all.join(", ")}.`);
  process.exit(2);
}

/**
 * Returns whether RocksDB could be compiled for this machine. If not, the release fails only if a flag has
 * asked for such files.
 */
function compileOwnEngine() {
  try {
    engines().compiledEngine(process.arch);
    return true;
  } catch (error) {
    console.error(
      `Cannot make the archive, the Debian package or the images for ${process.arch}. ${error.message}`,
    );
    if (options.arch !== undefined || options.only !== undefined) process.exitCode = 1;
    return false;
  }
}

async function makeFiles(program, arch) {
  if (arch === process.arch && !compileOwnEngine()) return;
  const platform = await releasePlatform(arch, join(work, arch));
  const jobs = [makePackages(program, platform), parts.includes("image") && image(directory, platform)];
  await Promise.allSettled(jobs); // the next architecture must not begin while one of them still runs
  await Promise.all(jobs);
}

/** Makes the archive and the Debian package of the npm package `program`. */
async function makePackages(program, platform) {
  if (!parts.includes("archive") && !parts.includes("debian")) return;
  const laidOut = await layOutProgram(join(work, "program"), program, platform);
  copyFileSync(
    join(laidOut, SBOM_FILE),
    join(directory, nameFor(platform, `quorate-${VERSION}-sbom`, ".cdx.json")),
  );
  await Promise.all([
    parts.includes("archive") && archive(directory, laidOut),
    parts.includes("debian") &&
      debianPackage(directory, laidOut, join(work, `debian-${platform.arch}`), platform),
  ]);
}
