import { parseDevOptions, type DevFlags } from "./dev-options";

describe("parseDevOptions", () => {
  it("defaults to one gateway at etcd's port", () => {
    const options = parseDevOptions({});
    expect(options.clientUrls).toEqual(["http://127.0.0.1:2379"]);
    expect(options.members).toBeUndefined();
    expect(options.dataDir).toMatch(/^\/.*\.quorate\/dev$/);
  });

  it("gives further gateways the next ports", () => {
    expect(parseDevOptions({ gateways: "3" }).clientUrls.map((url) => new URL(url).port)).toEqual([
      "2379",
      "2380",
      "2381",
    ]);
  });

  it("starts a gateway for each address", () => {
    const { clientUrls } = parseDevOptions({ clientUrls: "http://127.0.0.1:1000, http://localhost:1001/" });
    expect(clientUrls).toEqual(["http://127.0.0.1:1000", "http://localhost:1001"]);
  });

  it("keeps the flags for the members", () => {
    const { nodeFlags } = parseDevOptions({
      quotaBackendBytes: "-1",
      alarmClear: "manual",
      autoCompactionMode: "revision",
      autoCompactionRetention: "1000",
      logKeepEntries: "7",
      ballastBytes: "0",
      corruptCheckTime: "0",
      scrubInterval: "90m",
    });
    expect(nodeFlags).toEqual({
      "quota-backend-bytes": "-1",
      "alarm-clear": "manual",
      "auto-compaction-mode": "revision",
      "auto-compaction-retention": "1000",
      "snapshot-catchup-entries": "7",
      "ballast-bytes": "0",
      "corrupt-check-time": "0",
      "scrub-interval": "90m",
    });
    expect(parseDevOptions({}).nodeFlags).toEqual({
      "auto-compaction-mode": "space",
      "ballast-bytes": "8388608",
    });
  });

  it.each(["0", "1h"])("leaves the retention %s its meaning in etcd if no mode is given", (retention) => {
    expect(parseDevOptions({ autoCompactionRetention: retention }).nodeFlags).toEqual({
      "auto-compaction-retention": retention,
      "ballast-bytes": "8388608",
    });
  });

  it("compacts nothing if alarms are cleared by hand", () => {
    expect(parseDevOptions({ alarmClear: "manual" }).nodeFlags).not.toHaveProperty("auto-compaction-mode");
  });

  it("resolves relative paths for backups, but not URLs", () => {
    const targetOf = (backupTarget: string): unknown => parseDevOptions({ backupTarget }).backups?.target;
    expect(targetOf("/var/backups")).toBe("/var/backups");
    expect(targetOf("backups")).toBe(`${process.cwd()}/backups`);
    expect(targetOf("s3://bucket/prefix?region=r")).toBe("s3://bucket/prefix?region=r");
    expect(parseDevOptions({}).backups).toBeUndefined();
  });

  it.each<[DevFlags, RegExp]>([
    [{ backupSchedule: "* * * * *" }, /--backup-schedule needs --backup-target/],
    [{ members: "0" }, /--members "0" is not a whole number from 1 to 7/],
    [{ members: "3.5" }, /--members/],
    [{ gateways: "many" }, /--gateways/],
    [{ logKeepEntries: "0" }, /--log-keep-entries/],
    [{ clientUrls: "127.0.0.1:2379" }, /is not like http:\/\/127.0.0.1:2379/],
    [{ clientUrls: "https://127.0.0.1:2379" }, /is not like/],
    [{ clientUrls: "http://127.0.0.1:1,http://127.0.0.1:1" }, /twice/],
    [{ clientUrls: "http://127.0.0.1:1", gateways: "2" }, /as many --client-urls/],
    [{ eventPrefixes: "jobs/,config" }, /--event-prefixes "config" is not a prefix/],
    [{ eventPrefixes: "jobs/", eventSubjects: "off" }, /--event-subjects is off/],
    [{ eventSubjects: "maybe" }, /--event-subjects is on or off, not "maybe"/],
    [{ natsUrl: "localhost" }, /is not like nats:/],
    [{ natsUrl: "nats://localhost:4222", brokerPort: "4333" }, /--broker-port is for a new broker/],
    [{ brokerPort: "70000" }, /--broker-port/],
    [{ cluster: "a.b" }, /is not a valid name/],
    [{ quotaBackendBytes: "2GB" }, /--quota-backend-bytes: given "2GB", needs a whole number/],
    [{ ballastBytes: "-1" }, /--ballast-bytes: given "-1", needs a whole number/],
    [{ alarmClear: "never" }, /--alarm-clear: given "never", needs .*auto.*manual/],
    [{ autoCompactionMode: "never" }, /given "never", needs .*periodic.*revision.*space/],
    [{ autoCompactionRetention: "500ms" }, /--auto-compaction-retention needs .* 1s at least/],
    [{ autoCompactionRetention: "soon" }, /needs a time such as 10m/],
    [{ autoCompactionMode: "revision", autoCompactionRetention: "10m" }, /needs a number of revisions/],
  ])("refuses %p", (flags, text) => {
    expect(() => parseDevOptions(flags)).toThrow(text);
  });
});
