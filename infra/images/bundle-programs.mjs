// Bundles each program with all that it imports, so that the image needs no node_modules.
//   node infra/images/bundle-programs.mjs Directory [--portable]     for the Dockerfile beside this
// With --portable, the programs get the portable RocksDB. Without it, they get the one that this checkout
// runs.
import { chmodSync, copyFileSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { LICENCES_FILE, nativeLicences, packageLicences } from "../release/licences.mjs";
import { isPrebuilt, ownLibraries, placeEngine } from "../release/platforms.mjs";
import { bundleProgram, PARTS, PROGRAMS, TELEMETRY, THREADS } from "../scripts/bundle-programs.mjs";
import { root } from "../scripts/projects.mjs";

/** Their directory in the image. */
const PROGRAMS_DIRECTORY = "opt/quorate";
const COMMANDS = [...PROGRAMS, "quorate-health"];

/**
 * koffi can't find its native library from within a bundle. This copies the library there, and requires it by
 * its new path.
 */
const koffiBinding = ({ arch, koffi }) => ({
  name: "koffi-binding",
  setup({ onResolve }) {
    onResolve({ filter: /^@koromix\/koffi-/ }, ({ path }) =>
      path.endsWith(`-linux-${arch}`) ? { path: koffi } : { path, external: true },
    );
  },
});

/**
 * Writes two trees for the root of the image: `programs`, and `owned` with the directories for volumes, which
 * belong to the user.
 *
 * @param directory Empty or missing.
 */
export async function bundlePrograms(directory, libraries) {
  const programs = join(directory, "programs", PROGRAMS_DIRECTORY);
  const entryPoints = Object.fromEntries([
    ...PROGRAMS.map((name) => [name, `services/${name}/src/main.ts`]),
    ["quorate-health", "infra/images/health.mjs"],
  ]);
  const packages = await bundleProgram({ ...entryPoints, ...PARTS, ...THREADS, ...TELEMETRY }, programs, {
    banner: { js: "#!/usr/local/bin/node" },
    loader: { ".node": "copy" },
    assetNames: "[name]",
    // Its module for `import` can't be part of a bundle of this format.
    alias: { koffi: createRequire(join(root, "services/quorate/package.json")).resolve("koffi") },
    plugins: [koffiBinding(libraries)],
  });
  placeEngine(libraries, programs);
  copyFileSync(join(root, "LICENSE"), join(programs, "LICENSE"));
  const native = nativeLicences(libraries.arch, { prebuilt: isPrebuilt(libraries.engine) });
  writeFileSync(join(programs, LICENCES_FILE), packageLicences(packages) + native);
  const commands = join(directory, "programs/usr/local/bin");
  mkdirSync(commands, { recursive: true });
  for (const name of COMMANDS) {
    chmodSync(join(programs, `${name}.js`), 0o755);
    symlinkSync(`/${PROGRAMS_DIRECTORY}/${name}.js`, join(commands, name));
  }
  // By these names, `quorate` stands in for etcd's programs.
  for (const name of ["etcd", "etcdctl", "etcdutl"])
    symlinkSync(`/${PROGRAMS_DIRECTORY}/quorate.js`, join(commands, name));
  // Docker gives a new volume the owner of the directory that it is mounted on.
  for (const name of ["data", "witness"])
    mkdirSync(join(directory, "owned", name), { recursive: true, mode: 0o700 });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const { values, positionals } = parseArgs({
    options: { portable: { type: "boolean" } },
    allowPositionals: true,
  });
  const [directory] = positionals;
  if (directory === undefined) {
    console.error("Say where to: node infra/images/bundle-programs.mjs DIRECTORY");
    process.exit(2);
  }
  await bundlePrograms(resolve(directory), ownLibraries(values));
}
