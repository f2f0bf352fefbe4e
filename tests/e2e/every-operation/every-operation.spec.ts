// Goal: every operation works while all features that see its calls are on, and the audit log tells the truth
// about it. Method: one successful call of each row of the table of operations, over each protocol that
// serves it. A trace id leads from a call to its entry. The tests of a protocol build on each other.
import { randomBytes } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "@quorate/base";
import type { AuditEntry } from "@quorate/kv-gateway";
import { operationNames, OPERATIONS, type OperationName } from "@quorate/protocol";
import { TraceCollector } from "@quorate/testing";
import { run } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { certificatesDirectory, Operator, ROOT_LOGIN } from "../../harness/operator";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { CALLERS, type CallResponse, type Target } from "./callers";
import { CALLS, type Call, type Scenario } from "./calls";

const STEP_MS = 180_000;
const CALLERS_SPAN = "b7ad6b7169203331";
const NAMES = Object.keys(CALLS) as OperationName[];
/** Their entries are not made from a response, so they have no revision. */
const WITHOUT_REVISION = ["Watch", "Observe", "Snapshot"];

jest.setTimeout(STEP_MS);

it("each row of the table of operations has a call", () => {
  expect(NAMES.toSorted()).toEqual(operationNames().sort());
});

describe.each(Object.entries(CALLERS))("with everything on, over %s", (protocol, caller) => {
  const owned = new AsyncDisposableStack();
  let scenario: Scenario;
  let target: Target;
  let collector: TraceCollector;
  const auditLogs: string[] = [];
  const traces = new Map<OperationName, string>();

  beforeAll(async () => {
    const directory = owned.use(await temporaryDirectory("operations")).path;
    const witnessUrl = `file://${owned.use(await temporaryDirectory("witness")).path}`;
    const certificates = owned.use(await certificatesDirectory()).path;
    collector = owned.use(await TraceCollector.start());
    const words = ["broker-config", "--cluster=any", `--out=${directory}`, "--clients=app"];
    await run(nodeExecutable, [serviceMain("quorate"), ...words], { timeoutMs: STEP_MS });
    const flags = [
      "--bcrypt-cost=4",
      "--audit-log-requests=write,read,renew,login,admin,denied",
      "--memory-limit=512MiB",
      `--nats-clients=${join(directory, "credentials")}`,
    ];
    const environment = {
      OTEL_EXPORTER_OTLP_ENDPOINT: collector.url,
      OTEL_TRACES_SAMPLER: "parentbased_traceidratio",
      OTEL_TRACES_SAMPLER_ARG: "0.01",
      OTEL_BSP_SCHEDULE_DELAY: "20",
    };
    const members = owned.use(
      await MemberCluster.plan({ members: 1, certificates, natsScheme: "tls", flags, environment }, 2),
    );
    const names = members.plans.map(({ name }) => name);
    const addressOf = (name: string): string => members.planOf(name).address;
    const logs = (): Map<string, string> => new Map(names.map((name) => [name, members.logOf(name)]));
    const operator = owned.use(new Operator({ names, addressOf, logs }, certificates));
    const { address, natsUrl, dataDir } = members.planOf("m1");
    const secrets = {
      client: join(directory, "credentials/client-app.nkey"),
      admin: join(dataDir, "broker/admin.nkey"),
    };
    target = { cluster: members.name, address, natsUrl, certificates, secrets };
    scenario = { members, operator, witnessUrl, responses: {} };
    for (const plan of members.plans) {
      const path = join(directory, `${plan.name}.audit`);
      auditLogs.push(path);
      members.replan(plan.name, { ...plan, flags: [...plan.flags, `--audit-log=${path}`] });
    }
    members.start("m1", "--site=west");
    await operator.enableUsers("m1");
  });
  afterAll(() => owned.disposeAsync());

  function entries(): AuditEntry[] {
    const lines = auditLogs
      .filter((path) => existsSync(path))
      .flatMap((path) => readFileSync(path, "utf8").split("\n").slice(0, -1));
    return lines.map((line) => JSON.parse(line) as AuditEntry);
  }

  function entriesOf(name: OperationName): AuditEntry[] {
    return entries().filter(
      ({ trace, operation }) => trace === traces.get(name) && name.endsWith(`/${operation}`),
    );
  }

  async function logIn(): Promise<Record<string, string>> {
    const [name, password] = ROOT_LOGIN.split(":");
    const { token } = await CALLERS.grpc.call(target, {
      name: "etcdserverpb.Auth/Authenticate",
      body: { name, password },
      metadata: {},
    });
    return { authorization: token! };
  }

  async function succeed(
    name: OperationName,
    { body = {}, isEndless, tooEarly }: Call,
    login: Record<string, string>,
  ): Promise<CallResponse> {
    const outcome = await scenario.operator.until(`the cluster to be ready for ${name}`, async () => {
      traces.set(name, randomBytes(16).toString("hex"));
      const metadata = { ...login, traceparent: `00-${traces.get(name)}-${CALLERS_SPAN}-01` };
      try {
        return { response: await caller.call(target, { name, body, metadata, isEndless }) };
      } catch (error) {
        if (tooEarly?.test(messageOf(error)) === true) throw error;
        return { error };
      }
    });
    if (outcome.response === undefined) throw outcome.error;
    return outcome.response;
  }

  it.each(NAMES.filter((name) => caller.serves(name)))(
    "%s succeeds, and is traced and audited as its row says",
    async (name) => {
      const given = CALLS[name];
      const isAnonymous = "isAnonymous" in given || OPERATIONS[name].permission === "anyone";
      // Each call has a new token, because some calls end all tokens.
      const login = isAnonymous ? {} : await logIn();
      const call = typeof given === "function" ? await given(scenario) : given;
      // Each look at the spans decodes all exports.
      for (const kept of [collector.exports, collector.paths]) kept.length = 0;
      const response = await succeed(name, call, login);
      scenario.responses[name] = response;
      if (OPERATIONS[name].audit === "none") return expect(entriesOf(name)).toEqual([]);

      const operation = name.split("/")[1]!;
      await scenario.operator.until(`the entry of ${name}`, () => entriesOf(name).length > 0, 10);
      expect(entriesOf(name)).toEqual([
        {
          time: expect.any(String) as string,
          n: expect.any(Number) as number,
          address: expect.any(String) as string,
          // Brokers may give a call to the gateway of any member.
          gateway: protocol === "nats" ? (expect.stringMatching(/^m\d$/) as string) : "m1",
          user: isAnonymous ? undefined : "root",
          protocol,
          operation,
          keys: call.keys,
          lease: call.lease,
          details: call.details,
          revision: WITHOUT_REVISION.includes(operation)
            ? undefined
            : Number(response.header?.revision) || undefined,
          outcome: "ok",
          trace: traces.get(name),
        },
      ]);

      // A failover restarts the member, which doesn't wait for its collector.
      if (operation === "Failover") return;
      const span = await eventually(`the span of ${name}`, { withinMs: STEP_MS / 6 }, () =>
        collector.spans.find(
          ({ traceId, parentId }) => traceId === traces.get(name) && parentId === CALLERS_SPAN,
        ),
      );
      const attributes = {
        "rpc.method": name,
        "rpc.system.name": protocol,
        "rpc.status_code": "OK",
        ...(!isAnonymous && { "user.name": "root" }),
      };
      expect(span).toMatchObject({ kind: "server", attributes });
    },
  );

  it("the member still serves, has met no bug, and has recorded no call twice", async () => {
    const { members, operator } = scenario;
    await operator.write("m1");
    expect(await operator.httpGet("m1", "/metrics")).toContain(
      "\nquorate_gateway_audit_entries_lost_total 0\n",
    );
    expect(await members.stop("m1")).toBe("SIGTERM");
    const lines = members.plans.flatMap(({ name }) => members.logOf(name).split("\n"));
    expect(lines.filter((line) => line.includes("has met a bug"))).toEqual([]);
    const miscounted = [...traces.keys()].filter(
      (name) => entriesOf(name).length !== (OPERATIONS[name].audit === "none" ? 0 : 1),
    );
    expect(miscounted).toEqual([]);
  });
});
