import { execFile } from "node:child_process";
import { copyFileSync, existsSync, lstatSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";

import { succeed } from "../../harness/child-process";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { Container } from "./container";

/**
 * What a Debian has besides its essential packages: systemd, apt, and what the package of Quorate depends on.
 */
const PACKAGES = ["systemd", "apt", "passwd", "libstdc++6", "libatomic1", "procps"];
const PACKAGE_DATA = "/var/lib/dpkg/info";
/** Only for readers. */
const LEFT_OUT = /^\/usr\/share\/(doc|info|lintian|locale|man)(\/|$)/;
/** Links into `/usr`. No package has all of them. */
const LINKS = ["/bin", "/lib", "/lib64", "/sbin"];
/** systemd writes control groups. Where there is only one hierarchy, Docker mounts it read-only. */
const START =
  "[ ! -e /sys/fs/cgroup/cgroup.controllers ] || mount -o remount,bind,rw /sys/fs/cgroup; exec /lib/systemd/systemd --unit=basic.target";

interface InstalledPackage {
  readonly name: string;
  /** Its name with the architecture, where files of dpkg have it. */
  readonly fullName: string;
  readonly isEssential: boolean;
  /** For each dependency the names that satisfy it. */
  readonly dependencies: readonly (readonly string[])[];
  readonly provides: readonly string[];
}

/**
 * Makes the image of a small Debian that systemd starts. It consists of packages of this machine, since there
 * may be no registry, and no program that was installed by other means comes along.
 */
export async function debianImage(): Promise<AsyncDisposable & { readonly tag: string }> {
  const tag = `quorate-test-debian:${process.pid}`;
  await using directory = await temporaryDirectory("debian");
  const packages = closureOf(await installedPackages());
  const names = packages.map(({ fullName }) => fullName);

  const own = join(directory.path, "own");
  for (const path of ["etc", "var/lib/dpkg"]) mkdirSync(join(own, path), { recursive: true });
  writeFileSync(join(own, "var/lib/dpkg/status"), await packageQuery("--status", ...names));
  // Without an id, systemd would ask for settings at its first start.
  writeFileSync(join(own, "etc/machine-id"), `${"0123456789abcdef".repeat(2)}\n`);
  for (const name of ["passwd", "group"])
    copyFileSync(`/usr/share/base-passwd/${name}.master`, join(own, "etc", name));

  const listed = await packageQuery("--listfiles", ...names);
  const files = [...listed.split("\n"), ...LINKS].filter(isWanted).map(realPath);
  const owners = ["format", ...names];
  const data = readdirSync(PACKAGE_DATA).filter((file) => owners.includes(file.replace(/\.\w+$/, "")));
  const list = join(directory.path, "files");
  const all = new Set([...files, ...data.map((file) => join(PACKAGE_DATA, file))]);
  writeFileSync(
    list,
    [...all]
      .map((path) => path.slice(1))
      .sort()
      .join("\n"),
  );
  const archive = join(directory.path, "root.tar");
  await succeed("tar", [
    ...["--create", `--file=${archive}`, "--numeric-owner", "--owner=0", "--group=0", "--no-recursion"],
    ...["-C", own, "etc/machine-id", "etc/passwd", "etc/group", "var/lib/dpkg/status"],
    ...["-C", "/", `--files-from=${list}`],
  ]);
  const command = `CMD ${JSON.stringify(["/bin/sh", "-c", START])}`;
  await succeed("docker", [
    "import",
    "--change=ENV container=docker PATH=/usr/sbin:/usr/bin:/sbin:/bin",
    `--change=${command}`,
    archive,
    tag,
  ]);
  return { tag, [Symbol.asyncDispose]: async () => void (await succeed("docker", ["rmi", tag])) };
}

/** Starts a machine that has the directory of `file` as /release. */
export function startSystemd(image: string, file: string, flags: readonly string[] = []): Promise<Container> {
  return Container.start(image, {
    // systemd mounts and writes control groups.
    flags: ["--cap-add=SYS_ADMIN", "--security-opt=apparmor=unconfined", "--cgroupns=private"].concat([
      "--tmpfs=/run",
      "--tmpfs=/tmp",
      `--volume=${dirname(file)}:/release:ro`,
      ...flags,
    ]),
  });
}

/** Its responses are longer than what `succeed` keeps. */
async function packageQuery(...args: readonly string[]): Promise<string> {
  return (await promisify(execFile)("dpkg-query", args, { maxBuffer: 64 * 1024 * 1024 })).stdout;
}

function isWanted(path: string): boolean {
  return path.startsWith("/") && path !== "/." && !LEFT_OUT.test(path) && existsSync(path);
}

/** `/bin` is a link to `/usr/bin`, but packages still name files in `/bin`. */
function realPath(path: string): string {
  const [, top = "", ...rest] = path.split("/");
  return rest.length > 0 && lstatSync(`/${top}`).isSymbolicLink() ? `/usr${path}` : path;
}

async function installedPackages(): Promise<readonly InstalledPackage[]> {
  const fields = ["Package", "binary:Package", "Essential", "Pre-Depends", "Depends", "Provides"];
  const format = fields.map((field) => `\${${field}}`).join("\\t");
  const output = await packageQuery("--show", `--showformat=\${db:Status-Abbrev}\\t${format}\\n`);
  const namesOf = (text: string): string[] =>
    text.split(/[,|]/).flatMap((entry) => /[^\s:(]+/.exec(entry)?.[0] ?? []);
  return output
    .split("\n")
    .filter((line) => line.startsWith("ii"))
    .map((line) => {
      const [, name = "", fullName = "", essential, before = "", after = "", provides = ""] =
        line.split("\t");
      return {
        name,
        fullName,
        isEssential: essential === "yes",
        dependencies: `${before}, ${after}`.split(",").map(namesOf),
        provides: namesOf(provides),
      };
    });
}

/** The essential packages and those above, with all that they depend on. */
function closureOf(installed: readonly InstalledPackage[]): readonly InstalledPackage[] {
  const byName = new Map<string, InstalledPackage>();
  for (const one of installed) for (const name of one.provides) byName.set(name, one);
  for (const one of installed) byName.set(one.name, one);
  const found = new Set<InstalledPackage>();
  const add = (one: InstalledPackage | undefined): void => {
    if (one === undefined || found.has(one)) return;
    found.add(one);
    for (const names of one.dependencies) add(byName.get(names.find((name) => byName.has(name)) ?? ""));
  };
  for (const one of installed) if (one.isEssential) add(one);
  for (const name of PACKAGES) add(byName.get(name));
  return [...found];
}
