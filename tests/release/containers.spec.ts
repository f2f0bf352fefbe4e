import { existsSync } from "node:fs";
import { basename, dirname } from "node:path";

import { isRequired, whatIsMissing } from "../containers/docker-access";
import { succeed } from "../harness/child-process";
import { Container } from "./container";
import { debianImage } from "./debian-image";
import { useMember, WITHIN_MS } from "./installed-member";
import { releaseFile, Stopwatch } from "./release-files";

const INSTALL_AND_USE_MS = 3 * WITHIN_MS;
const missing = whatIsMissing();
const isSkipped = missing !== undefined && !isRequired();

// Goal: what isn't for npm works, too. Method: in containers that reach no network and no file of this machine but the release.
(isSkipped ? describe.skip : describe)("a release in containers", () => {
  (existsSync("/usr/bin/dpkg-deb") ? it : it.skip)(
    "has a Debian package, whose unit runs a member as its own user",
    async () => {
      const stopwatch = new Stopwatch("Debian package");
      const file = await releaseFile(/amd64\.deb$/);
      await using image = await debianImage();
      await using machine = await Container.start(image.tag, {
        // systemd mounts and writes control groups.
        flags: ["--cap-add=SYS_ADMIN", "--security-opt=apparmor=unconfined", "--cgroupns=private"].concat([
          "--tmpfs=/run",
          "--tmpfs=/tmp",
          `--volume=${dirname(file)}:/release:ro`,
        ]),
      });
      await machine.untilAnswers("systemctl", "is-system-running", "--wait");
      const installing = machine.run("apt-get", "install", "--yes", `/release/${basename(file)}`);
      await stopwatch.measure("installed in", () => installing);
      expect(await machine.run("systemd-analyze", "verify", "quorate.service")).toBe("");

      await machine.run("systemctl", "start", "quorate");
      await useMember(
        machine.member(() => machine.run("systemctl", "restart", "quorate")),
        stopwatch,
      );
      const pid = (await machine.run("systemctl", "show", "--property=MainPID", "--value", "quorate")).trim();
      const owners = ["stat", "--format=%U", `/proc/${pid}`, "/var/lib/quorate/member"];
      expect(await machine.run(...owners)).toBe("quorate\nquorate\n");

      await machine.run("apt-get", "remove", "--yes", "quorate");
      expect(await machine.run("sh", "-c", "pgrep --list-full --euid quorate || ls /var/lib/quorate")).toBe(
        "member\n",
      );
    },
    INSTALL_AND_USE_MS,
  );

  it(
    "has an image that stands in for etcd's",
    async () => {
      const loaded = await succeed("docker", ["load", "--input", await releaseFile(/as-etcd\.tar\.gz$/)]);
      const tag = /^Loaded image: (quorate\/etcd:[\d.]+)$/m.exec(loaded)![1]!;
      const printed = await succeed("docker", ["run", "--rm", "--network=none", tag, "etcd", "--version"]);
      expect(printed).toMatch(/^etcd Version: 3/);
    },
    INSTALL_AND_USE_MS,
  );

  it(
    "has an image that runs a member",
    async () => {
      const stopwatch = new Stopwatch("image");
      const file = await releaseFile(/image\.tar\.gz$/);
      const loaded = await stopwatch.measure("loaded in", () => succeed("docker", ["load", "--input", file]));
      await using container = await Container.start(/^Loaded image: (\S+)$/m.exec(loaded)![1]!);
      await useMember(
        container.member(() => container.restart()),
        stopwatch,
      );
    },
    INSTALL_AND_USE_MS,
  );
});
