// Gets nats-server, which npm doesn't have, as a copy inside the checkout. It needs no root and installs
// nothing on the system.
import { execFileSync, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { root } from "./projects.mjs";

export const NATS_SERVER_VERSION = "2.15.1";
/** The SHA-256 of Debian's packages of this version. */
const DEBIAN = {
  revision: "1",
  amd64: "31ef4ceaa84e8248d449e508472e3770c17c3695cb5cb0ee96e03912724ea884",
  arm64: "68923b614b6b5594bbd63ffdce7258c2155ec448fb4cb7efd099bf9273eca128",
};
/** The SHA-256 of the archives that the makers of nats-server publish for this version. */
const RELEASE_SHA256 = {
  "linux-amd64": "bf5edc7b1ce98e885c368cb43a886eb148dc5d0551d99f3cf6141fb5e1954c70",
  "linux-arm64": "e2fbab4cad7d3c76e3052eb959570393c9d73ba756b70bf8e9eea61e9ae6d49c",
  "darwin-amd64": "3cba5976a4fbd022669d3401cab4147faeb2b4c079712c882edb9ae4e52feb06",
  "darwin-arm64": "ed0fe39222ec2e317c4d0e1a9cdc16c63ec523d94f9355d24a902a4db2655ffd",
};
const RELEASES = "https://github.com/nats-io/nats-server/releases";
const DOWNLOAD_MS_MAX = 60_000;

/** npm scripts have this directory first on their PATH. */
const ownCopy = join(root, "node_modules/.bin/nats-server");
const ownArchitecture = process.arch === "x64" ? "amd64" : process.arch;
const platform = `${process.platform}-${ownArchitecture}`;

/**
 * Returns the path of nats-server, and fetches it first if the checkout has no current one.
 *
 * @param options `current`: fail if it can't be fetched. Otherwise an older one of the system is good enough
 *   then.
 */
export async function ensureNatsServer({ current = false } = {}) {
  if (versionOf(ownCopy) === NATS_SERVER_VERSION) return ownCopy;
  console.error(`Fetching nats-server ${NATS_SERVER_VERSION} ...`);
  const failures = await fetchNatsServer(ownCopy, [fromDebianMirror, fromRelease]);
  if (failures === undefined) return ownCopy;
  const reason = [`Can't fetch nats-server ${NATS_SERVER_VERSION}:`, ...failures].join("\n  ");
  const installed = current ? undefined : installedNatsServer();
  if (installed === undefined)
    throw new Error(`${reason}\nTake it from ${RELEASES} and save it as ${ownCopy}.`);
  console.error(`${reason}\nUsing ${installed} (${versionOf(installed)}).`);
  return installed;
}

/**
 * Saves the program of the first source that works as `target`.
 *
 * @param sources Each unpacks the program into the directory that it is given, and returns its path.
 * @returns The reason for each source if none has worked.
 */
export async function fetchNatsServer(target, sources) {
  const failures = [];
  mkdirSync(dirname(target), { recursive: true });
  for (const source of sources) {
    // On the file system of the target, so that the program appears there in one step.
    const directory = mkdtempSync(`${target}-`);
    try {
      const program = await source(directory);
      if (versionOf(program) !== NATS_SERVER_VERSION) throw new Error("The program doesn't run here.");
      renameSync(program, target);
      return undefined;
    } catch (error) {
      failures.push(error.message.split("\n")[0]);
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  }
  return failures;
}

/** Takes Debian's package from the mirror that this system uses, with apt's settings for proxies. */
export function fromDebianMirror(directory, architecture = ownArchitecture) {
  const mirror = run("apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI)")
    .split("\n")
    .find((uri) => /\/debian(?:\.list)?\/?$/.test(uri));
  if (mirror === undefined) throw new Error("This system has no mirror of Debian.");
  const name = `nats-server_${NATS_SERVER_VERSION}-${DEBIAN.revision}_${architecture}.deb`;
  const uri = `${mirror.replace(/\/$/, "")}/pool/main/n/nats-server/${name}`;
  const file = join(directory, name);
  run("/usr/lib/apt/apt-helper", "download-file", uri, file, `SHA256:${DEBIAN[architecture]}`);
  run("dpkg-deb", "--extract", file, directory);
  return join(directory, "usr/sbin/nats-server");
}

/** Takes the archive that the makers of nats-server publish. */
export function fromRelease(directory, releases = RELEASES, sha256 = RELEASE_SHA256[platform]) {
  if (sha256 === undefined) throw new Error(`No checksum is known for the archive for ${platform}.`);
  const name = `nats-server-v${NATS_SERVER_VERSION}-${platform}`;
  const file = join(directory, "archive.tar.gz");
  download(`${releases}/download/v${NATS_SERVER_VERSION}/${name}.tar.gz`, file);
  if (createHash("sha256").update(readFileSync(file)).digest("hex") !== sha256)
    throw new Error(`${name}.tar.gz has the wrong checksum.`);
  run("tar", "-xzf", file, "-C", directory);
  return join(directory, name, "nats-server");
}

/** Downloads in a process of its own, whose `fetch` takes the proxy that npm uses. */
function download(url, file) {
  const { npm_config_https_proxy: secure, npm_config_proxy: plain, npm_config_noproxy: direct } = process.env;
  const ofNpm = { https_proxy: secure || plain, http_proxy: plain, no_proxy: direct };
  const { status, stderr, error } = spawnSync(
    process.execPath,
    ["--no-warnings", join(root, "infra/scripts/download.mjs"), url, file],
    {
      encoding: "utf8",
      timeout: DOWNLOAD_MS_MAX,
      env: {
        ...process.env,
        ...Object.fromEntries(Object.entries(ofNpm).filter(([, value]) => value)),
        NODE_USE_ENV_PROXY: "1",
      },
    },
  );
  if (status !== 0) throw new Error(`${url}: ${error?.message ?? stderr}`);
}

function installedNatsServer() {
  // Debian keeps it in /usr/sbin, which is not on an ordinary user's PATH.
  return [...(process.env.PATH ?? "").split(delimiter), "/usr/sbin", "/usr/local/sbin"]
    .map((directory) => join(directory, "nats-server"))
    .find((path) => versionOf(path) !== undefined);
}

function versionOf(program) {
  try {
    return /\d+\.\d+\.\d+/.exec(run(program, "--version"))?.[0];
  } catch {
    return undefined;
  }
}

function run(program, ...args) {
  return execFileSync(program, args, { encoding: "utf8", stdio: "pipe", timeout: DOWNLOAD_MS_MAX });
}
