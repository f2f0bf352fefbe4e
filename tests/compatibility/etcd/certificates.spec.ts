import { spawn, type ChildProcess } from "node:child_process";
import dns from "node:dns";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { ProbeServer, probeServerOptions } from "@quorate/http-server";
import { SILENT_LOGGER } from "@quorate/telemetry";

import { checkCertificate } from "../../../services/member/src/check/certificates";
import { whyBrokerCannotRead } from "../../../libs/broker/src/peers/broker-readable";
import { PEER_FLAGS } from "../../../libs/broker/src/peers/peer-tls";
import { killAndWait } from "../../harness/child-process";
import { etcdProgram } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";
import { certificateShownTo, openConnection, type Protocol } from "../../harness/tls-probe";
import { ANY_KEY, OUTGOING, speaksTo, type ClientPaths } from "./certificates/outgoing";
import {
  FILE_FORMS,
  HOST,
  newChain,
  revocations,
  ROOT,
  SETUPS,
  textsOf,
  type FileTexts,
} from "./certificates/setups";
import { whereEtcdIsInstalled } from "./etcd-installed";

type Listeners = Readonly<Record<string, { readonly port: number; readonly protocol: Protocol }>>;

const CLIENTS = Object.keys(OUTGOING) as (keyof typeof OUTGOING)[];
const WAIT = { withinMs: 60_000, everyMs: 100 };

// Goal: certificates that work with etcd work here, and no others. Method: one etcd and one member trust the
// CAs of all rows. Each row's certificate is shown to all listeners as a client's, and to all outgoing
// connections as a server's.
whereEtcdIsInstalled("certificates", () => {
  const regular = textsOf(SETUPS["a root CA"]!);
  let directory: TemporaryDirectory;
  let cluster: MemberCluster;
  let etcd: ChildProcess;
  let pages: ProbeServer;
  let ours: Listeners;
  let listeners: Listeners;
  let filesWritten = 0;

  /**
   * Each call makes new files. The clients of all earlier rows watch theirs, and would all read them again at
   * once.
   */
  function written(name: string, texts: FileTexts): ClientPaths {
    filesWritten += 1;
    const at = (kind: string): string => join(directory.path, `${name}-${filesWritten}.${kind}`);
    for (const kind of ["cert", "key", "ca"] as const) writeFileSync(at(kind), texts[kind], { mode: 0o600 });
    return { cert: at("cert"), key: at("key"), ca: at("ca"), crl: join(directory.path, "crl") };
  }

  function servePages({ cert, key, ca, crl }: ClientPaths): Promise<ProbeServer> {
    const options = probeServerOptions({
      ...{ certFile: cert, keyFile: key, trustedCaFile: ca, clientCrlFile: crl, clientCertAuth: true },
      ...{ clientCertAllowedHostname: [HOST], listenMetricsUrls: ["https://127.0.0.1:0"] },
      tlsMinVersion: "TLS1.2",
      tlsMaxVersion: "TLS1.3",
    });
    return ProbeServer.listen(options, { ready: [], logger: SILENT_LOGGER });
  }

  async function verdicts<Name extends string>(
    names: readonly Name[],
    ask: (name: Name) => boolean | Promise<boolean>,
  ): Promise<Record<string, boolean>> {
    return Object.fromEntries(await Promise.all(names.map(async (name) => [name, await ask(name)] as const)));
  }

  const serves = async (listener: Listeners[string], { cert, key }: FileTexts): Promise<boolean> =>
    (await certificateShownTo({ cert, key, ciphers: ANY_KEY }, listener)) !== undefined;

  async function errorsOfCheck(
    { cert, key, ca, crl }: ClientPaths,
    role: "client" | "server",
  ): Promise<string[]> {
    const files = { cert, key, trustedCa: ca, crl, flags: PEER_FLAGS };
    const names = role === "client" ? { hosts: [], allowedNames: { hostnames: [HOST] } } : { hosts: [HOST] };
    const findings = await checkCertificate({ files, peerRoles: [role], ...names }, Date.now());
    return findings
      .filter(({ state }) => state === "error")
      .map(({ subject, text }) => `${subject}: ${text}`);
  }

  beforeAll(async () => {
    resolveToLoopback();
    directory = await temporaryDirectory("certificates");
    const trusted = new Set(Object.values(SETUPS).flatMap((setup) => setup.trusted));
    const files = written("server", { ...regular, ca: [...trusted].map(({ pem }) => pem).join("") });
    writeFileSync(files.crl, revocations());
    const flags = (side: "" | "peer-"): string[] => [
      ...[`--${side}cert-file=${files.cert}`, `--${side}key-file=${files.key}`],
      ...[`--${side}trusted-ca-file=${files.ca}`, `--${side}client-cert-auth`],
      ...[
        `--${side || "client-"}crl-file=${files.crl}`,
        `--${side || "client-"}cert-allowed-hostname=${HOST}`,
      ],
    ];
    const [judge = 0, judgePeer = 0, metrics = 0] = await freePorts(3);
    const [url, peerUrl] = [`https://127.0.0.1:${judge}`, `http://127.0.0.1:${judgePeer}`];
    etcd = spawn(
      etcdProgram()!,
      [
        ...[
          "--data-dir",
          join(directory.path, "etcd"),
          "--listen-client-urls",
          url,
          "--advertise-client-urls",
          url,
        ],
        ...["--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", peerUrl],
        ...["--initial-cluster", `default=${peerUrl}`, ...flags("")],
      ],
      { stdio: "ignore" },
    );
    cluster = await MemberCluster.plan({
      members: 1,
      isEncrypted: true,
      flags: [...flags(""), ...flags("peer-")],
    });
    const { address, natsUrl, peerUrl: ownPeerUrl } = cluster.planOf("m1");
    cluster.start(
      "m1",
      `--listen-metrics-urls=https://127.0.0.1:${metrics}`,
      `--listen-nats-url=${natsUrl.replace("nats:", "tls:")}`,
    );
    pages = await servePages(files);
    const portOf = (text: string): number => Number(text.split(":").at(-1));
    ours = {
      "client port": { port: portOf(address), protocol: "http" },
      "metrics of a member": { port: metrics, protocol: "http" },
      "metrics of a service": { port: pages.ports[0]!, protocol: "http" },
      "NATS entrance": { port: portOf(natsUrl), protocol: "nats" },
      "peer port": { port: portOf(ownPeerUrl), protocol: "nats-route" },
    };
    listeners = { ...ours, etcd: { port: judge, protocol: "http" } };
    for (const [name, listener] of Object.entries(listeners))
      await eventually(`${name} to serve`, WAIT, () => serves(listener, regular));
  }, 120_000);

  afterAll(async () => {
    jest.restoreAllMocks();
    await Promise.all([killAndWait(etcd), cluster[Symbol.asyncDispose](), pages[Symbol.asyncDispose]()]);
    await directory[Symbol.asyncDispose]();
  });

  describe.each(Object.entries(SETUPS))("%s", (_name, setup) => {
    const { acceptedAs, rule, except = [] } = setup;
    const texts = textsOf(setup);
    const expected = (role: string, places: readonly string[]): Promise<Record<string, boolean>> =>
      verdicts(places, (place) => [role, "both"].includes(acceptedAs) !== except.includes(place));

    it("is judged as a client by all listeners as by etcd", async () => {
      const places = [...Object.keys(listeners), "check"];
      const found = await verdicts(places, async (place) =>
        place === "check"
          ? (await errorsOfCheck(written("own", texts), "client")).length === 0
          : serves(listeners[place]!, texts),
      );
      expect(found).toEqual(await expected("client", places));
    });

    it("is judged as a server by all outgoing connections as by etcd", async () => {
      const files = written("client", { ...regular, ca: texts.ca });
      // Only members have a list for servers. etcd has judged the names above, with the function that it uses
      // for servers.
      const clients = rule === "revocation" ? CLIENTS.slice(0, 1) : CLIENTS;
      const places = [...clients, ...(rule === undefined ? (["etcd"] as const) : []), "check" as const];
      const found = await verdicts(places, async (place) =>
        place === "check"
          ? (await errorsOfCheck(written("own", texts), "server")).length === 0
          : speaksTo(place, files, texts),
      );
      expect(found).toEqual(await expected("server", places));
    });
  });

  it.each(Object.entries(FILE_FORMS))("files with %s are read alike everywhere", async (_name, form) => {
    const { texts, refused, isOnlyOurs = false } = form;
    const files = written("form", texts);
    const errors = await errorsOfCheck(files, "server");
    expect(await speaksTo("etcd", files, regular)).toBe(refused === undefined && !isOnlyOurs);
    if (refused === undefined) {
      expect(errors).toEqual([]);
      for (const client of CLIENTS)
        expect([client, await speaksTo(client, files, regular)]).toEqual([client, true]);
      await using listener = await servePages(files);
      expect(await serves({ port: listener.ports[0]!, protocol: "http" }, regular)).toBe(true);
      expect(whyBrokerCannotRead({ ...files, trustedCa: files.ca }) !== undefined).toBe(isOnlyOurs);
      return;
    }
    const [kind, reason] = refused;
    const message = new RegExp(`Cannot use --\\S*${kind}\\S* ${files[kind]}: .*${reason}`);
    expect(errors).toEqual([
      expect.stringMatching(new RegExp(`^--peer-\\S*${kind}-file: ${message.source}`)),
    ]);
    for (const client of CLIENTS) await expect(speaksTo(client, files, regular)).rejects.toThrow(message);
    await expect(servePages(files)).rejects.toThrow(message);
  });

  it("logs the address of a refused client, and the reason", async () => {
    const refusals = (): string[] =>
      cluster
        .logOf("m1")
        .split("\n")
        .filter((line) => line.includes("rejected connection"));
    const before = refusals().length;
    const expired = textsOf(SETUPS["an expired certificate"]!);
    await eventually("the refusal in the log", WAIT, async () => {
      await serves(ours["client port"]!, expired);
      return refusals()
        .slice(before)
        .some((line) => /127\.0\.0\.1.*has expired/.test(line));
    });
    expect(refusals().filter((line) => !/remoteAddress.{1,4}127\.0\.0\.1/.test(line))).toEqual([]);
  });

  it("ends the open connections of a revoked certificate and of a revoked CA, and no others", async () => {
    const chains = [newChain(), newChain(), newChain()] as const;
    // tests/e2e/tls/revoked-member.spec.ts has the peer port.
    const waiting = Object.values(ours).filter(({ protocol }) => protocol !== "nats-route");
    const [revoked = [], ofRevokedCa = [], valid = []] = await Promise.all(
      chains.map((shown) =>
        Promise.all(waiting.map((listener) => openConnection(textsOf({ shown, trusted: [ROOT] }), listener))),
      ),
    );
    writeFileSync(join(directory.path, "crl"), revocations(chains[0][0], chains[1][1]));
    await eventually("the connections to end", WAIT, () =>
      [...revoked, ...ofRevokedCa].every(({ destroyed }) => destroyed),
    );
    expect(valid.map(({ destroyed }) => destroyed)).toEqual(waiting.map(() => false));
    for (const socket of valid) socket.destroy();
  });
});

/** Lets every name lead to this machine, for Node's sockets and for the `nats` package. */
function resolveToLoopback(): void {
  const { lookup } = dns;
  const responding = (addresses: string[]) => (_name: string, done: (error: null, found: string[]) => void) =>
    done(null, addresses);
  jest.spyOn(dns, "lookup").mockImplementation((_name, ...rest) => lookup("127.0.0.1", ...rest));
  jest.spyOn(dns, "resolve4").mockImplementation(responding(["127.0.0.1"]) as typeof dns.resolve4);
  jest.spyOn(dns, "resolve6").mockImplementation(responding([]) as typeof dns.resolve6);
}
