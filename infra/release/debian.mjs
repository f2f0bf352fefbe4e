// The Debian package: the program in /usr/lib/quorate, the units with their user and data directory,
// completions and manual pages.
import { cpSync, mkdirSync, readFileSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ARCHITECTURES } from "../images/docker.mjs";
import { root } from "../scripts/projects.mjs";
import { LICENCES_FILE } from "./licences.mjs";
import { run, tell } from "./run.mjs";
import { SHIPPED_TEXT } from "./shipped-programs.mjs";
import { VERSION } from "./version.mjs";

const MAINTAINER = "The Quorate developers <quorate@localhost>";
const control = ({ architecture, depends, kibibytes }) => `Package: quorate
Version: ${VERSION}
Architecture: ${architecture}
Maintainer: ${MAINTAINER}
Section: database
Priority: optional
Installed-Size: ${kibibytes}
Depends: ${depends}, passwd
Recommends: bash-completion
Description: replicated key-value store for cluster state, compatible with etcd
 Quorate keeps the state of a cluster, such as that of Kubernetes. etcd's
 clients use it unmodified. It brings ${SHIPPED_TEXT}.
 .
 "systemctl start quorate" runs one member. Its settings are in
 /etc/default/quorate. The units raft-node@, kv-gateway@, watch-fanout@,
 backup-agent@ and quorate-broker run separate services.
`;
const COPYRIGHT = `Quorate. Copyright 2026 The Quorate developers.
It has the Apache License 2.0: /usr/share/common-licenses/Apache-2.0.
The licences of the code of others in this package are in
/usr/lib/quorate/${LICENCES_FILE}.
`;
const changelog = () => `quorate (${VERSION}) stable; urgency=medium

  * Release ${VERSION}, with ${SHIPPED_TEXT}.

 -- ${MAINTAINER}  ${new Date().toUTCString().replace("GMT", "+0000")}
`;
const UNITS = join(root, "infra/systemd");
const BROKER_UNIT = "quorate-broker.service";
const unitFiles = readdirSync(UNITS).filter((file) => file.endsWith(".service"));
const installedName = (file) => file.replace("quorate-member", "quorate");
/** These match every instance of a template. */
const unitPatterns = unitFiles.map((file) => installedName(file).replace("@", "@*"));
/**
 * Starts and restarts are up to the administrator: an etcd may still use the ports, and members must restart
 * one at a time.
 */
const AFTER_INSTALL = `#!/bin/sh
set -e
if ! getent passwd quorate >/dev/null; then
  useradd --system --user-group --home-dir /var/lib/quorate --shell /usr/sbin/nologin quorate
fi
install -d -o quorate -g quorate -m 700 /var/lib/quorate
if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
`;
const BEFORE_REMOVAL = `#!/bin/sh
set -e
if [ -d /run/systemd/system ] && [ "$1" = remove ]; then
  systemctl stop ${unitPatterns
    .filter((name) => name !== BROKER_UNIT)
    .map((name) => `'${name}'`)
    .join(" ")} || true
  # The services need their broker to stop gracefully.
  systemctl stop ${BROKER_UNIT} || true
fi
`;
/** Even a purge keeps the data, the backups, the files in /etc/quorate, and the user who owns them. */
const AFTER_REMOVAL = `#!/bin/sh
set -e
if [ "$1" = purge ] && cd /etc/systemd/system/multi-user.target.wants 2>/dev/null; then
  for link in ${unitPatterns.join(" ")}; do
    [ -e "$link" ] || rm -f "$link"
  done
fi
if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
`;
const SETTINGS = `# Settings of the member that "systemctl start quorate" runs: ETCD_* and QUORATE_* variables, one in each line.
# All of them: quorate member run --help
#ETCD_NAME=m1
#ETCD_LISTEN_CLIENT_URLS=http://localhost:2379
`;

/**
 * @param program The directory of the archive.
 * @param work A directory that doesn't exist yet.
 */
export async function debianPackage(target, program, work, { arch, system }) {
  const architecture = ARCHITECTURES[arch];
  const write = (path, text, mode = 0o644) => {
    const file = join(work, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text, { mode });
  };
  write("DEBIAN/conffiles", "/etc/default/quorate\n");
  write("DEBIAN/postinst", AFTER_INSTALL, 0o755);
  write("DEBIAN/prerm", BEFORE_REMOVAL, 0o755);
  write("DEBIAN/postrm", AFTER_REMOVAL, 0o755);
  write("etc/default/quorate", SETTINGS);
  mkdirSync(join(work, "etc/quorate"));
  for (const file of unitFiles) write(`usr/lib/systemd/system/${installedName(file)}`, unit(file));
  for (const name of ["bin", "lib", "VERSIONS", LICENCES_FILE])
    cpSync(join(program, name), join(work, "usr/lib/quorate", name), {
      recursive: true,
      verbatimSymlinks: true,
    });
  // npm packages come with stray files and modes.
  const lib = join(work, "usr/lib/quorate/lib");
  await run("find", [lib, "-name", ".eslintrc*", "-delete"]);
  await run("find", [
    lib,
    "-type",
    "f",
    "-regex",
    ".*\\(\\.node\\|/LICENSE\\)",
    "-exec",
    "chmod",
    "644",
    "{}",
    "+",
  ]);
  mkdirSync(join(work, "usr/bin"), { recursive: true });
  symlinkSync("../lib/quorate/bin/quorate", join(work, "usr/bin/quorate"));
  write("usr/share/doc/quorate/copyright", COPYRIGHT);
  write("usr/share/doc/quorate/changelog", changelog());
  write("usr/share/lintian/overrides/quorate", readFileSync(join(root, "infra/release/lintian-overrides")));
  const completion = (shell) => readFileSync(join(program, `share/completions/quorate.${shell}`));
  write("usr/share/bash-completion/completions/quorate", completion("bash"));
  write("usr/share/zsh/vendor-completions/_quorate", completion("zsh"));
  write("usr/share/fish/vendor_completions.d/quorate.fish", completion("fish"));
  const pages = join(program, "share/man/man1");
  for (const name of readdirSync(pages)) write(`usr/share/man/man1/${name}`, readFileSync(join(pages, name)));
  await run("sh", ["-c", "gzip -9n man/man1/* doc/quorate/changelog"], { cwd: join(work, "usr/share") });
  const kibibytes = Number.parseInt(await run("du", ["-sk", "--apparent-size", work]));
  const depends = await librariesNeeded(work, architecture, system);
  write("DEBIAN/control", control({ architecture, depends, kibibytes }));
  const path = join(target, `quorate_${VERSION}_${architecture}.deb`);
  await run("dpkg-deb", ["--root-owner-group", "-Zgzip", "-z6", "--build", work, path]);
  tell(path);
}

/**
 * Returns the packages, with their versions, that have the symbols which the native files need. So apt
 * refuses a system that is too old.
 */
async function librariesNeeded(work, architecture, system) {
  const files = readdirSync(work, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && /^(?:node|nats-server|.*\.node)$/.test(entry.name))
    .map(({ parentPath, name }) => join(parentPath, name));
  // It wants the control file of a source package in its directory.
  const cwd = `${work}-source`;
  mkdirSync(join(cwd, "debian"), { recursive: true });
  writeFileSync(join(cwd, "debian/control"), "");
  // It takes the libraries of the packages in that directory before those of this machine.
  if (system !== undefined) cpSync(system, join(cwd, "debian"), { recursive: true, verbatimSymlinks: true });
  const env = { ...process.env, DEB_HOST_ARCH: architecture };
  const output = await run("dpkg-shlibdeps", ["-O", "--warnings=0", ...files], { cwd, env });
  return /^shlibs:Depends=(.+)$/m.exec(output)[1];
}

/** A unit with the paths of the package. */
function unit(file) {
  return readFileSync(join(UNITS, file), "utf8")
    .replace("The example is member.env.", "All of them have defaults.")
    .replace("EnvironmentFile=/etc/quorate/member.env", "EnvironmentFile=-/etc/default/quorate")
    .replace("/usr/local/bin/quorate", "/usr/bin/quorate")
    .replaceAll("/usr/local/bin/nats-server", "/usr/lib/quorate/bin/nats-server");
}
