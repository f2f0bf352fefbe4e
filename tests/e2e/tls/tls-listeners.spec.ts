import { writeFileSync } from "node:fs";
import { X509Certificate } from "node:crypto";
import { join } from "node:path";
import type { ConnectionOptions } from "node:tls";
import { HANDSHAKE_TIMEOUT_MS, issueRevocations, type CertificatePair } from "@quorate/tls";
import { startNatsServer, type NatsServer } from "@quorate/testing";

import { MEMBER_OPTIONS } from "../../../services/member/src/options/member-option-definitions";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";
import { TestAuthority, writePair } from "../../harness/test-authority";
import { certificateShownTo, measureHandshakeTimeout, type Protocol } from "../../harness/tls-probe";

/**
 * Both kinds of settings run at once: TLS 1.2 with a single suite and all rules for certificates, or only TLS
 * 1.3.
 */
type Settings = "rules" | "modern";

interface Listener {
  readonly protocol: Protocol;
  readonly ports: Readonly<Record<Settings, number>>;
  /** What nats-server can't check. Then such clients are accepted. */
  readonly unchecked?: readonly string[];
}

const SUITE = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384";
const OTHER_SUITE = "ECDHE-ECDSA-AES128-GCM-SHA256";
const SUITES_OF_13 = ["TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"];
const ALLOWED = "client.example";
const READY_MS = 120_000;
const RELOAD_MS = 20_000;

// Goal: every listener has every protection. Method: each client below knocks at all listeners at once, so a
// new listener meets all of them, and a new kind of client meets all listeners.
describe("TLS on every listener", () => {
  const authority = new TestAuthority("CA");
  const nextAuthority = new TestAuthority("next CA");
  const valid = authority.issue({ hosts: [ALLOWED] });
  const revoked = authority.issue({ hosts: [ALLOWED] });
  const members: MemberCluster[] = [];
  const brokers: NatsServer[] = [];
  let directory: TemporaryDirectory;
  let listeners: Readonly<Record<string, Listener>>;
  let patience: Promise<readonly number[]>;

  const at = (name: string): string => join(directory.path, name);
  const serverFiles = {
    get cert() {
      return at("cert");
    },
    get key() {
      return at("key");
    },
  };

  beforeAll(async () => {
    directory = await temporaryDirectory("tls");
    writePair(serverFiles, authority.issue());
    writeFileSync(at("ca"), authority.pair.cert);
    writeFileSync(at("crl"), revocations(revoked));
    const [rules, modern, directRules, directModern, brokerRules, brokerModern] = await Promise.all([
      startMember([
        ...[`--cipher-suites=${SUITE}`, "--client-crl-file", at("crl"), "--peer-crl-file", at("crl")],
        ...[`--client-cert-allowed-hostname=${ALLOWED}`, `--peer-cert-allowed-hostname=${ALLOWED}`],
      ]),
      startMember(["--tls-min-version=TLS1.3", `--peer-cert-allowed-hostname=${ALLOWED}`]),
      startBrokerOfMember([`--cipher-suites=${SUITE}`]),
      startBrokerOfMember(["--tls-min-version=TLS1.3"]),
      startBroker([...SUITES_OF_13, SUITE]),
      startBroker(SUITES_OF_13),
    ]);
    const ofMember = (protocol: Protocol, which: keyof typeof rules): Listener => ({
      protocol,
      ports: { rules: rules[which], modern: modern[which] },
    });
    const unchecked = ["with a revoked certificate", "without an allowed name", "on a replaced list"];
    listeners = {
      "--listen-client-urls": ofMember("http", "client"),
      "--listen-client-http-urls": ofMember("http", "http"),
      "--listen-metrics-urls": ofMember("http", "metrics"),
      "--listen-page-urls": ofMember("http", "page"),
      "--listen-nats-url": ofMember("nats", "nats"),
      "--listen-peer-urls": ofMember("nats-route", "peer"),
      // With a CRL or allowed names, the member listens itself, as above.
      "--listen-peer-urls by the broker": {
        protocol: "nats-route",
        ports: { rules: directRules.peer, modern: directModern.peer },
        unchecked,
      },
      "a broker of services apart": {
        protocol: "nats",
        ports: { rules: brokerRules, modern: brokerModern },
        unchecked,
      },
    };
    await eventually("all listeners to serve", { withinMs: READY_MS, everyMs: 200 }, async () =>
      [...(await servedTo(valid, "rules")), ...(await servedTo(valid, "modern"))].every(
        ([, served]) => served,
      ),
    );
    patience = Promise.all(
      Object.values(listeners).map(({ ports, protocol }) =>
        measureHandshakeTimeout(ports.rules, protocol, 2 * HANDSHAKE_TIMEOUT_MS),
      ),
    );
  }, READY_MS + 30_000);

  afterAll(async () => {
    await Promise.all([
      ...members.map((each) => each[Symbol.asyncDispose]()),
      ...brokers.map((each) => each.stop()),
    ]);
    await directory[Symbol.asyncDispose]();
  }, 30_000);

  async function startMember(
    flags: readonly string[],
    otherInitialMembers = "",
  ): Promise<Readonly<Record<"client" | "http" | "metrics" | "page" | "nats" | "peer", number>>> {
    const cluster = await MemberCluster.plan({ members: 1, isEncrypted: true });
    members.push(cluster);
    const [plan] = cluster.plans as [(typeof cluster.plans)[0]];
    const [http = 0, metrics = 0, page = 0] = await freePorts(3);
    cluster.start(
      plan.name,
      ...["--initial-cluster", `${plan.name}=${plan.peerUrl}${otherInitialMembers}`],
      ...["--listen-client-http-urls", `https://127.0.0.1:${http}`],
      ...["--listen-metrics-urls", `https://127.0.0.1:${metrics}`],
      ...["--listen-page-urls", `https://127.0.0.1:${page}`],
      ...["--listen-nats-url", plan.natsUrl.replace("nats:", "tls:")],
      ...["--cert-file", at("cert"), "--key-file", at("key"), "--trusted-ca-file", at("ca")],
      ...["--peer-cert-file", at("cert"), "--peer-key-file", at("key"), "--peer-trusted-ca-file", at("ca")],
      // The certificates of these clients are not for their address.
      "--peer-skip-client-san-verification",
      ...flags,
    );
    const portOf = (url: string): number => Number(url.split(":").at(-1));
    return {
      ...{ http, metrics, page },
      client: portOf(plan.address),
      nats: portOf(plan.natsUrl),
      peer: portOf(plan.peerUrl),
    };
  }

  /** Such a member waits for another initial member. Its broker already listens. */
  function startBrokerOfMember(flags: readonly string[]): ReturnType<typeof startMember> {
    return startMember(flags, ",absent=https://127.0.0.1:1");
  }

  /** As docs/tasks/production.md tells for a broker of your own. */
  async function startBroker(suites: readonly string[]): Promise<number> {
    const files = `cert_file: "${at("cert")}", key_file: "${at("key")}", ca_file: "${at("ca")}", verify: true`;
    const config = `tls { ${files}, cipher_suites: ${JSON.stringify(suites)}, timeout: ${HANDSHAKE_TIMEOUT_MS / 1000} }`;
    const broker = await startNatsServer({ config });
    brokers.push(broker);
    return broker.port;
  }

  function revocations(...certificates: readonly CertificatePair[]): string {
    const serials = certificates.map(({ cert }) => new X509Certificate(cert).serialNumber);
    return issueRevocations({ serials, nextUpdate: Date.now() + 86_400_000 }, authority.pair);
  }

  /** The certificate that each listener shows to this client, or `undefined` where it isn't served. */
  function servedTo(
    client: ConnectionOptions,
    settings: Settings = "rules",
  ): Promise<(readonly [string, string | undefined])[]> {
    return Promise.all(
      Object.entries(listeners).map(
        async ([name, { ports, protocol }]) =>
          [name, await certificateShownTo(client, { port: ports[settings], protocol })] as const,
      ),
    );
  }

  async function whoServes(client: ConnectionOptions, settings?: Settings): Promise<string[]> {
    return (await servedTo(client, settings)).flatMap(([name, served]) =>
      served === undefined ? [] : [name],
    );
  }

  const everyone = (): string[] => Object.keys(listeners);
  const whoCannotCheck = (what: string): string[] =>
    everyone().filter((name) => listeners[name]!.unchecked?.includes(what));

  it("covers every listener of a member", () => {
    const flags = Object.keys(MEMBER_OPTIONS)
      .filter((name) => /^listen.*Urls?$/.test(name))
      .map((name) => `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`);
    expect(everyone()).toEqual(expect.arrayContaining(flags));
  });

  it("serves valid clients", async () => {
    expect(await whoServes({ ...valid, maxVersion: "TLSv1.2" }, "rules")).toEqual(everyone());
    expect(await whoServes(valid, "modern")).toEqual(everyone());
  });

  it("refuses versions below the minimum", async () => {
    expect(await whoServes({ ...valid, maxVersion: "TLSv1.2" }, "modern")).toEqual([]);
  });

  it("refuses other cipher suites", async () => {
    expect(await whoServes({ ...valid, maxVersion: "TLSv1.2", ciphers: OTHER_SUITE })).toEqual([]);
  });

  it.each<[string, ConnectionOptions]>([
    ["without a certificate", {}],
    ["with an expired certificate", authority.issue({ hosts: [ALLOWED], validUntil: Date.now() - 1000 })],
    ["with a certificate of another CA", new TestAuthority("CA").issue({ hosts: [ALLOWED] })],
    ["with a revoked certificate", revoked],
    ["without an allowed name", authority.issue({ hosts: ["other.example"] })],
  ])("refuses clients %s", async (what, client) => {
    expect(await whoServes(client)).toEqual(whoCannotCheck(what));
  });

  it("disconnects clients that don't finish their handshake", async () => {
    const times = await patience;
    expect(times.filter((ms) => ms > 1.5 * HANDSHAKE_TIMEOUT_MS)).toEqual([]);
  });

  it("uses a replaced certificate and key without a restart", async () => {
    const next = authority.issue();
    writePair(serverFiles, next);
    reloadBrokers();
    await eventually("the new certificate everywhere", { withinMs: RELOAD_MS, everyMs: 100 }, async () =>
      (await servedTo(valid)).every(([, served]) => served === next.cert),
    );
  });

  it("uses a replaced CA without a restart", async () => {
    const client = nextAuthority.issue({ hosts: [ALLOWED] });
    expect(await whoServes(client)).toEqual([]);
    writeFileSync(at("ca"), nextAuthority.pair.cert);
    reloadBrokers();
    await eventually(
      "the new CA everywhere",
      { withinMs: RELOAD_MS, everyMs: 100 },
      async () =>
        (await whoServes(client)).length === everyone().length && (await whoServes(valid)).length === 0,
    );
    writeFileSync(at("ca"), authority.pair.cert);
    reloadBrokers();
    await eventually(
      "the old CA again",
      { withinMs: RELOAD_MS, everyMs: 100 },
      async () => (await whoServes(valid)).length === everyone().length,
    );
  });

  it("uses a replaced list of revoked certificates without a restart", async () => {
    writeFileSync(at("crl"), revocations(valid));
    const unchecked = whoCannotCheck("on a replaced list");
    await eventually(
      "the new list everywhere",
      { withinMs: RELOAD_MS, everyMs: 100 },
      async () => (await whoServes(valid)).join() === unchecked.join(),
    );
    expect(await whoServes(revoked)).toEqual(everyone());
  });

  function reloadBrokers(): void {
    for (const broker of brokers) broker.signal("SIGHUP");
  }
});
