import { execFileSync, spawnSync } from "node:child_process";
import {
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CertificateDirectory } from "../certs/certificate-directory";
import { writeCluster, type InitFlags } from "./init-command";
import { readS3Credentials } from "./s3-credentials";

const THREE = ["m1=10.0.0.1", "m2=10.0.0.2,m2.example", "m3=[fd00::3]"];

describe("quorate init", () => {
  let root: string;
  let out: string;
  let warnings: string[];
  beforeEach(() => (out = join((root = mkdtempSync(join(tmpdir(), "init-"))), "cluster")));
  afterEach(() => rmSync(root, { recursive: true }));

  const init = (flags: Partial<InitFlags> = {}, s3Credentials?: string) => {
    warnings = [];
    const localBackups = !existsSync(out) && flags.backupTarget === undefined;
    return writeCluster(
      { member: [], out, localBackups, ...flags },
      (line) => warnings.push(line),
      s3Credentials,
    );
  };
  const files = () =>
    Object.fromEntries(
      globSync("**", { cwd: out })
        .filter((name) => statSync(join(out, name)).isFile())
        .map((name) => [name, readFileSync(join(out, name), "utf8")]),
    );
  const setting = (file: string, name: string) =>
    execFileSync("sh", ["-c", `. "$0" && printf %s "$${name}"`, join(out, "machines", file)], {
      encoding: "utf8",
    });

  it("gives no machine the TLS key of a CA, of a client or of another machine", () => {
    init({ member: THREE });
    const all = files();
    const keys = Object.keys(all).filter((name) => all[name]!.includes("PRIVATE KEY"));
    const own = keys.filter((name) => name.startsWith("machines/m1/"));
    expect(own.sort()).toEqual(["machines/m1/tls/peer.key", "machines/m1/tls/server.key"]);
    expect(all["machines/m1/tls/peer.key"]).not.toBe(all["machines/m2/tls/peer.key"]);
    for (const name of ["admin", "machines", "applications"])
      expect(statSync(join(out, name)).mode & 0o077).toBe(0);
  });

  it("adds a machine that joins, and an application, and changes no other file but the lists", () => {
    init({ member: THREE, witness: "file:///mnt/share" });
    const before = files();
    init({ member: ["m1=10.0.0.1", "m4=10.0.0.4"], clients: "billing" });
    const after = files();
    const changed = Object.keys(before).filter((name) => before[name] !== after[name]);
    expect(
      changed
        .filter((name) => !/(?:applications\.txt|issued|permissions\.conf|restore\.env)$/.test(name))
        .sort(),
    ).toEqual(["admin/cluster.json", "admin/env.sh"]);
    expect(setting("m4/member.env", "ETCD_JOIN")).toBe(
      "https://10.0.0.1:2380,https://10.0.0.2:2380,https://[fd00::3]:2380",
    );
    expect(setting("m4/member.env", "ETCD_INITIAL_CLUSTER")).toBe("");
    expect(setting("m4/member.env", "ETCD_WITNESS")).toBe("file:///mnt/share");
    expect(after["machines/m4/backup.key"]).toBe(before["admin/backup.key"]);
    expect(after["machines/m1/credentials/client-billing.nkey"]).toBe(
      after["applications/billing/nats.nkey"],
    );
  });

  it("forgets a machine, but bootstraps with no fewer members than before", () => {
    init({ member: THREE });
    const initialMembers = () => setting("m1/member.env", "ETCD_INITIAL_CLUSTER").split(",").sort();
    const initial = initialMembers();
    for (const _run of ["first", "repeated"]) init({ forget: "m2", member: ["m4=10.0.0.4"] });
    expect(Object.keys(files()).filter((name) => name.includes("/m2/"))).toEqual([]);
    expect(files()["admin/env.sh"]).not.toContain("10.0.0.2");
    expect(initialMembers()).toEqual(initial);
    expect(setting("m1/restore.env", "MEMBERS").match(/m\d/g)).toEqual(["m1", "m3", "m4"]);
    expect(() => init({ forget: "m9" })).toThrow("no machine m9");
  });

  it("keeps the files of a machine that has taken a forgotten one's name, if the call is repeated", () => {
    init({ member: THREE });
    const flags = { forget: "m2", member: ["m2=10.0.0.9"] };
    init(flags);
    const before = files();
    init(flags);
    expect([files(), warnings]).toEqual([before, [expect.stringContaining("backups stay")]]);
    expect(setting("m2/member.env", "ETCD_JOIN")).not.toContain("10.0.0.9");
  });

  it("accepts a directory whose name only begins like one that the units hide", () => {
    init({ member: THREE, backupTarget: "/homes/backups" });
    expect(setting("m1/backup-agent.env", "QUORATE_TARGET")).toBe("/homes/backups");
  });

  it("names an application whose NATS secret it has made anew", () => {
    init({ member: THREE, backupTarget: "/mnt/backups" });
    rmSync(join(out, "admin/broker/credentials/client-app.nkey"));
    init();
    expect(warnings).toEqual([expect.stringContaining("app has a new NATS secret")]);
  });

  it("gives a revoked application no new certificate", () => {
    init({ member: THREE });
    new CertificateDirectory(join(out, "admin/certs")).revoke("app");
    expect(init()).not.toContain("applications");
    expect(files()["machines/m1/credentials/applications.txt"]).toContain("removed client-app.nkey");
    const revoked = files()["applications/app/nats.nkey"];
    init({ clients: "app" });
    expect(files()["applications/app/nats.nkey"]).not.toBe(revoked);
  });

  it("lets the only initial member begin a cluster only while it is alone", () => {
    const startSettings = () =>
      ["ETCD_INITIAL_CLUSTER", "ETCD_JOIN"].map((name) => setting("m1/member.env", name));
    init({ member: ["m1=10.0.0.1"] });
    expect(startSettings()).toEqual(["m1=https://10.0.0.1:2380", ""]);
    const output = init({ member: ["m2=10.0.0.2", "m3=10.0.0.3"] });
    expect(startSettings()).toEqual(["", "https://10.0.0.2:2380,https://10.0.0.3:2380"]);
    expect(output).toMatch(/m1 needs its new files too.*If the cluster has never run/);
    expect(init()).not.toContain("never run");
    init({ forget: "m2,m3" });
    expect(startSettings()).toEqual(["m1=https://10.0.0.1:2380", ""]);
  });

  it.each(["admin/certs/authorities", "admin/backup.key", "admin/broker", "admin/cluster.json"])(
    "makes no new secret if %s was moved away",
    (name) => {
      init({ member: THREE });
      renameSync(join(out, name), join(root, "safe"));
      const before = files();
      expect(() => init({ member: ["m4=10.0.0.4"] })).toThrow(name);
      expect(files()).toEqual(before);
    },
  );

  it("takes a directory with only admin/ for a cluster that runs", () => {
    init({ member: THREE, clients: "billing" });
    const keepOnlyAdmin = () => {
      for (const name of ["machines", "applications"]) rmSync(join(out, name), { recursive: true });
    };
    const before = files();
    keepOnlyAdmin();
    init();
    expect(files()).toEqual(before);
    keepOnlyAdmin();
    rmSync(join(out, "admin/backup.key"));
    expect(() => init()).toThrow("admin/backup.key");
  });

  it.each([0, 32])("hands out no backup key of %i raw bytes", (length) => {
    init({ member: THREE });
    writeFileSync(join(out, "admin/backup.key"), Buffer.alloc(length, 0xff));
    expect(() => init()).toThrow("holds no key");
    expect(files()["machines/m1/backup.key"]).toMatch(/^[0-9a-f]{64}\n$/);
  });

  it("lets the members write to each witness that the cluster may still use", () => {
    for (const name of ["a", "b", "a", "c"]) init({ member: THREE, witness: `file:///mnt/${name}` });
    expect(
      files()
        ["machines/m1/member.conf"]!.match(/(?<=ReadWritePaths="-).*(?=")/g)!
        .sort(),
    ).toEqual(["/mnt/a", "/mnt/b", "/mnt/c"]);
  });

  it("finishes a first run that was interrupted", () => {
    init({ member: THREE });
    for (const name of [
      "machines",
      "applications",
      "admin/env.sh",
      "admin/certs/clients",
      "admin/backup.key",
    ])
      rmSync(join(out, name), { recursive: true });
    init({ member: THREE });
    expect(Object.keys(files())).toEqual(
      expect.arrayContaining(["machines/m3/backup.key", "applications/app/client.key"]),
    );
  });

  it("quotes an address, and lets the unit write to a share", () => {
    const backupTarget = `/mnt/a "b" $HOME 100%`;
    init({ member: THREE, backupTarget, witness: "file:///mnt/my%20share" });
    expect(setting("m1/backup-agent.env", "QUORATE_TARGET")).toBe(backupTarget);
    expect(files()["machines/m1/backup-agent.conf"]).toContain(
      String.raw`ReadWritePaths="-/mnt/a \"b\" $HOME 100%%"`,
    );
    expect(files()["machines/m1/member.conf"]).toContain('ReadWritePaths="-/mnt/my share"');
  });

  it("hands out credentials for S3, and replaces none", async () => {
    const s3Credentials = join(root, "credentials");
    const copy = join(out, "admin/s3-credentials");
    const initWithFile = async () => init({}, await readS3Credentials(s3Credentials, copy));
    init({ member: THREE, backupTarget: "s3://bucket/prod" });
    await expect(initWithFile()).rejects.toThrow("Can't read");
    expect(warnings).toEqual([expect.stringContaining("no credentials for S3")]);
    writeFileSync(
      s3Credentials,
      "[other]\r\nkey=private\r\n[default] ; ours\r\naws_access_key_id=one # old\r\naws_secret_access_key = s\r\nregion=north\r\n",
    );
    await initWithFile();
    expect(warnings).toEqual([]);
    expect(setting("m2/backup-agent.env", "AWS_SHARED_CREDENTIALS_FILE")).toBe(
      "/etc/quorate/prod/s3-credentials",
    );
    for (const line of ["aws_acess_key_id=two", "aws_access_key_id="]) {
      writeFileSync(s3Credentials, `[default]\n${line}\naws_secret_access_key = s\n`);
      await expect(initWithFile()).rejects.toThrow("followed by aws_access_key_id");
    }
    writeFileSync(s3Credentials, "[default]\naws_access_key_id=two\naws_secret_access_key = s\n");
    await expect(initWithFile()).rejects.toThrow("has other credentials");
    expect(files()["machines/m2/s3-credentials"]).toBe(
      "[default]\naws_access_key_id = one\naws_secret_access_key = s\nregion = north\n",
    );
    writeFileSync(copy, "[default]\n# by hand\naws_secret_access_key=s\naws_access_key_id=two\n");
    await initWithFile();
  });

  it("hands out a key file with former keys, and installs it only over a key that it has", () => {
    init({ member: THREE });
    const [installed, key] = [join(root, "installed.key"), join(out, "admin/backup.key")];
    const former = readFileSync(key, "utf8");
    writeFileSync(key, `# since May\r\n${"ab".repeat(32)}\r\n${former}`);
    init();
    const script = files()["machines/m1/install.sh"]!;
    const check = script.slice(script.indexOf("keys_in()"), script.indexOf("\nif { [ -e"));
    const accepts = (text: string): boolean => {
      writeFileSync(installed, text);
      const cwd = join(out, "machines/m1");
      return spawnSync("sh", ["-euc", `${check}\nhas_key_of "$0"`, installed], { cwd }).status === 0;
    };
    expect([former, "AB".repeat(32), `${"cd".repeat(32)}\n${former}`, ""].map(accepts)).toEqual([
      true,
      true,
      false,
      false,
    ]);
  });

  it.each([
    [{ localBackups: true }, "/var/lib/quorate-backups"],
    [{ backupTarget: "/mnt/backups" }, "/mnt/backups"],
  ])("keeps the choice %j, and gives the members the target of the agents", (flags, target) => {
    init({ member: THREE, ...flags });
    init();
    expect(setting("m1/backup-agent.env", "QUORATE_TARGET")).toBe(target);
    expect(setting("m1/member.env", "ETCD_BACKUP_TARGET")).toBe(target);
    expect(files()["machines/m1/install.sh"]).not.toContain("quorate-backups");
  });

  it("gives the member the agent's own settings for S3, with a prefix", () => {
    init({ member: THREE });
    const script = files()["machines/m1/install.sh"]!.replaceAll(/\/etc\/quorate(\/[\w-]+(?=\/))?/g, root);
    const line = script.split("\n").find((one) => one.includes("BACKUP_"))!;
    // The operator may have no such file.
    execFileSync("sh", ["-euc", line]);
    const own = 'QUORATE_CONTINUOUS=false\nHTTPS_PROXY="http://proxy"\n# AWS_REGION=a\nAWS_CA_BUNDLE=/ca.crt';
    writeFileSync(join(root, "backup-agent-m1.env"), own);
    execFileSync("sh", ["-euc", line]);
    expect(readFileSync(join(root, "member.env"), "utf8")).toBe(
      'BACKUP_HTTPS_PROXY="http://proxy"\nBACKUP_AWS_CA_BUNDLE=/ca.crt\n',
    );
  });

  it("warns of two machines without a witness, and of backups on the members' disks", () => {
    init({ member: THREE.slice(0, 2) });
    expect(warnings).toEqual([
      expect.stringContaining("2 members"),
      expect.stringContaining("--backup-target"),
    ]);
  });

  it.each<[Partial<InitFlags>, string]>([
    [{ member: [] }, "Name each machine"],
    [{ localBackups: false }, "Say where the backups go"],
    [{ localBackups: true, backupTarget: "/mnt/backups" }, "either"],
    [{ member: ["m1"] }, "NAME=HOST"],
    [{ member: ["m1=10.0.0.1", "m2=10.0.0.1"] }, "has the address of m1"],
    [{ member: ["m1=fd00::1", "m2=FD00:0::1"] }, "has the address of m1"],
    [{ member: ["m1=10.0.0,1"] }, "is no IP address"],
    [{ member: ["m1=0.0.0.0"] }, "can connect to"],
    [{ member: ["m@1=10.0.0.1"] }, "must begin with a letter"],
    [{ clients: "root" }, "is the administrator"],
    [{ clients: "a@b" }, "is not a name"],
    [{ cluster: "../x" }, "../x"],
    [{ witness: "/mnt/share" }, "--witness is invalid"],
    [{ witness: "file:///mnt/100%" }, "names no directory"],
    [{ backupTarget: "file:///mnt/a%2Fb" }, "names no directory"],
    [{ backupTarget: "backups" }, "absolute path"],
    [{ backupTarget: "/home/ann/backups" }, "hide /home"],
    [{ backupTarget: "file:///mnt/../var/tmp/b" }, "/var/tmp of its own"],
    [{ witness: "file:///root/witness" }, "hide /root"],
    [{ witness: "file:///tmp" }, "/tmp of its own"],
    [{ backupTarget: "s3://id:secret@bucket" }, "--s3-credentials"],
    [{ backupTarget: "s3://bucket?endpoint=https://id:secret@host" }, "--s3-credentials"],
    [{ backupTarget: "s3://bucket?endpiont=https://host" }, 'no parameter "endpiont"'],
    [{ backupTarget: "s3://bucket?endpoint=minio:9000" }, "its endpoint is no address"],
    [{ backupTarget: "s3://" }, "names no bucket"],
    [{ witness: "s3://bucket?endpoint=minio:9000" }, "its endpoint is no address"],
  ])("refuses %j, and writes nothing", (flags, why) => {
    expect(() => init({ member: THREE, ...flags })).toThrow(why);
    expect(existsSync(out)).toBe(false);
  });

  it("refuses another name, another address, and a directory with other files", () => {
    init({ member: THREE });
    expect(() => init({ cluster: "other" })).toThrow("belongs to the cluster prod");
    expect(() => init({ member: ["m1=10.0.0.9"] })).toThrow("m1 is at 10.0.0.1 already");
    mkdirSync(join(root, "home/documents"), { recursive: true });
    expect(() => init({ member: THREE, out: join(root, "home") })).toThrow("is not empty");
  });
});
