import { once } from "node:events";
import { request, type IncomingMessage } from "node:http";
import { text } from "node:stream/consumers";
import { HttpCaller, type HttpResponse } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";

const RATE = 50;
const OTHER_ADDRESS = "127.0.0.2";
const TOO_MANY = /etcdserver: too many requests/;
const base64 = (given: string): string => Buffer.from(given).toString("base64");

describe("a member with limits for users", () => {
  let members: MemberCluster;
  let address: string;
  let http: HttpCaller;

  beforeAll(async () => {
    const flags = ["--bcrypt-cost", "4", "--user-request-rate", `${RATE}`];
    members = await MemberCluster.plan({ members: 1, flags });
    members.start("m1");
    await members.leader();
    ({ address } = members.planOf("m1"));
    http = new HttpCaller(address);
    await http.post("/v3/auth/user/add", { name: "root", password: "root" });
    await http.post("/v3/auth/user/grant", { user: "root", role: "root" });
    await http.post("/v3/auth/user/add", { name: "ann", password: "ann" });
    expect((await http.post("/v3/auth/enable", {})).status).toBe(200);
  }, 90_000);

  afterAll(async () => {
    await members?.[Symbol.asyncDispose]();
  });

  function login(name: string, password: string): Promise<HttpResponse> {
    return http.post("/v3/auth/authenticate", { name, password });
  }

  async function loginFromElsewhere(name: string, password: string): Promise<string> {
    const path = `http://${address}/v3/auth/authenticate`;
    const call = request(path, { method: "POST", localAddress: OTHER_ADDRESS, agent: false });
    call.end(JSON.stringify({ name, password }));
    const [response] = (await once(call, "response")) as [IncomingMessage];
    return text(response);
  }

  it("answers who logs in for each command", async () => {
    for (let at = 0; at < 50; at += 1) expect((await login("ann", "ann")).status).toBe(200);
    const together = await Promise.all(Array.from({ length: 150 }, () => login("ann", "ann")));
    expect(new Set(together.map(({ status }) => status))).toEqual(new Set([200]));
  });

  it.each(["ann", "nobody"])(
    "slows down whoever guesses the password of %s, but nobody else",
    async (name) => {
      const startedAt = performance.now();
      const guesses = await Promise.all(Array.from({ length: 60 }, () => login(name, "wrong")));
      const checked = guesses.filter(({ status }) => status === 400).length;
      expect(checked).toBeGreaterThanOrEqual(10);
      expect(checked).toBeLessThanOrEqual(10 + (performance.now() - startedAt) / 1000);
      let last = await login(name, "wrong");
      while (last.status === 400) last = await login(name, "wrong");
      expect([last.status, last.text, last.headers.get("retry-after")]).toEqual([
        429,
        expect.stringMatching(TOO_MANY),
        expect.stringMatching(/^\d+$/),
      ]);
      expect((await login("root", "root")).status).toBe(200);
      expect(await loginFromElsewhere("ann", "ann")).toMatch(/"token"/);
    },
  );

  it("refuses the requests of a user above the rate, and renews leases on", async () => {
    const { token } = (await login("root", "root")).json as { readonly token: string };
    const post = (path: string, body: object): Promise<HttpResponse> =>
      http.post(`/v3/${path}`, body, { Authorization: token });
    const { ID } = (await post("lease/grant", { TTL: 100 })).json as { readonly ID: string };
    const put = { key: base64("k") };
    let refused: HttpResponse | undefined;
    while (refused === undefined) {
      const responses = await Promise.all(Array.from({ length: 2 * RATE }, () => post("kv/put", put)));
      refused = responses.find(({ status }) => status === 429);
    }
    expect([refused.text, refused.headers.get("retry-after")]).toEqual([
      expect.stringMatching(TOO_MANY),
      "1",
    ]);
    const renewals = await Promise.all(Array.from({ length: RATE }, () => post("lease/keepalive", { ID })));
    expect(new Set(renewals.map(({ status }) => status))).toEqual(new Set([200]));
    const { text: metrics } = await http.get("/metrics");
    expect(metrics).toMatch(/^quorate_gateway_limits_reached_total{limit="user-requests"} [1-9]/m);
    expect(metrics).toMatch(/^quorate_gateway_limits_reached_total{limit="login-attempts"} [1-9]/m);
  });
});
