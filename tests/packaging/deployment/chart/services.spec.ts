import { execFileSync } from "node:child_process";
import { parseGatewayOptions } from "@quorate/kv-gateway";
import { parseNodeOptions } from "@quorate/raft-node";
import { parseFanoutOptions } from "@quorate/watch-fanout";

import { podsOf, startOf, type Container, type PodOwner } from "./pods";
import { renderChart, renderChartTexts, type Mapping } from "./render-chart";

const PLAIN = { tls: { insecure: true } };
const SERVICES = { ...PLAIN, topology: "services" };
const BACKUPS = { enabled: true, claimName: "share" };
const SHARE = {
  volumes: [{ name: "mine", persistentVolumeClaim: { claimName: "share" } }],
  volumeMounts: [{ name: "mine", mountPath: "/share" }],
};

/** The container of this name, with the volumes of its pod. */
function containerOf(values: Mapping, name: string): Container & Pick<PodOwner, "volumes"> {
  return podsOf(renderChart(values))
    .flatMap(({ containers, volumes }) => containers.map((container) => ({ ...container, volumes })))
    .find((container) => container.name === name)!;
}

function inputOf(container: Container): [readonly string[], Readonly<Record<string, string>>] {
  const { command, environment } = startOf(container, "pod");
  return [command.slice(1), environment];
}

function warningsOf(values: Mapping): string[] {
  return renderChartTexts(values)["NOTES.txt"]!.match(/^WARNING.*/gm) ?? [];
}

describe.each(["external", "services"])("in the topology %s,", (topology) => {
  const base = { ...PLAIN, topology };

  it("gateways and fan-outs get the members' settings, unless they have their own", () => {
    const settings = { "tls-min-version": "TLS1.3", "auth-token-ttl": 60, page: false, "streams-max": 7 };
    const values = {
      ...base,
      members: { settings: { ...settings, "memory-limit": "8GiB", "bcrypt-cost": 11, "max-txn-ops": 5 } },
      gateways: { settings: { "bcrypt-cost": 12, "max-txn-ops": "" } },
    };
    const both = { tokenTtlMs: 60_000, memoryLimit: undefined };
    expect(parseGatewayOptions(...inputOf(containerOf(values, "gateway")))).toMatchObject({
      ...both,
      tlsMinVersion: "TLS1.3",
      page: "off",
      bcryptCost: 12,
      maxTxnOps: 128,
    });
    expect(parseFanoutOptions(...inputOf(containerOf(values, "fanout")))).toMatchObject({
      ...both,
      streamsMax: 7,
    });
  });

  it.each([
    [{ cors: "https://a.example" }, { corsOrigins: ["https://a.example"] }],
    [{ "log-level": "WARNING" }, { logLevel: "warn" }],
    [{ "max-request-bytes": 33_554_432 }, { maxRequestBytes: 16_777_216 }],
    [{ "enable-grpc-gateway": "no" }, { enableGrpcGateway: "false" }],
    [{ "experimental-watch-progress-notify-interval": "5s" }, { watchProgressNotifyMs: 5000 }],
  ])("a gateway reads %j as a member does", (settings, options) => {
    const gateway = containerOf({ ...base, members: { settings } }, "gateway");
    expect(parseGatewayOptions(...inputOf(gateway))).toMatchObject(options);
  });

  it.each([
    ["/data/quorate/audit.log", "/data/quorate/audit.log", ["/tmp", "/data/quorate"], 1],
    ["audit.log", "/data/audit.log", ["/tmp", "/data"], 1],
    ["/tmp/audit.log", "/tmp/audit.log", ["/tmp"], 1],
    ["/share/audit.log", "/share/$(POD_NAME)-audit.log", ["/tmp", "/share"], 0],
  ])("each gateway can write the audit log %s, as %s", (given, path, mounts, warnings) => {
    const values = { ...base, members: { ...SHARE, settings: { "audit-log": given } } };
    const { env, volumeMounts, volumes } = containerOf(values, "gateway");
    expect(env).toContainEqual({ name: "QUORATE_AUDIT_LOG", value: path });
    expect(volumeMounts!.map(({ mountPath }) => mountPath)).toEqual(mounts);
    expect(volumes.map(({ name }) => name)).toEqual(volumeMounts!.map(({ name }) => name));
    expect(warningsOf(values)).toHaveLength(warnings);
  });

  it("only the services that read a file get its volume", () => {
    const settings = { "auth-token": "jwt,pub-key=/share/key,sign-method=RS256" };
    const values = { ...base, members: { ...SHARE, settings }, backups: BACKUPS };
    const mounting = ["gateway", "fanout", "backups"].filter((name) =>
      containerOf(values, name).volumeMounts!.some(({ mountPath }) => mountPath === "/share"),
    );
    expect(mounting).toEqual(["gateway", "fanout"]);
  });
});

it.each([
  ["external", "gateway", "gateways"],
  ["services", "fanout", "fanouts"],
  ["services", "backups", "backups"],
  ["stacked", "backups", "backups"],
])(
  "in the topology %s, the container %s gets the members' variables for telemetry",
  (topology, name, part) => {
    const inherited = [
      { name: "HOST", valueFrom: { fieldRef: { fieldPath: "status.hostIP" } } },
      { name: "OTEL_EXPORTER_OTLP_ENDPOINT", value: "https://$(HOST):4318" },
      { name: "OTEL_EXPORTER_OTLP_CERTIFICATE", value: "/share/ca.crt" },
    ];
    const others = ["OTEL_SERVICE_NAME", "OTEL_TRACES_SAMPLER", "PASSWORD"].map((name) => ({
      name,
      value: "x",
    }));
    const own = { name: "OTEL_TRACES_SAMPLER", value: "always_on" };
    const { env, volumeMounts, volumes } = containerOf(
      {
        ...PLAIN,
        topology,
        members: { ...SHARE, env: [...inherited, ...others] },
        [part]: { ...(part === "backups" && BACKUPS), env: [own] },
      },
      name,
    );
    expect(env!.slice(1)).toEqual([...inherited, own]);
    const claims = volumes.filter((volume) => "persistentVolumeClaim" in volume);
    expect(claims).toHaveLength(1);
    expect(volumeMounts).toContainEqual({ name: claims[0]!.name, mountPath: "/share" });
  },
);

describe("the topology services", () => {
  it("lets the first raft-nodes found the cluster from a backup, and later ones join it", () => {
    const target = "s3://bucket/it's?region=a&endpoint=http://b";
    const values = {
      ...SERVICES,
      backups: { restore: "id", target },
      members: { settings: { "election-timeout": 700 } },
    };
    const files = renderChart(values).find(({ metadata }) => metadata.name.endsWith("-settings"))!.data!;
    const [initialMember, joiner] = ["demo-quorate-2", "demo-quorate-3"].map((pod) => {
      const { command, environment } = startOf(containerOf(values, "raft-node"), pod);
      const lines = execFileSync("/bin/sh", ["-aec", `${files[`${pod}.env`]} env`], {
        env: environment,
        encoding: "utf8",
      });
      const variables = Array.from(
        lines.matchAll(/^(\w+)=(.*)$/gm),
        ([, name, value]) => [name!, value!] as const,
      );
      return parseNodeOptions(command.slice(command.indexOf("raft-node") + 1), Object.fromEntries(variables));
    });
    const both = { autoHeal: true, electionTimeoutMs: 700, dataDir: "/data/quorate/member" };
    expect(initialMember).toMatchObject({ ...both, initialClusterState: "new", initialBackupFrom: target });
    expect(joiner).toMatchObject({ ...both, initialClusterState: "existing", requestedRole: "voter" });
  });

  it.each(["raft-node", "gateway", "fanout", "backups"])(
    "gives %s only its own Secret, as a directory",
    (name) => {
      const credentialsSecrets = {
        members: "raft-node",
        gateways: "gateway",
        fanouts: "fanout",
        backups: "backups",
      };
      const brokers = { urls: ["tls://nats:4222"], credentialsSecrets, credentialsKey: "jwt" };
      const { args, volumeMounts, volumes } = containerOf({ ...SERVICES, brokers, backups: BACKUPS }, name);
      const [, mountPath, path] = /--broker-credentials=(\S+)\/(\S+)/.exec(args!.join(" "))!;
      const secrets = volumes.filter(({ secret }) => secret !== undefined);
      expect(secrets).toMatchObject([{ secret: { secretName: name, items: [{ key: "jwt", path }] } }]);
      expect(volumeMounts).toContainEqual({ name: secrets[0]!.name, mountPath, readOnly: true });
    },
  );

  it("takes the metrics of quotas and queues for its alerts from the gateways", () => {
    const rules = renderChartTexts({ ...SERVICES, prometheusRule: { enabled: true } })[
      "prometheus-rule.yaml"
    ]!;
    expect(rules.match(/quorate_(quota|queues)_\w+\{[^}]*gateway-metrics/g)).toHaveLength(3);
  });

  it.each([
    [{ tls: { insecure: true, peer: { secretName: "p" } } }, "tls.peer.secretName has no effect"],
    [{ members: { settings: { "peer-crl-file": "/crl" } } }, "members.settings.peer-crl-file has no effect"],
    [{ members: { env: [{ name: "QUORATE_AUDIT_LOG", value: "/a" }] } }, "Set members.settings.audit-log"],
    [{ brokers: { credentialsSecrets: { members: "m" } } }, "needs brokers.urls"],
    [
      { brokers: { urls: ["tls://a:1"], credentialsSecrets: { members: "m" } } },
      "credentialsSecrets.gateways",
    ],
    [{ topology: "stacked", gateways: { settings: { page: "off" } } }, "gateways: settings and env need"],
  ])("refuses %j", (values, text) => {
    expect(() => renderChart({ ...SERVICES, ...values })).toThrow(text);
  });

  it("can't replace another topology in an upgrade, or be replaced by one", () => {
    expect(() => renderChart(SERVICES, renderChart(PLAIN))).toThrow("can't change to or from services");
    expect(() => renderChart(PLAIN, renderChart(SERVICES))).toThrow("can't change to or from services");
    expect(renderChart(SERVICES, renderChart(SERVICES))).toEqual(renderChart(SERVICES));
  });
});

it.each([
  ["member", { backups: BACKUPS }],
  ["member", { members: SHARE }],
  ["raft-node", { ...SERVICES, backups: BACKUPS }],
  ["raft-node", { ...SERVICES, backups: { ...BACKUPS, restore: "id" } }],
])("a %s has one volume for the claim that the witness shares with %j", (name, values) => {
  const { volumes, volumeMounts } = containerOf(
    { ...PLAIN, ...values, witness: { claimName: "share" } },
    name,
  );
  const claims = volumes.filter((volume) => "persistentVolumeClaim" in volume);
  expect(claims).toHaveLength(1);
  expect(volumeMounts).toContainEqual({ name: claims[0]!.name, mountPath: "/witness" });
});

it("separate agents with a claim keep their name in a new pod, so that they notice if its backups are lost", () => {
  expect(containerOf({ ...SERVICES, backups: BACKUPS }, "backups").args).toContain("--name=backups");
});

describe("the NetworkPolicy of the chart", () => {
  const target = "s3://bucket/prefix?endpoint=http://minio:9000";
  const backups = { enabled: true, target, encryptionSecret: "key" };
  const narrowRule = { ports: [{ port: 9000 }], to: [{ podSelector: {} }] };

  it.each([
    [
      "separate agents",
      { ...SERVICES, backups: { ...backups, target: "s3://b/p" } },
      [{ ports: [{ port: 443 }] }],
    ],
    ["agents beside members", { backups }, [{ ports: [{ port: 9000 }] }]],
    ["a witness at the same store", { backups, witness: { address: target } }, [{ ports: [{ port: 9000 }] }]],
    ["a narrower rule of the user", { backups, networkPolicy: { egress: [narrowRule] } }, [narrowRule]],
    ["a claim", { backups: { ...backups, claimName: "share" } }, []],
    ["backups that are off", { backups: { ...backups, enabled: false } }, []],
  ])("has the right rule for the backup target with %s", (_what, values, rules) => {
    const { spec } = renderChart({ ...PLAIN, ...values }).find(({ metadata }) =>
      metadata.name.endsWith("-member-peers"),
    )!;
    const egress = spec!["egress"] as { ports: { port: number }[] }[];
    expect(egress.filter(({ ports }) => ports.some(({ port }) => [443, 9000].includes(port)))).toEqual(rules);
    expect(warningsOf({ ...PLAIN, ...values })).toEqual([]);
  });
});

describe("the notes of the chart", () => {
  const address = "s3://bucket/prefix?endpoint=http://minio:9000&region=a";

  it.each([
    ["the witness", { witness: { address } }],
    ["the witness", { members: { settings: { witness: address } } }],
    ["the witness", { witness: { address: "s3://b/p" }, networkPolicy: { apiServers: [{ ipBlock: {} }] } }],
    [
      "the collector",
      { members: { env: [{ name: "OTEL_EXPORTER_OTLP_ENDPOINT", value: "http://c:4318" }] } },
    ],
    ["Prometheus", { serviceMonitor: { enabled: true } }],
  ])("warn that the NetworkPolicy blocks %s: %j", (what, values) => {
    expect(warningsOf({ ...PLAIN, ...values })).toEqual([expect.stringContaining(`blocks ${what}`)]);
  });

  it.each([
    [1, {}],
    [0, { encryptionSecret: "key" }],
    [0, { settings: { unencrypted: true } }],
  ])("have %d warnings for backups to S3 with %j", (count, more) => {
    const backups = { enabled: true, target: "s3://b/p", ...more };
    expect(warningsOf({ ...PLAIN, backups, networkPolicy: { enabled: false } })).toHaveLength(count);
  });

  it.each([
    [0, { enabled: false }],
    [0, { egress: [{ to: [{ podSelector: {} }] }] }],
    [0, { egress: [{ ports: [{ port: 9000 }] }] }],
    [0, { egress: [{ ports: [{ port: 8000, endPort: 9100 }] }] }],
    [1, { egress: [{ ports: [{ port: 4318 }, { port: 9000, protocol: "UDP" }] }] }],
  ])("have %d warnings for a witness on port 9000 under the policy %j", (count, networkPolicy) => {
    expect(warningsOf({ ...PLAIN, witness: { address }, networkPolicy })).toHaveLength(count);
  });
});
