import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { eventually } from "../../harness/eventually";
import { IssuedCertificates } from "../../harness/issued-certificates";
import { ManagedProcess } from "../../harness/managed-process";
import { MemberCluster } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { certificateShownTo, type Protocol } from "../../harness/tls-probe";
import { RenewalLoad, type RenewalLoadOptions } from "./renewal-load";

interface Listener {
  readonly port: number;
  readonly protocol: Protocol;
  /** The owner of the certificate there. */
  readonly member: string;
}

interface Scene extends Omit<RenewalLoadOptions, "files"> {
  readonly issued: IssuedCertificates;
  /** Where clients connect. */
  readonly listeners: readonly Listener[];
  /** Where members connect with their own certificates. */
  readonly peerListeners?: readonly Listener[];
  /** Tells programs that don't look for replaced files themselves. */
  readonly reload?: () => void;
}

const READY_MS = 120_000;
const RELOAD_MS = 20_000;
const PUTS = 10;

/** Follows docs/tasks/security.md while clients put and watch: first new certificates, then new CAs. */
async function renewEverything(scene: Scene): Promise<void> {
  const { issued, listeners, peerListeners = [], reload = () => undefined } = scene;
  const first = issued.copyFor("app");
  const firstPeer = peerListeners.map(({ member }) => ({
    cert: readFileSync(issued.memberFile(member, "peer.crt")),
    key: readFileSync(issued.memberFile(member, "peer.key")),
  }))[0];
  /** Whether each listener shows the certificate in its file to this client. */
  const isServed = async (client: string): Promise<boolean> => {
    const { pair } = issued.copyFor(client);
    const shown = await Promise.all([
      ...listeners.map(async (each) => ({
        shown: await certificateShownTo(pair, each),
        file: issued.memberFile(each.member, "server.crt"),
      })),
      ...peerListeners.map(async (each) => ({
        shown: await certificateShownTo(
          {
            cert: readFileSync(issued.memberFile(each.member, "peer.crt")),
            key: readFileSync(issued.memberFile(each.member, "peer.key")),
          },
          each,
        ),
        file: issued.memberFile(each.member, "peer.crt"),
      })),
    ]);
    return shown.every((each) => each.shown === readFileSync(each.file, "utf8"));
  };
  await eventually("all listeners to serve", { withinMs: READY_MS, everyMs: 200 }, () => isServed("app"));
  const load = await RenewalLoad.start({ ...scene, files: first });
  const step = async (
    what: string,
    client: string,
    ...commands: readonly (readonly [string, ...string[]])[]
  ) => {
    for (const [command, ...args] of commands) await issued.certs(command, ...args);
    reload();
    await eventually(what, { withinMs: RELOAD_MS, everyMs: 100 }, () => isServed(client));
    load.files = issued.copyFor("app");
    await load.untilAllWrote(PUTS);
  };
  try {
    await load.untilAllWrote(PUTS);
    await step("the new certificates", "app", ["renew"]);
    await step("the new CA to be trusted", "probe", ["renew-ca"], ["create", "--clients", "probe"]);
    await step("the certificates of the new CA", "app", ["renew"]);
    await step("the new CA alone", "app", ["renew-ca", "--finish"]);
    await eventually("the old CA to be refused", { withinMs: RELOAD_MS, everyMs: 100 }, async () => {
      const shown = await Promise.all([
        ...listeners.map((each) => certificateShownTo(first.pair, each)),
        ...peerListeners.map((each) => certificateShownTo(firstPeer!, each)),
      ]);
      return shown.every((certificate) => certificate === undefined);
    });
    await load.untilAllWrote(PUTS);
    expect(await load.stop()).toEqual({ failed: [], lost: [] });
  } finally {
    await load.stop().finally(() => load.close());
  }
}

describe("certificates, keys and CAs are renewed without a failed request or a lost event", () => {
  // Two brokers listen to each other themselves. The third member does it for its broker, because of a flag
  // that nats-server doesn't know.
  it("by members that are a process each, which also find each other again", async () => {
    await using directory = await temporaryDirectory("renewal");
    const issued = new IssuedCertificates(directory.path);
    await using members = await MemberCluster.plan({ members: 3, isEncrypted: true });
    const { initialMembers, plans } = members;
    await issued.certs(
      "create",
      ...initialMembers.flatMap((name) => ["--member", `${name}=127.0.0.1`]),
      "--clients=app",
    );
    const natsUrlOf = (name: string): string => members.planOf(name).natsUrl.replace("nats:", "tls:");
    const start = (name: string): void =>
      members.start(
        name,
        ...["--listen-nats-url", natsUrlOf(name)],
        ...[
          "--cert-file",
          issued.memberFile(name, "server.crt"),
          "--key-file",
          issued.memberFile(name, "server.key"),
        ],
        ...["--trusted-ca-file", issued.memberFile(name, "ca.crt")],
        ...["--client-crl-file", issued.memberFile(name, "revoked.crl")],
        ...[
          "--peer-cert-file",
          issued.memberFile(name, "peer.crt"),
          "--peer-key-file",
          issued.memberFile(name, "peer.key"),
        ],
        ...["--peer-trusted-ca-file", issued.memberFile(name, "peer-ca.crt")],
        // The brokers of the others listen at their peer URLs themselves.
        name === "m3" ? "--peer-cert-allowed-hostname=127.0.0.1" : "--peer-skip-client-san-verification",
      );
    for (const name of initialMembers) start(name);
    const listenersAt = (protocol: Protocol, url: (name: string) => string): Listener[] =>
      initialMembers.map((member) => ({ member, protocol, port: Number(url(member).split(":").at(-1)) }));
    await renewEverything({
      issued,
      addresses: plans.map(({ address }) => address),
      natsUrl: natsUrlOf("m2"),
      cluster: members.name,
      listeners: [
        ...listenersAt("http", (name) => members.planOf(name).address),
        ...listenersAt("nats", natsUrlOf),
      ],
      peerListeners: listenersAt("nats-route", (name) => members.planOf(name).peerUrl),
    });
    await members.stop("m3");
    start("m3");
    const [, , m3] = listenersAt("http", (name) => members.planOf(name).address);
    await eventually("m3 to find the others again", { withinMs: READY_MS, everyMs: 200 }, () =>
      certificateShownTo(issued.copyFor("app").pair, m3!),
    );
  }, 240_000);

  it("by services apart, with TLS to their broker", async () => {
    await using directory = await temporaryDirectory("renewal-apart");
    const issued = new IssuedCertificates(directory.path);
    await issued.certs(
      "create",
      "--member=broker=127.0.0.1",
      "--member=gateway=127.0.0.1",
      "--clients=app,service",
    );
    const [clientPort = 0, brokerPort = 0] = await freePorts(2);
    const [address, natsUrl] = [`127.0.0.1:${clientPort}`, `tls://127.0.0.1:${brokerPort}`];
    const config = join(directory.path, "broker.conf");
    const files = (["cert_file", "key_file", "ca_file"] as const).map((name, at) => {
      return `${name}: "${issued.memberFile("broker", ["server.crt", "server.key", "ca.crt"][at]!)}"`;
    });
    writeFileSync(
      config,
      `listen: "127.0.0.1:${brokerPort}"\nmax_payload: 8MB\ntls { ${files.join(", ")}, verify: true, timeout: 5 }\n`,
    );
    const { trustedCaFile, certFile, keyFile } = issued.copyFor("service").paths;
    const processes: ManagedProcess[] = [];
    const serve = (name: string, command: readonly string[]): ManagedProcess => {
      const kept = new ManagedProcess({ command, logPath: join(directory.path, `${name}.log`) });
      processes.unshift(kept);
      kept.start();
      return kept;
    };
    const service = (main: string, name: string, ...flags: readonly string[]): ManagedProcess =>
      serve(name, [
        ...[nodeExecutable, serviceMain(main), "--name", name, "--cluster", "c", "--nats-url", natsUrl],
        ...[
          "--broker-trusted-ca-file",
          trustedCaFile,
          "--broker-cert-file",
          certFile,
          "--broker-key-file",
          keyFile,
        ],
        ...flags,
      ]);
    try {
      const broker = serve("broker", ["nats-server", "-c", config]);
      for (const id of ["a1", "a2", "a3"]) {
        const dataDir = join(directory.path, id);
        mkdirSync(dataDir);
        service(
          "raft-node",
          id,
          ...["--member-id", id, "--cluster-id", "c1", "--data-dir", dataDir, "--ballast-bytes", "0"],
          ...["--initial-cluster", "a1=a1,a2=a2,a3=a3", "--initial-cluster-state", "new"],
        );
      }
      service("watch-fanout", "fanout");
      service(
        "kv-gateway",
        "gateway",
        ...["--listen-client-urls", `https://${address}`, "--advertise-client-urls", `https://${address}`],
        ...["--cert-file", issued.memberFile("gateway", "server.crt")],
        ...["--key-file", issued.memberFile("gateway", "server.key")],
        ...["--trusted-ca-file", issued.memberFile("gateway", "ca.crt")],
      );
      await renewEverything({
        issued,
        ...{ addresses: [address], natsUrl, cluster: "c" },
        listeners: [
          { protocol: "http", port: clientPort, member: "gateway" },
          { protocol: "nats", port: brokerPort, member: "broker" },
        ],
        reload: () => void process.kill(broker.pid!, "SIGHUP"),
      });
    } finally {
      for (const kept of processes) await kept.kill();
    }
  }, 240_000);
});
