import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseAgentOptions } from "@quorate/backup-agent";

import { parseMemberOptions } from "../../../../services/member/src/options/member-options";
import { run, succeed } from "../../../harness/child-process";
import { findProgram } from "../../../harness/etcd-server";
import { repositoryRoot } from "../../../harness/repository";
import { temporaryDirectory } from "../../../harness/temporary-directory";
import { podsOf } from "./pods";
import { chartDirectory, manifestsOf, renderChart, renderChartTexts, type Manifest } from "./render-chart";

const PLAIN = { tls: { insecure: true } };
const ALL_PODS = "topology: external\nbackups: { enabled: true, claimName: backups }\n";

/** Helm itself reads the text, because its YAML has other booleans and numbers than that of these tests. */
async function rendered(values: string, ...flags: string[]): Promise<Manifest[]> {
  const args = ["template", "store", chartDirectory, "--set=tls.insecure=true", "-f", "-", ...flags];
  const { stdout, stderr } = await run("helm", args, { input: values, timeoutMs: 30_000 });
  expect(stderr).toBe("");
  return manifestsOf(stdout);
}

async function memberOptions(values: string, ...flags: string[]) {
  await using directory = await temporaryDirectory("chart");
  const { data } = (await rendered(values, ...flags)).find(({ metadata }) =>
    metadata.name.endsWith("-settings"),
  )!;
  const path = join(directory.path, "member.yaml");
  writeFileSync(path, data!["store-quorate-0.yaml"]!);
  return parseMemberOptions([`--config-file=${path}`], {}).options;
}

const volumeOf = (manifests: readonly Manifest[]) => /"storage":"(\w+)"/.exec(JSON.stringify(manifests))![1];

describe("a member's volume", () => {
  const sized = (size: string, settings = {}) => ({ ...PLAIN, members: { storage: { size }, settings } });

  it.each(["10Gi", "30Gi", "50Gi"])("keeps its size of %s in an upgrade", (size) => {
    expect(volumeOf(renderChart(PLAIN, renderChart(sized(size))))).toBe(size);
  });

  it.each([
    ["", {}, undefined],
    ["10Gi", {}, "28Gi"],
    ["10Gi", { "quota-backend-bytes": "2147483648" }, undefined],
    ["", { "quota-backend-bytes": 2 ** 34 }, "52Gi"],
  ])("of size %j with %j gets a warning that it needs %s", (size, settings, needed) => {
    expect(/which needs (\w+)/.exec(renderChartTexts(sized(size, settings))["NOTES.txt"]!)?.[1]).toBe(needed);
  });
});

(findProgram("helm") === undefined ? describe.skip : describe)("the chart, with Helm", () => {
  it("takes the former default volume for an upgrade that can't see its release", async () => {
    expect([volumeOf(await rendered("")), volumeOf(await rendered("", "--is-upgrade"))]).toEqual([
      "30Gi",
      "10Gi",
    ]);
  });

  it.each(["on", "off"])(
    "takes a plain %s for each option that is documented with that word",
    async (word) => {
      const [ofMembers = ""] = readFileSync(join(repositoryRoot, "docs/reference/options.md"), "utf8")
        .split("\n## ")
        .slice(1);
      const names = Array.from(
        ofMembers.matchAll(/^\| `--([\w-]+)`.*\b(?:on|auto), off\b/gm),
        ([, name]) => name,
      );
      const settings = [...names.map((name) => `${name}: ${word}`), "audit-log: /data/audit"].join(", ");
      expect(
        await memberOptions(
          `members: { settings: { ${settings} } }`,
          `--set=members.settings.auto-heal=${word}`,
        ),
      ).toMatchObject({
        eventSubjects: word,
        directConnections: word === "on" ? "2383" : "off",
        autoHeal: word === "on",
      });
    },
  );

  it.each(["007", "1e3", "null", "no"])("keeps the token %j, and a large number", async (token) => {
    const values = `cluster: { token: "${token}" }\nmembers: { settings: { quota-backend-bytes: 4294967296 } }`;
    expect(await memberOptions(values)).toMatchObject({
      initialClusterToken: token,
      quotaBackendBytes: 2 ** 32,
    });
  });

  it("gives an agent a plain off, a number and a prefix with a space", async () => {
    const settings = "{ incremental-schedule: off, keep-last: 3 }";
    const [pod] = podsOf(
      await rendered(`backups: { enabled: true, target: "s3://b/a: b", settings: ${settings} }`),
    );
    const args = pod!.containers[1]!.args!.map((word) => word.replace("$(POD_NAME)", "a"));
    expect(parseAgentOptions(args, {})).toMatchObject({
      target: "s3://b/a: b",
      incrementalSchedule: "off",
      keepLast: 3,
    });
  });

  it("is turned on and off by a parent chart", async () => {
    await using parent = await temporaryDirectory("parent");
    cpSync(chartDirectory, join(parent.path, "charts/quorate"), { recursive: true });
    const dependencies = [{ name: "quorate", version: "*", condition: "quorate.enabled" }];
    writeFileSync(
      join(parent.path, "Chart.yaml"),
      JSON.stringify({ apiVersion: "v2", name: "shop", version: "1.0.0", dependencies }),
    );
    const pods = async (enabled: boolean) =>
      podsOf(
        manifestsOf(
          await succeed("helm", [
            "template",
            parent.path,
            `--set=quorate.enabled=${enabled},quorate.tls.insecure=true`,
          ]),
        ),
      );
    expect([(await pods(true)).length, (await pods(false)).length]).toEqual([1, 0]);
  });

  it.each([
    ["{}", "default", []],
    ["null", "default", []],
    ["{ create: true }", "store-quorate", [{ name: "store-quorate" }]],
    ["{ name: ours }", "ours", []],
    [
      "{ name: ours, annotations: { regional: true } }",
      "ours",
      [{ name: "ours", annotations: { regional: "true" } }],
    ],
  ])(
    "runs all pods with the serviceAccount %s as %s, which may read the scale",
    async (values, name, created) => {
      const manifests = await rendered(`${ALL_PODS}serviceAccount: ${values}`);
      const ofKind = (wanted: string) => manifests.filter(({ kind }) => kind === wanted);
      expect(podsOf(manifests)).toMatchObject(
        Array(5).fill({ template: { spec: { serviceAccountName: name } } }),
      );
      expect(ofKind("RoleBinding")).toMatchObject([{ subjects: [{ name }] }]);
      expect(ofKind("ServiceAccount").map(({ metadata }) => metadata)).toMatchObject(created);
    },
  );

  it("gives all pods their labels and security contexts, and keeps the defaults that aren't named", async () => {
    const pods = podsOf(
      await rendered(`${ALL_PODS}
podLabels: { cost-centre: 4711000, app.kubernetes.io/name: other }
podSecurityContext: { runAsUser: 1000680000, runAsGroup: null, fsGroup: "" }
containerSecurityContext: { readOnlyRootFilesystem: false, capabilities: { add: [CHOWN] } }`),
    );
    expect(pods).toHaveLength(5);
    for (const { labels, security, containers } of pods) {
      expect(labels).toMatchObject({ "cost-centre": "4711000", "app.kubernetes.io/name": "quorate" });
      expect(security).toEqual({
        runAsNonRoot: true,
        runAsUser: 1_000_680_000,
        fsGroupChangePolicy: "OnRootMismatch",
        seccompProfile: { type: "RuntimeDefault" },
      });
      expect(containers[0]!.securityContext).toEqual({
        allowPrivilegeEscalation: false,
        readOnlyRootFilesystem: false,
        capabilities: { drop: ["ALL"], add: ["CHOWN"] },
      });
    }
  });
});
