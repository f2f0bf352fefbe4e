import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { writeCluster } from "../admin/init/init-command";
import { systemdDropInPath } from "../installation/layout";
import { findInstallation } from "./cluster-resolver";
import { installedMember } from "./installation";

let root: string;
beforeAll(() => {
  root = mkdtempSync(join(tmpdir(), "installation-"));
  const flags = { member: ["m1=10.0.0.1", "m2=10.0.0.2"], backupTarget: "/mnt/my $backups", cluster: "shop" };
  writeCluster({ ...flags, out: join(root, "cluster") }, () => undefined);
});
afterAll(() => rmSync(root, { recursive: true }));

describe("the member that install.sh has set up", () => {
  it("has the settings that systemd gives its units, of which the operator's own come last", () => {
    expect(installedMember(root)).toBeUndefined();
    const files = join(root, "cluster/machines/m2");
    cpSync(files, join(root, "etc/quorate/shop"), { recursive: true });
    cpSync(join(files, "member.conf"), join(root, systemdDropInPath("quorate")));
    cpSync(join(files, "backup-agent.conf"), join(root, systemdDropInPath("backup-agent@m2")));
    expect(installedMember(root)).toMatchObject({
      ...{ unit: "quorate", cluster: "shop", name: "m2" },
      members: "m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380",
      backups: { target: "/mnt/my $backups", encryptionKeyFile: "/etc/quorate/shop/backup.key" },
    });

    mkdirSync(join(root, "etc/quorate"), { recursive: true });
    writeFileSync(
      join(root, "etc/quorate/backup-agent-m2.env"),
      "# QUORATE_TARGET=/old\r\nQUORATE_TARGET = '/srv/b' \r\n",
    );
    expect(installedMember(root)?.backups?.target).toBe("/srv/b");
  });
});

describe("admin/env.sh", () => {
  const OWN = "https://10.0.0.1:2379,https://10.0.0.2:2379";
  const clusterFor = (flags: object, variables: object) =>
    findInstallation(flags, {
      QUORATE_ADMIN_DIR: join(root, "cluster/admin"),
      ETCDCTL_ENDPOINTS: OWN,
      ...variables,
    })?.cluster;

  it.each([
    [{}, {}],
    [{ cluster: "shop" }, {}],
    [{ endpoints: "10.0.0.2:2379" }, {}],
  ])("counts with %j and %j", (flags, variables) => expect(clusterFor(flags, variables)).toBe("shop"));

  it.each([
    [{}, { ETCDCTL_ENDPOINTS: "https://10.0.0.9:2379" }],
    [{}, { QUORATE_NATS_URL: "nats://other:4222" }],
    [{ endpoints: "10.0.0.9:2379" }, {}],
    [{ cluster: "other" }, {}],
    [{ dataDir: "other" }, {}],
  ])("doesn't count if %j or %j names another cluster", (flags, variables) =>
    expect(clusterFor(flags, variables)).toBeUndefined(),
  );

  it("is named if its directory is gone", () => {
    expect(() => clusterFor({}, { QUORATE_ADMIN_DIR: join(root, "moved") })).toThrow(
      /QUORATE_ADMIN_DIR is .*moved/,
    );
  });
});
