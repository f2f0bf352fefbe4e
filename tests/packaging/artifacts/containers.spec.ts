import { existsSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";

import { isRequired, whatIsMissing } from "../../faults/containers/docker-access";
import { stepsOf } from "../../e2e/manual/walk-through";
import { succeed } from "../../harness/child-process";
import { repositoryRoot } from "../../harness/repository";
import { Container } from "./container";
import { debianImage, startSystemd } from "./debian-image";
import { useMember, WITHIN_MS } from "./installed-member";
import { releaseFile, Stopwatch } from "./release-files";

const INSTALL_AND_USE_MS = 3 * WITHIN_MS;
const missing = whatIsMissing();
const isSkipped = missing !== undefined && !isRequired();

const UNITS = ["quorate-broker", "raft-node@n1", "kv-gateway@g1", "watch-fanout@f1", "backup-agent@a1"];
/** Uses every directory that the units make writable. */
const SETTINGS = String.raw`cd /etc/quorate
printf '%s\n' 'listen: 127.0.0.1:4222' 'lame_duck_grace_period: "1s"' > broker.conf
settings() { printf 'QUORATE_%s\n' CLUSTER=prod NATS_URL=nats://127.0.0.1:4222 LOG_OUTPUTS=/var/log/quorate/$1.log $2 > $1.env; }
settings raft-node-n1
settings kv-gateway-g1 AUDIT_LOG=/var/lib/quorate/audit.log
settings watch-fanout-f1
settings backup-agent-a1 "TARGET=/var/lib/quorate-backups CONTINUOUS=true"`;

// Goal: what isn't for npm works, too. Method: in containers that reach no network and no file of this
// machine but the release.
(isSkipped ? describe.skip : describe)("a release in containers", () => {
  (existsSync("/usr/bin/dpkg-deb") ? it : it.skip)(
    "has a Debian package, whose unit runs a member as its own user",
    async () => {
      const stopwatch = new Stopwatch("Debian package");
      const file = await releaseFile(/amd64\.deb$/);
      await using image = await debianImage();
      await using machine = await startSystemd(image.tag, file);
      await machine.untilResponses("systemctl", "is-system-running", "--wait");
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

  (existsSync("/usr/bin/dpkg-deb") ? it : it.skip).each([
    ["Debian package", /amd64\.deb$/],
    ["archive", /linux-x64\.tar\.gz$/],
  ])(
    "has units in the %s that run the separate services",
    async (kind, pattern) => {
      const file = await releaseFile(pattern);
      await using image = await debianImage();
      await using machine = await startSystemd(image.tag, file);
      const sh = (script: string): Promise<string> => machine.run("sh", "-ec", script);
      await machine.untilResponses("systemctl", "is-system-running", "--wait");
      const { commands } = stepsOf(readFileSync(join(repositoryRoot, "infra/systemd/README.md"), "utf8"))[0]!;
      const installation =
        kind === "archive"
          ? `mkdir -p /opt /usr/local/bin; tar -xzf /release/${basename(file)} -C /opt; cd /opt/quorate-*; ${commands}`
          : `dpkg --install /release/${basename(file)}`;
      await sh(installation);
      await sh(SETTINGS);
      expect(await sh(`systemd-analyze verify ${UNITS.join(".service ")}.service 2>&1`)).toBe("");

      await machine.run("systemctl", "enable", "--now", ...UNITS);
      const quorate =
        "PATH=$PATH:/usr/local/bin QUORATE_CLUSTER=prod QUORATE_NATS_URL=nats://127.0.0.1:4222 quorate";
      await machine.untilResponses("sh", "-c", `${quorate} put greeting hello`);
      await machine.untilResponses("sh", "-c", `${quorate} backup now`);
      expect(await sh(`${quorate} backup verify --all`)).toContain("is whole");
      await sh(
        `ln -s "$(PATH=$PATH:/usr/local/bin command -v quorate)" /tmp/etcdctl; /tmp/etcdctl snapshot save /tmp/saved.db`,
      );
      await machine.untilResponses("grep", "greeting", "/var/lib/quorate/audit.log");
      await machine.run("systemctl", "reload", "quorate-broker");
      const states = (): Promise<string> =>
        machine.run("systemctl", "show", "--property=MainPID,NRestarts,ActiveState", ...UNITS);
      const running = await states();
      expect(running.match(/NRestarts=0\nActiveState=active/g)).toHaveLength(UNITS.length);
      if (kind === "archive") return;

      await sh(installation); // as an upgrade
      expect(await states()).toBe(running);
      await machine.run("dpkg", "--purge", "quorate");
      expect(await sh("pgrep --list-full --euid quorate || find /etc/systemd/system -xtype l")).toBe("");
      expect(await sh("ls /var/lib/quorate")).toContain("raft-node-n1");
      expect(await sh(`grep -l '"stopping"' /var/log/quorate/* | wc -l`)).toBe("4\n");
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
