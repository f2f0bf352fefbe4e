import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { InformationRequest } from "@quorate/options";
import { ETCD_FLAGS, type EtcdFlag } from "./etcd-flag-table";
import { parseMemberOptions, type ParsedMemberOptions } from "./member-options";
import {
  fanoutOptionsOf,
  gatewayOptionsOf,
  memberSettingsOf,
  nodeOptionsOf,
} from "../settings/service-options";

function optionsOf(parse: typeof parseMemberOptions): InformationRequest["options"] {
  try {
    parse(["--help"], {});
  } catch (error) {
    if (error instanceof InformationRequest) return error.options;
    throw error;
  }
  throw new Error("--help was not answered");
}

const HTTPS = ["--listen-peer-urls=https://127.0.0.1:1", "--peer-cert-file=c", "--peer-key-file=k"];

const TLS_FILE = `
listen-client-urls: https://127.0.0.1:1
listen-peer-urls: https://127.0.0.1:2
client-transport-security: { cert-file: c, key-file: k, trusted-ca-file: ca, ca-file: ./ca }
peer-transport-security:
  { cert-file: c, key-file: k, trusted-ca-file: ca, ca-file: ca, peer-client-cert-auth: true, peer-key-file: k }
`;

describe("parseMemberOptions", () => {
  let directory: string;

  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), "quorate-options-"))));
  afterEach(() => rmSync(directory, { recursive: true }));

  function parsedFile(
    yaml: string | Uint8Array,
    env: Record<string, string> = {},
    ...argv: string[]
  ): ParsedMemberOptions {
    const path = join(directory, "etcd.yaml");
    writeFileSync(path, yaml);
    return parseMemberOptions([...argv, "--config-file", path], env);
  }

  it.each([
    ["a byte order mark and CRLF", Buffer.from("\ufeffname: é\r\nmax-learners: 3\r\n")],
    ["CR", Buffer.from("# a member\rname: é\rmax-learners: 3\r")],
    ["UTF-16", Buffer.from("\ufeffname: é\r\nmax-learners: 3", "utf16le")],
    ["big-endian UTF-16 without a mark", Buffer.from("name: é\nmax-learners: 3", "utf16le").swap16()],
  ])("reads a file with %s", (_, bytes) => {
    expect(parsedFile(bytes).options).toMatchObject({ name: "é", maxLearners: 3 });
  });

  it("names a file of another kind", () => {
    expect(() => parsedFile(Buffer.of(0x1f, 0x8b, 8))).toThrow("is a gzip archive");
  });

  it("ignores variables that begin with ETCD_ and are no flag, with a warning", () => {
    const { options, warnings } = parseMemberOptions([], {
      ETCD_PORT: "tcp://10.0.0.1:2379",
      ETCD_SERVICE_HOST: "10.0.0.1",
      ETCD_NAME: "a",
      ETCD_DATA_DIR: "",
    });
    expect(options.name).toBe("a");
    expect(warnings).toEqual([expect.stringContaining("ETCD_PORT, ETCD_SERVICE_HOST")]);
  });

  it("has an option for every flag of etcd that works here", () => {
    const options = new Set(optionsOf(parseMemberOptions).map(({ flag }) => flag));
    const missing = Object.values(ETCD_FLAGS)
      .flatMap((group): [string, EtcdFlag][] => Object.entries(group))
      .flatMap(([name, { effect }]) => (effect.kind === "works" ? [effect.as ?? name] : []))
      .filter((name) => !options.has(name));
    expect(missing).toEqual([]);
  });

  it("prefers a flag to a variable of Quorate, and that to one of etcd", () => {
    const env = { QUORATE_NAME: "own", ETCD_NAME: "etcd", ETCD_MAX_LEARNERS: "3" };
    expect(parseMemberOptions([], env).options).toMatchObject({ name: "own", maxLearners: 3 });
    expect(parseMemberOptions(["--name=flag", "--name=last"], env).options.name).toBe("last");
  });

  it.each(["--config-file flag", "ETCD_CONFIG_FILE"])(
    "names what the configuration file overrides: %s",
    (how) => {
      const path = join(directory, "etcd.yaml");
      writeFileSync(path, "name: a");
      const env = { ETCD_NAME: "b", ETCD_PORT: "tcp://a", QUORATE_LOG_LEVEL: "warn", QUORATE_CLUSTER: "c" };
      const isFlag = how.startsWith("--");
      const { options, warnings } = parseMemberOptions(
        ["--data-dir=/d", ...(isFlag ? ["--config-file", path] : [])],
        isFlag ? env : { ...env, ETCD_CONFIG_FILE: path },
      );
      expect(options).toMatchObject({ name: "a", logLevel: "info", dataDir: undefined });
      expect(warnings).toEqual([expect.stringMatching(/effect: --data-dir, ETCD_NAME, QUORATE_LOG_LEVEL$/)]);
    },
  );

  it.each([
    ["an alias", "x: &three 3\nmax-learners: *three", 3],
    ["a merge key", "x: &x { max-learners: 3 }\n<<: *x", 3],
    ["a setting below a merge key", "<<: { max-learners: 3 }\nmax-learners: 4", 4],
    ["a setting above a merge key", "max-learners: 4\n<<: { max-learners: 3 }", 3],
    ["several merged groups", "<<: [{ max-learners: 3 }, { max-learners: 4 }]", 3],
    ["a merge in a merge", "x: &x { max-learners: 3 }\ny: &y { <<: *x }\n<<: *y", 3],
    ["a name in capitals", "Max-Learners: 3", 3],
    ["a final ---", "---\nmax-learners: 3\n---\n", 3],
    ["a second document", "max-learners: 3\n---\nmax-learners: 4", 3],
  ])("reads %s as etcd does", (_, yaml, maxLearners) => {
    expect(parsedFile(yaml).options).toMatchObject({ maxLearners });
  });

  it.each(["01", "1.10", "1e3", "0x1f", "True"])("keeps the name %s as it is written", (name) => {
    expect(parsedFile(`name: ${name}`).options.name).toBe(name);
  });

  it("takes the settings for security from behind a merge key", () => {
    const yaml =
      "x: &tls { client-cert-allowed: 1, allowed-cn: app }\nclient-transport-security: { <<: *tls }";
    expect(() => parsedFile(yaml)).toThrow(
      "client-transport-security.client-cert-allowed: would have no effect",
    );
  });

  it.each([
    ["client-transport-security: { allowed-cn: [app] }", "client-transport-security.allowed-cn"],
    ["peer-transport-security: { client-cert-auht: true }", "peer-transport-security.client-cert-auht"],
    ["name: a\n---\nclient-transport-security: { client-cert-auth: true }", "behind a line with ---"],
    [
      "client-transport-security: { allowed-cn: a }\nClient-Transport-Security: { auto-tls: false }",
      "allowed-cn",
    ],
    ["name: a\n---\ntrusted-ca-file: ca", "behind a line with ---"],
    ["client-transport-security: { ca-file: ca }", "client-transport-security.ca-file"],
    [`${TLS_FILE}ca-file: other`, "ca-file: would have no effect"],
    ["peer-transport-security: { peer-client-cert-auth: true }", "peer-client-cert-auth: would"],
    ["client_transport_security: { client-cert-auth: true }", "client_transport_security.client-cert-auth"],
    ["client-transport-security: { <<: *missing }", "&missing"],
    ["client-transport-security: &self { <<: *self }", "nested"],
  ])("doesn't start without a setting for security: %j", (yaml, text) => {
    expect(() => parsedFile(yaml)).toThrow(text);
  });

  it("only warns of a setting for security that asks for nothing", () => {
    const group = '{ allowed-cn: [], ca-file: "", other: false, skip-client-san-verification: true }';
    expect(parsedFile(`client-transport-security: ${group}`).warnings).toEqual([
      expect.stringMatching(/allowed-cn, .*ca-file, .*other, .*verification$/),
    ]);
  });

  it("starts with ignored settings for security that are in force anyway", () => {
    const env = { ETCD_CLIENT_CERT_AUTH: "true", ETCD_PEER_CA_FILE: "ca", ETCD_AUTH_TOKEN: "simple" };
    const flags = [
      "--cert-file=c",
      "--auto-tls=false",
      "--peer-client-cert-auth",
      "--tls-min-version=TLS1.2",
    ];
    expect(parsedFile(TLS_FILE, env, ...flags, "--listen-client-urls=https://a:1").options).toMatchObject({
      trustedCaFile: "ca",
      peerTrustedCaFile: "ca",
    });
  });

  it.each([
    "--client-cert-auth",
    "--cert-file=c",
    "--client-crl-file=crl",
    "--peer-cert-allowed-cn=m",
    "--tls-min-version=TLS1.3",
    "--auth-token=jwt,sign-method=HS256",
    "--nats-clients=secrets",
    "--listen-nats-url=off",
    "--audit-log=audit",
    "--listen-client-urls=https://a:1",
  ])("doesn't start if the configuration file overrides %s", (flag) => {
    const [name = "", value = "true"] = flag.split(/=(.*)/);
    const variable = `ETCD_${name.slice(2).toUpperCase().replaceAll("-", "_")}`;
    expect(() => parsedFile("name: a", {}, flag)).toThrow(`${name}: would have no effect`);
    expect(() => parsedFile("name: a", { [variable]: value })).toThrow(`${variable}: would have no effect`);
  });

  it("doesn't start with a CA in a variable of etcd 3.3 alone", () => {
    expect(() => parseMemberOptions([], { ETCD_CA_FILE: "ca" })).toThrow(
      "ETCD_CA_FILE: would have no effect",
    );
  });

  it("takes 0 for the default where etcd does", () => {
    const { options } = parsedFile("bcrypt-cost: 0\nauth-token-ttl: 0\nself-signed-cert-validity: 0");
    expect(options).toMatchObject({ bcryptCost: 10, tokenTtlMs: 300_000, selfSignedCertValidity: 1 });
  });

  it("reads every type of value in a configuration file", () => {
    const { options, warnings } = parsedFile(`
      name: 'a'
      data-dir:
      initial-cluster-token: ""
      strict-reconfig-check: off
      listen-client-urls: http://127.0.0.1:1,http://127.0.0.1:2
      advertise-client-urls: ["http://127.0.0.1:1"]
      grpc-keepalive-min-time: 1000000000
      grpc-keepalive-timeout: 3s
      auto-compaction-retention: 1
      max-request-bytes: 0x100000
      log-outputs: [stderr]
      client-transport-security:
        client-cert-auth: "false"
        cert-file: c
        key-file: k
      peer-transport-security:
      socket-options: { reuse-port: true }
      nonsense: 5`);
    expect(options).toMatchObject({
      name: "a",
      initialClusterToken: "",
      strictReconfigCheck: false,
      listenClientUrls: ["http://127.0.0.1:1", "http://127.0.0.1:2"],
      advertiseClientUrls: ["http://127.0.0.1:1"],
      grpcKeepaliveMinTimeMs: 1000,
      grpcKeepaliveTimeoutMs: 3000,
      autoCompactionRetention: "1",
      maxRequestBytes: 1024 * 1024,
      logOutputs: ["stderr"],
      clientCertAuth: false,
      certFile: "c",
    });
    expect(warnings).toEqual([
      expect.stringContaining("unknown settings without an effect: nonsense"),
      expect.stringContaining("socket-options.reuse-port has no effect"),
    ]);
  });

  it("starts with all settings of etcd's sample file, at the values that they have there", () => {
    const security =
      "{ cert-file: , key-file: , client-cert-auth: false, trusted-ca-file: , auto-tls: false }";
    const { options, warnings } = parsedFile(`
      name: 'default'
      data-dir:
      wal-dir:
      snapshot-count: 10000
      heartbeat-interval: 100
      election-timeout: 1000
      quota-backend-bytes: 0
      listen-peer-urls: http://localhost:2380
      listen-client-urls: http://localhost:2379
      max-snapshots: 5
      max-wals: 5
      cors:
      initial-advertise-peer-urls: http://localhost:2380
      advertise-client-urls: http://localhost:2379
      discovery:
      discovery-fallback: 'proxy'
      discovery-proxy:
      discovery-srv:
      initial-cluster:
      initial-cluster-token: 'etcd-cluster'
      initial-cluster-state: 'new'
      strict-reconfig-check: false
      enable-pprof: true
      proxy: 'off'
      proxy-failure-wait: 5000
      proxy-refresh-interval: 30000
      proxy-dial-timeout: 1000
      proxy-write-timeout: 5000
      proxy-read-timeout: 0
      client-transport-security: ${security}
      peer-transport-security: ${security}
      self-signed-cert-validity: 1
      log-level: debug
      logger: zap
      log-outputs: [stderr]
      force-new-cluster: false
      auto-compaction-mode: periodic
      auto-compaction-retention: "1"
      cipher-suites: [TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384]
      tls-min-version: 'TLS1.2'
      tls-max-version: 'TLS1.3'`);
    expect(options).toMatchObject({ strictReconfigCheck: false, logLevel: "debug", logOutputs: ["stderr"] });
    expect(warnings.filter((warning) => !warning.includes("has no effect:"))).toEqual([]);
  });

  it.each([
    ["- a", "needs names of flags"],
    ["name: {a: 1}", "name needs a single value"],
    ["client-transport-security: 5", "needs names and their values"],
    ["a: [", "cannot be read"],
    ["max-wals: many", 'max-wals: given "many", needs a whole number'],
  ])("refuses the configuration file %j", (yaml, problem) => {
    expect(() => parsedFile(yaml)).toThrow(problem);
  });

  it("checks the initial members until the member has data", () => {
    const dataDir = join(directory, "d");
    const argv = ["--name=a", `--data-dir=${dataDir}`, "--initial-cluster=b=http://b:1"];
    expect(() => parseMemberOptions(argv, {})).toThrow("--initial-cluster does not name a");
    mkdirSync(join(dataDir, "member", "snap"), { recursive: true });
    expect(parseMemberOptions(argv, {}).options.name).toBe("a");
  });

  it("takes the peer URLs of --initial-cluster if another URL names the same port", () => {
    const argv = ["--name=a", "--initial-cluster=a=http://10.0.0.1:2380", "--initial-advertise-peer-urls"];
    const { options } = parseMemberOptions([...argv, "http://a.example.com:2380"], {});
    expect(options.initialAdvertisePeerUrls).toEqual(["http://10.0.0.1:2380"]);
    expect(() => parseMemberOptions([...argv, "http://a.example.com:2381"], {})).toThrow(
      "--initial-cluster has",
    );
  });

  it.each([
    [["--listen-peer-urls=https://a:1"], "--peer-auto-tls"],
    [["--listen-client-urls=http://a:1", "--listen-client-http-urls=http://a:1"], "http://a:1 can't be in"],
    [["--client-cert-auth", "false"], 'given "false", is no flag'],
    [["--unknown-switch", "--name", "a"], "unknown option '--unknown-switch'"],
    [["--peer-cert-file=c"], "--peer-cert-file and --peer-key-file need each other"],
    [
      [...HTTPS, "--peer-client-key-file=c"],
      "--peer-client-cert-file and --peer-client-key-file need each other",
    ],
    [["--log-outputs=stderr,/nowhere/logs/etcd.log"], "/nowhere/logs/etcd.log can't be written"],
    [[...HTTPS, "--peer-cert-allowed-cn=a", "--peer-cert-allowed-hostname=b"], "exclude each other"],
    [["--client-cert-auth"], "--client-cert-auth would have no effect: no client URL has TLS"],
    [["--peer-trusted-ca-file=ca"], "--peer-trusted-ca-file would have no effect: no peer URL has TLS"],
    [
      ["--cert-file=c", "--key-file=k", "--trusted-ca-file=ca", "--listen-metrics-urls=https://a:1"],
      "--trusted-ca-file would have no effect: no client URL has TLS",
    ],
    [
      [
        ...[
          "--peer-cert-file=c",
          "--peer-key-file=k",
          "--peer-trusted-ca-file=ca",
          "--listen-peer-urls=http://a:1",
        ],
        ...["--name=a", "--initial-cluster=a=http://a:1,b=https://b:1"],
      ],
      "--peer-trusted-ca-file would have no effect: no peer URL has TLS",
    ],
    [[...HTTPS, "--peer-crl-file=crl"], "--peer-crl-file would have no effect: members are not asked"],
    [[...HTTPS, "--peer-cert-allowed-cn=a"], "--peer-cert-allowed-cn would have no effect"],
    [[HTTPS[0]!, "--peer-auto-tls", "--peer-client-cert-auth"], "nobody checks the certificates"],
    [[...HTTPS, "--peer-trusted-ca-file=ca", "--nats-url=nats://a:1"], "Secure the brokers"],
  ])("refuses %j", (argv, problem) => {
    expect(() => parseMemberOptions(argv, {})).toThrow(problem);
  });

  it("needs no CA for an https peer URL, as in etcd", () => {
    const files = ["--peer-cert-file=c", "--peer-key-file=k"];
    const { options, warnings } = parseMemberOptions(
      ["--listen-peer-urls=https://127.0.0.1:1", ...files, "--peer-auto-tls"],
      {},
    );
    expect(options.peerTrustedCaFile).toBeUndefined();
    expect(warnings).toEqual(["--peer-auto-tls has no effect: --peer-cert-file is given"]);
  });
});

describe("the options of a member's services", () => {
  it("keep a name and a token that only etcd allows", () => {
    const { options } = parseMemberOptions(
      ["--name", "node 1/ä", "--initial-cluster-token", "prod.eu 1"],
      {},
    );
    const settings = memberSettingsOf(options);
    const memberId = settings.initialMembers[0]!.id;
    const node = nodeOptionsOf(options, settings);
    expect(node).toMatchObject({ name: "node 1/ä", cluster: options.cluster });
    expect(node.initialCluster).toMatchObject([{ name: "node 1/ä", id: memberId }]);
    for (const { name, cluster } of [
      gatewayOptionsOf(options, settings, memberId),
      fanoutOptionsOf(options, settings),
    ])
      expect([name, cluster]).toEqual(["node 1/ä", options.cluster]);
  });

  it("have times in milliseconds, and etcd's defaults in place of 0", () => {
    const argv = [
      "--grpc-keepalive-min-time=0",
      "--grpc-keepalive-interval=10ms",
      "--grpc-keepalive-timeout=1.5s",
    ];
    const { options } = parseMemberOptions([...argv, "--watch-progress-notify-interval=0s"], {});
    expect(gatewayOptionsOf(options, memberSettingsOf(options), 1n)).toMatchObject({
      grpcKeepaliveMinTimeMs: 300_000,
      grpcKeepaliveIntervalMs: 1000,
      grpcKeepaliveTimeoutMs: 1500,
      watchProgressNotifyMs: 600_000,
    });
  });
});

describe("the exit code for unusable options", () => {
  it.each([
    [64, ["--config-file=/nowhere/etcd.yaml"]],
    [64, ["--log-outputs=/nowhere/etcd.log"]],
    [64, ["--auth-token=jwt,sign-method=HS256,priv-key=/nowhere/key"]],
    [2, [`--config-file=${__filename}`]],
    [2, ["--auth-token=jwt,sign-method=none"]],
    [2, ["--log-outputs=/nowhere/etcd.log", "--spare"]],
  ])("is %i for %j", (exitCode, argv) => {
    expect(() => parseMemberOptions(argv, {})).toThrow(expect.objectContaining({ exitCode }) as Error);
  });
});
