// The archive for machines without Node: unpack it, and run `bin/quorate`.
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { basename, join } from "node:path";
import { root } from "../scripts/projects.mjs";
import { LICENCES_FILE, nativeLicences, packageLicences } from "./licences.mjs";
import { manualPages } from "./manual-pages.mjs";
import { placeEngine } from "./platforms.mjs";
import { run, tell } from "./run.mjs";
import { SBOM_FILE, sbomOf } from "./sbom.mjs";
import { SHIPPED } from "./shipped-programs.mjs";
import { VERSION } from "./version.mjs";

/** Runs the program with the Node and the broker of this directory. */
const COMMAND = `#!/bin/sh
file=$(readlink -f "$0")
here=\${file%/*}
QUORATE_CALLED_AS=\${0##*/} PATH="$here:$PATH" exec "$here/../lib/node_modules/quorate/services/quorate/bin/quorate" "$@"
`;
/**
 * Parts of the dependencies that only their builds, or other systems, need. The portable RocksDB replaces the
 * prebuilt one.
 */
const NEEDLESS = {
  quorate: ["infra"], // the archive has the units at its top
  "@nxtedition/rocksdb": ["deps", "prebuilds.zip", "prebuilds", "binding.cc", "build.sh"],
  "@koromix/koffi-linux-x64": ["musl_x64"],
  "@koromix/koffi-linux-arm64": ["musl_arm64"],
  koffi: ["doc", "vendor"],
};

/**
 * Makes the directory of the archive.
 *
 * @param packed Path of the npm package, which brings the native libraries as dependencies.
 * @returns The directory.
 */
export async function layOutProgram(work, packed, { arch, node, natsServer, engine }) {
  const directory = join(work, `quorate-${VERSION}-linux-${arch}`);
  const bin = join(directory, "bin");
  const lib = join(directory, "lib");
  for (const path of [bin, lib]) mkdirSync(path, { recursive: true });
  // Without a file of its own, npm would install into the next project above.
  writeFileSync(join(lib, "package.json"), JSON.stringify({ name: "installed", version: VERSION }));
  const flags = ["--silent", "--no-audit", "--no-fund", "--ignore-scripts", `--cpu=${arch}`];
  await run("npm", ["install", ...flags, packed], { cwd: lib });
  const modules = join(lib, "node_modules");
  placeEngine({ arch, engine }, join(modules, "quorate"));
  cpSync(node, join(modules, "quorate/services/quorate/runtime/node"));
  for (const [name, paths] of Object.entries(NEEDLESS))
    for (const path of paths) rmSync(join(modules, name, path), { recursive: true, force: true });
  const licences = licencesOf(lib, arch);
  writeFileSync(join(directory, LICENCES_FILE), licences);
  writeFileSync(join(directory, SBOM_FILE), await sbomOf(lib, licences));
  const versions = Object.entries({ quorate: VERSION, ...SHIPPED });
  writeFileSync(join(directory, "VERSIONS"), versions.map((pair) => `${pair.join(" ")}\n`).join(""));
  for (const name of ["package.json", "package-lock.json"]) rmSync(join(lib, name));

  writeFileSync(join(bin, "quorate"), COMMAND);
  copyFileSync(natsServer, join(bin, "nats-server"));
  for (const name of readdirSync(bin)) chmodSync(join(bin, name), 0o755);
  copyFileSync(join(root, "LICENSE"), join(directory, "LICENSE"));
  copyFileSync(join(root, "README.md"), join(directory, "README.md"));
  cpSync(join(root, "infra/systemd"), join(directory, "systemd"), { recursive: true });
  await Promise.all([
    completions(join(directory, "share/completions"), join(root, "services/quorate/bin/quorate")),
    manualPages(join(directory, "share/man/man1")),
  ]);
  return directory;
}

/**
 * The licences of what is bundled into the programs, of the packages installed beside them, and of the native
 * code.
 */
function licencesOf(lib, arch) {
  const { packages } = JSON.parse(readFileSync(join(lib, "package-lock.json"), "utf8"));
  const others = Object.keys(packages).filter((path) => /node_modules\/(?!quorate$)/.test(path));
  return [
    readFileSync(join(lib, "node_modules/quorate/services/quorate/dist", LICENCES_FILE), "utf8"),
    packageLicences(others.map((path) => join(lib, path)).filter((path) => existsSync(path))),
    nativeLicences(arch),
  ].join("");
}

export async function archive(target, directory) {
  const path = join(target, `${basename(directory)}.tar.gz`);
  await run("tar", [
    "--owner=0",
    "--group=0",
    "-czf",
    path,
    "-C",
    join(directory, ".."),
    basename(directory),
  ]);
  tell(path);
}

async function completions(directory, quorate) {
  mkdirSync(directory, { recursive: true });
  for (const shell of ["bash", "zsh", "fish"])
    writeFileSync(join(directory, `quorate.${shell}`), await run(quorate, ["completion", shell]));
}
