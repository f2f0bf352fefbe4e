import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TraceCollector } from "@quorate/testing";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";
import { NatsCaller } from "../../harness/nats-caller";
import { processTree } from "../../harness/process-tree";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";

const WITHIN = { withinMs: 60_000 };
const base64 = (text: string): string => Buffer.from(text).toString("base64");

/** Texts that nobody may find anywhere but in the store. */
const PLANTED = {
  rootPassword: "planted-password-of-root",
  userPassword: "planted-password-of-ann",
  wrongPassword: "planted-password-that-is-wrong",
  falseToken: "planted-token-that-is-false",
  signingKey: "planted-key-that-signs-tokens",
  value: "planted-value-of-a-key",
};

// Goal: passwords, tokens and values don't leak. Method: a member does a bit of everything with texts that
// are easy to find, and everything that it shows to others is searched for them.
describe("a member with users", () => {
  let directory: TemporaryDirectory;
  let collector: TraceCollector;
  let members: MemberCluster;
  const secrets = new Set(Object.values(PLANTED));

  beforeAll(async () => {
    directory = await temporaryDirectory("secrets");
    collector = await TraceCollector.start();
    const keyFile = join(directory.path, "key");
    writeFileSync(keyFile, PLANTED.signingKey);
    members = await MemberCluster.plan({
      members: 1,
      flags: [
        ...["--auth-token", `jwt,sign-method=HS256,priv-key=${keyFile},ttl=10m`],
        ...["--bcrypt-cost", "4", "--log-level", "trace", "--event-subjects", "on"],
      ],
      environment: {
        OTEL_EXPORTER_OTLP_ENDPOINT: collector.url,
        OTEL_BSP_SCHEDULE_DELAY: "100",
        NODE_OPTIONS: `--report-on-signal --report-directory=${directory.path}`,
      },
    });
    members.start("m1");
    await members.leader();
  }, 90_000);

  afterAll(async () => {
    await members?.[Symbol.asyncDispose]();
    await collector?.[Symbol.asyncDispose]();
    await directory?.[Symbol.asyncDispose]();
  });

  /**
   * Uses users, keys and leases, rightly and wrongly.
   *
   * @returns The texts of all errors.
   */
  async function doEverything(): Promise<readonly string[]> {
    const { address, natsUrl } = members.planOf("m1");
    const http = new HttpCaller(address);
    const errors: string[] = [];
    const post = async (path: string, body: unknown, token?: string): Promise<unknown> => {
      const headers: Record<string, string> = token === undefined ? {} : { Authorization: token };
      const { status, text, json } = await http.post(`/v3/${path}`, body, headers);
      if (status !== 200) errors.push(`${path}: ${text}`);
      return json;
    };
    const login = async (name: string, password: string): Promise<string> => {
      const { token = "" } = (await post("auth/authenticate", { name, password })) as { token?: string };
      if (token !== "") secrets.add(token);
      return token;
    };
    await post("auth/user/add", { name: "root", password: PLANTED.rootPassword });
    await post("auth/user/grant", { user: "root", role: "root" });
    await post("auth/enable", {});
    expect(errors).toEqual([]);

    const first = await login("root", PLANTED.rootPassword);
    await post("auth/user/add", { name: "ann", password: PLANTED.userPassword }, first);
    const root = await login("root", PLANTED.rootPassword); // a change of users ends all tokens
    const ann = await login("ann", PLANTED.userPassword);
    const put = { key: base64("k"), value: base64(PLANTED.value) };
    await post("kv/put", put, root);
    expect(errors).toEqual([]);

    await login("ann", PLANTED.wrongPassword);
    await login("nobody", PLANTED.wrongPassword);
    await post("kv/put", put, ann);
    await post("kv/put", put, PLANTED.falseToken);
    await post("kv/put", put);
    // The response quotes the field to the client that has sent it. Nobody else may see it.
    await http.post("/v3/kv/put", { lease: PLANTED.value }, { Authorization: root });
    await post("auth/user/add", { name: "ann", password: PLANTED.userPassword }, root);
    await post("auth/authenticate", `{"name":"ann","password":"${PLANTED.userPassword}" oops}`);
    await post("auth/authenticate", PLANTED.userPassword);
    await post("auth/authenticate", { name: "ann", password: [PLANTED.userPassword] });
    await post("lease/keepalive", `"${PLANTED.value}"`, root);
    await using nats = await NatsCaller.connect(natsUrl);
    for (const text of [PLANTED.userPassword, `{"name":"ann","password":{"p":"${PLANTED.userPassword}"}}`]) {
      const request = { data: Buffer.from(text), contentType: "text/json" };
      const response = await nats.request(`quorate.${members.name}.auth.authenticate`, request);
      errors.push(`${response.errorCode} ${response.errorText}`);
    }
    const statistics = await nats.request("$SRV.STATS", { data: Buffer.alloc(0) });
    errors.push(Buffer.from(statistics.data).toString());
    return errors;
  }

  /**
   * A diagnostic report of Node, as an operator takes it of a process that hangs, or gets it of one that has
   * crashed.
   */
  async function crashReport(): Promise<string> {
    members.signal("m1", "SIGUSR2");
    return eventually("a report", WITHIN, () => {
      const file = readdirSync(directory.path).find((name) => name.startsWith("report."));
      const text = file === undefined ? "" : readFileSync(join(directory.path, file), "utf8");
      return text.trimEnd().endsWith("}") && text;
    });
  }

  it("shows no password, token or value in logs, metrics, traces, errors, arguments and crash reports", async () => {
    const errors = await doEverything();
    expect(errors.length).toBeGreaterThan(10);
    await eventually("the traces", WITHIN, () => collector.spans.some(({ name }) => name === "kv.put"));
    const { text: metrics } = await new HttpCaller(members.planOf("m1").address).get("/metrics");
    const report = await crashReport();
    const processes = processTree(members.pidOf("m1")!);
    const shown = {
      log: members.logOf("m1"),
      metrics,
      traces: Buffer.concat(collector.exports).toString("latin1"),
      errors: errors.join("\n"),
      arguments: processes.map((pid) => readFileSync(`/proc/${pid}/cmdline`, "utf8")).join("\n"),
      report,
    };
    const found: string[] = [];
    for (const [place, text] of Object.entries(shown)) {
      expect([place, text.length > 100]).toEqual([place, true]);
      for (const secret of secrets) {
        // A part is enough to recognize a text that was cut.
        const part = secret.slice(-16);
        const spellings = [part, base64(secret).slice(0, 16), Buffer.from(part).toString("hex")];
        if (spellings.some((spelling) => text.includes(spelling))) found.push(`${secret} in ${place}`);
      }
    }
    if (found.length > 0) found.push(...errors.filter((error) => error.includes("planted")));
    expect(found).toEqual([]);
  });
});
