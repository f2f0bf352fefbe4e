import { X509Certificate } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { selfSignedFiles } from "@quorate/tls";
import { parseMemberOptions } from "../options/member-options";
import { fanoutOptionsOf, gatewayOptionsOf, memberSettingsOf, nodeOptionsOf } from "./service-options";

function servicesOf(argv: string[]) {
  const { options } = parseMemberOptions(argv, {});
  const settings = memberSettingsOf(options);
  return {
    node: nodeOptionsOf(options, settings),
    gateway: gatewayOptionsOf(options, settings, 1n),
    fanout: fanoutOptionsOf(options, settings),
  };
}

describe("the options of the services", () => {
  it("reach the service that they are for", () => {
    const { node, gateway, fanout } = servicesOf([
      ...["--reads-max=7", "--auto-compaction-retention=2", "--quota-backend-bytes=-1", "--scrub-interval=0"],
      ...["--large-answer-bytes-max=2000000", "--spool-directory=/spool", "--streams-max=9"],
      ...["--auth-token-ttl=2", "--broker-wait-ms=5"],
    ]);
    expect(node).toMatchObject({
      readsMax: 7,
      quotaBytes: Infinity,
      scrubIntervalMs: undefined,
      brokerWaitMs: 5,
    });
    expect(node.autoCompaction).toMatchObject({ mode: "periodic" });
    expect(gateway).toMatchObject({
      largeAnswerBytesMax: 2_000_000,
      spoolDirectory: "/spool",
      tokenTtlMs: 2000,
    });
    expect(fanout).toMatchObject({ streamsMax: 9, tokenTtlMs: 2000 });
  });

  it.each([
    [[], undefined],
    [["--auto-compaction-mode=space"], { mode: "space", keptMs: 300_000 }],
    [["--default-auto-compaction-mode=space"], { mode: "space", keptMs: 300_000 }],
    [["--default-auto-compaction-mode=space", "--auto-compaction-retention=0"], undefined],
    [["--default-auto-compaction-mode=space", "--auto-compaction-mode=periodic"], undefined],
    [
      ["--default-auto-compaction-mode=space", "--auto-compaction-retention=1s"],
      { mode: "periodic", periodMs: 1000 },
    ],
  ])("%j give the automatic compaction %j", (flags, expected) => {
    expect(servicesOf(flags).node.autoCompaction).toEqual(expected);
  });

  it("are checked before a member starts anything", () => {
    expect(() => parseMemberOptions(["--auto-compaction-retention=soon"], {})).toThrow("needs a time");
  });
});

describe("the certificate of --auto-tls in a directory of etcd", () => {
  const request = { hosts: ["localhost"] };
  let directory: string, etcds: string, own: string;
  const chosen = (): string | undefined =>
    servicesOf([`--data-dir=${directory}`, "--auto-tls"]).gateway.autoTlsDirectory;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "quorate-auto-tls-"));
    [etcds, own] = [join(directory, "fixtures", "client"), join(directory, "quorate", "fixtures", "client")];
    mkdirSync(join(directory, "member", "snap"), { recursive: true });
    writeFileSync(join(directory, "member", "snap", "db"), "");
  });
  afterEach(() => {
    jest.restoreAllMocks();
    rmSync(directory, { recursive: true });
  });

  it("is the one that etcd made, which clients trust", () => {
    selfSignedFiles(etcds, request);
    expect(chosen()).toBe(etcds);
  });

  it("stays the member's own if it has made one", () => {
    selfSignedFiles(etcds, request);
    selfSignedFiles(own, request);
    expect(chosen()).toBe(own);
  });

  it("is never made among the files of etcd", () => {
    expect(chosen()).toBe(own);
    const { cert } = selfSignedFiles(etcds, request);
    const expiry = new X509Certificate(readFileSync(cert)).validToDate.getTime();
    jest.spyOn(Date, "now").mockReturnValue(expiry + 1);
    expect(chosen()).toBe(own);
  });
});
