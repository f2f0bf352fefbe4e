import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { freePorts } from "../../harness/ports";
import { Tab } from "./browser";
import { describeWith, Scene, withinMs } from "./scenario";

jest.setTimeout(180_000);

const base64 = (text: string): string => Buffer.from(text).toString("base64");
const statusForBrowser = async (address: string): Promise<number> =>
  (await fetch(`http://${address}/`, { headers: { Accept: "text/html" } })).status;

describeWith(["chromium"], "a member with users, and with its page at another address", () => {
  const scene = new Scene();
  let [page, metrics] = ["", ""];
  let http: HttpCaller;
  const as = async (name: string): Promise<Record<string, string>> => {
    const { json } = await http.post("/v3/auth/authenticate", { name, password: "secret" });
    return { Authorization: (json as { token: string }).token };
  };

  beforeAll(async () => {
    [page = "", metrics = ""] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const flags = [
      "--listen-page-urls",
      `http://${page},https://${page}`,
      "--auto-tls",
      "--listen-metrics-urls",
      `http://${metrics}`,
      "--metrics-with-names",
      "--bcrypt-cost",
      "4",
    ];
    await scene.start({ members: 1, flags });
    for (const key of ["open/a", "hidden/a"]) await scene.put(key, "value");
    http = new HttpCaller(scene.address());
    for (const [path, body] of [
      ["user/add", { name: "root", password: "secret" }],
      ["user/add", { name: "guest", password: "secret" }],
      ["role/add", { name: "reader" }],
      ["role/grant", { name: "reader", perm: { key: base64("open/"), range_end: base64("open0") } }],
      ["user/grant", { user: "guest", role: "reader" }],
      ["user/grant", { user: "root", role: "root" }],
      ["enable", {}],
    ] as const)
      expect((await http.post(`/v3/auth/${path}`, body)).status).toBe(200);
  });
  afterAll(() => scene[Symbol.asyncDispose]());

  it("serves the page only there", async () => {
    expect(await Promise.all([page, scene.address(), metrics].map(statusForBrowser))).toEqual([
      200, 404, 404,
    ]);
  });

  it("tells sizes only to users who may read the whole prefix", async () => {
    const statusOf = async (prefix: string, user?: string): Promise<number> =>
      (await http.post("/v3/inspection/usage", { prefix: base64(prefix) }, user ? await as(user) : {}))
        .status;
    expect(await statusOf("open/")).toBe(400);
    expect(await statusOf("", "root")).toBe(200);
    for (const prefix of ["", "open", "hidden/"]) expect(await statusOf(prefix, "guest")).toBe(403);
    const { text } = await http.post(
      "/v3/inspection/usage",
      { prefix: base64("open/"), from: base64("a") },
      await as("guest"),
    );
    expect(text).toContain("open/a");
    expect(text).not.toContain("hidden");
  });

  it("tells the load only to root", async () => {
    expect((await http.post("/v3/inspection/overview", {})).status).toBe(400);
    expect((await http.post("/v3/inspection/overview", {}, await as("root"))).text).toContain("rankings");
    const { exitCode, stderr } = await scene.quorate("top", "--user", "guest:secret");
    expect([exitCode, stderr]).toEqual([1, expect.stringContaining("role root")]);
  });

  it("names prefixes and users only at the address for metrics, where a flag asks for it", async () => {
    await http.post("/v3/kv/range", { key: base64("open/a") }, await as("guest"));
    await eventually("the metrics", { withinMs, everyMs: 500 }, async () => {
      const { text } = await new HttpCaller(metrics).get("/metrics");
      expect(text).toContain('quorate_user_requests_total{user="guest",kind="read"} 1\n');
      expect(text).toContain('quorate_prefix_requests_total{prefix="hidden/",kind="write"} 1\n');
      return true;
    });
    for (const address of [scene.address(), page])
      expect((await new HttpCaller(address).get("/metrics")).text).not.toMatch(/guest|hidden/);
  });

  it("asks for a login, and offers editing only to users who may write", async () => {
    await using tab = await Tab.open();
    // With TLS the browser speaks HTTP/2.
    await tab.page.goto(`https://${page}/#keys`);
    await tab.logIn("guest", "wrong");
    await tab.sees(tab.page.getByRole("alert"), "authentication failed");
    await tab.logIn("guest", "secret");
    await tab.sees("Keys", "Your roles may read only: open/");
    const refused: string[] = [];
    tab.page.on("response", (response) => response.ok() || refused.push(response.url()));
    for (const [view, card, text] of [
      ["Watch", "Changes", "Watching. Nothing so far."],
      ["Storage", "Largest prefixes", "open/a"],
      ["Keys", "Keys", "a 11 B"],
    ] as const) {
      await tab.go(view);
      await tab.card(card).getByRole("link", { name: "open/", exact: true }).click();
      await tab.sees(card, text);
      expect(await tab.page.getByRole("alert").count()).toBe(0);
    }
    await tab.page.getByLabel("Prefix or key").fill("hidden/a");
    await tab.press("Open key");
    await tab.sees(tab.page.getByRole("main"), /a 11 B Your roles may read only: open\/$/);
    await tab.openKey("open/a");
    await tab.sees("Value", /5 B .* value/);
    expect(refused).toEqual([]);
    expect(await tab.page.getByLabel("Allow editing").count()).toBe(0);
    const root = await as("root");
    await http.post("/v3/lease/grant", { ID: 0xab, TTL: 600 }, root);
    for (const name of ["hidden/lock", "open/lock"])
      await http.post("/v3/lock/lock", { name: base64(name), lease: 0xab }, root);
    await tab.go("Locks");
    await tab.sees("Locks and elections", /Queue open\/lock lock lease ab [^/]*$/);
    await tab.go("Cluster");
    await tab.sees("Members", "m1 leader");
    expect(await tab.page.title()).not.toContain("At risk");
    expect(await tab.card("Services").count()).toBe(0);
    await tab.openKey("open/a");
    const token = await tab.page.evaluate<string>(`sessionStorage.getItem("token")`);
    const statusWithToken = async (): Promise<number> =>
      (await http.post("/v3/kv/range", { key: base64("open/a") }, { Authorization: token })).status;
    expect(await statusWithToken()).toBe(200);
    await tab.press("Log out guest");
    await tab.page.getByLabel("Password").waitFor();
    expect(await statusWithToken()).toBe(401);
    await tab.logIn("root", "secret");
    await tab.page.getByLabel("Allow editing").check();
    await tab.press("Edit");
    await tab.page.getByLabel("New value").fill("édited");
    await tab.press("Save");
    await tab.sees("History", 'value -> "édited"');
    expect(tab.errors).toEqual([]);
  });

  it("stops naming prefixes and users in the metrics when authentication is turned on", async () => {
    await using other = new Scene();
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    await other.start({
      members: 1,
      flags: ["--listen-metrics-urls", `http://${address}`, "--bcrypt-cost=4"],
    });
    await other.put("hidden/a", "value");
    const text = async (): Promise<string> => (await new HttpCaller(address).get("/metrics")).text;
    await eventually("the prefix", { withinMs, everyMs: 500 }, async () =>
      (await text()).includes("hidden/"),
    );
    const api = new HttpCaller(other.address());
    await api.post("/v3/auth/user/add", { name: "root", password: "secret" });
    await api.post("/v3/auth/user/grant", { user: "root", role: "root" });
    expect((await api.post("/v3/auth/enable", {})).status).toBe(200);
    await eventually(
      "no prefix",
      { withinMs, everyMs: 100 },
      async () => !(await text()).includes("hidden/"),
    );
    expect(await text()).toContain("etcd_server_has_leader 1");
  });

  it("serves no page with --page off", async () => {
    await using other = new Scene();
    await other.start({ members: 1, flags: ["--page", "off"] });
    expect(await statusForBrowser(other.address())).toBe(404);
  });
});
