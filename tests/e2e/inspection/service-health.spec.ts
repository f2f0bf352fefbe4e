import { spawn, type ChildProcess } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { findNatsServer } from "@quorate/programs";

import { killAndWait, run } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { NatsOperator } from "../../harness/nats-operator";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { TestAuthority, writePair } from "../../harness/test-authority";

jest.setTimeout(180_000);

const WAIT = { withinMs: 60_000, everyMs: 1000 };
const HOUR_MS = 3_600_000;
const SERVICES = {
  n1: "raft-node",
  g1: "kv-gateway",
  g2: "kv-gateway",
  f1: "watch-fanout",
  a1: "backup-agent",
  n2: "raft-node",
} as const;
type Name = keyof typeof SERVICES;
const OWNERS = { n1: "n1", g1: "gateway g1", f1: "fan-out f1", a1: "backup agent a1" };
const FIRST = Object.keys(OWNERS) as (keyof typeof OWNERS)[];

// Method: the four services on a broker in operator mode with mTLS. The tests build on each other.
describe("doctor and the metrics of separate services", () => {
  const owned = new AsyncDisposableStack();
  const operator = new NatsOperator();
  const authority = new TestAuthority("brokers");
  const { key } = operator.user("quorate");
  const children = new Map<string, ChildProcess>();
  const failures: string[] = [];
  let directory: string;
  let ports: number[];

  const file = (name: string): string => join(directory, name);
  const urlOf = (name: Name): string => `http://127.0.0.1:${ports[1 + Object.keys(SERVICES).indexOf(name)]}`;
  const launch = (name: string, program: string, words: readonly string[]): void => {
    const child = spawn(program, words, { stdio: ["ignore", "pipe", "pipe"] });
    let log = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (log += String(text)));
    child.on("close", (code) => code && failures.push(`${name}: ${log}`));
    children.set(name, child);
    owned.defer(() => killAndWait(child));
  };
  const brokerFlags = (): string[] => [
    ...["--nats-url", `tls://127.0.0.1:${ports[0]}`, "--broker-credentials", file("creds")],
    ...["--broker-cert-file", file("cert"), "--broker-key-file", file("key")],
    ...["--broker-trusted-ca-file", file("ca")],
  ];
  const start = (name: Name, more: readonly string[] = []): void => {
    const own = {
      "raft-node": ["--data-dir", file(name), "--auto-heal", "--ballast-bytes", "0"],
      "kv-gateway": [],
      "watch-fanout": [],
      "backup-agent": ["--target", file("backups")],
    }[SERVICES[name]];
    launch(name, nodeExecutable, [
      ...[serviceMain(SERVICES[name]), "--name", name, "--cluster", "prod", ...own, ...more],
      ...[name.startsWith("g") ? "--listen-client-urls" : "--listen-metrics-urls", urlOf(name)],
      ...brokerFlags(),
    ]);
  };
  /** @returns The expiry of both credentials, in seconds since 1970. */
  const renew = (hours: number, certificateAgeHours: number): number => {
    const expiresAt = Math.floor((Date.now() + hours * HOUR_MS) / 1000);
    writeFileSync(file("creds"), operator.user("quorate", { key, expiresAt }).creds, { mode: 0o600 });
    const validFrom = Date.now() - certificateAgeHours * HOUR_MS;
    writePair(
      { cert: file("cert"), key: file("key") },
      authority.issue({ validFrom, validUntil: 1000 * expiresAt }),
    );
    return expiresAt;
  };
  const untilDoctor = async (gateway: Name, present: readonly string[], absent?: RegExp): Promise<void> => {
    await eventually("the findings", WAIT, async () => {
      if (failures.length > 0) return true;
      const words = [serviceMain("quorate"), "doctor", "--endpoints", urlOf(gateway), "-w", "json"];
      const { stdout, stderr } = await run(nodeExecutable, words, { timeoutMs: 60_000 });
      if (stdout === "") throw new Error(stderr);
      const { findings } = JSON.parse(stdout) as { findings: Record<"subject" | "state" | "text", string>[] };
      const lines = findings.map(({ subject, state, text }) => `${subject} ${state} ${text}`).join("\n");
      for (const line of present) expect(lines).toContain(line);
      if (absent) expect(lines).not.toMatch(absent);
      return true;
    });
    expect(failures).toEqual([]);
  };

  beforeAll(async () => {
    directory = owned.use(await temporaryDirectory("service-health")).path;
    ports = [...(await freePorts(7))];
    renew(3, 24);
    writeFileSync(file("ca"), authority.pair.cert);
    const tls = `tls { cert_file: "${file("cert")}", key_file: "${file("key")}", ca_file: "${file("ca")}", verify: true }`;
    writeFileSync(
      file("nats.conf"),
      `listen: "127.0.0.1:${ports[0]}"\nmax_payload: 8MB\n${tls}\n${operator.configuration()}`,
    );
    launch("broker", findNatsServer()!, ["-c", file("nats.conf")]);
    for (const name of FIRST) start(name);
  });
  afterAll(() => owned.disposeAsync());

  it("tell each expiry, and warn only of an overdue renewal", () =>
    untilDoctor(
      "g1",
      FIRST.flatMap((name) => [
        `credentials ok ${OWNERS[name]}: the user JWT of --broker-credentials expires in 3 hours`,
        `${OWNERS[name]} warning the certificate of --broker-cert-file expires in 3 hours`,
      ]),
    ));

  it("follow renewed files", async () => {
    const expiresAt = renew(9, 1);
    const lines = FIRST.map(
      (name) => `${OWNERS[name]}: the user JWT of --broker-credentials expires in 9 hours`,
    );
    await untilDoctor("g1", lines, /warning .*--broker-cert-file/);
    for (const name of FIRST) {
      const text = await (await fetch(`${urlOf(name)}/metrics`)).text();
      expect(text.match(/(?<=^quorate_credential_expiry_timestamp_seconds).*/gm)).toEqual([
        `{source="--broker-credentials"} ${expiresAt}`,
        `{source="--broker-cert-file"} ${expiresAt}`,
      ]);
    }
  });

  const stateless = FIRST.slice(1);

  it("report killed services, through a gateway that has never seen them", async () => {
    for (const name of stateless) await killAndWait(children.get(name)!);
    start("g2");
    const lines = stateless.map((name) => `${OWNERS[name]} warning it is down`);
    await untilDoctor("g2", [...lines, "no other agent makes backups", "watches error"], /backups ok/);
  });

  it("report no service that was restarted", async () => {
    for (const name of stateless) start(name);
    await untilDoctor("g2", ["running: g1, g2", "running: f1", "running: a1"], /it is down/);
  });

  it("warn of NATS's default pings, which only a connection to the broker shows", async () => {
    await untilDoctor("g2", ["broker pings warning not checked at any broker"]);
    const words = [serviceMain("quorate"), "doctor", "--cluster", "prod", ...brokerFlags(), "-w", "json"];
    const { stdout } = await run(nodeExecutable, words, { timeoutMs: 60_000 });
    expect(stdout).toMatch(/"broker pings","state":"warning","text":"the ping interval of \w+ is above 5 s/);
  });

  it("report no service that was stopped on purpose", async () => {
    for (const name of stateless) await killAndWait(children.get(name)!, "SIGTERM");
    await untilDoctor("g2", ["running: g2"], /it is down|running: [fa]1/);
  });

  it("report a killed raft-node through its own gateway", async () => {
    start("n2", ["--join", "--spare"]);
    await untilDoctor("g2", ["n2 ok follows as a spare"]);
    start("g1", ["--home-member", "n2"]);
    await untilDoctor("g1", ["running: g1, g2"]);
    await killAndWait(children.get("n2")!);
    await untilDoctor("g1", ["n1 ok leads", "n2 warning"]);
    const words = [serviceMain("quorate"), "status", "--endpoints", urlOf("g1")];
    const { stderr } = await run(nodeExecutable, words, { timeoutMs: 60_000 });
    expect(stderr).toContain("The gateway runs, but gets no answer from n2.");
    await killAndWait(children.get("n1")!);
    const withoutNodes = await run(nodeExecutable, words, { timeoutMs: 60_000 });
    expect(withoutNodes.stderr).toContain(`A gateway runs at ${urlOf("g1")}, but no member answers it.`);
  });
});
