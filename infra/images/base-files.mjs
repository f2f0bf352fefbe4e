// Collects the files of this machine that the given programs need, as a base image for places without a
// registry.
import { execFileSync, spawnSync } from "node:child_process";
import {
  copyFileSync,
  chmodSync,
  existsSync,
  globSync,
  mkdirSync,
  realpathSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";

/** The user of all programs. As a number, Kubernetes can tell that it is not root. */
export const USER_ID = 10001;
/** For brokers and for fetching over TLS, if this machine has it. */
const CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt";

/**
 * @param directory The root of the image.
 * @param programs Paths here, by the paths in the image.
 * @param libraries Shared libraries that come into the image later. Their dependencies are copied now.
 * @param system For programs of another architecture: the directory with the unpacked packages that have
 *   their libraries.
 */
export function layOutBase(directory, programs, libraries = [], system = undefined) {
  const sources = Object.values(programs);
  for (const [path, source] of Object.entries(programs)) place(directory, path, source);
  const users = [...sources, ...libraries];
  if (system !== undefined) placeForeignLibraries(directory, users, system);
  const needed = system === undefined ? [...new Set(users.flatMap(sharedLibraries))] : [];
  for (const path of [...needed, ...copyrightFiles([...sources, ...needed, CERTIFICATES])])
    place(directory, path, path);
  if (existsSync(CERTIFICATES)) place(directory, CERTIFICATES, CERTIFICATES);
  write(
    directory,
    "etc/passwd",
    `root:x:0:0:root:/root:/sbin/nologin\nquorate:x:${USER_ID}:${USER_ID}:quorate:/data:/sbin/nologin\n`,
  );
  write(directory, "etc/group", `root:x:0:\nquorate:x:${USER_ID}:\n`);
  // The C library needs it to ask a name server.
  write(directory, "etc/nsswitch.conf", "hosts: files dns\n");
  mkdirSync(join(directory, "tmp"));
  chmodSync(join(directory, "tmp"), 0o1777);
}

/** The licences of the files that belong to packages of Debian or Ubuntu; none on other systems. */
function copyrightFiles(paths) {
  // Packages name their files with or without /usr.
  const real = paths.filter((path) => existsSync(path)).map((path) => realpathSync(path));
  const names = [...real, ...real.map((path) => path.replace(/^\/usr/, ""))];
  const { stdout } = spawnSync("dpkg-query", ["--search", ...names], { encoding: "utf8" });
  const files = [...(stdout ?? "").matchAll(/^([\w.+-]+):/gm)].map(
    ([, name]) => `/usr/share/doc/${name}/copyright`,
  );
  const common = ["GPL-2", "GPL-3", "LGPL-2.1", "LGPL-3"].map((name) => `/usr/share/common-licenses/${name}`);
  return [...files, ...common].filter((path) => existsSync(path));
}

/** Absolute paths of the libraries that the loader would load; none for a static program. */
function sharedLibraries(path) {
  const { stdout, error } = spawnSync("ldd", [path], { encoding: "utf8" });
  if (error !== undefined)
    throw new Error(`Cannot find out what ${path} needs by ldd: ${error.message}`, { cause: error });
  const missing = /^\s*(\S+) => not found/m.exec(stdout);
  if (missing !== null) throw new Error(`${path} needs ${missing[1]}, which is not here.`);
  return [...stdout.matchAll(/(?:=> |^\s*)(\/\S+) \(0x/gm)].map(([, library]) => library);
}

/**
 * `ldd` would have to run the programs, so this reads their headers. It also places the licences of the
 * packages.
 */
function placeForeignLibraries(directory, users, system) {
  const inImage = (path) => path.slice(path.indexOf("/"));
  const files = new Set(users);
  for (const file of files) {
    const headers = execFileSync("readelf", ["--dynamic", "--program-headers", file], {
      encoding: "utf8",
      env: { ...process.env, LC_ALL: "C" },
    });
    for (const [, name] of headers.matchAll(/(?:Shared library: \[|program interpreter: )(.+)\]/g)) {
      const [path] = globSync(`*/{,usr/}lib/*/${basename(name)}`, { cwd: system });
      if (path === undefined)
        throw new Error(`${file} needs ${name}, which none of the fetched packages has.`);
      place(directory, name.startsWith("/") ? name : inImage(path), join(system, path));
      files.add(join(system, path));
    }
  }
  for (const path of globSync("*/usr/share/doc/*/copyright", { cwd: system }))
    place(directory, inImage(path), join(system, path));
}

function place(directory, path, source) {
  const target = join(directory, path);
  mkdirSync(dirname(target), { recursive: true });
  copyFileSync(source, target);
}

function write(directory, path, text) {
  const target = join(directory, path);
  mkdirSync(dirname(target), { recursive: true });
  writeFileSync(target, text);
}
