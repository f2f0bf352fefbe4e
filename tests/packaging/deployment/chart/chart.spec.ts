import { writeFileSync } from "node:fs";
import { join } from "node:path";
import Ajv from "ajv";
import { parseAgentOptions } from "@quorate/backup-agent";
import { parseGatewayOptions } from "@quorate/kv-gateway";
import { parseInitialCluster, type InitialMember } from "@quorate/member-directory";
import { parseStoreOptions } from "@quorate/raft-node";
import { parseFanoutOptions } from "@quorate/watch-fanout";

import {
  parseMemberOptions,
  type ParsedMemberOptions,
} from "../../../../services/member/src/options/member-options";
import { run } from "../../../harness/child-process";
import { findProgram } from "../../../harness/etcd-server";
import { temporaryDirectory } from "../../../harness/temporary-directory";
import { podsOf, startOf, type Container, type PodOwner } from "./pods";
import {
  chartDirectory,
  manifestsOf,
  readChartFile,
  RELEASE,
  renderChart,
  renderChartTexts,
  valuesOf,
  type Manifest,
  type Mapping,
} from "./render-chart";
import { ChartFailure } from "./template-functions";

const BACKUPS: Mapping = {
  enabled: true,
  credentialsSecret: "credentials",
  encryptionSecret: "encryption",
  settings: { "full-schedule": "0 3 * * *", "keep-last": "10" },
};

/**
 * Values that switch everything on. Together with the defaults they render every branch of every template.
 */
const SECURE: Mapping = {
  tls: { client: { secretName: "client-certificate" }, peer: { secretName: "peer-certificate" } },
  members: { settings: { "quota-backend-bytes": "4294967296", "auto-compaction-retention": "1h" } },
  networkPolicy: { monitoring: [{ namespaceSelector: { matchLabels: { name: "monitoring" } } }] },
  serviceMonitor: { enabled: true, job: "etcd-store" },
  prometheusRule: { enabled: true },
  serviceAccount: { annotations: { role: "backups" } },
  podLabels: { team: "storage" },
  backups: { ...BACKUPS, target: "s3://bucket/prefix?region=here" },
};
const PLAIN: Mapping = { tls: { insecure: true } };
const SMALL: Mapping = { ...PLAIN, members: { resources: { limits: { memory: "768Mi" } } } };
const EXTERNAL: Mapping = {
  topology: "external",
  tls: { client: { secretName: "client-certificate" }, insecure: true },
  backups: { ...BACKUPS, claimName: "backups" },
};
const OWN_BROKERS: Mapping = {
  ...EXTERNAL,
  tls: { client: { secretName: "client-certificate" } },
  cluster: { eventPrefixes: ["config/", "/a b/"] },
  serviceMonitor: { enabled: true },
  networkPolicy: SECURE["networkPolicy"],
  brokers: { tlsSecret: "brokers", usersSecret: "users", clientCertSecret: "broker-client" },
};
const OTHER_BROKERS: Mapping = {
  ...OWN_BROKERS,
  brokers: { urls: ["tls://a.example:4222", "tls://b.example:443"], usersSecret: "users" },
};
const RESTORING = over(EXTERNAL, {
  backups: { restore: "some-id" },
  members: { readScale: false, replicas: 5 },
});
const SERVICES = over(OWN_BROKERS, {
  topology: "services",
  prometheusRule: { enabled: true },
  witness: { claimName: "backups" },
  backups: { restore: "some-id" },
  members: {
    settings: { "audit-log": "/audit/log", "max-request-bytes": 33554432, "auto-heal": true },
    env: [{ name: "OTEL_EXPORTER_OTLP_ENDPOINT", value: "http://collector:4318" }],
  },
  fanouts: { settings: { "streams-max": 2000000 } },
  brokers: {
    urls: ["tls://a.example:4222"],
    usersSecret: "",
    credentialsSecrets: { members: "m", gateways: "g", fanouts: "f", backups: "b", admin: "a" },
  },
});
const CASES = [
  ["stacked, with certificates", SECURE],
  ["stacked, in the clear", PLAIN],
  ["stacked, with little memory", SMALL],
  ["external", EXTERNAL],
  ["external, from a backup", RESTORING],
  ["external, with TLS and users for its brokers", OWN_BROKERS],
  ["external, on brokers that exist", OTHER_BROKERS],
  ["services, on brokers that exist", SERVICES],
  ["services, in the clear", over(PLAIN, { topology: "services" })],
] as const;

const schema = readChartFile("values.schema.json");
const validate = new Ajv({ allErrors: true, strictTypes: false }).compile(schema);

function problemsOf(values: Mapping): string[] {
  void validate(valuesOf(values));
  return (validate.errors ?? []).map(({ instancePath, message }) => `${instancePath} ${message}`);
}

function filesOf(values: Mapping, map: string): Readonly<Record<string, string>> {
  return renderChart(values).find(
    ({ kind, metadata }) => kind === "ConfigMap" && metadata.name.endsWith(map),
  )!.data!;
}

/** The files of the members that Helm knows, without those for `kubectl scale`. */
function settingsOf(values: Mapping): Readonly<Record<string, string>> {
  const settings = filesOf(values, "-settings");
  return Object.fromEntries(Object.keys(filesOf(values, "-members")).map((file) => [file, settings[file]!]));
}

/** What each member makes of its file and the variables of its pod. */
async function optionsOfPods(
  values: Mapping,
  zone?: string,
): Promise<(ParsedMemberOptions & { readonly file: string })[]> {
  await using directory = await temporaryDirectory("chart");
  const member = containerNamed(podsOf(renderChart(values)), "member");
  return Object.entries(filesOf(values, "-settings")).map(([file, text]) => {
    const path = join(directory.path, file);
    writeFileSync(path, text);
    const { environment } = startOf(member, file.replace(".yaml", ""), zone);
    return { file, ...parseMemberOptions([`--config-file=${path}`], environment) };
  });
}

describe("the values of the chart", () => {
  it.each([
    [{}, "west-1a", undefined],
    [{ siteFromZone: true }, "west-1a", "west-1a"],
    [{ siteFromZone: true }, "", undefined],
    [{ siteFromZone: true, settings: { site: "home" } }, "west-1a", "home"],
  ])("give members with %j in the zone %j the site %j", async (members, zone, site) => {
    const [first] = await optionsOfPods({ ...PLAIN, members }, zone);
    expect([first!.options.site, ...first!.warnings, ...problemsOf({ ...PLAIN, members })]).toEqual([site]);
  });

  it.each([
    [{}, "space"],
    [{ "auto-compaction-retention": "0" }, undefined],
    [{ "auto-compaction-mode": "revision", "auto-compaction-retention": "7" }, "revision"],
  ])("give the mode space unless they say how to compact: %j", async (settings, expected) => {
    const [first] = await optionsOfPods({ ...PLAIN, members: { settings } });
    expect(parseStoreOptions(first!.options).autoCompaction?.mode).toBe(expected);
  });

  it.each([
    [{}, true],
    [{ "auto-heal": false }, false],
  ])("let members heal unless they forbid it: %j", async (settings, autoHeal) => {
    const [first] = await optionsOfPods({ ...PLAIN, members: { settings } });
    expect(first!.options).toMatchObject({ autoHeal, memberFiles: "/etc/quorate" });
  });

  it.each([
    [{ requests: { memory: "2Gi" } }, "2Gi", "2Gi"],
    [{ requests: { memory: "1.5G" } }, "1.5G", "1.5G"],
    [{ requests: { memory: "128Mi" } }, "128Mi", "1Gi"],
    [{ limits: { memory: "768Mi" } }, "768Mi", "768Mi"],
    [{ limits: { memory: "4Gi" } }, "1Gi", "4Gi"],
  ])("give no memory request above the limit if they set only one: %j", (resources, request, limit) => {
    const member = containerNamed(podsOf(renderChart({ ...PLAIN, members: { resources } })), "member");
    expect(member.resources).toMatchObject({ requests: { memory: request }, limits: { memory: limit } });
  });

  it.each(CASES)("fit the schema: %s", (_, values) => {
    expect(problemsOf(values)).toEqual([]);
  });

  it.each([
    [{ topologie: "stacked" }, "must NOT have additional properties"],
    [{ topology: "both" }, "/topology must be equal to one of the allowed values"],
    [{ members: { founders: 6 } }, "/members/founders must be equal to one of the allowed values"],
    [{ members: { settings: { "quota-backend-bytes": [1] } } }, "must be string,boolean"],
    [
      { members: { settings: { "data-dir": "/elsewhere" } } },
      "/members/settings property name must be valid",
    ],
    [
      { members: { settings: { "initial-cluster": "a=b" } } },
      "/members/settings property name must be valid",
    ],
    [{ members: { terminationGracePeriodSeconds: 5 } }, "must be >= 20"],
    [{ backups: { settings: { target: "/elsewhere" } } }, "/backups/settings property name must be valid"],
    [{ cluster: { eventPrefixes: ["config"] } }, "must match pattern"],
    [{ brokers: { urls: ["tls://me:secret@a:4222"] } }, "must match pattern"],
    [{ cluster: { token: "two words" } }, "/cluster/token must match pattern"],
  ])("are refused by the schema if they are wrong: %j", (values, problem) => {
    expect(problemsOf(values)).toContainEqual(expect.stringContaining(problem));
  });

  it.each([
    [{}, /tls\.client\.secretName: name the Secret .* or set tls\.insecure/],
    [{ tls: { client: { secretName: "c" } } }, /tls\.peer\.secretName: name the Secret/],
    [{ ...EXTERNAL, tls: SECURE["tls"] }, /external speaks to brokers in the clear/],
    [over(OTHER_BROKERS, { brokers: { urls: ["nats://a:4222"] } }), /speaks to brokers in the clear/],
    [over(OWN_BROKERS, { brokers: { usersSecret: "" } }), /brokers\.usersSecret: without users/],
    [{ ...PLAIN, brokers: { usersSecret: "users" } }, /need topology: external/],
    [{ ...PLAIN, members: { founders: 1 } }, /members\.founders: set it to 0/],
    [{ ...PLAIN, members: { founders: 2 } }, /members\.founders: an even number/],
    [{ ...PLAIN, backups: { enabled: true } }, /backups\.target: say where backups go/],
    [{ ...PLAIN, backups: { restore: "some-id" } }, /backups\.target: say where/],
    [over(RESTORING, { members: { founders: 0 } }), /only initial members restore/],
  ])("are refused by the templates if they contradict each other: %j", (values, text) => {
    expect(() => renderChart(values)).toThrow(ChartFailure);
    expect(() => renderChart(values)).toThrow(text);
  });

  it("are all used: each of them changes the rendered text", () => {
    const bases = [SECURE, EXTERNAL, PLAIN, SERVICES].map(
      (values) => [values, JSON.stringify(renderChartTexts(values))] as const,
    );
    const unused = leavesOf(readChartFile("values.yaml")).filter(([path, value]) => {
      const other = nested(path, another(path, value));
      return bases.every(([values, before]) => {
        try {
          return JSON.stringify(renderChartTexts(over(values, other))) === before;
        } catch (error) {
          if (error instanceof ChartFailure) return false;
          throw error;
        }
      });
    });
    expect(unused.map(([path]) => path.join("."))).toEqual([]);
  });

  it("are the same in the schema and in values.yaml", () => {
    const inSchema = schemaPaths(schema).filter((path) => path !== "global" && path !== "enabled");
    expect(inSchema.sort()).toEqual(
      leavesOf(readChartFile("values.yaml"))
        .map(([path]) => path.join("."))
        .sort(),
    );
  });
});

describe("the members of the chart", () => {
  const cases = CASES.filter(([, values]) => values["topology"] !== "services");

  it.each(cases)("get options that `quorate member` accepts without a warning: %s", async (_, values) => {
    for (const { file, options, warnings } of await optionsOfPods(values)) {
      expect(warnings).toEqual([]);
      expect(file).toBe(`${options.name}.yaml`);
      expect(options.dataDir).toBe("/data/quorate");
      expect(options.listenMetricsUrls).toEqual(["http://0.0.0.0:2381"]);
    }
  });

  it("form the cluster together, and later members join it", () => {
    const five = settingsOf({ ...SECURE, members: { replicas: 5 } });
    const told = Object.values(five).map((text) => ({
      state: /^initial-cluster-state: (.*)$/m.exec(text)![1]!,
      names: parseInitialCluster(/^initial-cluster: (.*)$/m.exec(text)![1]!).map(
        ({ name }: InitialMember) => name,
      ),
    }));
    const names = Object.keys(five).map((file) => file.replace(".yaml", ""));
    expect(told).toEqual([
      ...[0, 1, 2].map(() => ({ state: "new", names: names.slice(0, 3) })),
      { state: "existing", names: names.slice(0, 4) },
      { state: "existing", names },
    ]);
  });

  it("have settings for the pods that kubectl scale adds, unless there is only one initial member", () => {
    expect(filesOf(PLAIN, "-settings")).toEqual(settingsOf({ ...PLAIN, members: { replicas: 9 } }));
    expect(
      Object.keys(filesOf({ ...PLAIN, members: { founders: 1, replicas: 1 } }, "-settings")),
    ).toHaveLength(1);
  });

  it.each([
    { before: false, now: "auto", hasRole: false },
    { before: false, now: true, hasRole: true },
    { before: "auto", now: "auto", hasRole: true },
    { before: true, now: false, hasRole: false },
  ])("have a Role after readScale went from $before to $now: $hasRole", ({ before, now, hasRole }) => {
    const installed = renderChart({ ...PLAIN, members: { readScale: before } });
    const upgraded = renderChart({ ...PLAIN, members: { readScale: now } }, installed);
    expect(upgraded.some(({ kind }) => kind === "Role")).toBe(hasRole);
  });

  it.each([
    [{ address: "s3://bucket/prefix", credentialsSecret: "s3" }, "s3://bucket/prefix"],
    [{ claimName: "shared" }, "file:///witness"],
  ])("are two with the witness %j", async (witness, address) => {
    const values = { ...PLAIN, members: { founders: 2, replicas: 2 }, witness };
    const [first] = await optionsOfPods(values);
    expect([first!.options.witness, ...first!.warnings, ...problemsOf(values)]).toEqual([address]);
  });

  it("restore a backup only as initial members", async () => {
    const pods = (await optionsOfPods(RESTORING)).map(({ options }) => options);
    expect(pods.filter(({ initialBackup }) => initialBackup === "some-id")).toEqual(pods.slice(0, 3));
    expect(pods[0]).toMatchObject({ initialBackupFrom: "/backups", initialBackupKeyFile: "/encryption/key" });
  });

  it("know the agents' target, and the backups that were given up", async () => {
    const ignoreUntil = "2026-01-31T12:00:00Z";
    const backups = { enabled: true, target: "s3://bucket/prod", credentialsSecret: "s3", ignoreUntil };
    const [first] = await optionsOfPods({ ...PLAIN, backups });
    expect(first!.options).toMatchObject({ backupTarget: backups.target, ignoreBackupsUntil: ignoreUntil });
    const memberOf = (values: Mapping): unknown =>
      podsOf(renderChart(values)).find(({ name }) => name === "demo-quorate")!.containers[0];
    expect(memberOf({ ...PLAIN, backups })).toMatchObject({
      envFrom: [{ prefix: "BACKUP_", secretRef: { name: "s3" } }],
    });
    expect(
      memberOf({ ...PLAIN, topology: "services", backups: { enabled: true, claimName: "b" } }),
    ).toMatchObject({
      env: expect.arrayContaining([{ name: "QUORATE_BACKUP_TARGET", value: "/backups" }]) as unknown,
      volumeMounts: expect.arrayContaining([
        { name: "backups", mountPath: "/backups", readOnly: true },
      ]) as unknown,
    });
  });

  it("get the agents' variables for S3 with a prefix", () => {
    const secretKeyRef = { name: "proxy", key: "password" };
    const env = [
      { name: "TZ", value: "UTC" },
      { name: "PASSWORD", valueFrom: { secretKeyRef } },
      { name: "https_proxy", value: "http://me:$(PASSWORD)@proxy" },
      { name: "AWS_ENDPOINT_URL", value: "https://s3.example" },
    ];
    const pods = podsOf(renderChart({ ...PLAIN, backups: { enabled: true, target: "s3://bucket", env } }));
    const member = pods.find(({ name }) => name === "demo-quorate")!.containers[0]!;
    expect(member.env!.filter(({ name }) => name.startsWith("BACKUP_"))).toEqual([
      { name: "BACKUP_PASSWORD", valueFrom: { secretKeyRef: { ...secretKeyRef, optional: true } } },
      { name: "BACKUP_https_proxy", value: "http://me:$(BACKUP_PASSWORD)@proxy" },
      { name: "BACKUP_AWS_ENDPOINT_URL", value: "https://s3.example" },
    ]);
  });

  it("are not restarted or changed when others are added", () => {
    const templateOf = (values: Mapping): unknown =>
      podsOf(renderChart(values)).find(({ kind }) => kind === "StatefulSet")!.template;
    const grown = { ...SECURE, members: { ...(SECURE["members"] as Mapping), replicas: 5 } };
    expect(templateOf(grown)).toEqual(templateOf(SECURE));
    expect(settingsOf(grown)).toMatchObject(settingsOf(SECURE));
    const tuned = { ...SECURE, members: { settings: { "log-level": "debug" } } };
    expect(templateOf(tuned)).not.toEqual(templateOf(SECURE));
  });
});

describe("the processes beside members, in the external topology,", () => {
  const pods = podsOf(renderChart(EXTERNAL));

  it("have members that start with a certificate for peers in the values", async () => {
    const [member] = await optionsOfPods(over(OWN_BROKERS, { tls: { peer: { secretName: "p" } } }));
    expect(member!.options.peerTrustedCaFile).toBeUndefined();
    // A member's id depends on this URL.
    expect(member!.options.initialAdvertisePeerUrls).toEqual([expect.stringMatching(/^https:/)]);
  });

  it("get options that their programs accept, and wait for brokers that start late", async () => {
    const argsOf = (name: string): string[] =>
      containerNamed(pods, name).args!.map((arg) => arg.replace("$(POD_NAME)", "pod-0"));
    expect(parseGatewayOptions(argsOf("gateway"), {}).certFile).toBe("/tls/client/tls.crt");
    expect(parseFanoutOptions(argsOf("fanout"), {}).natsUrl).toHaveLength(3);
    const [member] = await optionsOfPods(EXTERNAL);
    const all = [
      member!.options,
      parseGatewayOptions(argsOf("gateway"), {}),
      parseFanoutOptions(argsOf("fanout"), {}),
    ];
    expect(all.map(({ brokerWaitMs }) => brokerWaitMs)).toEqual([600_000, 600_000, 600_000]);
  });

  it("have a directory in which a gateway can make a snapshot", () => {
    const gateway = containerNamed(podsOf(renderChart(EXTERNAL)), "gateway");
    expect(gateway.volumeMounts).toContainEqual({ name: "tmp", mountPath: "/tmp" });
  });

  it("may reach the ports of brokers that exist, and the chart runs none", () => {
    const manifests = renderChart(OTHER_BROKERS);
    expect(manifests.filter(({ metadata }) => metadata.name.includes("broker"))).toEqual([]);
    const { spec } = manifests.find(({ metadata }) => metadata.name.endsWith("-member-peers"))!;
    expect(spec!["egress"]).toContainEqual({ ports: [{ port: 4222 }, { port: 443 }] });
    const fanout = containerNamed(podsOf(manifests), "fanout");
    expect(parseFanoutOptions(startOf(fanout, "pod-0").command.slice(1), {})).toMatchObject({
      natsUrl: ["tls://a.example:4222", "tls://b.example:443"],
      brokerCredentials: "/brokers/users/fanout-all.nkey",
      eventPrefixes: ["config/", "/a b/"],
    });
  });

  it("connect to existing brokers", () => {
    const brokers = pods.find(({ name }) => name.endsWith("-brokers"))!;
    const hosts = Array.from(
      { length: brokers.replicas },
      (_, at) => `${brokers.name}-${at}.${brokers.name}.store.svc`,
    );
    const urls = hosts.map((host) => `nats://${host}:4222`);
    expect(parseFanoutOptions(containerNamed(pods, "fanout").args!.slice(1), {}).natsUrl).toEqual(urls);
    const routes = renderChart(EXTERNAL).find(({ data }) => data?.["nats-server.conf"] !== undefined)!;
    for (const host of hosts) expect(routes.data!["nats-server.conf"]).toContain(`"nats://${host}:6222"`);
  });
});

describe("the backup agents of the chart", () => {
  const agentOf = (values: Mapping) => {
    const { args } = containerNamed(podsOf(renderChart(values)), "backups");
    return parseAgentOptions(
      args!.map((arg) => arg.replace("$(POD_NAME)", "pod-0")),
      {},
    );
  };

  it("run beside members, with a credential that only their own pod has", () => {
    const options = agentOf(SECURE);
    expect(options.natsUrl).toEqual(["nats://127.0.0.1:4222"]);
    expect(options.brokerCredentials).toBe("/data/quorate/broker/backup.nkey");
    expect([options.target, options.encryptionKeyFile, options.keepLast]).toEqual([
      "s3://bucket/prefix?region=here",
      "/encryption/key",
      10,
    ]);
  });

  it("can't take a member's pod from its clients by a probe or by their end", async () => {
    const agent = containerNamed(
      podsOf(renderChart(over(SECURE, { backups: { credentialsSecret: "" } }))),
      "backups",
    );
    expect(Object.keys(agent).filter((field) => field.endsWith("Probe"))).toEqual([]);
    // This agent crashes at its first start. At its second it stops the container, as the kubelet would.
    // `node` is the pause.
    await using directory = await temporaryDirectory("agent");
    const programs = {
      "backup-agent":
        'echo "$1"; [ -e "$0.ran" ] || { : > "$0.ran"; exit 70; }; kill $PPID; exec /bin/sleep 60',
      node: "",
    };
    for (const [name, text] of Object.entries(programs))
      writeFileSync(join(directory.path, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
    const [shell, ...args] = startOf(agent, "pod-0").command;
    expect(
      await run(shell!, args, { timeoutMs: 30_000, environment: { PATH: directory.path } }),
    ).toMatchObject({
      exitCode: 0,
      stdout: "--name=pod-0\n--name=pod-0\n",
      stderr: expect.stringContaining("has ended with 70"),
    });
  });

  it.each([
    ["backups", SECURE],
    ["backups", EXTERNAL],
    ["member", RESTORING],
  ])("share the files of their Secret with the container %s (%#)", (name, values) => {
    const { volumeMounts } = containerNamed(podsOf(renderChart(values)), name);
    expect(volumeMounts).toContainEqual(expect.objectContaining({ mountPath: "/credentials" }));
  });

  it("are separate pods in the external topology", () => {
    const options = agentOf(EXTERNAL);
    expect([options.natsUrl.length, options.brokerCredentials, options.target]).toEqual([
      3,
      undefined,
      "/backups",
    ]);
  });

  it("exist only if the values ask for them", () => {
    expect(containerNamed(podsOf(renderChart(PLAIN)), "backups")).toBeUndefined();
  });
});

describe.each(CASES)("the manifests of the chart, %s,", (_, values) => {
  const manifests = renderChart(values);
  const pods = podsOf(manifests);
  const named = (kind: string): string[] =>
    manifests.filter((manifest) => manifest.kind === kind).map(({ metadata }) => metadata.name);

  it("have unique names", () => {
    const names = manifests.map(({ kind, metadata }) => `${kind} ${metadata.name}`);
    expect(new Set(names).size).toBe(names.length);
  });

  it("select existing pods and ports", () => {
    for (const { kind, metadata, spec } of manifests) {
      if (!["Service", "PodDisruptionBudget", "NetworkPolicy"].includes(kind)) continue;
      const labels = (kind === "Service" ? spec!["selector"] : selectorOf(spec!)) as Record<string, string>;
      const selected = pods.filter(({ labels: own }) => matches(own, labels));
      expect({ of: metadata.name, selected: selected.length > 0 }).toEqual({
        of: metadata.name,
        selected: true,
      });
      if (kind !== "Service") continue;
      for (const { port } of spec!["ports"] as { port: number }[])
        expect(selected.flatMap(({ containers }) => containers.flatMap(portsOf))).toContain(port);
    }
    for (const { service } of pods) if (service !== undefined) expect(named("Service")).toContain(service);
  });

  it("let pods find each other before they are ready, and use probes without a client certificate", () => {
    for (const { kind, service, spec, containers } of pods) {
      if (kind === "StatefulSet") {
        const headless = manifests.find((each) => each.kind === "Service" && each.metadata.name === service)!;
        expect(headless.spec).toMatchObject({ clusterIP: "None", publishNotReadyAddresses: true });
        expect(spec["podManagementPolicy"]).toBe("Parallel");
      }
      for (const container of containers) {
        const { startupProbe, readinessProbe, livenessProbe, ports } = container;
        const asked = [startupProbe, readinessProbe, livenessProbe].flatMap((probe) => probe?.httpGet ?? []);
        const open = (ports ?? [])
          .map(({ name }) => name)
          .filter((name) => ["metrics", "monitor", "backups"].includes(name));
        for (const { port, scheme } of asked) expect([open, scheme]).toEqual([[port], undefined]);
        // A failed probe of a helper would take the whole pod from its clients.
        expect(asked.length > 0).toBe(open.length > 0 && container === containers[0]);
      }
    }
  });

  it("mount existing volumes, ConfigMaps and Secrets", () => {
    for (const { containers, volumes, claims } of pods) {
      const known = [...volumes.map(({ name }) => name), ...claims];
      const mounted = containers.flatMap(({ volumeMounts }) => volumeMounts ?? []).map(({ name }) => name);
      expect([...new Set(mounted)].sort()).toEqual([...known].sort());
      for (const { configMap } of volumes)
        if (configMap !== undefined) expect(named("ConfigMap")).toContain(configMap.name);
    }
  });

  it("run without privileges, on a read-only file system and within limits", () => {
    for (const { containers, security, tokenMounted } of pods) {
      expect(security).toMatchObject({ runAsNonRoot: true, runAsUser: 10001 });
      expect(tokenMounted).toBe(false);
      for (const { securityContext, resources } of containers) {
        expect(securityContext).toEqual({
          allowPrivilegeEscalation: false,
          readOnlyRootFilesystem: true,
          capabilities: { drop: ["ALL"] },
        });
        expect(resources).toMatchObject({
          requests: { memory: expect.any(String) },
          limits: expect.anything(),
        });
      }
    }
  });

  it("let only members reach the peer port, and no outside client the broker", () => {
    const rules = manifests.filter(({ kind }) => kind === "NetworkPolicy").flatMap(ingressOf);
    const own = { "app.kubernetes.io/instance": RELEASE.Name };
    for (const { ports, from } of rules) {
      if (!ports.some((port) => [2380, 2383, 4222, 6222].includes(port))) continue;
      expect(from.length).toBeGreaterThan(0);
      for (const peer of from) expect(peer).toMatchObject({ podSelector: { matchLabels: own } });
    }
    expect(rules.every(({ from }) => from.length > 0)).toBe(true); // an empty list would allow everybody
  });
});

(findProgram("helm") === undefined ? describe.skip : describe)("helm itself", () => {
  it("renders the stacked topology from values that have deleted the brokers", async () => {
    const args = ["template", chartDirectory, "--set", "tls.insecure=true,brokers=null"];
    expect(await run("helm", args, { timeoutMs: 30_000 })).toMatchObject({ exitCode: 0, stderr: "" });
  });

  it.each(CASES)("accepts the chart and renders the same as these tests: %s", async (_, values) => {
    await using directory = await temporaryDirectory("helm");
    const file = join(directory.path, "values.json");
    writeFileSync(file, JSON.stringify(values));
    const lint = await run("helm", ["lint", "--strict", chartDirectory, "-f", file], { timeoutMs: 30_000 });
    expect({ exitCode: lint.exitCode, stderr: lint.stderr }).toEqual({ exitCode: 0, stderr: "" });
    const args = ["template", RELEASE.Name, chartDirectory, "-n", RELEASE.Namespace, "-f", file];
    const { stdout } = await run("helm", args, { timeoutMs: 30_000 });
    expect(inOrder(manifestsOf(stdout))).toEqual(inOrder(renderChart(values)));
  });
});

function containerNamed(pods: readonly PodOwner[], name: string): Container {
  return pods.flatMap(({ containers }) => containers).find((container) => container.name === name)!;
}

function inOrder(manifests: readonly Manifest[]): Manifest[] {
  const name = ({ kind, metadata }: Manifest): string => `${kind} ${metadata.name}`;
  return [...manifests].sort((a, b) => (name(a) < name(b) ? -1 : 1));
}

function portsOf({ ports }: Container): number[] {
  return (ports ?? []).map(({ containerPort }) => containerPort);
}

function selectorOf(spec: Mapping): unknown {
  return ((spec["selector"] ?? spec["podSelector"]) as { matchLabels: unknown }).matchLabels;
}

function matches(
  labels: Readonly<Record<string, string>>,
  selector: Readonly<Record<string, string>>,
): boolean {
  return Object.entries(selector).every(([name, value]) => labels[name] === value);
}

function ingressOf({ spec }: Manifest): { readonly ports: number[]; readonly from: readonly Mapping[] }[] {
  const rules = (spec!["ingress"] ?? []) as { ports?: { port: number }[]; from?: Mapping[] }[];
  return rules.map(({ ports, from }) => ({ ports: (ports ?? []).map(({ port }) => port), from: from ?? [] }));
}

type Path = readonly string[];

/** Paths of values without values below them. Empty and free-form values count as one. */
function leavesOf(value: unknown, path: Path = []): [path: Path, value: unknown][] {
  const isFree = path.at(-1) === "resources";
  if (typeof value !== "object" || value === null || Array.isArray(value) || isFree) return [[path, value]];
  const entries = Object.entries(value);
  return entries.length === 0
    ? [[path, value]]
    : entries.flatMap(([key, each]) => leavesOf(each, [...path, key]));
}

function schemaPaths(of: Mapping, path: Path = []): string[] {
  const properties = of["properties"] as Readonly<Record<string, Mapping>> | undefined;
  if (properties === undefined) return [path.join(".")];
  return Object.entries(properties).flatMap(([key, each]) => schemaPaths(each, [...path, key]));
}

/** Another value of the same kind. */
function another(path: Path, value: unknown): unknown {
  const choices: Readonly<Record<string, string>> = {
    topology: "external",
    antiAffinity: "preferred",
    whenScaled: "Delete",
    readScale: "false",
    create: "true",
  };
  if (typeof value === "string") return choices[path.at(-1)!] ?? `${value}x`;
  if (typeof value === "number") return value + 1;
  if (typeof value === "boolean") return !value;
  if (["urls", "eventPrefixes"].includes(path.at(-1)!)) return ["nats://x:1"];
  return Array.isArray(value) ? [{ name: "x" }] : { x: "y" };
}

function nested(path: Path, value: unknown): Mapping {
  return path.reduceRight<unknown>((inner, key) => ({ [key]: inner }), value) as Mapping;
}

function over(under: Mapping, given: Mapping): Mapping {
  const both = Object.entries(given).map(([key, value]) => {
    const below = under[key];
    const isDeeper =
      typeof value === "object" && value !== null && !Array.isArray(value) && below !== undefined;
    return [key, isDeeper ? over(below as Mapping, value as Mapping) : value];
  });
  return { ...under, ...(Object.fromEntries(both) as Mapping) };
}
