// Writes the pages of docs/reference that come from the code: api.md, options.md, etcd-flags.md and
// metrics.md. It reads what tsc compiled, so `npm run docs` builds first. With `--check` it writes nothing,
// and fails if a page is out of date.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { format, resolveConfig } from "prettier";
import { systemClock, systemScheduler, VirtualTime } from "../../libs/base/dist/index.js";
import {
  healthRoute,
  synchronousCheck,
  probeRoutes,
  registerProcessMetrics,
} from "../../libs/http-server/dist/index.js";
import { enforceMemoryLimit } from "../../libs/memory/dist/index.js";
import { InformationRequest } from "../../libs/options/dist/index.js";
import { MetricRegistry } from "../../libs/telemetry/dist/index.js";
import { declaredRpcs, natsSubjectOf, operationNames } from "../../libs/protocol/dist/index.js";
import { AgentMetrics } from "../../services/backup-agent/dist/agent-metrics.js";
import { parseAgentOptions } from "../../services/backup-agent/dist/options.js";
import { LimitCounters } from "../../services/kv-gateway/dist/middleware/limits/limit-counters.js";
import { registerAuditMetrics } from "../../services/kv-gateway/dist/monitoring/audit-metrics.js";
import { CallMeters } from "../../services/kv-gateway/dist/middleware/metrics/call-meters.js";
import { GatewayMetrics } from "../../services/kv-gateway/dist/monitoring/gateway-metrics.js";
import {
  registerCertificateMetrics,
  registerNamedMetrics,
  registerQueueMetrics,
  registerQuotaMetrics,
} from "../../services/kv-gateway/dist/monitoring/inspection-metrics.js";
import { parseGatewayOptions } from "../../services/kv-gateway/dist/options.js";
import { parseMemberOptions } from "../../services/member/dist/options/member-options.js";
import { PeerTraffic } from "../../services/raft-node/dist/meters/peer-traffic.js";
import { waitHistograms } from "../../services/raft-node/dist/meters/request-waits.js";
import { registerNodeMetrics } from "../../services/raft-node/dist/monitoring/node-metrics.js";
import { RoundTripProber } from "../../services/raft-node/dist/monitoring/round-trip-prober.js";
import { ThreadMeters } from "../../services/raft-node/dist/meters/thread-meters.js";
import { parseNodeOptions } from "../../services/raft-node/dist/options.js";
import { parseFanoutOptions } from "../../services/watch-fanout/dist/options.js";
import { clientLibraryPage } from "./client-library-page.mjs";
import { etcdFlagsPage } from "./etcd-flags-page.mjs";
import "./resolve-sources.mjs";

// These load only once the hook above is in place.
const { memberId } = await import("../../tests/dist/services/kv-gateway/testing/routing-harness.js");
const { testGateway } = await import("../../tests/dist/services/kv-gateway/testing/test-gateway.js");

const root = resolve(dirname(fileURLToPath(import.meta.url)), "../..");
const GENERATED = "<!-- Generated from the code by `npm run docs`: edit the descriptions there. -->";

async function main() {
  const pages = {
    "api.md": apiPage(),
    "client-library.md": clientLibraryPage({ generated: GENERATED, table }),
    "options.md": optionsPage(),
    "etcd-flags.md": etcdFlagsPage({ generated: GENERATED, table, cell }),
    "metrics.md": await metricsPage(),
    "../../infra/helm/quorate/options.yaml": chartOptions(),
  };
  for (const [name, text] of Object.entries(pages)) {
    const page = join("docs/reference", name);
    const path = join(root, page);
    const formatted = await format(text, { ...(await resolveConfig(path)), filepath: path });
    if (!process.argv.includes("--check")) {
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, formatted);
    } else if (!existsSync(path) || readFileSync(path, "utf8") !== formatted) {
      console.error(`${page} is out of date. Run: npm run docs`);
      process.exitCode = 1;
    }
  }
}

function apiPage() {
  const rpcs = new Map(declaredRpcs().map((rpc) => [rpc.name, rpc]));
  const serviceOf = (name) => name.split("/")[0];
  const services = new Set(operationNames().map(serviceOf));
  const sections = [...services].map((service) => {
    const rows = operationNames().filter((name) => serviceOf(name) === service);
    return apiSection(service, rows, rpcs);
  });
  return `${GENERATED}

# API

The operations are etcd's, with etcd's messages, except for those of [Inspection](../../proto/api/v1/inspection.proto),
[Quotas](../../proto/api/v1/quotas.proto), [Sites](../../proto/api/v1/sites.proto), [Tokens](../../proto/api/v1/tokens.proto) and
[Witness](../../proto/api/v1/witness.proto).
gRPC and HTTP share the client addresses of a gateway. To call an operation, use:

- **gRPC**: its gRPC name, such as \`etcdserverpb.KV/Range\`.
- **HTTP**: \`POST\` on its path, with the request as JSON. A stream takes one JSON object for each request, and answers one for each
  response. See [etcd clients](../tasks/clients/etcd-clients.md#httpjson).
- **NATS**: a request to \`quorate.CLUSTER.SUBJECT\`. Nothing streams there: \`LeaseKeepAlive\` renews a lease once for each request. See [NATS](../tasks/clients/nats.md).

An empty cell means that the operation is not served that way. These calls exist only over NATS:
\`kv.batch\` ([batch.proto](../../proto/api/v1/batch.proto)), \`watch.create\` ([watch.proto](../../proto/api/v1/watch.proto)),
[\`watch.stream.events\`](../tasks/clients/nats.md#changes-as-messages), and [\`backup.status\` and \`backup.now\`](client-details.md#nats-methods).

${sections.join("\n\n")}
`;
}

function apiSection(service, rows, rpcs) {
  const cells = rows.map((name) => {
    const rpc = rpcs.get(name);
    const subject = natsSubjectOf(name);
    return [operationOf(name), code(name), rpc.httpPaths.map(code).join(", "), code(subject), streamsOf(rpc)];
  });
  const head = ["operation", "gRPC name", "HTTP path", "NATS subject", "streams"];
  return `## ${service.split(".").at(-1)}\n\n${table(head, cells)}`;
}

function operationOf(name) {
  return name.split("/")[1];
}

function streamsOf({ requestStream, responseStream }) {
  return [requestStream && "requests", responseStream && "responses"].filter(Boolean).join(" and ");
}

function code(text) {
  return text === undefined ? "" : `\`${text}\``;
}

function optionsPage() {
  const programs = [
    ["quorate member", "One member as one process, started as etcd is.", parseMemberOptions],
    ["raft-node", "One member's log and state, without a gateway.", parseNodeOptions],
    ["kv-gateway", "The API for clients.", parseGatewayOptions],
    ["watch-fanout", "Delivers changes to watchers.", parseFanoutOptions],
    ["backup-agent", "Makes backups on a schedule.", parseAgentOptions],
  ];
  return `${GENERATED}

# Options

Every option can be given as a flag or as an environment variable. A flag wins over its variable, and an empty variable counts
as unset. A list has commas between its items. An option without a value is a switch: \`--name\`, \`--no-name\` or \`--name=false\`, and \`true\` or
\`false\` in its variable. \`--help\` prints the same texts; for a member, that is \`quorate member run --help\`.

An option has the same name in \`quorate member\` and in each service. A service takes the cluster's name as \`--cluster\`, or as
\`--initial-cluster-token\` like a member. If both flags or both variables are set, \`--cluster\` or \`QUORATE_CLUSTER\` wins.

A program refuses an unknown flag. It warns at its start of each \`QUORATE_*\` variable that sets none of its options, except for those
that the client commands read, and goes on.

\`quorate member\` also takes etcd's flags, \`ETCD_*\` variables and configuration file: see
[etcd's flags](etcd-flags.md). It ignores \`QUORATE_NATS_URL\`, which is for client commands such as
\`quorate get\`: use \`--nats-url\` or \`ETCD_NATS_URL\`. It also ignores \`QUORATE_CLUSTER\`: use \`--cluster\`.

${programs
  .map(([name, purpose, parse]) => `## ${name}\n\n${purpose}\n\n${optionsTable(optionsOf(parse))}`)
  .join("\n\n")}
`;
}

/** The chart gives each service those of a member's settings that it takes. */
function chartOptions() {
  const services = {
    "raft-node": parseNodeOptions,
    "kv-gateway": parseGatewayOptions,
    "watch-fanout": parseFanoutOptions,
    "backup-agent": parseAgentOptions,
  };
  const ofMember = optionsOf(parseMemberOptions).map(({ flag }) => flag);
  const lines = Object.entries(services).flatMap(([name, parse]) => {
    const own = optionsOf(parse).flatMap((option) => [option, ...option.aliases].map(({ flag }) => flag));
    return [`${name}:`, ...ofMember.filter((flag) => own.includes(flag)).map((flag) => `  - ${flag}`)];
  });
  return ["# Generated by `npm run docs`: the options of a member that each service takes.", ...lines].join(
    "\n",
  );
}

function optionsOf(parse) {
  try {
    parse(["--help"], {});
  } catch (error) {
    if (error instanceof InformationRequest) return error.options;
    throw error;
  }
  throw new Error("--help was not answered");
}

function optionsTable(options) {
  const rows = options.map((option) => [
    [option, ...option.aliases].map(({ flag }) => code(`--${flag}`)).join(", "),
    [option, ...option.aliases].map(({ env }) => code(env)).join(", "),
    defaultOf(option),
    option.isSwitch ? "" : cell(valueOf(option)),
    option.unit ?? "",
    cell(option.description),
  ]);
  return table(["flag", "variable", "default", "value", "unit", "meaning"], rows);
}

/** "Some text" tells nothing in a table. */
function valueOf({ allowed = "" }) {
  return allowed.replace(/(?:, each )?some text$/, "");
}

function defaultOf({ default: given, isRequired, isSwitch, unit }) {
  if (isRequired) return "required";
  if (given === undefined || given === "") return "";
  if (isSwitch) return given ? "on" : "off";
  if (given === tmpdir()) return "the system's temporary directory";
  const size = unit?.startsWith("bytes") ? sizeOf(given) : undefined;
  return `\`${[given].flat().join(",")}\`${size === undefined ? "" : ` (${size})`}`;
}

/** `undefined` if no unit fits. */
function sizeOf(bytes) {
  const [unit, size] = [
    ["GiB", 2 ** 30],
    ["MiB", 2 ** 20],
    ["KiB", 2 ** 10],
  ].find(([, size]) => bytes >= size) ?? [undefined, 1];
  return unit === undefined ? undefined : `${bytes / size} ${unit}`;
}

async function metricsPage() {
  const shared = new Catalogue();
  enforceMemoryLimit(undefined);
  registerProcessMetrics(shared, () => [{ source: "S3", expiresAt: 1, renewBy: 1 }]);
  healthRoute(shared, () => undefined);
  for (const probe of ["livez", "readyz"]) {
    const [[, page]] = probeRoutes(probe, [synchronousCheck("any", () => undefined)], shared);
    page({ url: "/" }, { writeHead: () => undefined, end: () => undefined });
  }
  const everywhere = shared.rows();
  const own = (rows) => rows.filter(([name]) => everywhere.every(([other]) => other !== name));
  return `${GENERATED}

# Metrics

Every process serves its metrics for Prometheus at \`/metrics\`: gateways and \`quorate member\` on their client addresses, and all
processes on the addresses of their \`--listen-metrics-urls\`. Metrics that etcd has
too keep etcd's names, so its dashboards and alerts work.

The values of a label are listed where they are fixed.

## All processes

${metricsTable(everywhere)}

## kv-gateway and quorate member

A gateway asks its home member for the member's numbers. If the member does not answer within a second, they are left out. A gateway
without a home member describes the first leader, for as long as that member answers.

${metricsTable(own(await gatewayMetrics()))}

## Measured by members

A \`raft-node\` shows these at its own \`/metrics\`, with those above that describe a member. Gateways show them as well.

${metricsTable(own(nodeMetrics()))}

## backup-agent

${metricsTable(own(agentMetrics()))}
`;
}

/** Of a gateway whose home member answers, and has both alarms. */
async function gatewayMetrics() {
  const registry = new Catalogue();
  const { gateway, transport, nodes } = testGateway({ clock: systemClock, scheduler: systemScheduler });
  const homeMember = memberId(1);
  nodes[0].alarms = ["no-space", "corrupt"].map((type) => ({ type, memberId: homeMember }));
  new LimitCounters().register(registry, () => 0);
  registerAuditMetrics(registry, { counters: { entries: 0, lost: 0 }, isBehind: false });
  registerCertificateMetrics(registry, { expiries: [{ flag: "--cert-file", expiresAt: 1 }] });
  registerNamedMetrics(registry, gateway.activity, { rows: [{ name: "a/", depth: 1, keys: 1, bytes: 1 }] });
  registerQueueMetrics(registry, registry, {
    queues: [{ name: "a", waiting: 1, delayed: 1, running: 1, dead: 1, oldestSeconds: 1 }],
  });
  registerQuotaMetrics(registry, registry, {
    mostUtilized: [{ kind: "prefix", name: "a/", resource: "keys", limit: 1, used: 1 }],
    peakUtilization: new Map([["keys", 1]]),
  });
  const metrics = new GatewayMetrics({ statusTimeoutMs: 10_000 }, gateway, registry);
  const meters = new CallMeters({ registry, clock: systemClock });
  meters.forRpc("etcdserverpb.KV/Put");
  meters.createMessageMeter("etcdserverpb.KV/Put");
  meters.createNatsMeter("kv", "put");
  await new Promise((resolve) => metrics.collect(resolve));
  const rows = registry.rows();
  gateway.close();
  await transport[Symbol.asyncDispose]();
  for (const node of nodes) await node.disconnect();
  return rows;
}

/** Of a member with one peer, which answers. */
function nodeMetrics() {
  const registry = new Catalogue();
  const self = memberId(1);
  const peer = memberId(2);
  const traffic = new PeerTraffic();
  traffic.countsFor(peer);
  const meters = new ThreadMeters();
  meters.keysCounted({ keyCount: 1, liveBytes: 1 });
  const clock = new VirtualTime();
  const peerProber = new RoundTripProber(
    { memberId: self, everyMs: 10, responseTimeoutMs: 1 },
    {
      transport: { request: (_subject, _payload, _options, respond) => respond({ kind: "answer" }) },
      subjects: { node: () => "" },
      clock,
      members: () => [{ id: peer }],
    },
  );
  const counts = () => ({ traffic, directPeers: [peer], reads: 0, slow: 0, failed: 0, leaderChanges: 0 });
  registerNodeMetrics(
    registry,
    { memberId: self },
    {
      meters,
      counts,
      standbys: () => ({ 2: { name: "m2" } }),
      witness: () => ({ state: "open" }),
      quarantinedWrites: () => [],
      recovery: () => ({ missingVoters: 0, command: "quorate recover" }),
      peerProber,
      waits: waitHistograms(),
      disk: { last: { freeBytes: 1, sizeBytes: 1 } },
    },
  );
  clock.advance(1);
  peerProber[Symbol.dispose]();
  return registry.rows();
}

function agentMetrics() {
  const registry = new Catalogue();
  const gauges = {
    lastSuccessAt: 1,
    lastRevision: 1,
    lastBytes: 1,
    isContinuous: true,
    lagMs: 0,
    backups: 1,
  };
  new AgentMetrics(registry, () => ({ isActive: true, isLate: false, ...gauges }));
  return registry.rows();
}

/** Notes what is registered in it. */
class Catalogue extends MetricRegistry {
  #metrics = new Map();

  counter(name, help, labels = {}) {
    this.#note(name, "counter", help, () => [{ labels }]);
    return super.counter(name, help, labels);
  }

  histogram(name, help, bounds, labels = {}) {
    this.#note(name, "histogram", help, () => [{ labels }]);
    return super.histogram(name, help, bounds, labels);
  }

  registerHistogram(name, help, histogram, labels = {}) {
    this.#note(name, "histogram", help, () => [{ labels }]);
    super.registerHistogram(name, help, histogram, labels);
  }

  observe(type, name, help, read) {
    this.#note(name, type, help, read);
    super.observe(type, name, help, read);
  }

  /** In the order of names: name, type, unit, labels, meaning. */
  rows() {
    return [...this.#metrics]
      .map(([name, { type, help, reads }]) => {
        const samples = reads.map((read) => read()).filter((given) => given !== undefined);
        // Its labels would be unknown.
        if (samples.length === 0) throw new Error(`${name} has no value: the generator must set up one`);
        const unit = /_(seconds|bytes)(?:_total)?$/.exec(name)?.[1] ?? "";
        return [name, type, unit, labelsOf(samples.flat()), cell(help)];
      })
      .sort(([a], [b]) => (a < b ? -1 : 1));
  }

  #note(name, type, help, read) {
    const metric = this.#metrics.get(name) ?? { type, help, reads: [] };
    metric.reads.push(read);
    this.#metrics.set(name, metric);
  }
}

/** Labels with more values, such as gRPC's codes, are shown without them. */
const VALUES_MAX = 5;

/**
 * A label with several values here has the same ones everywhere; others depend on the cluster and its calls.
 */
function labelsOf(samples) {
  const values = new Map();
  for (const { labels = {} } of samples) {
    for (const [label, value] of Object.entries(labels)) {
      values.set(label, (values.get(label) ?? new Set()).add(value));
    }
  }
  return [...values]
    .map(([label, given]) => {
      const isListed = given.size > 1 && given.size <= VALUES_MAX;
      return isListed ? `\`${label}\` (${[...given].join(", ")})` : `\`${label}\``;
    })
    .join(", ");
}

function metricsTable(rows) {
  return table(
    ["name", "type", "unit", "labels", "meaning"],
    rows.map(([name, ...rest]) => [`\`${name}\``, ...rest]),
  );
}

function table(head, rows) {
  return [head, head.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
}

/** Plain text as Markdown: flags, paths and variables as code. */
function cell(text) {
  return text.replace(/[|<*[\]]/g, "\\$&").replace(/--[a-z][a-z-]+[a-z]|\b[A-Z]+(?:_[A-Z]+)+\b/g, "`$&`");
}

await main();
